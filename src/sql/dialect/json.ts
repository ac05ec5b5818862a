import { type Hop, type JsonPath, listHop, pathKey } from '../paths/path.ts';
import { faultMark } from '../paths/path-reader.ts';
import { probeOf } from '../paths/probes.ts';
import { asRareCalls, guarded, type Native, remote } from './fallback.ts';
import { elementTexts } from './texts.ts';
import { bind, bindSql, mapList, quoted, type Session, type Value } from './value.ts';

/**
 * DuckDB follows paths only in JSON of up to this many bytes. Each call of its JSON functions keeps the parsed form of
 * 2,048 rows, which is several times as large as their text, and a hop needs three such calls.
 */
const parsedBytesMax = 1024;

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

/** Returns SQL for the JSON of an object's member. It gives an empty text if there is none, and NULL in doubt. */
function member(json: string, name: string): string {
  const found = { type: 'json', sql: `json_extract(${json}, ${memberPath(name)})::varchar` };
  const pieces = { type: '_text', sql: `string_split(${json}, ${quoted(`"${name}"`)})` };
  return bind([found, pieces, { type: 'json', sql: json }], ({ sql: value }, { sql: around }, whole) => {
    const isSingle = `len(list_filter(json_keys(${whole.sql}), lambda name: name = ${quoted(name)})) = 1`;
    return `case when ${value} is null then ''
      when len(${around}) = 2 and ascii(${value}) not between 45 and 57 and starts_with(${around}[2], ':' || ${value}) then ${value}
      when len(${around}) = 2 and regexp_matches(${around}[2], '^:[-\\d]') then regexp_extract(${around}[2], '[-+.\\deE]+')
      when ${isRespelledAlike(whole.sql)} and ${isSingle} then ${value} end`;
  });
}

/** Returns SQL for the JSON of an array's item. It gives an empty text if there is none, and NULL in doubt. */
function item(json: string, index: number): string {
  return `case when ${isRespelledAlike(json)} then coalesce(json_extract(${json}, '$[${index}]')::varchar, '') end`;
}

/** Returns SQL that converts a JSON value to text, as `->>` does. The value must have no Unicode escapes. */
export function unquoted(json: string): string {
  return `case when starts_with(${json}, '"') then json_extract_string(${json}, '$') else nullif(${json}, 'null') end`;
}

/** Whether a list of `#>` has an item that may be both a name and an index. */
export function mayIndex(hop: Hop): boolean {
  return typeof hop === 'object' && hop.some((name) => /^\d+$/.test(name));
}

/** Returns SQL that computes a path's cell from the whole value. */
export function cellIn(whole: Value, path: JsonPath): string {
  const exact = (json: string): string => `path_cell(${quoted(pathKey(path))}, encode(${json}))`;
  const steps = path.hops.flat();
  const isKnown = (step: string | number): boolean => (typeof step === 'number' ? step >= 0 : !!memberPath(step));
  if (path.hops.some(mayIndex) || !steps.every(isKnown)) return exact(whole.sql);
  const next = (before: string, step: string | number): string =>
    bindSql(before, (json) => {
      const part = typeof step === 'number' ? item(json, step) : member(json, step);
      return `case when ${json} <> '' then ${part} else ${json} end`;
    });
  return bind([whole], (bound) => {
    const isUsual = `strlen(${bound.sql}) <= ${parsedBytesMax} and ${hasNoEscapedCodes(bound.sql)}`;
    const sql = `case when ${bound.sql} is null then '' when ${isUsual} then ${steps.reduce(next, bound.sql)} end`;
    return bind([{ type: 'json', sql }, bound], ({ sql: part }, { sql: json }) => {
      const cell = path.isText ? unquoted(part) : part;
      return `case when ${part} is null then ${exact(json)} when ${part} <> '' then ${cell} end`;
    });
  });
}

/** Returns SQL that tests whether a path's cell stands for an error. */
function isFault(cell: string): string {
  return `starts_with(${cell}, '${faultMark}"')`;
}

/** Converts a path's cell to its value. PostgreSQL raises the error of a cell that stands for one. */
export function cellValue(session: Session, cell: string, { isText }: JsonPath): Value {
  const sql = bindSql(cell, (text) => {
    const rest = `substr(${text}, 2)`;
    const error = asRareCalls(remote(session, 'text', [{ type: 'json', sql: rest }, `#>> '{}'`]).sql);
    const marked = `case when ${isFault(text)} then ${error} else ${rest} end`;
    return `case when starts_with(${text}, '${faultMark}') then ${marked} else ${text} end`;
  });
  return { type: isText ? 'text' : 'json', sql };
}

/** Translates a path into a json value. It reads the column of the path, or of its beginning, if the table has one. */
export function follow(session: Session, json: Value, added: JsonPath): Value {
  const { whole, hops: earlier } = json.origin ?? { whole: json, hops: [] };
  const hops = [...earlier, ...added.hops];
  const path = { hops, isText: added.isText };
  const cellOf = (): string => {
    for (let count = hops.length - 1; count > 0; count -= 1) {
      const head = { hops: hops.slice(0, count), isText: false };
      const stored = whole.paths?.get(pathKey(head));
      if (stored) return cellIn(cellValue(session, stored, head), { ...path, hops: hops.slice(count) });
    }
    return cellIn(whole, path);
  };
  const value = cellValue(session, whole.paths?.get(pathKey(path)) ?? probeOf(whole.sql, path) ?? cellOf(), path);
  return path.isText ? value : { ...value, origin: { whole, hops } };
}

/** Returns the right side of an operator such as `->` as a hop, or undefined if PostgreSQL must follow it. */
export function hopOf({ type, constant }: Value): Hop | undefined {
  if (typeof constant !== 'string') return undefined;
  if (type !== '_text') return type === 'int4' ? Number(constant) : constant;
  return /^\{[^{}]/.test(constant) ? listHop(elementTexts(constant)) : undefined;
}

const byHop: Native = ({ session, type, args }) => {
  const hop = hopOf(args[1]!);
  return hop === undefined ? undefined : follow(session, args[0]!, { hops: [hop], isText: type === 'text' });
};

const elements: Native = (call) =>
  guarded(call, (json) => {
    const isUsual = `case when starts_with(${json}, '[') and ${hasNoEscapedCodes(json)} then ${isRespelledAlike(json)} else ${json} is null end`;
    const convert = (part: string) =>
      call.type === '_text' ? bindSql(`${part}::varchar`, unquoted) : `${part}::varchar`;
    return [isUsual, mapList(`json_extract(${json}, '$[*]')`, convert)];
  });

export const jsonNatives: [string, Native][] = [
  ['->(json,text)', byHop],
  ['->>(json,text)', byHop],
  ['->(json,int4)', byHop],
  ['->>(json,int4)', byHop],
  ['#>(json,_text)', byHop],
  ['#>>(json,_text)', byHop],
  ['json_array_elements(json)', elements],
  ['json_array_elements_text(json)', elements],
];
