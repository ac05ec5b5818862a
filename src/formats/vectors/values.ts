import type { Document } from '../json/bytes.ts';
import type { Vector } from './vectors.ts';

/** Returns a document over a vector's texts. The caller sets its `start` and `end` to the offsets of each value. */
export function valuesIn({ texts }: Vector, isTyped: boolean): Document {
  const bytes = Buffer.from(texts.buffer, texts.byteOffset, texts.length);
  return { bytes, start: 0, end: 0, isTyped, types: undefined };
}
