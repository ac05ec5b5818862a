import type { Bytes } from '../format.ts';
import { choosing, type Finding, isUnread, type Source } from './findings.ts';
import { isText } from './text.ts';

const littleEndian =
  'It seems to be a little-endian integer, as .NET, Go and C write it. The formats "int" and "long" are big-endian, and would show a wrong number.';
const enormous = 'Most of them are enormous, so they may be other bytes of this length, such as Avro or a hash.';

/**
 * Returns the size of the binary numbers that the samples may be: 4 or 8 bytes. More than half of the samples must have
 * that size, and every sample must be text or have 4 or 8 bytes. Otherwise it returns undefined.
 */
export function numberSizeOf(all: readonly Bytes[]): number | undefined {
  if (!all.every(({ latin1 }) => latin1.length === 4 || latin1.length === 8 || isText(latin1))) return undefined;
  return [4, 8].find((size) => 2 * all.filter(({ latin1 }) => latin1.length === size).length > all.length);
}

/**
 * Guesses the numeric type of samples that all have 4 bytes, or all have 8. `findings` has the earlier guess for each
 * sample. Returns undefined if most samples were already recognized as something else, such as text.
 */
export function numberFinding(
  source: Source,
  all: readonly Bytes[],
  findings: readonly Finding[],
): (Finding & { readonly isEnormous?: true }) | undefined {
  if (2 * findings.filter(isUnread).length < findings.length) return undefined;
  const numbers = all.map(({ latin1 }) => Buffer.from(latin1, 'latin1'));
  const isShort = numbers[0]!.length === 4;
  const kind = isShort ? 'int' : 'long';
  // An 8-byte integer that begins with 0 also looks like a 5-byte framing with a schema id, followed by data. If no
  // such schema was found, guess that the samples are numbers, but warn the user.
  if (findings.every((each) => each.kind === 'unknown schema')) {
    return { kind, problem: `They may also name a schema. ${findings[0]!.problem}` };
  }
  if (areFractions(numbers)) {
    // An int around a billion has the same bytes as a typical float. Keys are ids far more often than floats, so they
    // are guessed to be ints.
    if (source.part === 'key' && isShort) {
      return { kind, problem: `If they are fractions, choose ${choosing(source, 'float')}.` };
    }
    return {
      kind: isShort ? 'float' : 'double',
      problem: `If they are enormous integers, choose ${choosing(source, kind)}.`,
    };
  }
  if (2 * numbers.filter(isEnormous).length <= numbers.length) return { kind };
  const areReversed = numbers.every((bytes) => !isEnormous(Buffer.from(bytes).reverse()));
  if (areReversed) return { kind: 'binary', problem: littleEndian };
  return { kind, isEnormous: true, problem: `${enormous} If so, choose ${choosing(source, 'bytes')}.` };
}

/** Whether a big-endian integer of 4 or 8 bytes is so far from zero that it needs its highest byte. */
function isEnormous(bytes: Buffer): boolean {
  return bytes[0] !== 0 && bytes[0] !== 0xff;
}

/**
 * Whether all non-zero samples, read as floats or doubles, have a magnitude between 1e-9 and 1e15. As integers, the
 * same bytes would be enormous.
 */
function areFractions(numbers: readonly Buffer[]): boolean {
  const sizes = numbers
    .map((bytes) => Math.abs(bytes.length === 4 ? bytes.readFloatBE() : bytes.readDoubleBE()))
    .filter((size) => size !== 0);
  return sizes.length > 0 && sizes.every((size) => size > 1e-9 && size < 1e15);
}
