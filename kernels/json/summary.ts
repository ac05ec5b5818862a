// Summarizes the members of rows. A row's members wait in a list until the whole row has proven valid.
// A field has its digits, the last row that had it, its place in `fieldOrder` plus one, and a count for each kind.
// Long numbers count as a kind of their own, and their digits come last.

import { numberKind } from './kinds';
import { fieldBytes, fieldOrder, fields, firstRows, memberBytes, members } from './layout';
import { digits } from './numbers';

/** This is `firstRowsMax` of src/formats/vectors/summary.ts. */
const firstRowsMax = 101;
/** This is `longKind` of src/formats/vectors/summary.ts. */
const longKind = 12;
/** These are `amountLimits` of src/formats/documents/types/stray-numbers.ts. */
const amountWholeMax = 20;
const amountScaleMax = 9;
const lastRowAt = 16;
const placeAt = 20;
const countsAt = 32;
const longDigitsAt = 96;

export let fieldCount = 0;
export let firstRowCount = 0;
let membersEnd = members;

export function beginSummary(): void {
  for (let i = 0; i < fieldCount; i += 1) {
    memory.fill(fields + load<i32>(fieldOrder + 4 * i) * fieldBytes, 0, fieldBytes);
  }
  fieldCount = 0;
  firstRowCount = 0;
}

/** Notes a member, with the digits of the last number. Returns false if the row has had that field before. */
export function noteMember(field: i32, kind: i32, row: i32): bool {
  const at = fields + field * fieldBytes;
  if (load<i32>(at, lastRowAt) === row + 1) return false;
  store<i32>(at, row + 1, lastRowAt);
  if (kind === numberKind) v128.store(membersEnd, digits);
  store<usize>(membersEnd, at, 16);
  store<i32>(membersEnd, kind, 20);
  membersEnd += memberBytes;
  return true;
}

export function dropMembers(): void {
  for (let member = members; member < membersEnd; member += memberBytes) {
    store<i32>(load<usize>(member, 16), 0, lastRowAt);
  }
  membersEnd = members;
}

export function countMembers(row: i32): void {
  for (let member = members; member < membersEnd; member += memberBytes) {
    const at = load<usize>(member, 16);
    let kind = load<i32>(member, 20);
    if (kind === numberKind) {
      const isLong = load<i16>(member) > amountWholeMax || load<i16>(member, 4) > amountScaleMax;
      const digitsAt = isLong ? at + longDigitsAt : at;
      v128.store(digitsAt, i16x8.max_s(v128.load(digitsAt), v128.load(member)));
      if (isLong) kind = longKind;
    }
    const count = load<i32>(at + 4 * kind, countsAt);
    store<i32>(at + 4 * kind, count + 1, countsAt);
    if (count >= firstRowsMax) continue;
    if (load<i32>(at, placeAt) === 0) {
      store<i32>(fieldOrder + 4 * fieldCount, (at - fields) / fieldBytes);
      fieldCount += 1;
      store<i32>(at, fieldCount, placeAt);
    }
    store<i32>(firstRows + 4 * firstRowCount, (row << 16) | ((load<i32>(at, placeAt) - 1) << 5) | kind);
    firstRowCount += 1;
  }
  membersEnd = members;
}
