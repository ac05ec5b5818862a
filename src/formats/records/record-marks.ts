import { folded } from '../documents/fold.ts';
import type { Sought } from '../documents/sought.ts';

// The marks of a record are one integer, in which the kernel of kernels/block.ts says what it has seen in the record's
// bytes. Its lowest byte is the first one of the value, and the next is that of the key.
const keyByteShift = 8;
/** The value begins with `{` and ends with `}`. */
export const isBraced = 1 << 16;
/** The value, or the key, is not UTF-8. These two are known only if a sieve has found its text lacking there. */
export const hasBinaryValue = 1 << 17;
export const hasBinaryKey = 1 << 18;
const hasValueBytes = 1 << 19;
export const hasKey = 1 << 20;
const hasKeyBytes = 1 << 21;
/** The key has at most 48 bytes, and none below 2. */
export const hasShortPlainKey = 1 << 22;
/** Bit `lacksShift + i` is set if the record does not contain the text of sieve `i`. */
export const lacksShift = 23;
export const sievesMax = 4;

/** Says where the keys and values of records lie. A length of -1 stands for null. */
export interface RecordSpans
  extends Record<'keyStarts' | 'keyLengths' | 'valueStarts' | 'valueLengths', ArrayLike<number>> {
  readonly buffer: Buffer;
}

/** Tells the kernel what one sieve looks for. It is plain data. */
export interface Patterns {
  /** A match has one of these one or two texts. If the first is empty, any record may match. */
  readonly texts: readonly string[];
  readonly isInField: boolean;
}

const patternLengthMax = 64;
/** The kernel cannot look for these: a backslash may begin an escape, and decoding may make up the others. */
const unsought = /[\\\0\ufffd\p{Surrogate}]/u;

/** Returns the first byte of the value, or -1. */
export function valueByteOf(marks: number): number {
  return marks & hasValueBytes ? marks & 0xff : -1;
}

/** Returns the first byte of the key, or -1. */
export function keyByteOf(marks: number): number {
  return marks & hasKeyBytes ? (marks >> keyByteShift) & 0xff : -1;
}

export function patternsOf({ text, id, isInField }: Sought): Patterns {
  const longest = text.split(unsought).reduce((best, part) => (part.length > best.length ? part : best));
  const texts = id === undefined ? [longest] : [longest, id.base64.toLowerCase()];
  return { texts: texts.map((each) => withoutMarks(each).slice(-patternLengthMax)), isInField };
}

/** Folds a character as patterns have it. */
export function patternTextOf(code: number): string {
  return withoutMarks(folded(String.fromCodePoint(code)));
}

/** These letters may be written as two characters, and the kernel folds each character alone. */
function withoutMarks(text: string): string {
  return text.replace(/[йїў]/g, (letter) => letter.normalize('NFD')[0]!);
}
