// Checks many JSON objects, notes where their wanted values lie, and summarizes their members. The wanted paths form a
// tree of numbered nodes, whose root is 0. src/formats/vectors/json-kernel.ts is the host, and keeps within the limits.

import {
  arrayKind,
  doubleMark,
  falseKind,
  kindMark,
  membersMark,
  nullKind,
  numberKind,
  objectKind,
  trueKind,
} from './json/kinds';
import { cells, chain, depths, input, kinds, memoryEnd, numbers, offsets, sources, spans, texts } from './json/layout';
import { afterExpectedName, cachedRoleOf, expectedRole } from './json/names';
import { double, kindOfNumber, measureInteger, readNumber } from './json/numbers';
import { beginSummary, countMembers, dropMembers, noteMember } from './json/summary';
import {
  afterNested,
  afterNumber,
  afterSpace,
  afterText,
  afterWord,
  allowMarks,
  byteAt,
  forgetTexts,
  kindOfTexts,
  oddEscapeCount,
} from './json/syntax';
import { endsEvent, holdsPlaceholder, rowOfEvent } from './programs/events';

export * from './json/layout';
export { fieldCount, firstRowCount } from './json/summary';
export { printDouble } from './programs/print';
export { run } from './programs/run';

// These are the parts of a role, which `PathTree.roleOf` in src/formats/vectors/path-tree.ts describes.
const nodeMask = 0xffff;
const isEntered = 1 << 16;
const isAmbiguous = 1 << 17;
const fieldShift = 18;

// A cell's second word has the value's kind, this flag if the cells of its members are valid, and its length.
const kindMask = 0x1f;
const hasMembers = 0x80;
const lengthShift = 8;

let plan = 0;
let row = 0;
let declinesPlaceholders = false;
let rowCells: usize = 0;

// This sets the memory's first size. Growing it would detach a buffer, after which V8 drops its optimized code, and
// checks each access to any typed array of the thread.
memory.data(i32(memoryEnd));

/**
 * Reads the rows of one source. The source 1 has stored JSON, and must be read first. The others have tapes, or change
 * events in JSON. With `hasPlaceholders`, a row that has one of Debezium's is declined.
 */
export function read(
  planId: i32,
  nodeCount: i32,
  rowCount: i32,
  source: u32,
  hasEvents: bool,
  hasPlaceholders: bool,
): i32 {
  let taken = 0;
  plan = planId;
  if (source === 1) memory.fill(cells, 0, 16 * nodeCount * rowCount);
  allowMarks(source > 1 && !hasEvents);
  declinesPlaceholders = hasPlaceholders;
  beginSummary();
  for (row = 0; row < rowCount; row += 1) {
    if (byteAt(sources + row) !== source) continue;
    const start = input + load<usize>(spans + 8 * row);
    const end = input + load<usize>(spans + 8 * row, 4);
    const following = byteAt(end);
    store<u8>(end, 0);
    rowCells = cells + 16 * nodeCount * row;
    const isRead =
      source === 1 ? readRow(afterSpace(start), end) : hasEvents ? readEvent(start, end) : readTape(start, end);
    if (isRead) countMembers(row);
    else {
      dropMembers();
      store<u8>(sources + row, 0);
    }
    store<u8>(end, following);
    taken += i32(byteAt(sources + row) !== 0);
  }
  return taken;
}

function readRow(start: usize, end: usize): bool {
  const after = byteAt(start) === 0x7b ? readObject(0, start, 1) : 0;
  return after !== 0 && afterSpace(after) === end;
}

function readEvent(start: usize, end: usize): bool {
  const rowStart = rowOfEvent(afterSpace(start));
  const rowEnd: usize = rowStart === 0 ? 0 : readObject(0, rowStart, 2);
  return rowEnd !== 0 && endsEvent(rowEnd, end);
}

function readTape(start: usize, end: usize): bool {
  putCell(0, objectKind | hasMembers, start, start);
  for (let at = start; at < end; at += 1) {
    const role = load<i32>(at);
    const node = role & nodeMask;
    const field = (role >> fieldShift) - 1;
    at += 4;
    if (byteAt(at) === kindMark) {
      if (byteAt(at + 1) === numberKind) measureInteger(load<f64>(at, 4));
      if (field < 0 || !inline.always(noteMember(field, byteAt(at + 1), row))) return false;
      at += 11;
      continue;
    }
    if (role === isEntered) return readRow(at, end - 1);
    if (byteAt(at) === doubleMark) {
      putCell(node, numberKind, at, at);
      store<f64>(rowCells + 16 * node, load<f64>(at, 1), 8);
      at += 9;
    } else if (byteAt(at) === membersMark) {
      if (field >= 0 && !noteMember(field, objectKind, row)) return false;
      putCell(node, objectKind | hasMembers, at, at);
      at += 1;
    } else at = inline.always(readMember(role, at, 1));
    if (at === 0 || byteAt(at) !== 0) return false;
  }
  return true;
}

/** Fills the cells of a node and its descendants. Returns the address after the object, or 0 to decline the row. */
function readObject(node: i32, start: usize, level: i32): usize {
  let at = afterSpace(start + 1);
  let roles = 0;
  const oddBefore = oddEscapeCount;
  for (let hasMore = byteAt(at) !== 0x7d; hasMore; ) {
    if (byteAt(at) !== 0x22) return 0;
    let nameEnd = inline.always(afterExpectedName(plan, node, at));
    let role = expectedRole();
    if (nameEnd === 0) {
      nameEnd = inline.always(afterText(at));
      if (nameEnd === 0) return 0;
      role = inline.always(cachedRoleOf(plan, node, at, nameEnd));
    }
    at = inline.always(afterSpace(nameEnd));
    if (role < 0 || byteAt(at) !== 0x3a) return 0;
    roles |= role;
    at = inline.always(readMember(role, inline.always(afterSpace(at + 1)), level));
    if (at === 0) return 0;
    at = inline.always(afterSpace(at));
    hasMore = byteAt(at) === 0x2c;
    if (hasMore) at = inline.always(afterSpace(at + 1));
  }
  if (byteAt(at) !== 0x7d) return 0;
  // In SQL, one odd text anywhere in a field decides the values of all paths into it.
  if (node !== 0 && oddEscapeCount !== oddBefore) roles |= isAmbiguous;
  putCell(node, roles & isAmbiguous ? objectKind : objectKind | hasMembers, start, at + 1);
  return at + 1;
}

function readMember(role: i32, start: usize, level: i32): usize {
  let node = role & nodeMask;
  const field = (role >> fieldShift) - 1;
  const first = byteAt(start);
  let kind: i32;
  let end: usize;
  // Filters and SQL disagree on which of two members with one name counts.
  if (node !== 0 && load<u32>(rowCells + 16 * node, 4) !== 0) return 0;
  if (first === 0x22) {
    forgetTexts();
    end = inline.always(afterText(start));
    kind = kindOfTexts;
  } else if (first <= 0x39) {
    end = role === 0 ? afterNumber(start) : readNumber(start);
    kind = kindOfNumber;
  } else if (first === 0x7b && (role & isEntered) !== 0) {
    end = readObject(node, start, level + 1);
    kind = objectKind;
    node = 0;
  } else if ((first | 0x20) === 0x7b) {
    end = afterNested(start, level);
    kind = first === 0x7b ? objectKind : arrayKind;
  } else {
    end = afterWord(start);
    kind = first === 0x6e ? nullKind : first === 0x74 ? trueKind : falseKind;
  }
  if (role === 0) return end;
  if (declinesPlaceholders && holdsPlaceholder(start, end)) return 0;
  if (node !== 0) putCell(node, kind, start, end);
  return field < 0 || inline.always(noteMember(field, kind, row)) ? end : 0;
}

function putCell(node: i32, flags: i32, start: usize, end: usize): void {
  const cell = rowCells + 16 * node;
  store<usize>(cell, start);
  store<u32>(cell, (u32(end - start) << lengthShift) | flags, 4);
  store<f64>(cell, double, 8);
}

/** Makes the vector of the path whose nodes are in `chain`. Returns the size of its texts. */
export function gather(pathLength: i32, nodeCount: i32, rowCount: i32): usize {
  let size: usize = 0;
  for (let i = 0; i < rowCount; i += 1) {
    const root = cells + 16 * nodeCount * i;
    let cell = root;
    let flags: u32 = byteAt(sources + i) === 0 ? 0 : load<u32>(root, 4);
    let depth = 0;
    for (; depth < pathLength && (flags & hasMembers) !== 0; depth += 1) {
      cell = root + 16 * load<i32>(chain + 4 * depth);
      flags = load<u32>(cell, 4);
    }
    const start = load<usize>(cell);
    const length: usize = flags >> lengthShift;
    for (let at: usize = 0; at < length; at += 16) v128.store(texts + size + at, v128.load(start + at));
    size += length;
    store<u8>(kinds + i, flags & kindMask);
    store<u8>(depths + i, depth);
    store<usize>(offsets + 4 * i, size, 4);
    const isNumber = (flags & kindMask) === numberKind && depth === pathLength;
    store<f64>(numbers + 8 * i, isNumber ? load<f64>(cell, 8) : f64.NaN);
  }
  return size;
}
