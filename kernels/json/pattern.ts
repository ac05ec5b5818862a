// Rows from one producer often differ only in their values. A *pattern* lists the bytes between the values of one valid
// row. Another row with those bytes, and valid values between them, is valid too, and its members have the same roles.
// A step has the number of such bytes, a bit for each, the role and level of the next value, and then the bytes.

import { topBitsOf } from '../shared/vectors';
import { pattern, patternEnd, patternStepBytes } from './layout';
import { cachedRoleOf } from './names';
import { afterNested, afterNumber, afterSpace, afterText, afterWord, byteAt } from './syntax';

const stepLengthMax: usize = 32;
/** The role of a step that no value follows. */
export const noValue = -1;

/** The address after the last step. It is `pattern` if there is none. */
export let stepsEnd = pattern;

export function forgetPattern(): void {
  stepsEnd = pattern;
}

/** Returns the address after the step's bytes, or 0 if others are at `at`. The zero after a row never matches. */
export function afterStep(step: usize, at: usize): usize {
  const bits = load<u32>(step, 4);
  const low = i8x16.eq(v128.load(at), v128.load(step, 16));
  const high = i8x16.eq(v128.load(at, 16), v128.load(step, 32));
  if (bits & ~inline.always(topBitsOf(low, high))) return 0;
  return at + load<usize>(step);
}

export function roleAfter(step: usize): i32 {
  return load<i32>(step, 8);
}

export function levelAfter(step: usize): i32 {
  return load<i32>(step, 12);
}

/**
 * Makes the pattern of a valid object. The pattern goes into unwanted objects and arrays if `entersNested`.
 * A row with too many values gives none.
 */
export function learnPattern(plan: i32, start: usize, end: usize, topLevel: i32, entersNested: bool): void {
  let level = topLevel;
  let role = 0;
  let from = start;
  forgetPattern();
  for (let at = start + 1; at < end && role >= 0; at = afterSpace(at)) {
    const byte = byteAt(at);
    const isEntered = (byte | 0x20) === 0x7b && role === 0 && entersNested;
    const isClosing = (byte | 0x20) === 0x7d;
    if (isEntered || isClosing || byte === 0x2c || byte === 0x3a || byte <= 0x20) {
      level += i32(isEntered) - i32(isClosing);
      at += 1;
      continue;
    }
    const after = afterValue(at, level);
    if (byteAt(afterSpace(after)) !== 0x3a) {
      addSteps(from, at, role, level);
      from = after;
    } else if (level === topLevel) role = cachedRoleOf(plan, 0, at, after);
    at = after;
  }
  addSteps(from, end, noValue, 0);
  if (role < 0 || stepsEnd === patternEnd) forgetPattern();
}

function afterValue(at: usize, level: i32): usize {
  const first = byteAt(at);
  if (first === 0x22) return afterText(at);
  if (first <= 0x39) return afterNumber(at);
  return (first | 0x20) === 0x7b ? afterNested(at, level) : afterWord(at);
}

function addSteps(start: usize, end: usize, role: i32, level: i32): void {
  for (let at = start; at < end && stepsEnd < patternEnd; at += stepLengthMax) {
    const length = min(end - at, stepLengthMax);
    store<usize>(stepsEnd, length);
    store<u32>(stepsEnd, u32(-1) >> u32(stepLengthMax - length), 4);
    store<i32>(stepsEnd, at + length === end ? role : noValue, 8);
    store<i32>(stepsEnd, level, 12);
    memory.copy(stepsEnd + 16, at, length);
    stepsEnd += patternStepBytes;
  }
}
