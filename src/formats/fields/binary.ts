import { valueKinds } from '../vectors/vectors.ts';
import { Field } from './field.ts';
import { afterCharacter, scratch } from './scratch.ts';

// Helpers for the field readers of Avro and Protobuf. A function that returns a position returns -1 if the plain
// decoder must read the row instead.

/**
 * A special field for values inside an array or object. A value that is assigned to this field is appended to `scratch`
 * as JSON.
 */
export const written = new Field('');

/**
 * The deepest nesting that a field reader accepts. A field reader must not accept a value that the plain decoder
 * refuses. The plain decoders allow at least 64 levels, but count a union or a map as an extra level, so this limit is
 * below half of 64.
 */
export const levelsMax = 30;

export const powersOfTen: readonly number[] = Array.from({ length: 23 }, (_, power) => Number(`1e${power}`));

/** The low and high 32 bits of the number that `afterVarint` has read last. */
const varint = { low: 0, high: 0 };

/** Reads a varint of up to 64 bits, and returns the position after it. `varintValue` then returns the number. */
export function afterVarint(bytes: Buffer, start: number, end: number, isZigzag: boolean): number {
  let low = 0;
  let high = 0;
  let at = start;
  let byte = 0x80;
  for (let shift = 0; shift <= 28 && byte > 0x7f; shift += 7) {
    if (at >= end) return -1;
    byte = bytes[at++]!;
    low |= (byte & 0x7f) << shift;
  }
  if (at - start === 5) high = (byte & 0x7f) >> 4;
  for (let shift = 3; byte > 0x7f; shift += 7) {
    byte = at < end ? bytes[at++]! : -1;
    if (byte < 0 || (shift === 31 && byte > 1)) return -1;
    high |= (byte & 0x7f) << shift;
  }
  const sign = (low << 31) >> 31;
  varint.low = isZigzag ? ((low >>> 1) | (high << 31)) ^ sign : low;
  varint.high = isZigzag ? (high >>> 1) ^ sign : high;
  return at;
}

/** Returns the number that `afterVarint` has read last, as a signed number. It is rounded beyond 2^53. */
export function varintValue(): number {
  const { low, high } = varint;
  return high === low >> 31 ? low : high * 4_294_967_296 + (low >>> 0);
}

export function exactVarint(): bigint {
  return (BigInt(varint.high) << 32n) + BigInt(varint.low >>> 0);
}

/** Whether `bytes[start, end)` is valid UTF-8. `view` must be a view of `bytes`. */
export function isText(bytes: Buffer, view: DataView, start: number, end: number): boolean {
  return isAscii(view, start, end) || isUtf8(bytes, start, end);
}

/** Whether there are at least four bytes, and all are ASCII other than NUL. The last four may overlap the others. */
function isAscii(view: DataView, start: number, end: number): boolean {
  const last = (end - 4) | 0;
  if (last < start) return false;
  let bits = view.getInt32(last, true);
  bits |= bits - 0x01010101;
  for (let at = start | 0; at < last; at = (at + 4) | 0) {
    const word = view.getInt32(at, true);
    bits |= word | (word - 0x01010101);
  }
  return (bits & 0x80808080) === 0;
}

function isUtf8(bytes: Buffer, start: number, end: number): boolean {
  let at = start;
  while (at >= 0 && at < end) at = bytes[at]! < 0x80 ? at + 1 : afterCharacter(bytes, at, end);
  return at >= 0;
}

/** Returns the JSON of a number. `String` alone would drop the sign of -0, which the plain decoders keep. */
export function numberJson(number: number): string {
  return Object.is(number, -0) ? '-0' : String(number);
}

export function putNumber(field: Field, number: number): void {
  if (field === written) scratch.addAscii(numberJson(number));
  else field.setNumber(number);
}

export function putConstant(field: Field, json: Buffer): void {
  if (field === written) scratch.addBytes(json, 0, json.length);
  else field.setJson(json, 0, json.length);
}

/** Sets the field to the text in `bytes[start, end)`. Returns false if that is not UTF-8. */
export function putText(field: Field, bytes: Buffer, view: DataView, start: number, end: number): boolean {
  if (!field.needsOnlyKind) return field.setText(bytes, start, end);
  field.setKind(valueKinds.text);
  if (isAscii(view, start, end)) return true;
  for (let at = start; at < end; at += 1) if (bytes[at] === 0) field.kind = valueKinds.oddText;
  return isUtf8(bytes, start, end);
}

/** Sets the field to JSON text, such as the output of a plain decoder. The text is copied into `scratch`. */
export function putJson(field: Field, json: string): void {
  const first = scratch.end;
  if (!scratch.hasOverflowed) scratch.bytes.write(json, first);
  scratch.end += Buffer.byteLength(json);
  scratch.plainBytes += scratch.end - first;
  field.setWritten(first);
}

/**
 * Returns the signed big-endian integer in `bytes[start, end)`. Returns NaN for more than six bytes, because a double
 * holds only 15 digits exactly.
 */
export function unscaledAt(bytes: Buffer, start: number, end: number): number {
  if (end - start > 6) return Number.NaN;
  let number = start < end ? (bytes[start]! << 24) >> 24 : 0;
  for (let at = start + 1; at < end; at += 1) number = 256 * number + bytes[at]!;
  return number;
}

/**
 * Sets the field to the decimal `unscaled / 10^scale`. Returns false if `unscaled` is NaN, or the scale is not from 0
 * to 22.
 */
export function putDecimal(field: Field, unscaled: number, scale: number): boolean {
  const number = unscaled / (powersOfTen[scale] ?? Number.NaN);
  if (Number.isNaN(number)) return false;
  if (field === written) addDecimal(unscaled, scale);
  else field.setNumber(number, scale);
  return true;
}

/** Appends a decimal to `scratch`, with all `scale` digits after the point, including trailing zeros. */
function addDecimal(unscaled: number, scale: number): void {
  const digits = String(Math.abs(unscaled));
  if (unscaled < 0) scratch.addByte(0x2d);
  for (let place = Math.max(digits.length, scale + 1); place > 0; place -= 1) {
    if (place === scale) scratch.addByte(0x2e);
    scratch.addByte(place > digits.length ? 0x30 : digits.charCodeAt(digits.length - place));
  }
}

/** Closes the array or object in `scratch`, and removes the comma after its last item. */
export function close(bracket: ']' | '}'): void {
  if (scratch.bytes[scratch.end - 1] === 0x2c) scratch.end -= 1;
  scratch.addAscii(bracket);
}
