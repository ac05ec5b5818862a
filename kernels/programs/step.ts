// A program is a list of steps, and then their texts. src/formats/programs/recipe.ts describes the operations and the
// members of a step, and src/formats/programs/program.ts writes them in this order.

import { program } from '../json/layout';

// biome-ignore lint/style/noEnum: AssemblyScript has no constant objects.
export enum Op {
  decline,
  constant,
  text,
  timeText,
  bytes,
  integer,
  time,
  real,
  boolean,
  symbol,
  decimal,
  variableDecimal,
  unscaled,
  union,
  record,
  array,
  map,
  whole,
  wrapper,
}

// biome-ignore lint/style/noEnum: AssemblyScript has no constant objects.
export enum Target {
  none,
  kind,
  kindOfFloat,
  double,
  json,
  written,
  sign,
  part,
}

export const stepBytes: u32 = 88;

@unmanaged
export class Step {
  min: f64;
  max: f64;
  op: Op;
  target: Target;
  role: i32;
  innerAt: usize;
  innerCount: u32;
  textAt: usize;
  textLength: usize;
  jsonLength: i32;
  size: i32;
  scale: i32;
  id: i32;
  wire: u32;
  bit: i32;
  requiredBits: i32;
  encoding: i32;
  quickTag: u32;
  /** The number of the last message that had this field. Only the kernel sets it. */
  seenIn: i32;
}

export function stepAt(offset: usize): Step {
  return changetype<Step>(program + offset);
}

export function innerOf(step: Step, index: u32): Step {
  return stepAt(step.innerAt + index * stepBytes);
}

/** Returns the index of the inner step with this id, or -1. The ids ascend. */
export function indexOfId(step: Step, id: i32, guess: u32): i32 {
  if (guess < step.innerCount && innerOf(step, guess).id === id) return guess;
  for (let low: u32 = 0, high = step.innerCount; low < high; ) {
    const middle = (low + high) >> 1;
    if (innerOf(step, middle).id === id) return middle;
    if (innerOf(step, middle).id < id) low = middle + 1;
    else high = middle;
  }
  return -1;
}
