// "Open in SQL": translates the Rows page's query to SQL. Notes report what differs or is left out.

import { itemsOf, withoutSpace } from '../../formats/json/text.ts';
import { parseDuration } from '../../formats/times/duration.ts';
import { splitFields } from '../../query/short-filter.ts';
import type { Place } from '../base/address.ts';
import { keyText } from '../base/api.ts';
import { membersOf } from '../base/fields.ts';
import { type Context, isTimeField } from '../base/time.ts';
import { chosenFields } from '../rows/cards/cards.ts';
import { numberPattern } from '../rows/column-types.ts';
import { filtersOf, isQuery, timeFieldOf } from '../rows/query.ts';
import { literal, NotInSql, typedConstant, unitNames } from './constants.ts';
import { type ColumnJson, hasZone, isNumber, isTime, sqlName } from './requests.ts';

export interface Translation {
  title: string;
  sql: string;
  notes: string[];
}

/** Where a field is in SQL: `sql` is its column, and `path` is its path within a JSON column. */
interface Source extends ColumnJson {
  field: string;
  sql: string;
  path: string[];
}

const uuidJson = /^"[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}"$/;
const signs: Record<string, string> = { $eq: '=', $gt: '>', $gte: '>=', $lt: '<', $lte: '<=' };
/** The SQL column for each member of `$record`. */
const recordColumns: Record<string, string> = {
  time: '_timestamp',
  partition: '_partition',
  offset: '_offset',
  key: '_record_key',
  value: '_value',
  headers: '_headers',
  headerValues: '_header_values',
  type: '_type',
};
const ownColumns = ['_key', '_version', '_timestamp', '_rest', '_value', '_unfit'];

/**
 * Returns one SQL statement for each part of the Rows page: its rows, value counts and histogram. The default comes
 * first. Throws if the filter is invalid.
 */
export function translations(place: Place, columns: ColumnJson[], context: Context) {
  const translate = (title: string, write: (writer: Writer) => string[]) => {
    const writer = new Writer(columns, context);
    const where = writer.where(place);
    const [list, ...rest] = write(writer);
    const notes = [...writer.notes];
    const comments = notes.map((note) => `-- ${note.replace(/\p{Cc}/gu, ' ')}`);
    const lines = [...comments, `select ${list}`, `from ${sqlName(keyText(place.table))}`, where, ...rest];
    return { title, sql: lines.filter(Boolean).join('\n'), notes };
  };
  const rows = translate('Rows', (writer) => [writer.fields(keyText(place.fields)), writer.order(keyText(place.sort))]);
  const cards = chosenFields(place).map((field) =>
    translate(`Values of ${field}`, (writer) => writer.groups([[field]], (count) => `order by ${count + 1} desc`)),
  );
  const time = timeFieldOf(place, context.table);
  if (time === undefined || place.every === '') return [...cards, rows];
  const split = keyText(place.split);
  const by: [string, string?][] =
    split === '' ? [[time, keyText(place.every)]] : [[time, keyText(place.every)], [split]];
  const histogram = translate('Histogram', (writer) => writer.groups(by, (count) => `order by ${places(count)}`));
  return split === '' ? [...cards, rows, histogram] : [histogram, ...cards, rows];
}

/** Writes the parts of one statement, and collects its notes. */
class Writer {
  readonly columns: ColumnJson[];
  readonly context: Context;
  readonly isRecords: boolean;
  notes: Set<string> = new Set();

  constructor(columns: ColumnJson[], context: Context) {
    this.columns = columns;
    this.context = context;
    this.isRecords = context.table?.rows === 'records';
  }

  /** Returns the part's SQL in an array. If SQL cannot express it, adds a note and returns []. */
  attempt(part: string, write: () => string) {
    try {
      return [write()];
    } catch (error) {
      if (!(error instanceof NotInSql)) throw error;
      this.notes.add(`The statement leaves out ${part}, because ${error.message}.`);
      return [];
    }
  }

  source(field: string): Source {
    const [first = '', ...rest] = field.split('.');
    const isOfRecord = this.isRecords && first === '$record';
    const name = isOfRecord ? recordColumns[rest[0] ?? ''] : first;
    const path = isOfRecord ? rest.slice(1) : rest;
    // A value's field named like a built-in SQL column, such as `_key`, must not resolve to that column. Only `$record`
    // fields may.
    const taken = isOfRecord ? [] : [...ownColumns, ...(this.isRecords ? Object.values(recordColumns) : [])];
    const find = (sought: string | undefined) =>
      this.columns.find((column) => column.name === sought && !taken.includes(sought));
    const outer = find(name);
    const dotted = path.length > 0 ? find(field) : undefined;
    if (dotted && outer?.type !== 'json') return { ...dotted, field, sql: sqlName(field), path: [] };
    if (dotted) throw new NotInSql(`“${field}” is both a column and a member of one`);
    if (outer === undefined) throw new NotInSql(`the table has no column for “${field}”`);
    if (path.length > 0 && outer.type !== 'json') throw new NotInSql(`the column ${outer.name} is not JSON`);
    if (path.length > 1) this.notes.add(`SQL takes each dot in “${field}” as a step, and never as a part of a name.`);
    return { ...outer, field, sql: sqlName(outer.name), path };
  }

  /** Whether filters compare the field as a time or a declared type, even if SQL has it as JSON or text. */
  isTyped(source: Source) {
    return isTimeField(this.context.table, source.field) || !/^(text|boolean|)$/.test(this.settingOf(source) ?? '');
  }

  settingOf({ field }: Source) {
    return this.context.table?.types?.[field];
  }

  /**
   * Whether the field has a fixed type, with which any constant may match an unfit value, as `> 2` matches 2.5. A range
   * of times matches no unfit text.
   */
  isFixed(source: Source, sign = '==') {
    if (/^(date|timestamp)/.test(this.settingOf(source) ?? '')) return sign === '==';
    return /^(text|boolean|integer|uuid|decimal\()/.test(this.settingOf(source) ?? '');
  }

  hasNumberType(source: Source) {
    return /^(number|decimal|integer)/.test(this.settingOf(source) ?? '');
  }

  /** Whether a constant that fits the column may match an unfit value, such as a number that is too long. */
  hasComparableUnfit(source: Source, sign = '==') {
    return this.isFixed(source, sign) || this.hasNumberType(source);
  }

  /** Returns a constant as a filter compares it, which for the type `uuid` is in lower case. */
  spelled(source: Source, json: string) {
    return this.settingOf(source) === 'uuid' && uuidJson.test(json.toLowerCase()) ? json.toLowerCase() : json;
  }

  /** Whether the column `_unfit` may have values of the field, which are then null in the field's own column. */
  mayBeUnfit(source: Source) {
    const { table } = this.context;
    const hasSchema = !/^(json|string)$/.test(table?.format.value ?? '');
    const isDeclared = hasSchema && source.type !== 'json';
    return (
      (this.isTyped(source) || this.settingOf(source) !== undefined || isDeclared) &&
      this.columns.some(({ name }) => name === '_unfit')
    );
  }

  /** Returns the tests that compare the constants with the values that do not fit the field's type. */
  unfitTests(source: Source, constants: string[], sign: string) {
    if (constants.length === 0 || !this.mayBeUnfit(source)) return [];
    const numberOf = (json: string) =>
      this.hasNumberType(source) ? typedConstant(json, 'numeric', source.field, false, this.context) : undefined;
    const numbers = [...new Set(constants.flatMap((json) => numberOf(json) ?? []))];
    const others = constants.filter((json) => numberOf(json) === undefined);
    const tests = others.map((json) => `${sign} ${this.spelled(source, json)}`);
    return [
      ...(numbers.length === 0 ? [] : [unfitNumberMatch(source.field, numbers, sign)]),
      ...(tests.length === 0 ? [] : [pathMatch('_unfit', [source.field], tests)]),
    ];
  }

  /** Narrows a test for null to the rows that have no value which does not fit, because a filter finds that value. */
  withoutUnfit(source: Source, isNull: string) {
    return this.mayBeUnfit(source) ? `(${isNull} and _unfit -> ${literal(source.field)} is null)` : isNull;
  }

  where(place: Place) {
    const parts = filtersOf(place, this.context).flatMap((json) => partsOf(withoutSpace(json)));
    const conditions = parts.flatMap((json) => this.attempt(`the condition ${json}`, () => this.filter(json)));
    const prefix = keyText(place.prefix);
    const keys = () => {
      const isText = /^(auto|string|json)$/.test(this.context.table?.format.key ?? '');
      if (!isText || encodeURIComponent(prefix) !== place.prefix) throw new NotInSql('it goes by bytes');
      return `_key like ${pattern('', prefix)}`;
    };
    if (prefix !== '') conditions.unshift(...this.attempt(`the prefix “${prefix}”`, keys));
    if (!this.isRecords && isQuery(place) && this.columns.some(({ name }) => name === '_value')) {
      this.notes.add('SQL also has the rows whose value is not JSON, which a filter or an order leaves out.');
    }
    return conditions.length === 0 ? '' : `where ${conditions.join('\n  and ')}`;
  }

  /** Translates a filter. The SQL may be null where the filter is false, so negate it with `is not true`. */
  filter(json: string): string {
    const conditions = [...membersOf(json)].map(([name, value]) => {
      if (name === '$search') return this.search(JSON.parse(value));
      if (name !== '$and' && name !== '$or') return this.tests(this.source(name), value);
      const filters = itemsOf(value).map((each) => this.filter(each));
      return joined(filters, name.slice(1));
    });
    return joined(conditions, 'and');
  }

  search(text: string) {
    this.notes.add(
      'Unlike the search, ILIKE tells accents apart, reads the names in JSON, and reads times and numbers as SQL writes them.',
    );
    const unread = ['_version', '_timestamp', ...(this.isRecords ? ['_key', '_partition', '_offset', '_type'] : [])];
    const names = this.columns.flatMap(({ name }) => (unread.includes(name) ? [] : sqlName(name)));
    // `concat_ws` takes at most 100 arguments: a separator and 99 columns.
    const lists = names.flatMap((_, at) => (at % 99 === 0 ? names.slice(at, at + 99).join(', ') : []));
    const tests = lists.map((list) => `concat_ws(E'\\n', ${list}) ilike ${pattern('%', text)}`);
    return joined(tests, 'or');
  }

  /** @param json the operators for a field, or its value */
  tests(source: Source, json: string): string {
    if (!json.startsWith('{"$')) return this.oneOf(source, [json]);
    const tests = [...membersOf(json)].map(([name, value]) => {
      if (name === '$not') return opposite(this.tests(source, value));
      if (name === '$eq' || name === '$in') return this.oneOf(source, name === '$eq' ? [value] : itemsOf(value));
      if (name === '$ne' || name === '$nin') {
        return opposite(this.oneOf(source, name === '$ne' ? [value] : itemsOf(value)));
      }
      if (name === '$exists') {
        const isOwnNull = membersOf(json).get('$eq') === 'null' && value === 'true';
        if (isOwnNull && source.name === '_value') throw new NotInSql('_value is null for objects too');
        this.notes.add(`SQL does not tell a missing “${source.field}” from one that is null.`);
        // A field that exists and is null is simply null in SQL.
        if (isOwnNull) return 'true';
        if (this.mayBeUnfit(source)) {
          return `${value === 'true' ? 'not ' : ''}${this.withoutUnfit(source, `${this.value(source)} is null`)}`;
        }
        return `${this.value(source)} is ${value === 'true' ? 'not ' : ''}null`;
      }
      if (name === '$prefix' || name === '$contains') return this.like(source, name, JSON.parse(value));
      const sign = signs[name];
      if (sign === undefined) throw new NotInSql(`SQL has nothing like ${name}`);
      if (source.type === 'json') return this.inJson(source, [value], sign);
      const constant = this.constant(source, value, true);
      if (constant === undefined) return joined(this.unfitTests(source, [value], sign), 'or');
      const unfit = this.hasComparableUnfit(source, sign) ? this.unfitTests(source, [value], sign) : [];
      return joined([`${source.sql} ${sign} ${constant}`, ...unfit], 'or');
    });
    return joined(tests, 'and');
  }

  oneOf(source: Source, all: string[]) {
    if (source.type === 'json') return all.length === 0 ? 'false' : this.inJson(source, all, '==');
    // The filter `a=5` matches both 5 and "5". Drop the "5" unless the column is text.
    const isTwin = (json: string) => json.startsWith('"') && all.includes(json.slice(1, -1));
    const own = all.filter((json) => json !== 'null' && (source.type === 'text' || !isTwin(json)));
    const constants = [...new Set(own.flatMap((json) => this.constant(source, json, false) ?? []))];
    const others = own.filter((json) => this.constant(source, json, false) === undefined && !all.includes(`"${json}"`));
    const list = constants.length === 1 ? `= ${constants[0]}` : `in (${constants.join(', ')})`;
    const tests = [
      ...(constants.length === 0 ? [] : [`${source.sql} ${list}`]),
      ...this.unfitTests(source, this.hasComparableUnfit(source) ? own : others, '=='),
      ...(all.includes('null') ? [this.withoutUnfit(source, `${source.sql} is null`)] : []),
    ];
    return joined(tests, 'or');
  }

  /**
   * Translates a constant to SQL. Returns undefined if its type differs from the column's, so that it matches nothing.
   */
  constant(source: Source, json: string, isBound: boolean) {
    const { type, field } = source;
    if (/^(null|\[|\{(?!"\$now"))/.test(json)) throw new NotInSql(`SQL cannot compare a column with ${json}`);
    if (/^(date|time|interval)/.test(type)) return typedConstant(json, type, field, isBound, this.context);
    const text = json.startsWith('"') ? String(JSON.parse(json)) : undefined;
    if (json.startsWith('{')) throw new NotInSql(`“${field}” is no time in SQL`);
    if (type === 'boolean') return /^[tf]/.test(json) ? json : undefined;
    if (isNumber(source)) {
      const number = typedConstant(json, type, field, isBound, this.context);
      if (number !== undefined && text !== undefined && !this.isTyped(source)) {
        this.notes.add(`SQL compares “${field}” with the number ${text}, and not with a text.`);
      }
      return number;
    }
    const uuid = this.spelled(source, json);
    if (type === 'uuid' && uuidJson.test(uuid)) return literal(JSON.parse(uuid));
    if (type === 'uuid' && this.isFixed(source) && !isBound) return undefined;
    if (type !== 'text' || this.isTyped(source)) throw new NotInSql(`“${field}” has the type ${type} in SQL`);
    return text === undefined ? undefined : literal(text);
  }

  like(source: Source, operator: string, text: string) {
    if (source.type === 'json' && operator === '$prefix' && !this.isTyped(source)) {
      return this.inJson(source, [JSON.stringify(text)], 'starts with');
    }
    if (!/^(text|json)$/.test(source.type) || this.isTyped(source)) {
      throw new NotInSql(`SQL does not have the text of “${source.field}”`);
    }
    if (operator === '$prefix') return `${source.sql} like ${pattern('', text)}`;
    this.notes.add('Unlike ~=, ILIKE tells accents apart.');
    return `${this.value(source)} ilike ${pattern('%', text)}`;
  }

  /**
   * Returns SQL that compares a field in a JSON column with `constants`. Like a filter, it tests each array item, and
   * only values of the same type.
   */
  inJson(source: Source, constants: string[], sign: string) {
    const { field, path } = source;
    if (constants.some((json) => /^(\[|\{(?!"\$now"))/.test(json))) {
      throw new NotInSql('a JSON path compares only single values');
    }
    if (path.some((part) => /^\d+$/.test(part))) throw new NotInSql(`a number in “${field}” has two meanings`);
    if (this.isTyped(source) || this.isFixed(source)) return this.typedInJson(source, constants, sign);
    if (constants.some((json) => json.startsWith('{'))) throw new NotInSql(`“${field}” is no time in SQL`);
    const hasSchema = !/^(json|string)$/.test(this.context.table?.format.value ?? '');
    const hasNumber = constants.some((json) => numberPattern.test(json));
    const hasQuoted = constants.some((json) => /^"-?\d/.test(json) && !constants.includes(json.slice(1, -1)));
    if ((hasSchema && hasNumber && sign !== '==') || (hasQuoted && (hasSchema || this.isRecords))) {
      this.notes.add(`SQL compares “${field}” as plain JSON, in which a schema's times and decimals may be texts.`);
    }
    if (hasSchema && constants.some((json) => parseDuration(json.slice(1, -1)) !== undefined)) {
      this.notes.add(`SQL compares “${field}” as text, also if it is a duration.`);
    }
    return this.inPath(source, constants, sign);
  }

  /** Does the work of `inJson` for a field that a schema or the setting `types` gives a type. */
  typedInJson(source: Source, constants: string[], sign: string) {
    const { field, path, sql } = source;
    const setting = this.settingOf(source);
    const values = constants.filter((json) => json !== 'null');
    const nulls = constants.includes('null') ? [this.withoutUnfit(source, this.inPath(source, ['null'], sign))] : [];
    if (/^(text|boolean|uuid)$/.test(setting ?? '')) {
      if (values.some((json) => json.startsWith('{'))) throw new NotInSql(`“${field}” is no time in SQL`);
      const spelled = values.map((json) => this.spelled(source, json));
      const found = values.length === 0 ? [] : [this.inPath(source, spelled, sign)];
      return joined([...found, ...this.unfitTests(source, values, sign), ...nulls], 'or');
    }
    // The times in a JSON column are in UTC, so they are read without their zone.
    const type = this.hasNumberType(source) ? 'numeric' : setting === 'duration' ? 'interval' : 'timestamp';
    const typed = (json: string) => typedConstant(json, type, field, sign !== '==', this.context);
    const fitting = [...new Set(constants.flatMap((json) => typed(json) ?? []))];
    const others = values.filter((json) => this.isFixed(source, sign) || typed(json) === undefined);
    const items = `jsonb_path_query(${sql}::jsonb, ${literal(`${jsonPath(path)}[*]`)}) as item`;
    const text = type === 'interval' ? "item #>> '{}'" : "left(item #>> '{}', 26)";
    const value = `case when pg_input_is_valid(${text}, '${type}') then (${text})::${type} end`;
    const test = sign === '==' ? `in (${fitting.join(', ')})` : `${sign} ${fitting[0]}`;
    const found =
      type === 'numeric' ? this.inPath(source, fitting, sign) : `exists (select from ${items} where ${value} ${test})`;
    const plain = others.length === 0 ? [] : [this.inPath(source, others, sign)];
    const tests = [
      ...(fitting.length === 0 ? [] : [found]),
      ...(setting === undefined ? plain : this.unfitTests(source, others, sign)),
      ...nulls,
    ];
    return joined(tests, 'or');
  }

  /** Returns SQL that compares the values at the field's path with `constants`, as plain JSON. */
  inPath({ field, path, sql }: Source, constants: string[], sign: string) {
    if (constants.includes('null') && path.length > 0) {
      this.notes.add(`In SQL, “${field}” is null only if it has no value in any item of an array.`);
    }
    const found = pathMatch(
      sql,
      path,
      constants.map((json) => `${sign} ${json}`),
    );
    if (!constants.includes('null')) return found;
    return `(${found} or ${path.length === 0 ? `${sql} is null` : opposite(pathMatch(sql, path, ['!= null']))})`;
  }

  /** Returns the SQL for a field's value, as text if its column is JSON. */
  value(source: Source) {
    if (source.type !== 'json') return source.sql;
    this.notes.add(`SQL takes “${source.field}” as one text, also if it is a number or an array.`);
    return textIn(source);
  }

  /** @param chosen the fields that the view shows */
  fields(chosen: string) {
    if (chosen === '') return '*';
    const list = splitFields(chosen).flatMap((field) =>
      field === ''
        ? []
        : this.attempt(`the column “${field}”`, () => {
            const { sql, path } = this.source(field);
            return path.length === 0 ? sql : `${member(sql, path, '->')} as ${sqlName(field)}`;
          }),
    );
    return [...new Set(['_key', ...list])].join(', ');
  }

  /** Returns ORDER BY as in a query: missing fields sort lowest, and the key breaks ties. */
  order(sort: string) {
    const list = (sort === '' ? [] : sort.split(',')).flatMap((item) =>
      this.attempt(`the order by “${item}”`, () => {
        const source = this.source(item.replace(/^-/, ''));
        const { sql, type, path, field } = source;
        if (type === 'json' || (/^(text|bytea)$/.test(type) && this.isTyped(source))) {
          this.notes.add(
            `SQL sorts “${field}” only by its numbers and texts, so other values may come in another order.`,
          );
        }
        const json = member(sql, path, '->');
        const only = (kind: string) => `case json_typeof(${json}) when '${kind}' then ${textIn(source)} end`;
        const values = type === 'json' ? [only('string'), `${only('number')}::float8`] : [sql];
        const nulls = /^_(offset|partition)$/.test(sql) ? '' : item.startsWith('-') ? ' nulls last' : ' nulls first';
        return values.map((value) => `${value}${item.startsWith('-') ? ' desc' : ''}${nulls}`).join(',\n  ');
      }),
    );
    const last = this.isRecords ? ['_partition', '_offset'] : ['_key'];
    return `order by ${[...list, ...last.filter((name) => !list.some((item) => item.startsWith(name)))].join(', ')}`;
  }

  groups(by: [field: string, every?: string][], order: (count: number) => string) {
    const list = by.flatMap(([field, every]) =>
      this.attempt(`the groups by “${field}”`, () => {
        const source = this.source(field);
        const value = every === undefined ? this.value(source) : this.ranges(source, every);
        return value === source.sql ? value : `${value} as ${sqlName(field.replace('$record.time', 'time'))}`;
      }),
    );
    if (list.length === 0) return ['count(*)'];
    return [`${list.join(', ')}, count(*)`, `group by ${places(list.length)}`, order(list.length)];
  }

  /** Returns SQL that rounds a time down to a multiple of `every`, in the statement's zone. A date has no zone. */
  ranges(source: Source, every: string) {
    const { sql, type, field } = source;
    const [, amount, unit = ''] = /^(\d+)(s|mo|m|h|d|w|y)$/.exec(every) ?? [];
    if (!isTime(source)) throw new NotInSql(`“${field}” is no time in SQL`);
    const time = hasZone(source) ? sql : type === 'date' ? `${sql}::timestamp` : `${sql} at time zone 'UTC'`;
    if (amount === '1' || every === '3mo') {
      return `date_trunc('${amount === '1' ? unitNames[unit] : 'quarter'}', ${time})`;
    }
    const bin = (of: string) => `date_bin('${amount} ${unitNames[unit]}s', ${of}, '2000-01-01')`;
    if (unit === 's' || unit === 'm' || (unit === 'h' && type === 'date')) return bin(time);
    if (unit === 'h') return `${bin(`${time === sql ? sql : `(${time})`}::timestamp`)}::timestamptz`;
    throw new NotInSql(`SQL has no ranges of ${every}`);
  }
}

/** Splits a filter into the parts that must all hold, so that SQL omits only those that it cannot express. */
function partsOf(json: string): string[] {
  return [...membersOf(json)].flatMap(([name, value]) =>
    name === '$and' ? itemsOf(value).flatMap(partsOf) : `{${JSON.stringify(name)}:${value}}`,
  );
}

function jsonPath(path: string[]) {
  return `$${path.map((part) => `.${/^[a-z_]\w*$/i.test(part) ? part : JSON.stringify(part)}`).join('')}`;
}

/** Returns SQL that says whether a value at the path passes one of the tests, such as `== 1`. */
function pathMatch(column: string, path: string[], tests: string[]) {
  // The form `$ ? (@ == 1)` would search nested arrays, which bitacora's filters do not.
  return `jsonb_path_match(${column}::jsonb, ${literal(tests.map((test) => `${jsonPath(path)} ${test}`).join(' || '))})`;
}

/** Returns SQL that compares a field's numbers in `_unfit`, quoted or not, with the constants. */
function unfitNumberMatch(field: string, numbers: string[], sign: string) {
  const items = `jsonb_path_query(_unfit::jsonb, ${literal(`${jsonPath([field])}[*]`)}) as item`;
  const number = "substring(item #>> '{}' from '^[-+]?[0-9]+(?:[.][0-9]+)?(?:[eE][-+]?[0-9]{1,4})?$')::numeric";
  const test = sign === '==' ? `in (${numbers.join(', ')})` : `${sign} ${numbers[0]}`;
  return `exists (select from ${items} where ${number} ${test})`;
}

function joined(conditions: string[], word: string) {
  return conditions.length > 1 ? `(${conditions.join(` ${word} `)})` : (conditions[0] ?? String(word === 'and'));
}

function opposite(condition: string) {
  return `(${condition}) is not true`;
}

/** Returns a LIKE pattern: `start`, the escaped `text`, and %. */
function pattern(start: string, text: string) {
  return literal(`${start}${text.replace(/[\\%_]/g, '\\$&')}%`);
}

/** @param last the operator of the last step */
function member(column: string, path: string[], last: string) {
  return column + path.map((part, at) => ` ${at === path.length - 1 ? last : '->'} ${literal(part)}`).join('');
}

function textIn({ sql, path }: Source) {
  return path.length === 0 ? `${sql} #>> '{}'` : member(sql, path, '->>');
}

function places(count: number) {
  return Array.from({ length: count }, (_, at) => at + 1).join(', ');
}
