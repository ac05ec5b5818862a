// Reads characters in UTF-8 and in the escapes of JSON. A result is `size << 24 | code`, or 0 if there is none.

import { fold } from './host';
import { foldCount, folds } from './layout';

export const backslash: u32 = 0x5c;
export const codeMask: u32 = 0xffffff;
/** The entry of `folds` for a character that only the plain code can judge. */
export const unsure: u64 = u64.MAX_VALUE;
/** JSON that is nested in a string four times has this many backslashes in an escape. */
export const backslashesMax: usize = 32;

/** Returns the folded units of a character, the first one in the lowest bits. A zero unit ends them. */
export function unitsOf(code: u32): u64 {
  if (code >= foldCount) return unsure;
  if (load<u64>(8 * code, folds) === 0) fold(code);
  return load<u64>(8 * code, folds);
}

/** Reads a character beyond ASCII. */
export function utf8At(at: usize): u32 {
  const word = load<u32>(at);
  const second = (word >> 8) & 0x3f;
  if ((word & 0xc0e0) === 0x80c0) return (word & 0x1e) === 0 ? 0 : (2 << 24) | ((word & 0x1f) << 6) | second;
  const three = ((word & 0x0f) << 12) | (second << 6) | ((word >> 16) & 0x3f);
  if ((word & 0xc0c0f0) === 0x8080e0) return three < 0x800 || (three & 0xf800) === 0xd800 ? 0 : (3 << 24) | three;
  const four = (three << 6) | ((word >> 24) & 0x3f);
  return (word & 0xc0c0c0f8) === 0x808080f0 && four - 0x10000 < 0x100000 ? (4 << 24) | four : 0;
}

/** Reads an escape. It takes several backslashes for one, because JSON may be nested in a string. */
export function escapeAt(at: usize): u32 {
  const high = inline.always(unitEscapeAt(at));
  if ((high & 0xfffc00) !== 0xd800 || load<u8>(at + (high >> 24)) !== backslash) return high;
  const low = unitEscapeAt(at + (high >> 24));
  if ((low & codeMask) === foldCount) return low;
  if ((low & 0xfffc00) !== 0xdc00) return high;
  return (high & ~codeMask) + (low & ~codeMask) + 0x10000 + (((high & 0x3ff) << 10) | (low & 0x3ff));
}

function unitEscapeAt(at: usize): u32 {
  let size: usize = 1;
  for (; load<u8>(at + size) === backslash; size += 1) if (size === backslashesMax) return foldCount;
  const letter = u32(load<u8>(at + size));
  if (letter !== 0x75) return (u32(size + 1) << 24) | meaningOf(letter);
  // Other bytes than hex digits give some code. That can only let a record pass needlessly.
  const word = load<u32>(at + size, 1);
  const digits = (word & 0x0f0f0f0f) + 9 * ((word >> 6) & 0x01010101);
  const pairs = ((digits << 4) | (digits >> 8)) & 0x00ff00ff;
  const code = ((pairs << 8) | (pairs >> 16)) & 0xffff;
  // An escaped backslash, letter or digit may itself be a part of an escape in nested JSON.
  if (code < 0x80 && (code === backslash || (code | 0x20) - 0x61 < 26 || code - 0x30 < 10)) return foldCount;
  return (u32(size + 5) << 24) | code;
}

function meaningOf(letter: u32): u32 {
  let code = letter & 0x7f;
  code = select<u32>(0x08, code, letter === 0x62);
  code = select<u32>(0x09, code, letter === 0x74);
  code = select<u32>(0x0a, code, letter === 0x6e);
  code = select<u32>(0x0c, code, letter === 0x66);
  return select<u32>(0x0d, code, letter === 0x72);
}
