import { type Call, guarded, type Native, remote } from './fallback.ts';
import { constant, elementTexts } from './texts.ts';
import { bind, bindSql, mapList, quoted, type Session, type Value } from './value.ts';

/**
 * Returns SQL that tests whether DuckDB leaves this JSON text unchanged when it parses and prints it. If it does not,
 * for example because it reformats a number, a part that DuckDB extracts may differ from the original text.
 */
function isRespelledAlike(json: string): string {
  return `json(${json})::varchar = ${json}`;
}

/**
 * Returns SQL that tests that the JSON text has no `\u` escape. Such escapes are unsafe in DuckDB: it refuses some that
 * PostgreSQL accepts, and an escape can disguise a member name that occurs twice.
 */
export function hasNoEscapedCodes(json: string): string {
  return `not contains(${json}, '\\u')`;
}

/** Returns the SQL for DuckDB's path to an object's member, or undefined if the name has special characters. */
export function memberPath(name: string): string | undefined {
  return /^[\p{L}\p{N}_$@. -]+$/u.test(name) ? quoted(`$."${name}"`) : undefined;
}

/**
 * Translates the look-up of a JSON object's member. Returns undefined if the name has special characters. If the object
 * repeats the name, the last member counts, as in PostgreSQL.
 */
function member(session: Session, object: Value, name: string): Value | undefined {
  const path = memberPath(name);
  if (path === undefined) return undefined;
  const sql = bind([object], (bound) => {
    const json = bound.sql;
    const slow = remote(session, 'json', [bound, '->', constant('text', name)]).sql;
    const found = { type: 'json', sql: `json_extract(${json}, ${path})::varchar` };
    const pieces = { type: '_text', sql: `string_split(${json}, ${quoted(`"${name}"`)})` };
    const fast = bind([found, pieces, bound], ({ sql: value }, { sql: around }, whole) => {
      const isSingle = `len(list_filter(json_keys(${whole.sql}), lambda name: name = ${quoted(name)})) = 1`;
      return `case when ${value} is null then ''
        when len(${around}) = 2 and ascii(${value}) not between 45 and 57 and starts_with(${around}[2], ':' || ${value}) then ${value}
        when len(${around}) = 2 and regexp_matches(${around}[2], '^:[-\\d]') then regexp_extract(${around}[2], '[-+.\\deE]+')
        when ${isRespelledAlike(whole.sql)} and ${isSingle} then ${value} end`;
    });
    return bindSql(
      `coalesce(case when ${json} is null then '' when ${hasNoEscapedCodes(json)} then ${fast} end, ${slow})`,
      (value) => `nullif(${value}, '')`,
    );
  });
  return { type: 'json', sql };
}

/** Returns SQL that converts a JSON value to text, as `->>` does. The value must have no Unicode escapes. */
export function unquoted(json: string): string {
  return `case when starts_with(${json}, '"') then json_extract_string(${json}, '$') else nullif(${json}, 'null') end`;
}

/**
 * Converts a value that was extracted from JSON to the result type of the call: json as for `->`, or text as for `->>`.
 */
function result({ session, type }: Call, part: Value | undefined): Value | undefined {
  if (part === undefined || type === 'json') return part;
  const call = {
    session,
    type,
    args: [part],
    slow: ([json]: readonly Value[]) => remote(session, type, [json!, `#>> '{}'`]),
  };
  return guarded(call, (json) => [hasNoEscapedCodes(json), unquoted(json)]);
}

export const byName: Native = (call) => result(call, member(call.session, call.args[0]!, call.args[1]!.constant ?? ''));

export const byPath: Native = (call) => {
  const path = call.args[1]!.constant ?? '';
  const names = /^\{[^{}]/.test(path) ? elementTexts(path) : [null];
  // Leave paths with a numeric step to PostgreSQL, because such a step may be an array index.
  if (names.some((name) => name === null || /^[-\s\d]+$/.test(name))) return undefined;
  const step = (json: Value | undefined, name: string | null) => json && member(call.session, json, name!);
  return result(call, names.reduce(step, call.args[0]));
};

/** Returns a `Native` that reads a JSON array at a path in DuckDB's syntax. */
function inArray(pathOf: (call: Call) => string | undefined): Native {
  return (call) => {
    const path = pathOf(call);
    if (path === undefined) return undefined;
    return guarded(call, (json) => {
      const isUsual = `case when starts_with(${json}, '[') and ${hasNoEscapedCodes(json)} then ${isRespelledAlike(json)} else ${json} is null end`;
      const convert = (part: string) =>
        call.type.endsWith('text') ? bindSql(`${part}::varchar`, unquoted) : `${part}::varchar`;
      const found = `json_extract(${json}, '${path}')`;
      return [isUsual, call.type.startsWith('_') ? mapList(found, convert) : convert(found)];
    });
  };
}

export const byIndex = inArray(({ args }) =>
  /^\d+$/.test(args[1]!.constant ?? '') ? `$[${args[1]!.constant}]` : undefined,
);

export const jsonNatives: [string, Native][] = [
  ['->(json,text)', byName],
  ['->>(json,text)', byName],
  ['->(json,int4)', byIndex],
  ['->>(json,int4)', byIndex],
  ['#>(json,_text)', byPath],
  ['#>>(json,_text)', byPath],
  ['json_array_elements(json)', inArray(() => '$[*]')],
  ['json_array_elements_text(json)', inArray(() => '$[*]')],
];
