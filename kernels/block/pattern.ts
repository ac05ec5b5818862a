// A pattern has up to 64 folded units of UTF-16, with no backslash among them. The host writes them into zeroed memory.
// These are the places of its other parts, counted from its units.

/** The units as bytes with bit 5 set, if all are ASCII. */
export const plainBytes: usize = 192;
/** The number of those bytes, or 0. */
export const plainLength: usize = 256;
/** The next place in the block at which those bytes may be. */
export const plainMatch: usize = 260;
/** For each slot of `slotOf`, the bits of the indexes at which the pattern has such a unit, after nothing but ASCII. */
export const indexes: usize = 512;
/** A hash table of the characters that are of no use for a match. An entry has a key, plus its bytes beyond ASCII. */
export const useless: usize = indexes + 8 * 256;
export const uselessBits = 12;
export const patternBytes: usize = useless + (8 << uselessBits);

export function slotOf(unit: u32): usize {
  const slot: u32 = unit < 0x80 ? unit : 0x80 | (unit & 0x7f);
  return 8 * slot;
}

export function prepare(pattern: usize): void {
  let i: usize = 0;
  for (; load<u16>(pattern + 2 * i) !== 0; i += 1) {
    const unit = u32(load<u16>(pattern + 2 * i));
    const slot = pattern + slotOf(unit);
    store<u64>(slot, load<u64>(slot, indexes) | (u64(1) << i), indexes);
    if (unit >= 0x80) return;
    store<u8>(pattern + i, unit | 0x20, plainBytes);
  }
  store<usize>(pattern, i, plainLength);
}
