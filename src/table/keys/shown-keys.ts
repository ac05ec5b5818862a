// SQL and responses show a key as text. These functions lead from such a text back to the stored keys.

import { attempt } from '../../formats/codec.ts';
import type { Consistency } from '../consistency.ts';
import { keyBytesMax } from '../key-limits.ts';
import type { KeyFinder } from './key-finder.ts';
import type { Keys } from './keys.ts';
import type { Lookup } from './row.ts';

/** Returns the keys that may be shown as `text`, as far as this node's memory tells. */
export function keysMeantBy(keys: Keys, text: string): Buffer[] {
  const { finder } = keys;
  const bytes = Buffer.from(text);
  const asShown = text.length % 4 === 0 ? [bytes, Buffer.from(text, 'base64')] : [bytes];
  // `text` may be a stored key's own bytes, or those bytes in base64. If it is longer than any key may be, try only
  // these two readings. Parsing it in the table's key format would take long, and reads refuse such a text too.
  if (bytes.length > keyBytesMax) return asShown;
  if (finder === undefined || finder.values.areUnique) {
    const encoded = attempt(() => keys.bytesOf({ text: bytes })) ?? bytes;
    return encoded === bytes ? asShown : [...asShown, encoded];
  }
  return [...asShown, ...currentSpellings(finder, finder, bytes)];
}

/** Returns the keys that may be shown as `text` in a divided table. Of several spellings, only the current counts. */
export async function keysMeantEverywhere(keys: Keys, text: string, consistency: Consistency): Promise<Buffer[]> {
  const { finder } = keys;
  const bytes = Buffer.from(text);
  const here = keysMeantBy(keys, text).filter(({ length }) => length > 0 && length <= keyBytesMax);
  if (!finder?.haveSpellings || bytes.length > keyBytesMax) return here;
  const lookup = await finder.gather!([bytes], here, consistency);
  const current = here.map((key) => lookup.spellings(finder.index.placeOf(key))[0]?.key ?? key);
  return [...current, ...currentSpellings(finder, lookup, bytes)];
}

/** Returns the current spelling of each row that `text` may mean. */
function currentSpellings({ values }: KeyFinder, lookup: Lookup, text: Buffer): Buffer[] {
  const { exact, short } = values.meanings(text);
  return [...exact, ...short].flatMap((value) => lookup.spellings(value)[0]?.key ?? []);
}
