// Runs a program over a row of Avro. It takes no row that src/formats/avro/fields.ts would find invalid or too large.

import { arrayKind, objectKind } from '../json/kinds';
import { tenTo } from '../json/numbers';
import { byteAt } from '../json/syntax';
import { afterVarint, declined, fromZigzag, integer, isAscii, levelsMax, readUnscaled, varintBytesAt } from './binary';
// biome-ignore lint/style/useImportType: AssemblyScript has no imports of types.
import { innerOf, Op, Step, Target } from './step';
import {
  begin,
  close,
  finish,
  needsOnlyKind,
  putByte,
  putBytes,
  putConstant,
  putDecimal,
  putKind,
  putMembers,
  putReal,
  putText,
  putTime,
  putTimeText,
  realAt,
  tapeEnd,
} from './tape';

const decimalBytesMax = 128;
const variableScaleMax: u64 = 50;
const dateMark = 1;

/** How many more values and characters of JSON the row may have, before the plain decoder might refuse it. */
let valuesLeft = 0;
let jsonLeft: i64 = 0;

export function readAvro(root: Step, start: usize, end: usize): bool {
  // The row itself is a value, and may be the branch of a union.
  valuesLeft = min(100_000, 64 + 8 * i32(end - start)) - 2;
  jsonLeft = 65_536 + 32 * i64(end - start) - root.jsonLength;
  return afterInner(root, start, end, 1) === end;
}

/** Reads a value for each inner step. */
function afterInner(outer: Step, start: usize, end: usize, level: i32): usize {
  let at = start;
  let jsonLength: i64 = 0;
  if (level > levelsMax) return declined;
  for (let i: u32 = 0; i < outer.innerCount; i += 1) {
    let step = innerOf(outer, i);
    if (step.op === Op.union) {
      const byte = byteAt(at++);
      if ((byte & 0x81) !== 0 || byte >> 1 >= step.innerCount || at > end) return declined;
      step = innerOf(step, byte >> 1);
      valuesLeft -= 1;
    }
    jsonLength += step.jsonLength;
    if (step.target === Target.none) {
      const after = inline.always(afterUsualValue(step, at, end));
      if (after <= end) {
        at = after;
        continue;
      }
    }
    if (step.op === Op.text) {
      const from = inline.always(afterVarint(at));
      if (from > end || u64(fromZigzag(integer)) > u64(end - from)) return declined;
      at = from + usize(integer >> 1);
      if (!inline.always(putText(step, from, at))) return declined;
    } else if (step.op === Op.integer || step.op === Op.time) {
      at = inline.always(afterVarint(at));
      if (step.size === 4 && integer >> 32 !== 0) return declined;
      if (step.target !== Target.none && !putInteger(step, fromZigzag(integer))) return declined;
    } else at = afterOther(step, at, end, level);
    if (at > end) return declined;
  }
  valuesLeft -= outer.innerCount;
  jsonLeft -= jsonLength;
  return valuesLeft < 0 || jsonLeft < 0 ? declined : at;
}

/** Passes over a short text in ASCII, or an integer that is surely in range. Declines any other value. */
function afterUsualValue(step: Step, start: usize, end: usize): usize {
  if (step.op === Op.text) {
    const at = start + 1 + (byteAt(start) >> 1);
    return (byteAt(start) & 0x81) === 0 && at <= end && inline.always(isAscii(start + 1, at)) ? at : declined;
  }
  const bytes = varintBytesAt(start);
  return step.op === Op.integer && i32(bytes) <= step.size ? start + bytes : declined;
}

function putInteger(step: Step, value: i64): bool {
  if (step.op === Op.integer) return putDecimal(step, value, 0);
  if (step.encoding === dateMark) return value === i32(value) && putTime(step, dateMark, 86_400 * value, 0);
  const perSecond = i64(tenTo(step.scale));
  const seconds = value / perSecond - i64(value % perSecond < 0);
  const nanos = i32(value - seconds * perSecond) * i32(tenTo(9 - step.scale));
  // A larger number may be one of Debezium's values for infinity.
  return abs(f64(value)) < 9e18 && putTime(step, step.encoding, seconds, nanos);
}

function afterOther(step: Step, start: usize, end: usize, level: i32): usize {
  switch (step.op) {
    case Op.constant:
      return putConstant(step, step) ? start : declined;
    case Op.real:
      return putReal(step, realAt(step, start)) ? start + step.size : declined;
    case Op.record:
    case Op.array:
    case Op.map:
      return afterNested(step, start, end, level + 1);
    case Op.boolean:
    case Op.symbol: {
      const at = step.op === Op.boolean ? start + 1 : afterVarint(start);
      const index: u64 = step.op === Op.boolean ? byteAt(start) : fromZigzag(integer);
      return index < step.innerCount && putConstant(step, innerOf(step, u32(index))) ? at : declined;
    }
    case Op.whole: {
      const kind = innerOf(step, 0).op === Op.array ? arrayKind : objectKind;
      if (!(needsOnlyKind(step) ? putKind(step, kind, 0) : begin(step, 0))) return declined;
      const at = afterInner(step, start, end, level + 1);
      return at <= end && (needsOnlyKind(step) || finish(step, tapeEnd)) ? at : declined;
    }
    case Op.timeText:
    case Op.bytes:
    case Op.decimal:
    case Op.variableDecimal:
      return afterBytes(step, start, end);
    default:
      return declined;
  }
}

function afterNested(step: Step, start: usize, end: usize, level: i32): usize {
  const isWritten = step.target === Target.written;
  const bracket = step.op === Op.array ? 0x5b : 0x7b;
  if (!(isWritten ? putByte(bracket) : putMembers(step))) return declined;
  const at = step.op === Op.record ? afterInner(step, start, end, level) : afterBlocks(step, start, end, level);
  return !isWritten || close(bracket + 2) ? at : declined;
}

/** Reads the blocks of an array or a map. A block with a negative count also has its size. */
function afterBlocks(step: Step, start: usize, end: usize, level: i32): usize {
  for (let at = afterVarint(start); at <= end; at = afterVarint(at)) {
    const count = fromZigzag(integer);
    if (count === 0) return at;
    if (count < 0) at = afterVarint(at);
    const blockEnd = i64(at) + fromZigzag(integer);
    for (let left = u64(abs(count)); left > 0 && at <= end; left -= 1) at = afterInner(step, at, end, level);
    if (at > end || (count < 0 && i64(at) !== blockEnd)) break;
  }
  return declined;
}

function afterBytes(step: Step, start: usize, end: usize): usize {
  let from = start;
  let scale = i64(step.scale);
  if (step.op === Op.variableDecimal) {
    from = afterVarint(from);
    scale = fromZigzag(integer);
    if (from > end || u64(scale) > variableScaleMax) return declined;
    valuesLeft -= 2;
  }
  if (step.size < 0) from = afterVarint(from);
  const length = step.size < 0 ? fromZigzag(integer) : i64(step.size);
  if (from > end || u64(length) > u64(end - from)) return declined;
  const at = from + usize(length);
  if (step.op === Op.timeText) return putTimeText(step, from, at) ? at : declined;
  if (step.op === Op.bytes) return putBytes(step, from, at) ? at : declined;
  if (step.target === Target.none) return length <= decimalBytesMax ? at : declined;
  return readUnscaled(from, at) && putDecimal(step, integer, scale) ? at : declined;
}
