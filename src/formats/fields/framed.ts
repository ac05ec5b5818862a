import { recipeWith, withRecipe } from '../programs/recipe.ts';
import type { FieldReader } from './field.ts';
import { scratch } from './scratch.ts';

/**
 * Tells a field reader how to read the values with one framing, which is the prefix by which a value names its schema.
 * It applies to all values that have the same content type and begin with `head`.
 */
export interface Framing {
  /** The first bytes of a value, which name its schema and its type. */
  readonly head: Uint8Array;
  /** Where the data begins. The branch of a union may belong to both the head and the data. */
  readonly dataAt: number;
  /** The lowest first byte that a value with this framing may have. A lower byte may begin another framing. */
  readonly firstByteMin: number;
  /** The reader for the data, or undefined if only the plain decoder reads this schema. */
  readonly read: FieldReader | undefined;
}

/**
 * A field reader caches up to this many framings. A framing is the prefix by which a value names its schema. Once the
 * cache is full, values with any other framing are left to the slower plain decoder.
 */
const framingsMax = 64;

/**
 * Returns a field reader for values whose framing or header names their schema. `framingOf` returns undefined if that
 * schema has not been fetched.
 */
export function framedReader(
  bytesMax: number,
  framingOf: (value: Buffer, contentType: string | undefined) => Framing | undefined,
): FieldReader {
  const framings: Framing[] = [];
  const contentTypes: (string | undefined)[] = [];
  let last = 0;
  const reader: FieldReader = (bytes, start, end, contentType) => {
    if (end - start > bytesMax) return false;
    for (let tries = framings.length; tries > 0; tries -= 1) {
      const framing = framings[last]!;
      if (hasFraming(framing, bytes, start, end) && contentTypes[last] === contentType) {
        scratch.framing = framing;
        return framing.read?.(bytes, start + framing.dataAt, end, contentType) ?? false;
      }
      last = (last + 1) % framings.length;
    }
    const framing = framings.length < framingsMax ? framingOf(bytes.subarray(start, end), contentType) : undefined;
    if (framing === undefined || !hasFraming(framing, bytes, start, end)) return false;
    last = framings.push(framing) - 1;
    contentTypes.push(contentType);
    scratch.framing = framing;
    return framing.read?.(bytes, start + framing.dataAt, end, contentType) ?? false;
  };
  return withRecipe(reader, () => {
    const { read, dataAt, firstByteMin } = framings[last]!;
    return recipeWith(read, { headLength: dataAt, firstByteMin });
  });
}

export function hasFraming(
  { head, firstByteMin }: Pick<Framing, 'head' | 'firstByteMin'>,
  bytes: Buffer,
  start: number,
  end: number,
): boolean {
  if (start === end || end - start < head.length || bytes[start]! < firstByteMin) return false;
  for (let i = head.length - 1; i >= 0; i -= 1) if (bytes[start + i] !== head[i]) return false;
  return true;
}
