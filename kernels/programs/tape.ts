// Writes values to the tape of src/formats/vectors/tape.ts, as far as the target of their step asks for them. The tape
// follows the rows in the input. A function returns false to decline the row, as it does if the input is full.

import { doubleMark, kindMark, membersMark, numberKind, textKind, timeKind } from '../json/kinds';
import { input, inputBytesMax, program } from '../json/layout';
import { tenTo } from '../json/numbers';
import { byteAt } from '../json/syntax';
import { isUsualText } from './binary';
import { isOpOfRow, opSign } from './events';
import { printBase64, printTime, printTimeText, shortFloat } from './host';
import { printDecimal, printDouble, printText } from './print';
// biome-ignore lint/style/useImportType: AssemblyScript has no imports of types.
import { Step, Target } from './step';

/** An entry writes at most this many bytes, apart from those for which it asks. */
const entryBytesMax = 64;
const scaleMax: u64 = 22;
/** An integer below this size has at most 15 digits. */
const shortLimit: i64 = 1_000_000_000_000_000;

/** The two numbers of a time or a decimal in Protobuf wait here for the end of their message. */
export const parts = memory.data(16);
export let tapeEnd: usize = 0;
/** Has a bit for each member that marks the row as a change event. */
export let signs = 0;

export function beginRow(at: usize): void {
  tapeEnd = at;
  signs = 0;
}

export function needsOnlyKind(step: Step): bool {
  return step.target === Target.kind || step.target === Target.kindOfFloat;
}

function hasRoom(bytes: usize): bool {
  return tapeEnd + bytes + entryBytesMax <= input + inputBytesMax;
}

/** Begins an entry, or a value within the JSON of another. */
export function begin(step: Step, bytes: usize): bool {
  if (!hasRoom(bytes) || step.target > Target.written) return false;
  if (step.target === Target.written) return true;
  store<i32>(tapeEnd, step.role);
  tapeEnd += 4;
  return true;
}

/** Ends the value that `begin` has begun. An `end` of 0 declines the row. */
export function finish(step: Step, end: usize): bool {
  if (end === 0) return false;
  store<u8>(end, 0);
  tapeEnd = end + usize(step.target !== Target.written);
  return true;
}

export function putByte(byte: u32): bool {
  if (!hasRoom(0)) return false;
  store<u8>(tapeEnd++, byte);
  return true;
}

/** Closes an array or an object, and removes the comma after its last item. */
export function close(bracket: u32): bool {
  if (byteAt(tapeEnd - 1) === 0x2c) tapeEnd -= 1;
  return putByte(bracket);
}

export function putKind(step: Step, kind: i32, number: f64): bool {
  if (!hasRoom(0)) return false;
  store<i32>(tapeEnd, step.role);
  store<i32>(tapeEnd, kindMark | (kind << 8), 4);
  store<f64>(tapeEnd, number, 8);
  tapeEnd += 16;
  return true;
}

export function putMembers(step: Step): bool {
  if (step.target === Target.sign) signs |= step.role & ~opSign;
  if (step.target === Target.none || step.target === Target.sign) return true;
  return begin(step, 0) && putByte(membersMark) && putByte(0);
}

/** Gives `step` the JSON that `constant` has as its text. */
export function putConstant(step: Step, constant: Step): bool {
  if (step.target === Target.none) return true;
  if (!begin(step, constant.textLength)) return false;
  for (let at: usize = 0; at < constant.textLength; at += 16) {
    v128.store(tapeEnd + at, v128.load(program + constant.textAt + at));
  }
  return finish(step, tapeEnd + constant.textLength);
}

export function putText(step: Step, start: usize, end: usize): bool {
  if (!inline.always(isUsualText(start, end))) return false;
  if (step.target === Target.none) return true;
  return step.target === Target.kind ? inline.always(putKind(step, textKind, 0)) : putValidText(step, start, end);
}

function putValidText(step: Step, start: usize, end: usize): bool {
  if (step.target !== Target.sign) {
    return inline.always(begin(step, 6 * (end - start))) && inline.always(finish(step, printText(tapeEnd, start, end)));
  }
  signs |= step.role & opSign;
  return isOpOfRow(start, end);
}

export function putTimeText(step: Step, start: usize, end: usize): bool {
  if (step.target === Target.none) return putText(step, start, end);
  return begin(step, 0) && finish(step, printTimeText(tapeEnd, start, end));
}

export function putBytes(step: Step, start: usize, end: usize): bool {
  if (step.target === Target.none) return true;
  if (needsOnlyKind(step)) return putKind(step, textKind, 0);
  return begin(step, 2 * (end - start)) && finish(step, printBase64(tapeEnd, start, end));
}

/** Declines a time outside the years 1 to 9999. */
export function putTime(step: Step, mark: i32, seconds: i64, nanos: i32): bool {
  if (seconds < -62_135_596_800 || seconds >= 253_402_300_800) return false;
  if (needsOnlyKind(step)) return putKind(step, timeKind, 0);
  return begin(step, 0) && finish(step, printTime(tapeEnd, mark, f64(seconds), nanos));
}

export function putUnsigned(step: Step, value: u64): bool {
  return begin(step, 0) && finish(step, printDecimal(tapeEnd, false, value, 0));
}

/** An integer has the scale 0. */
export function putDecimal(step: Step, unscaled: i64, scale: i64): bool {
  const isShort = unscaled > -shortLimit && unscaled < shortLimit;
  if (isShort && scale === 0 && needsOnlyKind(step)) return inline.always(putKind(step, numberKind, f64(unscaled)));
  if (u64(scale) > scaleMax) return false;
  if (isShort && step.target === Target.double) return putDouble(step, f64(unscaled) / tenTo(i32(scale)));
  if (step.target === Target.part) {
    store<i64>(parts + 8 * step.role, unscaled);
    return true;
  }
  return begin(step, 0) && finish(step, printDecimal(tapeEnd, unscaled < 0, abs(unscaled), i32(scale)));
}

export function realAt(step: Step, at: usize): f64 {
  return step.size === 8 ? load<f64>(at) : load<f32>(at);
}

export function putReal(step: Step, stored: f64): bool {
  if (step.target === Target.none) return true;
  if (!F64.isFinite(stored)) return false;
  if (step.target === Target.kindOfFloat) return putKind(step, numberKind, 0);
  const number = step.size === 8 ? stored : shortFloat(stored);
  if (step.target === Target.double) return putDouble(step, number);
  return begin(step, 0) && finish(step, printDouble(tapeEnd, number, 0));
}

function putDouble(step: Step, number: f64): bool {
  if (!inline.always(begin(step, 0))) return false;
  store<u8>(tapeEnd, doubleMark);
  store<f64>(tapeEnd, number, 1);
  return inline.always(finish(step, tapeEnd + 9));
}
