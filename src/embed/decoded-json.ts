import { isDate } from 'node:util/types';
import { depthMax } from '../formats/json/depth.ts';
import { timeTextJson } from '../formats/times/time.ts';

/**
 * Converts a value that a user's format has decoded into the JSON that queries compare. Unlike in `JSON.stringify`, a
 * `bigint` is a number, a `Date` is a time, a `Set` is an array and a `Map` is an object. In the view `shown`, a `Date`
 * is its ISO text. Returns undefined if the value has no JSON, and throws if it is nested too deeply.
 */
export function decodedJson(value: unknown, view: 'shown' | 'queried', depth = 0): string | undefined {
  if (depth > depthMax) throw new RangeError(`the value is nested deeper than ${depthMax} levels`);
  if (typeof value === 'bigint') return String(value);
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (isDate(value)) return timeTextJson(JSON.stringify(value), view);
  const inner = (part: unknown): string | undefined => decodedJson(part, view, depth + 1);
  if ('toJSON' in value && typeof value.toJSON === 'function') return inner(value.toJSON());
  if (Array.isArray(value) || value instanceof Set) return `[${Array.from(value, (item) => inner(item) ?? 'null')}]`;
  const members = (value instanceof Map ? [...value] : Object.entries(value)).flatMap(([name, member]) => {
    const json = inner(member);
    return json === undefined ? [] : `${JSON.stringify(String(name))}:${json}`;
  });
  return `{${members}}`;
}
