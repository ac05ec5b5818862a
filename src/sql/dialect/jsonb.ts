// Translates the operators of jsonb for values that are cast from json. They read the json's own text, because only
// PostgreSQL can give an object or an array the text that it has as jsonb.
import { type Call, guarded, type Native, remote } from './fallback.ts';
import { follow, hasNoEscapedCodes, hopOf, mayIndex, memberPath, unquoted } from './json.ts';
import { bind, bindSql, mapList, quantified, quoted, type Session, type Value } from './value.ts';

/** A JSON value whose names and scalars are kept as their JSON texts, so that numbers lose no digits. */
type Wanted = string | Wanted[] | { [name: string]: Wanted };

/** Matches the scalars that have the same text in json and in jsonb. */
const plainScalar = String.raw`"([^"\\]|\\["\\bfnrt])*"|true|false|null|(-?[1-9]\d{0,99}|0)(\.\d{1,99})?|-0\.0{0,99}[1-9]\d{0,99}`;
/** A double tells apart all numbers of up to this many characters, unless they have an exponent. */
const exactLengthMax = 15;
const inexactNumber = String.raw`(^|[:,\[])\s*-?([\d.]{${exactLengthMax + 1}}|[\d.]+[eE])`;
/** PostgreSQL computes `@>` for a longer or deeper constant, whose SQL DuckDB would plan too slowly. */
const wantedLengthMax = 300;
const wantedDepthMax = 4;

const isNumber = (token: string) => /^[-\d]/.test(token);

function remoteCast(session: Session, json: Value): Value {
  return remote(session, 'jsonb', [json, '::jsonb']);
}

/** Converts a json value to the call's type, which is jsonb, or text as for `->>`. */
function converted(call: Call, json: Value): Value {
  const { session, type } = call;
  const slow = ([found]: readonly Value[]) =>
    type === 'jsonb' ? remoteCast(session, found!) : remote(session, type, [remoteCast(session, found!), `#>> '{}'`]);
  const value = guarded({ session, type, args: [json], slow }, (text) => [
    `regexp_full_match(${text}, ${quoted(plainScalar)})`,
    type === 'jsonb' ? text : unquoted(text),
  ]);
  return type === 'jsonb' ? { ...value, json, remote: call.slow(call.args).remote } : value;
}

/** Returns a `Native` that gives `native` the json from which the call's first argument is cast. */
function onJson(native: Native): Native {
  return (call) => {
    const [{ json }, ...others] = call.args as [Value, ...Value[]];
    const slow = ([first, ...rest]: readonly Value[]) => call.slow([remoteCast(call.session, first!), ...rest]);
    return json && native({ ...call, args: [json, ...others], slow });
  };
}

/** Translates an operator such as `->` by following its path in the json. */
const part: Native = (call) => {
  const { session } = call;
  const [{ json }, step] = call.args as [Value, Value];
  const hop = hopOf(step);
  if (json === undefined || hop === undefined || mayIndex(hop)) return undefined;
  // A jsonb keeps only the last member with a name, so `#>` means the same as a chain of `->`.
  const path = { hops: [hop].flat(), isText: false };
  if (typeof hop !== 'number') return converted(call, follow(session, json, path));
  // For an index, jsonb takes a scalar for an array of one.
  const slow = ([whole]: readonly Value[]) => remote(session, 'jsonb', [remoteCast(session, whole!), '->', step]);
  const found = guarded({ session, type: 'json', args: [json], slow }, (sql) => [
    `starts_with(${sql}, '[')`,
    follow(session, { type: 'json', sql }, path).sql,
  ]);
  return converted(call, found);
};

/** Returns SQL that tests that DuckDB can read the JSON text, and that its first character tells its kind. */
function isUsual(json: string): string {
  return `ascii(${json}) > 32 and ${hasNoEscapedCodes(json)}`;
}

/** Returns SQL for the JSON texts of an array's elements. Any other value counts as an array of one. */
function elements(json: string): string {
  const array = `case when starts_with(${json}, '[') then ${json} else '[' || ${json} || ']' end`;
  return mapList(`json_extract(${array}, '$[*]')`, (element) => `coalesce(${element}::varchar, 'null')`);
}

/** Translates `?`, `?|` or `?&`. The DuckDB function `test` gets an object's names, or else the texts in an array. */
function exists(test: string): Native {
  return (call) => {
    const { type, constant } = call.args[1]!;
    if (type === '_text' && !/^\{(?!\{)/.test(constant ?? '')) return undefined;
    return guarded(call, (json, wanted) => {
      const texts = mapList(elements(json), (item) => `case when starts_with(${item}, '"') then ${unquoted(item)} end`);
      const names = `case when starts_with(${json}, '{') then json_keys(${json}) else ${texts} end`;
      return [isUsual(json), `${test}(${names}, ${wanted})`];
    });
  };
}

/**
 * Returns SQL that tests whether `json` contains `wanted`. An empty text stands for a missing part. The SQL compares
 * numbers as doubles, and gives NULL where a repeated name leaves a doubt. Returns undefined if DuckDB cannot look for
 * `wanted`.
 */
function containment(json: string, wanted: Wanted, depth: number): string | undefined {
  if (typeof wanted === 'string') {
    if (!isNumber(wanted)) return `${json} = ${quoted(wanted)}`;
    return `(try_cast(${json} as double) is not distinct from '${wanted}'::double)`;
  }
  let isKnown = depth < wantedDepthMax;
  const inner = (item: Wanted) => (sql: string) => {
    const test = containment(sql, item, depth + 1);
    isKnown &&= test !== undefined;
    return `${test}`;
  };
  const tests = Object.entries(wanted).map(([key, item]) => {
    if (Array.isArray(wanted)) return quantified(mapList(elements(json), inner(item)), true);
    const name: string = JSON.parse(key);
    const path = memberPath(name);
    isKnown &&= path !== undefined;
    const isSingle = `len(list_filter(json_keys(${json}), lambda name: name = ${quoted(name)})) < 2`;
    return `case when ${isSingle} then ${bindSql(`coalesce(json_extract(${json}, ${path})::varchar, '')`, inner(item))} end`;
  });
  const isOfKind = `starts_with(${json}, '${Array.isArray(wanted) ? '[' : '{'}')`;
  return isKnown ? `case when ${isOfKind} then ${tests.join(' and ') || 'true'} else false end` : undefined;
}

const contains: Native = (call) => {
  const [document, constant] = call.args as [Value, Value];
  const text = constant.constant;
  if (!text || text.length > wantedLengthMax || text.includes('\\u')) return undefined;
  const token = /"(?:[^"\\]|\\.)*"|[^\s,:[\]{}]+/gs;
  const wanted: Wanted = JSON.parse(text.replace(token, (each) => JSON.stringify(each)));
  // At the top, and only there, an array contains a scalar that is among its elements.
  const test = (json: string) =>
    typeof wanted === 'string'
      ? quantified(
          mapList(elements(json), (item) => containment(item, wanted, 0)!),
          true,
        )
      : containment(json, wanted, 0);
  if (test(document.sql) === undefined) return undefined;
  const tokens: string[] = text.match(token) ?? [];
  const numbers = tokens.filter(isNumber);
  const areShort = numbers.every((number) => number.length <= exactLengthMax);
  // Different numbers may round to the same double, so a match counts only if all numbers on both sides are exact.
  const certain = (json: string) => {
    const areExact = numbers.length === 0 || (areShort && `not regexp_matches(${json}, ${quoted(inexactNumber)})`);
    return bindSql(test(json)!, (found) => `case when not ${found} then false when ${areExact} then ${found} end`);
  };
  // Most rows lack one of the wanted texts, and need no parsing. A text with a slash has a second spelling.
  const texts = tokens.filter((each) => /^"[^/]*$/.test(each)).reverse();
  return bind([document], (bound) => {
    const json = bound.sql;
    const lacks = texts.map((each) => `when not contains(${json}, ${quoted(each)}) then false`);
    const fast = `case when not (${isUsual(json)}) then null ${lacks.join(' ')} else ${certain(json)} end`;
    return `case when ${json} is not null then coalesce(${fast}, ${call.slow([bound, constant]).sql}) end`;
  });
};

const kind: Native = (call) =>
  guarded(call, (json) => [
    isUsual(json),
    `case left(${json}, 1) when '{' then 'object' when '[' then 'array' when '"' then 'string' when 'n' then 'null'
      when 't' then 'boolean' when 'f' then 'boolean' else case when ${json} is not null then 'number' end end`,
  ]);

const arrayLength: Native = (call) =>
  guarded(call, (json) => [`starts_with(${json}, '[') and ${isUsual(json)}`, `json_array_length(${json})::integer`]);

export const jsonbNatives: [string, Native][] = [
  ['::jsonb(json)', (call) => (call.args[0]!.remote ? undefined : converted(call, call.args[0]!))],
  ...['->', '->>'].flatMap((operator): [string, Native][] => [
    [`${operator}(jsonb,text)`, part],
    [`${operator}(jsonb,int4)`, part],
  ]),
  ['#>(jsonb,_text)', part],
  ['#>>(jsonb,_text)', part],
  ['@>(jsonb,jsonb)', onJson(contains)],
  ['?(jsonb,text)', onJson(exists('list_contains'))],
  ['?|(jsonb,_text)', onJson(exists('list_has_any'))],
  ['?&(jsonb,_text)', onJson(exists('list_has_all'))],
  ['jsonb_typeof(jsonb)', onJson(kind)],
  ['jsonb_array_length(jsonb)', onJson(arrayLength)],
  ['json_typeof(json)', kind],
  ['json_array_length(json)', arrayLength],
];
