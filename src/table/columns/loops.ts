import type { RangeIds } from '../../query/groups/range-ids.ts';

// A scan of columns spends most of its time in the loops of this file. Each loop reads the values of four rows before
// it stores any result, which takes half as long as going row by row. The parameter `offsets` lists the rows to
// process, as indexes into a column's arrays. The loops that filter move the passing rows to the front of that list,
// without branching on whether a row passes.

/**
 * Filters the first `count` items of `offsets`, which are indexes into `numbers`. An index `i` passes if
 * `low <= numbers[i] <= high`. Moves the passing indexes to the front of `offsets`, and returns how many there are.
 */
export function between(numbers: Float64Array, low: number, high: number, offsets: Uint16Array, count: number): number {
  let kept = 0;
  let i = 0;
  for (; i + 3 < count; i += 4) {
    const a = offsets[i]!;
    const b = offsets[i + 1]!;
    const c = offsets[i + 2]!;
    const d = offsets[i + 3]!;
    const afterA = kept + (+(numbers[a]! >= low) & +(numbers[a]! <= high));
    const afterB = afterA + (+(numbers[b]! >= low) & +(numbers[b]! <= high));
    const afterC = afterB + (+(numbers[c]! >= low) & +(numbers[c]! <= high));
    const afterD = afterC + (+(numbers[d]! >= low) & +(numbers[d]! <= high));
    offsets[kept] = a;
    offsets[afterA] = b;
    offsets[afterB] = c;
    offsets[afterC] = d;
    kept = afterD;
  }
  for (; i < count; i += 1) {
    if (numbers[offsets[i]!]! >= low && numbers[offsets[i]!]! <= high) offsets[kept++] = offsets[i]!;
  }
  return kept;
}

/** How far a filter loop has come: the next row to read, and how many rows have passed. */
export interface Progress {
  next: number;
  kept: number;
}

/**
 * Filters rows by the cached test result for their dictionary code: in `verdicts`, 1 fails and 2 passes. It handles
 * four rows at a time. It stops early if one of the four has no cached result, or fewer than four are left, and records
 * in `progress` how far it got.
 */
export function passing(
  codes: Uint32Array,
  verdicts: Uint8Array,
  offsets: Uint16Array,
  count: number,
  progress: Progress,
): void {
  let { next, kept } = progress;
  for (const { length } = verdicts; next + 3 < count; next += 4) {
    const a = offsets[next]!;
    const b = offsets[next + 1]!;
    const c = offsets[next + 2]!;
    const d = offsets[next + 3]!;
    if (codes[a]! >= length || codes[b]! >= length || codes[c]! >= length || codes[d]! >= length) break;
    const onA = verdicts[codes[a]!]!;
    const onB = verdicts[codes[b]!]!;
    const onC = verdicts[codes[c]!]!;
    const onD = verdicts[codes[d]!]!;
    if (onA === 0 || onB === 0 || onC === 0 || onD === 0) break;
    offsets[kept] = a;
    offsets[kept + onA - 1] = b;
    offsets[kept + onA + onB - 2] = c;
    offsets[kept + onA + onB + onC - 3] = d;
    kept += onA + onB + onC + onD - 4;
  }
  progress.next = next;
  progress.kept = kept;
}

/**
 * Looks up each row's group by its dictionary code, and writes it into `found`. `known[code]` is the group plus 1. It
 * handles four rows at a time, and stops early if one of the four has no positive entry in `known`, or fewer than four
 * are left. Returns the index at which it stopped.
 */
export function lookUp(
  codes: Uint32Array,
  known: Int32Array,
  offsets: Uint16Array,
  first: number,
  count: number,
  found: Int32Array,
): number {
  let i = first;
  for (const { length } = known; i + 3 < count; i += 4) {
    const a = codes[offsets[i]!]!;
    const b = codes[offsets[i + 1]!]!;
    const c = codes[offsets[i + 2]!]!;
    const d = codes[offsets[i + 3]!]!;
    if (a >= length || b >= length || c >= length || d >= length) break;
    const ofA = known[a]! - 1;
    const ofB = known[b]! - 1;
    const ofC = known[c]! - 1;
    const ofD = known[d]! - 1;
    if ((ofA | ofB | ofC | ofD) < 0) break;
    found[i] = ofA;
    found[i + 1] = ofB;
    found[i + 2] = ofC;
    found[i + 3] = ofD;
  }
  return i;
}

/**
 * The fast path for a grouping by ranges. It finds the range of each row, and writes the range's id into `found`.
 * `points` has each row's number or time.
 *
 * `slots` is a look-up table that divides the numbers from `base` on into equal intervals. Each element is the id of
 * its interval's range plus 1, if that is known.
 *
 * The loop handles four rows at a time. It stops early if the table has no id for one of the four, or if fewer than
 * four are left. Returns the index at which it stopped.
 */
export function lookUpSlots(
  points: Float64Array,
  { slots, base, slotsPerPoint }: Pick<RangeIds, 'slots' | 'base' | 'slotsPerPoint'>,
  offsets: Uint16Array,
  first: number,
  count: number,
  found: Int32Array,
): number {
  let i = first;
  for (const { length } = slots; i + 3 < count; i += 4) {
    const a = (points[offsets[i]!]! - base) * slotsPerPoint;
    const b = (points[offsets[i + 1]!]! - base) * slotsPerPoint;
    const c = (points[offsets[i + 2]!]! - base) * slotsPerPoint;
    const d = (points[offsets[i + 3]!]! - base) * slotsPerPoint;
    if (!(a >= 0 && a < length && b >= 0 && b < length && c >= 0 && c < length && d >= 0 && d < length)) break;
    const ofA = slots[a | 0]! - 1;
    const ofB = slots[b | 0]! - 1;
    const ofC = slots[c | 0]! - 1;
    const ofD = slots[d | 0]! - 1;
    if ((ofA | ofB | ofC | ofD) < 0) break;
    found[i] = ofA;
    found[i + 1] = ofB;
    found[i + 2] = ofC;
    found[i + 3] = ofD;
  }
  return i;
}

/** Counts rows by group: increments `counts[groups[i]]` for each `i` below `count`. */
export function countAll(counts: number[], groups: Int32Array, count: number): void {
  let i = 0;
  for (; i + 3 < count; i += 4) {
    const a = groups[i]!;
    const b = groups[i + 1]!;
    const c = groups[i + 2]!;
    const d = groups[i + 3]!;
    counts[a]! += 1;
    counts[b]! += 1;
    counts[c]! += 1;
    counts[d]! += 1;
  }
  for (; i < count; i += 1) counts[groups[i]!]! += 1;
}
