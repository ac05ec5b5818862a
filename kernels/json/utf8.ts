import { repeated } from '../shared/vectors';

/** A load from `firstLanes + 16 - n` gives a mask of the first `n` lanes. */
const firstLanes = memory.data<i64>([-1, -1, 0, 0]);

/** Whether the bytes are UTF-8, without overlong forms, surrogates, and characters beyond U+10FFFF. */
export function isUtf8(start: usize, end: usize): bool {
  let faults = i8x16.splat(0);
  let before = faults;
  // The last round has a zero after the bytes, which shows a character that is cut off.
  for (let at = start; at <= end; at += 16) {
    const bytes = v128.and(v128.load(at), v128.load(firstLanes + 16 - min<usize>(16, end - at)));
    const back1 = i8x16.shuffle(before, bytes, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30);
    const back2 = i8x16.shuffle(before, bytes, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29);
    const back3 = i8x16.shuffle(before, bytes, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28);
    // Only the top bit of a lane counts from here on.
    const ofLong = v128.or(i8x16.sub_sat_u(back2, repeated(0x60)), i8x16.sub_sat_u(back3, repeated(0x70)));
    const mustContinue = v128.or(i8x16.sub_sat_u(back1, repeated(0x40)), ofLong);
    const continues = v128.andnot(bytes, i8x16.add(bytes, bytes));
    faults = v128.or(faults, v128.or(v128.xor(mustContinue, continues), inline.always(outOfRange(back1, bytes))));
    before = bytes;
  }
  return i8x16.bitmask(faults) === 0;
}

/** Sets the top bit of each lane whose two bytes begin no character, although the second may be a continuation. */
function outOfRange(firsts: v128, seconds: v128): v128 {
  const ofThree = v128.bitselect(repeated(0xe0), repeated(0xed), i8x16.lt_s(seconds, repeated(0xa0)));
  const ofFour = v128.bitselect(repeated(0xf0), repeated(0xf4), i8x16.lt_s(seconds, repeated(0x90)));
  const tooLow = i8x16.eq(v128.and(firsts, repeated(0xfe)), repeated(0xc0));
  const tooHigh = i8x16.sub_sat_u(firsts, repeated(0x75));
  return v128.or(v128.or(i8x16.eq(firsts, ofThree), i8x16.eq(firsts, ofFour)), v128.or(tooLow, tooHigh));
}
