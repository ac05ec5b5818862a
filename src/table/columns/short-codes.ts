// Caches the codes of values that have 4 to 16 bytes, for all dictionaries. A slot holds its value itself, so a look-up
// has no loop and reads no chunk. A value replaces any other in its slot.

import { type Dictionary, isShared } from './dictionary.ts';

const slotBits = 12;
/** A slot has four words that cover the value and may overlap, its dictionary, its length and origin, and its code. */
const slotWords = 8;
const allSlots = new Int32Array(slotWords << slotBits);

/** Returns the code of a value, as `dictionary.codeAt` does. */
export function cachedCodeAt(
  dictionary: Dictionary,
  view: DataView,
  at: number,
  end: number,
  depth: number,
  isTyped: boolean,
): number {
  const last = end - at - 4;
  if (last < 0 || last > 12) return dictionary.codeAt(view, at, end, depth, isTyped);
  // The first and the last word cover up to 8 bytes.
  const a = view.getInt32(at, true);
  const b = last > 4 ? view.getInt32(at + 4, true) : 0;
  const c = last > 4 ? view.getInt32(at + last - 4, true) : 0;
  const d = view.getInt32(at + last, true);
  const head = (depth << 5) | (isTyped ? 16 : 0) | last;
  const hash = Math.imul(a ^ Math.imul(b, 0x2c1b3c6d) ^ Math.imul(c, 0x297a2d39) ^ d, 0x61c88647);
  const slots = allSlots;
  const slot = slotWords * (hash >>> (32 - slotBits));
  const hasValue = slots[slot] === a && slots[slot + 1] === b && slots[slot + 2] === c && slots[slot + 3] === d;
  if (hasValue && slots[slot + 4] === dictionary.id && slots[slot + 5] === head) return slots[slot + 6]!;
  const code = dictionary.codeAt(view, at, end, depth, isTyped);
  if (!isShared(code)) return code;
  slots[slot] = a;
  slots[slot + 1] = b;
  slots[slot + 2] = c;
  slots[slot + 3] = d;
  slots[slot + 4] = dictionary.id;
  slots[slot + 5] = head;
  slots[slot + 6] = code;
  return code;
}
