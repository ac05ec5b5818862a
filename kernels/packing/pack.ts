import { repeated } from '../shared/vectors';
import { digitBits, digits, gathers, letterBits, packed, plain, runCodes, stencil, trieAt } from './layout';

/** The code that `longestToken` has found, or 0. */
let found: u32 = 0;

/** Writes the stencil of the value at `plain`, and collects its digits. Returns their number. */
export function takeDigits(length: usize): usize {
  for (let at: usize = 0; at < length; at += 16) {
    const bytes = v128.load(at, plain);
    const within = (1 << i32(min(length - at, 16))) - 1;
    store<u64>(at >> 3, i8x16.bitmask(isAmong(bytes, 0x30, 10)) & within, digitBits);
    store<u64>(at >> 3, i8x16.bitmask(isAmong(bytes, 0x61, 6)) & within, letterBits);
  }
  let to = digits;
  for (let at: usize = 0; at < length; at += 16) {
    // The masks begin 24 bytes earlier. A digit's mark spreads over up to seven letters on each side.
    const letters = load<u64>(letterBits + (at >> 3) - 3);
    let marks = load<u64>(digitBits + (at >> 3) - 3);
    const up = letters & (letters << 1);
    const down = letters & (letters >> 1);
    marks |= letters & ((marks << 1) | (marks >> 1));
    marks |= (up & (marks << 2)) | (down & (marks >> 2));
    marks |= (up & (up << 2) & (marks << 4)) | (down & (down >> 2) & (marks >> 4));
    const low = usize(marks >> 24) & 255;
    const high = usize(marks >> 32) & 255;
    const bytes = v128.load(at, plain);
    const spread = i8x16.swizzle(i16x8.splat(i16(marks >> 24)), i32x4(0, 0, 0x01010101, 0x01010101));
    const bits = i32x4(0x08040201, 0x80402010, 0x08040201, 0x80402010);
    v128.store(at, v128.bitselect(repeated(0x30), bytes, i8x16.eq(v128.and(spread, bits), bits)), stencil);
    v128.store(to, i8x16.swizzle(bytes, v128.load64_zero(8 * low, gathers)));
    to += popcnt(low);
    v128.store(to, i8x16.swizzle(bytes, v128.or(v128.load64_zero(8 * high, gathers), repeated(8))));
    to += popcnt(high);
  }
  store<u8>(to, 0);
  return to - digits;
}

function isAmong(bytes: v128, first: usize, count: usize): v128 {
  return i8x16.lt_u(i8x16.sub(bytes, repeated(first)), repeated(count));
}

/** Finds the longest token at `from`, and sets `found`. Returns the token's end, or `from` if there is none. */
function longestToken(root: usize, from: usize, end: usize): usize {
  let tokenEnd = from;
  let code: u32 = 0;
  for (let node = root, at = from; at < end; ) {
    const child = load<usize>(node, 4) + 16 * usize(load<u8>(at++));
    if (load<usize>(child) !== node) break;
    const length = usize(load<u8>(child, 14));
    if (length > end - at) break;
    let same: usize = 0;
    for (let step: usize = 16; step === 16 && same < length; same += step) {
      step = ctz(i8x16.bitmask(i8x16.ne(v128.load(at + same), v128.load(load<usize>(child, 8) + same))) | 0x10000);
    }
    if (same < length) break;
    at += length;
    node = child;
    const own = u32(load<u16>(child, 12));
    tokenEnd = select(at, tokenEnd, own);
    code = select(own, code, own);
  }
  found = code;
  return tokenEnd;
}

/** Packs the value at `plain` with the model in `slot`. Returns the size of the result, at most twice `length`. */
export function pack(slot: usize, length: usize): usize {
  const count = takeDigits(length);
  const longFrom = load<u32>(slot);
  const end = stencil + length;
  let to = packed;
  let run: usize = 0;
  for (let at = stencil; at < end; ) {
    const tokenEnd = inline.always(longestToken(slot + trieAt, at, end));
    const codeBytes = usize((found & 255) >= longFrom) + 1;
    // A token that saves nothing must not end an open run.
    if (tokenEnd - at >= codeBytes + usize(run !== 0)) {
      store<u16>(to, u16(found));
      to += codeBytes;
      at = tokenEnd;
      run = 0;
      continue;
    }
    if (run === 0) run = to++;
    store<u8>(run, u8(to - run - 1));
    store<u8>(to++, load<u8>(at++));
    if (to - run > runCodes) run = 0;
  }
  for (let at: usize = 0; at < count; at += 16) {
    const text = v128.load(at, digits);
    const letters = v128.and(i8x16.gt_s(text, repeated(0x39)), repeated(9));
    const values = i8x16.add(v128.and(text, repeated(15)), letters);
    const pairs = v128.and(v128.or(values, i16x8.shr_u(values, 4)), i16x8.splat(255));
    v128.store(to + (at >> 1), i8x16.narrow_i16x8_u(pairs, pairs));
  }
  return to + ((count + 1) >> 1) - packed;
}
