import { valuesMax } from '../avro/bounds.ts';
import { attempt, jsonLengthMaxOf } from '../codec.ts';
import {
  afterVarint,
  close,
  exactVarint,
  isText,
  levelsMax,
  putConstant,
  putDecimal,
  putJson,
  putNumber,
  putText,
  unscaledAt,
  varintValue,
  written,
} from '../fields/binary.ts';
import { type Field, type FieldReader, holds } from '../fields/field.ts';
import { viewOf } from '../fields/json-fields.ts';
import { scratch } from '../fields/scratch.ts';
import { addTime } from '../fields/times.ts';
import { membersOf } from '../json/text.ts';
import { shortFloat } from '../numbers.ts';
import { withRecipe } from '../programs/recipe.ts';
import { valueKinds } from '../vectors/vectors.ts';
import { type Plan, type PlanOptions, planOf, Step, wires } from './field-plans.ts';
import { messageInstruction } from './instructions.ts';
import type { Protobuf } from './library.ts';

/** The steps that skip a field which the schema lacks, indexed by wire type. */
const unknownSteps = ['int64', 'sfixed64', 'bytes', '', '', 'sfixed32', '', ''].map((type) => new Step(type));
/** A field takes at least two bytes, so a row of up to this size stays within the plain decoder's limit on fields. */
const rowBytesMax = 2 * valuesMax;
/**
 * One byte of Protobuf decodes to at most this many characters of JSON. Field names and enum symbols count apart, in
 * `Step.jsonLength`.
 */
const jsonPerByteMax = 24;
/**
 * How much more JSON the current row may produce. A row over the limit is left to the slower plain decoder, which might
 * refuse it.
 */
const left = { jsonLength: 0 };

/**
 * Returns a field reader for messages of this type, or undefined if the type needs the plain decoder. The bytes must
 * not begin with message indexes.
 */
export function protobufReader(type: Protobuf.Type, root: Field, options: PlanOptions): FieldReader | undefined {
  const plan = planOf(type, root, options);
  if (plan.form !== 'members') return undefined;
  const reader: FieldReader = (bytes, start, end) => {
    left.jsonLength = jsonLengthMaxOf(end - start) - jsonPerByteMax * (end - start);
    root.holds = holds.members;
    return end - start <= rowBytesMax && readMessage(plan, bytes, start, end, 0) && left.jsonLength >= 0;
  };
  return withRecipe(reader, () => ({
    language: 'protobuf',
    headLength: 0,
    root: messageInstruction(plan, root),
  }));
}

function readMessage(plan: Plan, bytes: Buffer, start: number, end: number, level: number): boolean {
  const { steps, defaults } = plan;
  if (level > levelsMax || plan.form === 'unknown') return false;
  for (let i = 0; i < defaults.length; i += 1) {
    const { field, json } = defaults[i]!;
    if (json[0] === 0x30) field.setNumber(0);
    else if (field.needsOnlyKind && json[1] === 0x22) field.setKind(valueKinds.text);
    else putConstant(field, json);
  }
  let bits = 0;
  // If a row has bytes but all its known fields have default values, it may have been written with another schema. This
  // reader declines such a row, so that the plain decoder can check it. `shownId` is the number of a field with a
  // non-default value, or 0 until one is found. It is -1 for nested and empty messages, which need no check.
  let shownId = level === 0 && start < end ? 0 : -1;
  for (let at = start; at < end; ) {
    const first = at;
    let tag = bytes[at++]!;
    if (tag > 0x7f) {
      at = afterSize(bytes, first, end);
      tag = varintValue() | 0;
    }
    const id = tag >>> 3;
    if (at < 0 || id === 0) return false;
    const known = id < steps.length ? steps[id] : undefined;
    const step = known ?? unknownSteps[tag & 7]!;
    const from = at;
    const isVarint = (tag & 7) === wires.varint;
    if (step.isRepeated) at = readItems(step, plan, bytes, first, end, level);
    else at = (tag & 7) === step.wire ? readValue(step, step.field, bytes, at, end, level) : -1;
    if (at < 0 || (bits & step.bit) !== 0) return false;
    bits |= step.bit;
    if (known !== undefined && (shownId === 0 || shownId === id)) {
      shownId = isZero(bytes, from, isVarint ? Math.min(at, from + 4) : at) ? 0 : id;
    }
  }
  return shownId !== 0 && (bits & plan.requiredBits) === plan.requiredBits;
}

/** Reads consecutive items of a list or map. `start` is the position of the first item's tag. */
function readItems(step: Step, parent: Plan, bytes: Buffer, start: number, end: number, level: number): number {
  const { field } = step;
  const item = field === undefined || field.needsOnlyKind || step.isMap ? undefined : written;
  const first = scratch.end;
  let at = start;
  if (item !== undefined) scratch.addAscii('[');
  for (let firstTag = 0; at < end; ) {
    const from = afterSize(bytes, at, end);
    const tag = varintValue();
    firstTag ||= tag;
    if (from < 0 || tag !== firstTag) break;
    const isPacked = (tag & 7) !== step.wire;
    at = !isPacked ? from : (tag & 7) === wires.delimited ? afterSize(bytes, from, end) : -1;
    const itemsEnd = isPacked ? at + (varintValue() | 0) : end;
    if (at < 0 || itemsEnd > end || at === itemsEnd) return -1;
    do {
      at = readValue(step, item, bytes, at, itemsEnd, level);
      if (at < 0) return -1;
      if (item !== undefined) scratch.addAscii(',');
    } while (isPacked && at < itemsEnd);
  }
  if (field === undefined) return at;
  if (field.needsOnlyKind) {
    field.setKind(step.isMap ? valueKinds.object : valueKinds.array);
    return at;
  }
  if (item !== undefined) {
    close(']');
    field.setWritten(first);
    return at;
  }
  const json = plainJson(parent, bytes, start, at);
  if (json === undefined) return -1;
  // This map field was read by the slow plain decoder. `plainBytes` counts that decoder's output, to estimate how long
  // the row took. Count the whole JSON, because the decoder has also written the defaults of the message's other
  // fields.
  scratch.plainBytes += json.length;
  putJson(field, new Map(membersOf(json)).get(field.name)!);
  return at;
}

function readValue(
  step: Step,
  field: Field | undefined,
  bytes: Buffer,
  start: number,
  end: number,
  level: number,
): number {
  const { kind, wire } = step;
  left.jsonLength -= step.jsonLength;
  if (start >= end || kind === 'unknown') return -1;
  if (wire !== wires.delimited) return readNumber(step, field, bytes, start, end);
  const isShort = bytes[start]! < 0x80;
  const from = isShort ? start + 1 : afterSize(bytes, start, end);
  const at = from + (isShort ? bytes[start]! : varintValue() | 0);
  if (from < 0 || at > end) return -1;
  if (kind === 'string') {
    return (field ? putText(field, bytes, viewOf(bytes), from, at) : isText(bytes, viewOf(bytes), from, at)) ? at : -1;
  }
  if (kind === 'message') {
    step.inner ??= step.makeInner!();
    return readInner(step.inner, field, bytes, from, at, level + 1) ? at : -1;
  }
  if (field === undefined) return at;
  if (kind === 'unscaled') field.number = unscaledAt(bytes, from, at);
  else putJson(field, `"${bytes.toString('base64', from, at)}"`);
  return at;
}

function readNumber(step: Step, field: Field | undefined, bytes: Buffer, start: number, end: number): number {
  const { kind, wire, isUnsigned } = step;
  const at =
    wire === wires.varint ? afterVarint(bytes, start, end, step.isZigzag) : start + (wire === wires.fixed32 ? 4 : 8);
  if (at < 0 || at > end) return -1;
  const number = wire === wires.varint ? varintValue() : fixedAt(step, viewOf(bytes), start);
  if (!(number >= step.min && number <= step.max) && step.max !== Number.POSITIVE_INFINITY) return -1;
  if (kind === 'symbol') {
    const json = step.symbols.get(number);
    if (json === undefined) return -1;
    if (field !== undefined) putConstant(field, json);
  } else if (field === undefined) return at;
  else if (kind === 'real') {
    if (!Number.isFinite(number)) return -1;
    putNumber(field, wire === wires.fixed32 ? shortFloat(number) : number);
  } else if (Number.isSafeInteger(number) && (number >= 0 || !isUnsigned)) putNumber(field, number);
  else {
    const exact = wire === wires.varint ? exactVarint() : viewOf(bytes).getBigInt64(start, true);
    putJson(field, String(isUnsigned ? BigInt.asUintN(64, exact) : exact));
  }
  return at;
}

function fixedAt({ kind, wire, isUnsigned }: Step, view: DataView, at: number): number {
  if (kind === 'real') return wire === wires.fixed32 ? view.getFloat32(at, true) : view.getFloat64(at, true);
  if (wire === wires.fixed32) return isUnsigned ? view.getUint32(at, true) : view.getInt32(at, true);
  return view.getInt32(at + 4, true) * 4_294_967_296 + view.getUint32(at, true);
}

/**
 * Reads a nested message into `field`, or only validates it if there is no field. Returns false if the plain decoder
 * must read the row.
 */
function readInner(
  plan: Plan,
  field: Field | undefined,
  bytes: Buffer,
  start: number,
  end: number,
  level: number,
): boolean {
  if (field === undefined) return readMessage(plan, bytes, start, end, level);
  const { form, parts } = plan;
  parts[0].number = parts[1].number = 0;
  if (form === 'members') field.holds = holds.members;
  if (!readMessage(plan, bytes, start, end, level)) return false;
  if (form === 'members' || form === 'wrapper') return true;
  if (form === 'decimal' && putDecimal(field, parts[0].number, parts[1].number)) return true;
  const first = scratch.end;
  if (form === 'time' && addTime('zoned', parts[0].number, parts[1].number)) {
    field.setWritten(first);
    return true;
  }
  const json = plainJson(plan, bytes, start, end);
  if (json !== undefined) putJson(field, json);
  return json !== undefined;
}

function plainJson({ type, options }: Plan, bytes: Buffer, start: number, end: number): string | undefined {
  return scratch.hasOverflowed ? undefined : attempt(() => options.jsonOf(type, bytes.subarray(start, end)));
}

/**
 * Reads a tag or a length, and returns the position after it. `varintValue` then returns the number. Returns -1 if it
 * takes more than four bytes.
 */
function afterSize(bytes: Buffer, start: number, end: number): number {
  return afterVarint(bytes, start, Math.min(end, start + 4), false);
}

/**
 * Whether the bytes may encode a field's default value. It is true for every default, and for few other values. For a
 * varint, pass only its first four bytes, because the decoder may cut the number to 32 bits.
 */
function isZero(bytes: Buffer, start: number, end: number): boolean {
  for (let at = start; at < end; at += 1) if ((bytes[at]! & 0x7f) !== 0) return false;
  return true;
}
