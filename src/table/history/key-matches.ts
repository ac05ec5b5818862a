import type { KeyValues } from '../../formats/key-values.ts';
import { paced } from '../../runtime/turns.ts';
import { keyBytesMax } from '../key-limits.ts';
import type { Row } from '../keys/row.ts';
import { withBytes } from '../protocol/records.ts';
import type { View } from '../view.ts';
import type { SearchParts } from './partition-search.ts';

/** Finds the records of a row, in each spelling that is within the view. Rejects with `schema_unavailable`. */
export function matchesOf(row: Row, values: KeyValues | undefined, view: View): SearchParts['matches'] {
  if (values === undefined || row.value === undefined) return async (slices) => withBytes(slices, row.key);
  const pace = paced();
  let [version, wanted] = [Number.NaN, values.valueOf(row.key, false)];
  return async ({ count, buffer, keyStarts, keyLengths }) => {
    const found: number[] = [];
    for (let i = 0; i < count; i += 1) {
      if (keyLengths[i]! <= 0 || keyLengths[i]! > keyBytesMax) continue;
      const key = buffer.subarray(keyStarts[i]!, keyStarts[i]! + keyLengths[i]!);
      if (!view.has(key)) continue;
      const waiting = values.prepare(key) ?? pace();
      if (waiting !== undefined) await waiting;
      // A new order of fields changes all sort texts.
      if (version !== values.version) [version, wanted] = [values.version, values.valueOf(row.key, false)];
      if (key.equals(row.key) || (typeof wanted === 'string' && values.valueOf(key, false) === wanted)) found.push(i);
    }
    return found;
  };
}
