import { repeated } from '../shared/vectors';
import { codesAt, digits, input, runCodes, scatters, textsAt } from './layout';

const inEachByte: u64 = u64.MAX_VALUE / 255;

/**
 * Unpacks the `size` bytes at `input` to the `length` bytes at `target`. It ends on any input, and writes less than 160
 * bytes beyond the value.
 */
export function unpack(slot: usize, size: usize, target: usize, length: usize): void {
  const end = input + size;
  const targetEnd = target + length;
  const longFrom = load<u32>(slot);
  let at = input;
  for (let to = target; to < targetEnd && at < end; ) {
    const first = u32(load<u8>(at));
    const isLong = u32(first >= longFrom);
    const code = first + ((255 * (first - longFrom) + u32(load<u8>(at, 1))) & -isLong);
    const token = load<u32>(slot + 4 * code, codesAt);
    const runMask = -u32(first < runCodes);
    const source = select<usize>(at + 1, slot + textsAt + (token >> 8), runMask);
    const count = token & 255;
    v128.store(to, v128.load(source));
    v128.store(to, v128.load(source, 16), 16);
    for (let done: u32 = 32; done < count; done += 16) v128.store(to + done, v128.load(source + done));
    to += count;
    at += 1 + isLong + ((first + 1) & runMask);
  }
  if (at >= end) return;
  const alphabet = i32x4(0x33323130, 0x37363534, 0x62613938, 0x66656463);
  for (let to = digits; at < end; at += 8, to += 16) {
    const pairs = v128.load8x8_u(at);
    v128.store(to, i8x16.swizzle(alphabet, v128.and(v128.or(pairs, i16x8.shl(pairs, 4)), repeated(15))));
  }
  for (let to = target, next = digits; to < targetEnd; to += 16) {
    const bytes = v128.load(to);
    const isDigit = i8x16.eq(bytes, repeated(0x30));
    const marks = i8x16.bitmask(isDigit);
    const high = load<u64>(8 * (marks >> 8), scatters) + u64(popcnt(marks & 255)) * inEachByte;
    const places = i64x2.replace_lane(v128.load64_zero(8 * (marks & 255), scatters), 1, high);
    v128.store(to, v128.bitselect(i8x16.swizzle(v128.load(next), places), bytes, isDigit));
    next += popcnt(marks);
  }
}
