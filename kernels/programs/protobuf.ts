// Runs a program over a row of Protobuf. It takes no row that src/formats/protobuf/fields.ts would find invalid or too
// large, and none in which a wanted field comes twice.

import { arrayKind, objectKind, textKind } from '../json/kinds';
import { byteAt } from '../json/syntax';
import { afterVarint, declined, fromZigzag, integer, isAscii, levelsMax, readUnscaled, varintBytesAt } from './binary';
// biome-ignore lint/style/useImportType: AssemblyScript has no imports of types.
import { indexOfId, innerOf, Op, Step, stepBytes, Target } from './step';
import {
  begin,
  close,
  finish,
  needsOnlyKind,
  parts,
  putByte,
  putBytes,
  putConstant,
  putDecimal,
  putKind,
  putMembers,
  putReal,
  putText,
  putTime,
  putUnsigned,
  realAt,
  tapeEnd,
} from './tape';

const varintWire: u32 = 0;
const fixed64Wire: u32 = 1;
const delimitedWire: u32 = 2;
const fixed32Wire: u32 = 5;
// These two are values of `Step.encoding`.
const zigzag = 1;
const unsigned = 2;
const zonedMark = 3;

/** How many more characters of JSON the row may have, before the plain decoder might refuse it. */
let jsonLeft: i64 = 0;
/** Numbers the messages. The numbers are odd, so that none equals the `seenIn` of a fresh step. */
let lastMessage = 1;

export function readProtobuf(root: Step, start: usize, end: usize): bool {
  jsonLeft = 65_536 + 40 * i64(end - start);
  return readMessage(root, start, end, 0) && jsonLeft >= 0;
}

function readMessage(message: Step, start: usize, end: usize, level: i32): bool {
  if (level > levelsMax) return false;
  lastMessage += 2;
  const number = lastMessage;
  let bits = 0;
  let defaultsLeft = message.size;
  // A row that has bytes must have a field that differs from its default, or it may be of another schema.
  let shownId = level === 0 && start < end ? 0 : -1;
  for (let at = start, index = -1; at < end; ) {
    // This loop passes over usual fields that come in their order. It is fast because it calls nothing.
    for (let next = innerOf(message, index + 1); u32(index + 1) < message.innerCount && next.quickTag !== 0; ) {
      const value = inline.always(afterQuickTag(next, at));
      const after = value < end ? inline.always(afterQuickValue(next, value, end)) : declined;
      if (after > end) break;
      if (next.target !== Target.none) {
        if (next.seenIn === number || !inline.always(putKind(next, textKind, 0))) return false;
        next.seenIn = number;
        defaultsLeft -= i32(next.textLength > 0);
      }
      if (shownId === 0 || shownId === next.id)
        shownId = inline.always(isZero(value, min(after, value + 4))) ? 0 : next.id;
      jsonLeft -= next.jsonLength;
      at = after;
      if (next.op === Op.array && inline.always(afterQuickTag(next, at)) < end) continue;
      next = changetype<Step>(changetype<usize>(next) + stepBytes);
      index += 1;
    }
    if (at === end) break;
    const from = inline.always(afterSize(at));
    const tag = u32(integer);
    const id = i32(tag >> 3);
    if (from >= end || id === 0) return false;
    index = inline.always(indexOfId(message, id, index + 1));
    if (index < 0) {
      at = afterUnknown(tag & 7, from);
      if (at > end) return false;
      continue;
    }
    const step = innerOf(message, index);
    if (step.target !== Target.none) {
      if (step.seenIn === number) return false;
      step.seenIn = number;
      defaultsLeft -= i32(step.textLength > 0);
    }
    if (step.op === Op.array || step.op === Op.map) at = afterList(step, tag, from, end, level);
    else at = (tag & 7) === step.wire ? inline.always(afterValue(step, from, end, level)) : declined;
    if (at > end || (bits & step.bit) !== 0) return false;
    bits |= step.bit;
    if (shownId === 0 || shownId === id) {
      shownId = isZero(from, (tag & 7) === varintWire ? min(at, from + 4) : at) ? 0 : id;
    }
  }
  for (let i: u32 = 0; defaultsLeft > 0 && i < message.innerCount; i += 1) {
    const step = innerOf(message, i);
    if (step.textLength === 0 || step.seenIn === number) continue;
    if (!putConstant(step, step)) return false;
    defaultsLeft -= 1;
  }
  return shownId !== 0 && (bits & message.requiredBits) === message.requiredBits;
}

function afterQuickTag(step: Step, at: usize): usize {
  if (step.quickTag < 0x80) return byteAt(at) === step.quickTag ? at + 1 : declined;
  return u32(load<u16>(at)) === step.quickTag ? at + 2 : declined;
}

function afterQuickValue(step: Step, start: usize, end: usize): usize {
  if ((step.quickTag & 7) === varintWire) {
    const bytes = varintBytesAt(start);
    return i32(bytes) <= step.size ? start + bytes : declined;
  }
  const at = start + 1 + byteAt(start);
  return byteAt(start) < 0x80 && at <= end && inline.always(isAscii(start + 1, at)) ? at : declined;
}

function afterUnknown(wire: u32, start: usize): usize {
  if (wire === varintWire) return afterVarint(start);
  if (wire !== delimitedWire) return wire === fixed64Wire ? start + 8 : wire === fixed32Wire ? start + 4 : declined;
  const from = afterSize(start);
  return from === declined ? declined : from + usize(integer);
}

/** Reads the consecutive items of a list or a map that have one tag. `start` lies after the first tag. */
function afterList(step: Step, tag: u32, start: usize, end: usize, level: i32): usize {
  const item = innerOf(step, 0);
  const isWritten = item.target === Target.written;
  const isPacked = (tag & 7) !== item.wire;
  if (isPacked && (tag & 7) !== delimitedWire) return declined;
  if (needsOnlyKind(step) && !putKind(step, step.op === Op.map ? objectKind : arrayKind, 0)) return declined;
  if (isWritten && !(begin(step, 0) && putByte(0x5b))) return declined;
  let at = start;
  for (let next = start; next < end && u32(integer) === tag; next = afterSize(at)) {
    at = isPacked ? afterSize(next) : next;
    const itemsEnd = isPacked ? at + usize(integer) : end;
    if (at >= itemsEnd || itemsEnd > end) return declined;
    do {
      at = afterValue(item, at, itemsEnd, level);
      if (at > itemsEnd || (isWritten && !putByte(0x2c))) return declined;
    } while (isPacked && at < itemsEnd);
  }
  return !isWritten || (close(0x5d) && finish(step, tapeEnd)) ? at : declined;
}

function afterValue(step: Step, start: usize, end: usize, level: i32): usize {
  jsonLeft -= step.jsonLength;
  if (step.wire !== delimitedWire) return afterNumber(step, start);
  const from = inline.always(afterSize(start));
  const at = from + usize(integer);
  if (from > end || at > end) return declined;
  const isRead =
    step.op === Op.text ? inline.always(putText(step, from, at)) : readDelimited(step, from, at, level + 1);
  return isRead ? at : declined;
}

function readDelimited(step: Step, start: usize, end: usize, level: i32): bool {
  switch (step.op) {
    case Op.record:
      return putMembers(step) && readMessage(step, start, end, level);
    case Op.wrapper:
      return readMessage(step, start, end, level);
    case Op.bytes:
      return putBytes(step, start, end);
    case Op.unscaled:
      return readUnscaled(start, end) && putDecimal(step, integer, 0);
    case Op.time:
    case Op.decimal:
      v128.store(parts, i8x16.splat(0));
      if (!readMessage(step, start, end, level)) return false;
      if (step.op === Op.time) return putTime(step, zonedMark, load<i64>(parts), load<i32>(parts, 8));
      return putDecimal(step, load<i64>(parts), load<i64>(parts, 8));
    default:
      return false;
  }
}

function afterNumber(step: Step, start: usize): usize {
  if (step.op === Op.real) {
    const real = realAt(step, start);
    const fits = (real >= step.min && real <= step.max) || step.max === f64.POSITIVE_INFINITY;
    return fits && putReal(step, real) ? start + step.size : declined;
  }
  const at = step.wire === varintWire ? inline.always(afterVarint(start)) : start + step.size;
  let value = step.encoding === zigzag ? fromZigzag(integer) : integer;
  if (step.wire === fixed64Wire) value = load<i64>(start);
  if (step.wire === fixed32Wire) value = step.encoding === unsigned ? i64(load<u32>(start)) : i64(load<i32>(start));
  if (step.op === Op.symbol) {
    const index = value === i32(value) ? indexOfId(step, i32(value), u32(value)) : -1;
    return index >= 0 && putConstant(step, innerOf(step, index)) ? at : declined;
  }
  if (step.op !== Op.integer || f64(value) < step.min || f64(value) > step.max) return declined;
  if (step.target === Target.none) return at;
  const isPut = value < 0 && step.encoding === unsigned ? putUnsigned(step, value) : putDecimal(step, value, 0);
  return isPut ? at : declined;
}

/** Reads a tag or a length of up to four bytes. */
function afterSize(start: usize): usize {
  const at = inline.always(afterVarint(start));
  return at > start + 4 ? declined : at;
}

/** Whether the bytes may encode a field's default value. */
function isZero(start: usize, end: usize): bool {
  for (let at = start; at < end; at += 1) if ((byteAt(at) & 0x7f) !== 0) return false;
  return true;
}
