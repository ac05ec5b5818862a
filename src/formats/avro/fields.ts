import { getOrAdd } from '../../runtime/maps.ts';
import { jsonLengthMaxOf } from '../codec.ts';
import { decimalBytesMax } from '../decimals.ts';
import {
  afterVarint,
  close,
  isText,
  levelsMax,
  powersOfTen,
  putConstant,
  putDecimal,
  putJson,
  putNumber,
  putText,
  unscaledAt,
  varintValue,
  written,
} from '../fields/binary.ts';
import { Field, type FieldReader, holds } from '../fields/field.ts';
import { viewOf } from '../fields/json-fields.ts';
import { scratch } from '../fields/scratch.ts';
import { addTime, putTimeText } from '../fields/times.ts';
import { shortFloat } from '../numbers.ts';
import { type Instruction, withRecipe } from '../programs/recipe.ts';
import type { NumberedTime } from '../times/numbered.ts';
import { timeForms } from '../times/time.ts';
import { valueKinds } from '../vectors/vectors.ts';
import { valuesMaxOf, Walk } from './bounds.ts';
import { primitives } from './scalars.ts';
import type { Layout, Type } from './type.ts';

/**
 * One step of the field reader: it says how to read one Avro value, and which field receives it. If `field` is
 * undefined, the value is only validated.
 */
class Step {
  /**
   * How the value is read. `whole` stores the complete JSON of an array or object in the field. `unknown` leaves the
   * row to the plain decoder.
   */
  readonly kind: Layout['kind'] | 'whole' | 'unknown';
  readonly type: Type;
  readonly field: Field | undefined;
  readonly size: number;
  readonly scale: number;
  readonly time: NumberedTime | undefined;
  /** The JSON of each possible value, if the type is a null, a boolean or an enum. */
  readonly constants: readonly Buffer[];
  /**
   * An upper bound on the JSON characters that come from the schema instead of the value's bytes: field names, enum
   * symbols and a decimal's zeros.
   */
  readonly jsonLength: number;
  /** The steps for the nested values. They are made only when a row needs them, since a type may contain itself. */
  inner: readonly Step[] | undefined;

  constructor(type: Type, field: Field | undefined) {
    const { kind, names = [], size = -1, scale = 0, time, constants = [] } = type.layout ?? ({} as Partial<Layout>);
    // A field name such as "a.b" could match several parts of a path, so a record that has a name with a dot is read
    // whole.
    const isEntered =
      (kind === 'record' && field?.needsOnlyKind) ||
      (kind === 'record' &&
        field?.children &&
        !field.lacksAny(names) &&
        !names.some((name) => /[.\p{Surrogate}]/u.test(name)));
    const isNested = kind === 'record' || kind === 'array' || kind === 'map';
    this.kind = isNested && !isEntered && field !== undefined && field !== written ? 'whole' : (kind ?? 'unknown');
    this.type = type;
    this.field = field;
    this.size = size;
    this.scale = scale;
    this.time = time;
    this.constants = constants.map((json) => Buffer.from(json));
    this.jsonLength =
      JSON.stringify(names).length + constants.reduce((most, { length }) => Math.max(most, length), Math.abs(scale));
    this.inner = undefined;
  }
}

const noField = new Field('');
const knownSteps = new WeakMap<Field, WeakMap<Type, Step>>();

function stepOf(type: Type, field: Field | undefined): Step {
  const steps = getOrAdd(knownSteps, field ?? noField, () => new WeakMap());
  return getOrAdd(steps, type, () => new Step(type, field));
}

function punctuation(json: string): Step {
  return new Step({ ...primitives.null, layout: { kind: 'null', constants: [json] } }, written);
}

function innerOf(step: Step): readonly Step[] {
  const { kind, type, field } = step;
  const { inner = [], names = [] } = type.layout!;
  const member = (each: Type, i: number): Step[] => {
    if (field === written) {
      return [punctuation(`${JSON.stringify(names[i])}:`), stepOf(each, written), punctuation(',')];
    }
    const child = field?.child(names[i]!);
    // If two fields have the same name, the first one counts.
    return [stepOf(each, child && names.indexOf(names[i]!) === i ? child : undefined)];
  };
  const item = (each: Type, i: number): Step[] =>
    field === written && kind !== 'union'
      ? [stepOf(each, written), punctuation(i + 1 < inner.length ? ':' : ',')]
      : [stepOf(each, field)];
  step.inner =
    kind === 'whole'
      ? [stepOf(type, field!.needsOnlyKind ? undefined : written)]
      : inner.flatMap(kind === 'record' ? member : item);
  return step.inner;
}

/**
 * How many more values and JSON characters the current row may have. A row that exceeds either limit is left to the
 * slower plain decoder, which might refuse it.
 */
const left = { values: 0, jsonLength: 0 };
/**
 * The most characters of JSON that one byte of Avro can decode to. Timestamps expand the most. This excludes the text
 * that comes from the schema, which `Step.jsonLength` counts: field names, enum symbols, and the zeros that pad a
 * decimal to its scale.
 */
const jsonPerByteMax = 32;
const jsonPerValueMax = 4;
/**
 * The largest scale that this reader accepts in a variable-scale decimal. A larger scale could produce more JSON than
 * `jsonPerByteMax` allows for.
 */
const variableScaleMax = 50;

/**
 * Returns a field reader that fills `root` from Avro values of this type. The type must have been compiled for the view
 * `queried`.
 */
export function avroReader(type: Type, root: Field): FieldReader {
  const steps = [stepOf(type, root)];
  const reader: FieldReader = (bytes, start, end) => {
    if (steps[0]!.kind === 'union') scratch.branch = bytes[start]!;
    left.values = valuesMaxOf(end - start);
    left.jsonLength = jsonLengthMaxOf(end - start) - jsonPerByteMax * (end - start);
    return run(steps, 1, bytes, start, end, 0) === end;
  };
  return withRecipe(reader, () => {
    // Each branch of a union gets its own program, because it declares its own fields.
    const branch = steps[0]!.kind === 'union' ? steps[0]!.inner![scratch.branch >> 1] : undefined;
    return { language: 'avro', headLength: branch ? 1 : 0, root: instructionOf(branch ?? steps[0]!) };
  });
}

/** Tells the kernel to do what the step does. */
function instructionOf(step: Step): Instruction {
  const { kind, field, size, scale, time, constants } = step;
  const common = { field, size, scale, jsonLength: step.jsonLength + 2 * jsonPerValueMax };
  if (kind === 'null') return { ...common, op: 'constant', text: constants[0] };
  // SQL must see the whole of a value with an odd text in a name or a symbol.
  const mayBeOdd = `${JSON.stringify(step.type.layout?.names)}${constants}`.includes('\\u');
  if (kind === 'unknown' || mayBeOdd) return { op: 'decline' };
  if (kind === 'boolean' || kind === 'enum') {
    const list = (): Instruction[] => constants.map((text) => ({ op: 'constant', text }));
    return { ...common, op: kind === 'enum' ? 'symbol' : kind, inner: { key: step.type, list } };
  }
  if (kind === 'int' || kind === 'long') {
    const integer: Instruction = { ...common, op: 'integer', size: kind === 'int' ? 4 : 8 };
    if (time === undefined || field === undefined) return integer;
    const op = time.form === 'clock' || time.form === 'zonedClock' ? undefined : 'time';
    return { ...integer, op, scale: time.digits, encoding: timeForms.indexOf(time.form) + 1 };
  }
  return { ...common, op: kind, inner: { key: step, list: () => (step.inner ?? innerOf(step)).map(instructionOf) } };
}

/**
 * Reads the sequence of values that `steps` describes, `times` times in a row. Returns the position after the last
 * value, or -1 if the plain decoder must read the row.
 */
function run(steps: readonly Step[], times: number, bytes: Buffer, start: number, end: number, level: number): number {
  let at = start;
  const view = viewOf(bytes);
  let values = times * steps.length;
  let jsonLength = 0;
  if (level > levelsMax || values > left.values) return -1;
  for (let count = values, i = 0; count > 0; count -= 1, i = i + 1 < steps.length ? i + 1 : 0) {
    let step = steps[i]!;
    if (step.kind === 'union') {
      const branches = step.inner ?? innerOf(step);
      const byte = at < end ? bytes[at++]! : 1;
      if ((byte & 0x81) !== 0 || byte >> 1 >= branches.length) return -1;
      step = branches[byte >> 1]!;
      values += 1;
    }
    const { kind, field } = step;
    const first = at;
    jsonLength += step.jsonLength;
    if (kind === 'text' || kind === 'timeText') {
      let length = at < end ? bytes[at]! : 1;
      if ((length & 0x81) === 0) {
        at += 1;
        length >>= 1;
      } else {
        at = afterVarint(bytes, at, end, true);
        length = varintValue() === (varintValue() | 0) ? varintValue() | 0 : -1;
      }
      if (at < 0 || length < 0 || length > end - at) return -1;
      at += length;
      if (field !== undefined && kind === 'text') {
        if (!putText(field, bytes, view, at - length, at)) return -1;
      } else if (!isText(bytes, view, at - length, at)) return -1;
      else if (field !== undefined && !putTimeText(field, bytes, at - length, at)) putPlain(step, bytes, first, at);
    } else if (kind === 'int' || kind === 'long') {
      at = afterVarint(bytes, at, end, true);
      const number = varintValue();
      if (at < 0 || (kind === 'int' && number !== (number | 0))) return -1;
      if (field !== undefined && !putInteger(field, number, step.time)) putPlain(step, bytes, first, at);
    } else if (kind === 'null') {
      if (field !== undefined) putConstant(field, step.constants[0]!);
    } else if (kind === 'real') {
      at += step.size;
      if (at > end) return -1;
      if (field === undefined) continue;
      const number = step.size === 8 ? view.getFloat64(first, true) : view.getFloat32(first, true);
      if (!Number.isFinite(number)) putPlain(step, bytes, first, at);
      else putNumber(field, step.size === 8 ? number : shortFloat(number));
    } else if (kind === 'record' && field !== written) {
      at = run(step.inner ?? innerOf(step), 1, bytes, at, end, level + 1);
      if (at < 0) return -1;
      if (field !== undefined) field.holds = holds.members;
    } else {
      at = readOther(step, bytes, at, end, level);
      if (at < 0) return -1;
    }
  }
  left.values -= values;
  left.jsonLength -= jsonLength + jsonPerValueMax * values;
  return left.values < 0 || left.jsonLength < 0 ? -1 : at;
}

function readOther(step: Step, bytes: Buffer, start: number, end: number, level: number): number {
  const { kind, field } = step;
  if (kind === 'boolean' || kind === 'enum') {
    const at = kind === 'enum' ? afterVarint(bytes, start, end, true) : start + 1;
    const json = step.constants[kind === 'enum' ? varintValue() : bytes[start]!];
    if (at > end || json === undefined) return -1;
    if (field !== undefined) putConstant(field, json);
    return at;
  }
  if (kind === 'bytes' || kind === 'decimal' || kind === 'variableDecimal') return readBytes(step, bytes, start, end);
  if (kind === 'unknown' || kind === 'union') return -1;
  const inner = step.inner ?? innerOf(step);
  const first = scratch.end;
  const isWritten = field === written;
  if (isWritten) scratch.addAscii(kind === 'array' ? '[' : '{');
  const at =
    kind === 'array' || kind === 'map'
      ? readBlocks(inner, bytes, start, end, level + 1)
      : run(inner, 1, bytes, start, end, level + 1);
  if (isWritten) close(kind === 'array' ? ']' : '}');
  else if (field?.needsOnlyKind) {
    field.setKind(step.type.layout!.kind === 'array' ? valueKinds.array : valueKinds.object);
  } else field?.setWritten(first);
  return at;
}

/**
 * Reads the blocks of items that make up an array or a map. Returns the position after them, or -1 if the plain decoder
 * must read the row.
 */
function readBlocks(item: readonly Step[], bytes: Buffer, start: number, end: number, level: number): number {
  for (let at = start; ; ) {
    at = afterVarint(bytes, at, end, true);
    const count = varintValue();
    if (at < 0 || count === 0) return at;
    if (count < 0) at = afterVarint(bytes, at, end, true);
    const blockEnd = at + varintValue();
    if (at >= 0) at = count === (count | 0) ? run(item, Math.abs(count | 0), bytes, at, end, level) : -1;
    if (at < 0 || (count < 0 && at !== blockEnd)) return -1;
  }
}

/** Reads a value of Avro's type `bytes` or `fixed`, or a decimal that is stored as one. */
function readBytes(step: Step, bytes: Buffer, start: number, end: number): number {
  const { kind, field, size } = step;
  let { scale } = step;
  let from = start;
  if (kind === 'variableDecimal') {
    from = afterVarint(bytes, from, end, true);
    scale = varintValue();
    if (from < 0 || scale < 0 || scale > variableScaleMax) return -1;
    left.values -= 2;
  }
  if (size < 0) from = afterVarint(bytes, from, end, true);
  const length = size < 0 ? varintValue() : size;
  if (from < 0 || length < 0 || length > end - from || (kind !== 'bytes' && length > decimalBytesMax)) return -1;
  const at = (from + length) | 0;
  if (field !== undefined && (kind === 'bytes' || !putDecimal(field, unscaledAt(bytes, from, at), scale))) {
    putPlain(step, bytes, start, at);
  }
  return at;
}

/**
 * Sets the field to an integer or a time. Returns false for an integer beyond 2^53, a time of day, or a time outside
 * the years 1 to 9999.
 */
function putInteger(field: Field, number: number, time: NumberedTime | undefined): boolean {
  if (!Number.isSafeInteger(number)) return false;
  if (time === undefined) {
    putNumber(field, number);
    return true;
  }
  const { form } = time;
  const perSecond = powersOfTen[time.digits]!;
  if (form === 'clock' || form === 'zonedClock') return false;
  const seconds = form === 'date' ? number * 86_400 : Math.floor(number / perSecond);
  const first = scratch.end;
  if (!addTime(form, seconds, form === 'date' ? 0 : (number - seconds * perSecond) * (1e9 / perSecond))) return false;
  field.setWritten(first);
  return true;
}

/**
 * Decodes one value with the slower plain decoder, and sets the field to the result. The caller must have validated the
 * value's bytes.
 */
function putPlain({ type, field }: Step, bytes: Buffer, start: number, end: number): void {
  putJson(field!, type.read(new Walk(bytes.subarray(start, end), 0)));
}
