const repetitions = memory.data(16 * 256, 16);
for (let byte = 0; byte < 256; byte += 1) v128.store(repetitions + 16 * byte, i8x16.splat(i8(byte)));

/** Returns 16 equal bytes. V8 would make a constant vector anew at each use, which takes longer than a load. */
export function repeated(byte: usize): v128 {
  return v128.load(16 * byte, repetitions);
}

/** Returns the top bits of 32 bytes. */
export function topBitsOf(low: v128, high: v128): u32 {
  return i8x16.bitmask(low) | (i8x16.bitmask(high) << 16);
}

/** Returns the top bits of 64 bytes. */
export function wideTopBitsOf(a: v128, b: v128, c: v128, d: v128): u64 {
  return u64(inline.always(topBitsOf(a, b))) | (u64(inline.always(topBitsOf(c, d))) << 32);
}
