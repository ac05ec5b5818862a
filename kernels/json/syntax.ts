// Checks JSON. Each function returns the address after what it has read, or 0 if that is invalid. A zero byte must
// follow the record. Every loop stops there, and no load reaches more than 48 bytes beyond it.

import { repeated } from '../shared/vectors';
import { afterText } from './texts';

export { afterText, allowMarks, forgetTexts, kindOfTexts, oddEscapeCount } from './texts';

/** A row may wrap a value in further levels, so this is below the plain decoder's limit. */
const levelsMax = 92;

export function byteAt(at: usize): u32 {
  return load<u8>(at);
}

export function afterSpace(start: usize): usize {
  let at = start;
  for (let byte = byteAt(at); byte <= 0x20; byte = byteAt(++at)) {
    if (byte !== 0x20 && byte !== 0x0a && byte !== 0x0d && byte !== 0x09) break;
  }
  return at;
}

export function afterDigits(start: usize): usize {
  let at = start;
  for (let count = 16; count === 16; at += count) {
    count = ctz(~i8x16.bitmask(i8x16.lt_u(i8x16.sub(v128.load(at), repeated(0x30)), repeated(10))));
  }
  return at === start ? 0 : at;
}

export function afterNumber(start: usize): usize {
  let at = start + usize(byteAt(start) === 0x2d);
  at = byteAt(at) === 0x30 ? at + 1 : inline.always(afterDigits(at));
  if (at !== 0 && byteAt(at) === 0x2e) at = inline.always(afterDigits(at + 1));
  if (at === 0 || (byteAt(at) | 0x20) !== 0x65) return at;
  return afterDigits(byteAt(at + 1) === 0x2b || byteAt(at + 1) === 0x2d ? at + 2 : at + 1);
}

/** Reads `true`, `null` or `false`. */
export function afterWord(at: usize): usize {
  const word = load<u32>(at);
  if (word === 0x65757274 || word === 0x6c6c756e) return at + 4;
  return word === 0x736c6166 && byteAt(at + 4) === 0x65 ? at + 5 : 0;
}

/** Reads an object or an array, which lies within `level` others. */
export function afterNested(start: usize, level: i32): usize {
  const closing = byteAt(start) + 2;
  let at = afterSpace(start + 1);
  if (level >= levelsMax) return 0;
  if (byteAt(at) === closing) return at + 1;
  for (;;) {
    if (closing === 0x7d) {
      at = byteAt(at) === 0x22 ? inline.always(afterText(at)) : 0;
      if (at === 0) return 0;
      at = inline.always(afterSpace(at));
      if (byteAt(at) !== 0x3a) return 0;
      at = inline.always(afterSpace(at + 1));
    }
    const first = byteAt(at);
    if (first === 0x22) at = inline.always(afterText(at));
    else if (first <= 0x39) at = inline.always(afterNumber(at));
    else at = (first | 0x20) === 0x7b ? afterNested(at, level + 1) : afterWord(at);
    if (at === 0) return 0;
    at = inline.always(afterSpace(at));
    if (byteAt(at) !== 0x2c) break;
    at = inline.always(afterSpace(at + 1));
  }
  return byteAt(at) === closing ? at + 1 : 0;
}
