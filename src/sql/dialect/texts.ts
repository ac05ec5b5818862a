import { SqlError, unsupported } from '../sql-error.ts';
import {
  bindSql,
  type Digits,
  duckType,
  elementAt,
  elementType,
  faultMessage,
  mapList,
  quoted,
  typeName,
  type Value,
} from './value.ts';

/** The largest scale of a DECIMAL. More places would leave too few digits before the point. */
export const scaleMax = 18;

export function decimalType({ precision, scale }: Digits): string {
  return `decimal(${precision},${scale})`;
}

export function isAscii(text: string): string {
  return `strlen(${text}) = length(${text})`;
}

/** Parses PostgreSQL's text of an array, such as `{a,NULL}`, into the texts of its elements. */
export function elementTexts(text: string): (string | null)[] {
  if (/^(\[|\{\{)/.test(text)) {
    throw unsupported(
      'An array with several dimensions, or whose first index is not 1,',
      'Cast it to text, or use JSON.',
    );
  }
  return (text.match(/"(?:[^"\\]|\\.)*"|[^{},]+/gs) ?? []).map((item) => {
    if (item.startsWith('"')) return item.slice(1, -1).replace(/\\(.)/gs, '$1');
    return item === 'NULL' ? null : item;
  });
}

/**
 * Converts PostgreSQL's text form of a value to a text that DuckDB can parse with the SQL from `fromText`. For example,
 * an array becomes JSON.
 */
export function duckText(type: string, text: string | null): string | null {
  if (text === null) return null;
  const element = elementType(type);
  if (element) return JSON.stringify(elementTexts(text).map((item) => duckText(element, item)));
  if (type === 'date' || type.startsWith('timestamp')) return text.replace(/^(\S+)(.*) BC$/, '$1 (BC)$2');
  if (type !== 'interval') return text;
  if (text.endsWith('infinity')) throw unsupported('An infinite interval', 'Leave such rows out with isfinite().');
  return text.replaceAll('+', '');
}

export function fromText(type: string, sql: string): string {
  const element = elementType(type);
  if (element) return mapList(`from_json(${sql}, '["varchar"]')`, (item) => fromText(element, item));
  return type === 'bytea' ? `unhex(substr(${sql}, 3))` : `${sql}::${duckType(type)}`;
}

/**
 * Returns a value whose SQL raises the error only when a row evaluates it. An error in a branch that no row takes must
 * not fail the statement.
 */
export function failing(type: string, error: unknown): Value {
  // Throw an out-of-memory error (53200) at once. It may be temporary, so it must not end up in a cached translation.
  if (!(error instanceof SqlError) || error.fault.state === '53200') throw error;
  return { type, sql: `error(${quoted(faultMessage(error.fault))})::${duckType(type)}` };
}

export function constant(type: string, text: string | null): Value {
  const [, whole, fraction = ''] = (type === 'numeric' && /^-?(\d+)(?:\.(\d+))?$/.exec(text ?? '0')) || [];
  if (whole !== undefined && fraction.length <= scaleMax && whole.length + fraction.length <= 38) {
    const digits = { precision: whole.length + fraction.length, scale: fraction.length };
    return { type, sql: `${text === null ? 'null' : quoted(text)}::${decimalType(digits)}`, digits, constant: text };
  }
  if (text === null) return { type, sql: type.endsWith('record') ? 'null' : `null::${duckType(type)}`, constant: null };
  try {
    return { type, sql: fromText(type, quoted(duckText(type, text)!)), constant: text };
  } catch (error) {
    return { ...failing(type, error), constant: text };
  }
}

export function constantInPostgres(type: string, text: string | null): string {
  return `(${text === null ? 'null' : quoted(text)}::${typeName(type)})`;
}

/** Returns DuckDB SQL that prints a value of the type numeric as PostgreSQL would print it. */
export function numericText({ sql, digits, spelling, constant }: Value): string {
  if (digits === undefined) return sql;
  if (typeof constant === 'string') return `${quoted(constant)}::varchar`;
  // If a DECIMAL's type has no digits before the point, DuckDB prints `.5` where PostgreSQL prints `0.5`. The zero is
  // then added here.
  const text = `${sql}::varchar`;
  return spelling ?? (digits.precision > digits.scale ? text : `regexp_replace(${text}, '^(-?)\\.', '\\10.')`);
}

/**
 * DuckDB holds a value of PostgreSQL's type numeric either as a DECIMAL or as a VARCHAR with PostgreSQL's text for it.
 * This function converts the first form to the second. Other values stay as they are.
 */
export function spelled(value: Value): Value {
  return value.digits ? { type: value.type, sql: numericText(value) } : value;
}

/** Returns the SQL for the text of an array. `textOf` gives the text of an element. */
export function arrayText(array: Value, textOf: (element: Value) => string): string {
  const items = mapList(array.sql, (element) =>
    bindSql(textOf(elementAt(array, element)), (text) => {
      const escaped = `'"' || replace(replace(${text}, '\\', '\\\\'), '"', '\\"') || '"'`;
      const needsQuotes = `regexp_matches(${text}, '(?i)^(null)?$|[{},"\\\\\\s\\v]')`;
      return `case when ${needsQuotes} then ${escaped} else coalesce(${text}, 'NULL') end`;
    }),
  );
  return bindSql(
    items,
    (list) => `case when ${list} = [] then '{}' else '{' || list_aggr(${list}, 'string_agg', ',') || '}' end`,
  );
}

/**
 * Returns SQL that converts the value to a text that PostgreSQL can parse. That text may differ from the one that
 * PostgreSQL would print.
 */
export function inputText(value: Value): string {
  if (value.type.endsWith('record')) throw unsupported('This use of an array of rows', 'Use json_agg() instead.');
  if (elementType(value.type)) return arrayText(value, inputText);
  if (value.type === 'bytea') return `('\\x' || lower(hex(${value.sql})))`;
  if (value.type === 'numeric') return numericText(value);
  return duckType(value.type) === 'varchar' ? value.sql : `${value.sql}::varchar`;
}
