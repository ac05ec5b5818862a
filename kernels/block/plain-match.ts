// Finds the matches that are written in ASCII without escapes, in one pass over the block.

import { repeated, topBitsOf } from '../shared/vectors';
import { plainBytes, plainLength, plainMatch } from './pattern';

/** Whether such a match may begin between `start` and `end`. The calls for one pattern must ascend. */
export function hasPlainMatch(pattern: usize, start: usize, end: usize, blockEnd: usize): bool {
  if (load<usize>(pattern, plainMatch) < start) store<usize>(pattern, nextMatch(pattern, start, blockEnd), plainMatch);
  return load<usize>(pattern, plainMatch) < end;
}

function nextMatch(pattern: usize, start: usize, end: usize): usize {
  const length = load<usize>(pattern, plainLength);
  if (length === 0) return end;
  const small = repeated(0x20);
  const first = v128.load8_splat(pattern, plainBytes);
  const middle = v128.load8_splat(pattern + length / 2, plainBytes);
  const last = v128.load8_splat(pattern + length - 1, plainBytes);
  for (let at = start; at < end; at += 32) {
    const atMiddle = at + length / 2;
    const atLast = at + (length - 1);
    // A lane has the bits in which any of three bytes differs from the pattern's.
    let low = v128.or(v128.xor(v128.load(at), first), v128.xor(v128.load(atMiddle), middle));
    let high = v128.or(v128.xor(v128.load(at, 16), first), v128.xor(v128.load(atMiddle, 16), middle));
    low = v128.or(low, v128.xor(v128.load(atLast), last));
    high = v128.or(high, v128.xor(v128.load(atLast, 16), last));
    let bits = topBitsOf(i8x16.eq(v128.or(low, small), small), i8x16.eq(v128.or(high, small), small));
    for (; bits !== 0; bits &= bits - 1) {
      const place = at + ctz(bits);
      let same: usize = 0;
      for (let done: usize = 0; same === done && done < length; done += 16) {
        const equal = i8x16.eq(v128.or(v128.load(place + done), small), v128.load(pattern + done, plainBytes));
        same += ctz(~i8x16.bitmask(equal));
      }
      if (same >= length) return place;
    }
  }
  return end;
}
