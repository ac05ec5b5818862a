import { attempt, type JsonForm } from '../codec.ts';
import { base64Integer } from '../decimals.ts';
import { close, powersOfTen, putDecimal, putJson, written } from '../fields/binary.ts';
import { type Field, holds } from '../fields/field.ts';
import { scratch } from '../fields/scratch.ts';
import { addTime, putTimeText } from '../fields/times.ts';
import { backslash, openBrace, openBracket, quote, skipSpace, skipValue } from '../json/bytes.ts';
import type { NumberedTime } from '../times/numbered.ts';

/** Converts the JSON of a value according to its type in a schema, for example from a number of days to a date. */
export interface JsonType {
  /**
   * Converts a value's stored JSON to the form that `view` selects: for responses, for comparing keys, or for queries.
   * A value that does not fit the type stays unchanged.
   */
  show(json: string, view: JsonForm): string;
  /**
   * A fast path that converts a field's JSON in place to the form that queries see. Returns false if the caller must
   * use `show` instead.
   */
  readonly convert?: ((field: Field) => boolean) | undefined;
  /**
   * Returns the type of a member, or undefined if the member needs no conversion. The method is absent if objects must
   * be converted whole.
   */
  readonly member?: ((name: string) => JsonType | undefined) | undefined;
  /** Is set if `show` converts the items or members of a value one by one, and removes the space between them. */
  readonly parts?: Parts | undefined;
}

interface Parts {
  /** The first byte of such a value. */
  readonly opening: number;
  /** The type of each item of an array, or of each value of a map. */
  readonly type?: JsonType;
  /** The members of a struct in their usual order, with their names as JSON. */
  readonly members?: readonly { readonly quoted: Buffer; readonly type: JsonType }[];
}

/** A nested value is converted within `scratch` if that has room for this many times its size. */
const growthGuess = 3;

/**
 * The `JsonType.convert` function for types whose stored values are already what queries see. It returns false for an
 * object or array that `show` may spell differently, because SQL shows the spelling.
 */
export function unchanged({ json: { bytes, start, end } }: Field): boolean {
  if (bytes[start] !== openBrace && bytes[start] !== openBracket) return true;
  for (let at = start, isInText = false; at < end; at += 1) {
    const byte = bytes[at]!;
    if (byte === quote) isInText = !isInText;
    else if (byte === backslash || (byte <= 0x20 && !isInText)) return false;
  }
  return true;
}

/**
 * Returns a function that converts the fields under `root` to the form that queries compare. Call it after a JSON
 * reader has filled the fields. It returns false if it cannot convert the row, which the slower plain decoder must then
 * read.
 */
export function conversionOf(root: Field, rootType: JsonType | undefined): () => boolean {
  const stepsOf = (field: Field, type: JsonType | undefined): { field: Field; type: JsonType }[] => {
    if (type === undefined || (type.convert === unchanged && field.needsOnlyKind)) return [];
    return [{ field, type }, ...(field.children ?? []).flatMap((child) => stepsOf(child, type.member?.(child.name)))];
  };
  const steps = stepsOf(root, rootType);
  return () => {
    for (let i = 0; i < steps.length; i += 1) {
      const { field, type } = steps[i]!;
      if (field.holds === holds.members && type.member === undefined && type.convert !== unchanged) return false;
      if (field.holds === holds.members || field.holds === holds.nothing) continue;
      if (!convertValue(field, type)) return false;
    }
    return true;
  };
}

function convertValue(field: Field, type: JsonType): boolean {
  const first = field.json.bytes[field.json.start];
  // Every type leaves null as it is.
  if (first === 0x6e || type.convert?.(field)) return true;
  const fits =
    field === written || scratch.end + growthGuess * (field.json.end - field.json.start) < scratch.bytes.length;
  return first === type.parts?.opening && fits ? convertParts(field, type) : convertPlainly(field, type);
}

/** Writes an array or an object to `scratch` as `type.show` would, and sets the field to that JSON. */
function convertParts(field: Field, { parts, member }: JsonType): boolean {
  const { bytes, start, end } = field.json;
  const { opening, members } = parts!;
  const first = scratch.end;
  scratch.addByte(opening);
  for (let at = skipSpace(bytes, start + 1, end), i = 0; at < end - 1; i += 1) {
    let { type } = parts!;
    if (opening === openBrace) {
      const nameEnd = skipValue(bytes, at, end);
      const usual = members?.[i];
      if (members ? usual && afterBytes(usual.quoted, bytes, at, end) > 0 : !hasEscape(bytes, at, nameEnd)) {
        type ??= usual!.type;
        scratch.addBytes(bytes, at, nameEnd);
      } else {
        const name: string = JSON.parse(bytes.toString('utf8', at, nameEnd));
        type ??= member!(name);
        putJson(written, JSON.stringify(name));
      }
      scratch.addByte(0x3a);
      at = skipSpace(bytes, skipSpace(bytes, nameEnd, end) + 1, end);
    }
    const valueEnd = skipValue(bytes, at, end);
    if (!addConverted(type, bytes, at, valueEnd)) return false;
    scratch.addByte(0x2c);
    at = skipSpace(bytes, skipSpace(bytes, valueEnd, end) + 1, end);
  }
  close(opening === openBrace ? '}' : ']');
  field.setWritten(first);
  return true;
}

function addConverted(type: JsonType | undefined, bytes: Buffer, start: number, end: number): boolean {
  const first = scratch.end;
  written.setJson(bytes, start, end);
  const isConverted = type === undefined || convertValue(written, type);
  // A conversion has either added its result to `scratch`, or left it in the field.
  if (scratch.end === first) scratch.addBytes(written.json.bytes, written.json.start, written.json.end);
  written.setWritten(first);
  return isConverted && !scratch.hasOverflowed;
}

function hasEscape(bytes: Buffer, start: number, end: number): boolean {
  for (let at = start; at < end; at += 1) if (bytes[at] === backslash) return true;
  return false;
}

/**
 * Converts a field's JSON in place to the form that queries see. This is the slow fallback for values that
 * `type.convert` cannot handle. Returns false if the conversion throws.
 */
function convertPlainly(field: Field, type: JsonType): boolean {
  const { bytes, start, end } = field.json;
  const json = attempt(() => Buffer.from(type.show(bytes.toString('utf8', start, end), 'queried')));
  if (json === undefined) return false;
  field.setJson(json, 0, json.length);
  scratch.plainBytes += json.length;
  return true;
}

export function isNoText({ json }: Field): boolean {
  return json.bytes[json.start] !== quote;
}

export function convertTimeText(field: Field): boolean {
  const { bytes, start, end } = field.json;
  return !isNoText(field) && putTimeText(field, bytes, start + 1, end - 1);
}

/**
 * The largest distance from 1970, in seconds, at which `convertTime` converts a nanosecond timestamp. A more distant
 * timestamp is left to the slower general conversion, because it may be one of Debezium's values for infinity.
 */
const finiteSecondsMax = 9e9;

/**
 * Converts a field that holds a time as a number to the form that queries see, in place. Returns false if the caller
 * must use the slower `show`. Whole seconds and their fraction are parsed separately, since a double cannot hold all
 * the nanoseconds.
 */
export function convertTime(field: Field, { form, digits }: NumberedTime): boolean {
  const { bytes, start, end } = field.json;
  const isNegative = bytes[start] === 0x2d;
  let whole = 0;
  let fraction = 0;
  for (let at = isNegative ? start + 1 : start; at < end; at += 1) {
    const digit = bytes[at]! - 0x30;
    if (digit < 0 || digit > 9) return false;
    if (at < end - digits) whole = 10 * whole + digit;
    else fraction = 10 * fraction + digit;
  }
  if (form === 'clock' || form === 'zonedClock' || (digits === 9 && whole > finiteSecondsMax)) return false;
  let seconds = (form === 'date' ? 86_400 : 1) * (isNegative ? -whole : whole);
  let nanos = fraction * powersOfTen[9 - digits]!;
  if (isNegative && nanos > 0) {
    seconds -= 1;
    nanos = 1e9 - nanos;
  }
  const first = scratch.end;
  if (!addTime(form, seconds, nanos)) return false;
  field.setWritten(first);
  return true;
}

export function convertDecimal(field: Field, scale: number): boolean {
  const { bytes, start, end } = field.json;
  if (!isNoText(field)) return putDecimal(field, base64Integer(bytes, start + 1, end - 1), scale);
  // The decimal is a JSON number (`decimal.format=NUMERIC`), which queries can use as it is unless it has an exponent.
  // `e` and `E` are the only bytes of a number above `9` (0x39). If one occurs, return false, so that the caller uses
  // the slower general conversion.
  for (let at = start; at < end; at += 1) if (bytes[at]! > 0x39) return false;
  return true;
}

const beforeScale = Buffer.from('{"scale":');
const beforeValue = Buffer.from(',"value":"');

export function convertVariableDecimal(field: Field): boolean {
  const { bytes, start, end } = field.json;
  let at = afterBytes(beforeScale, bytes, start, end);
  let scale = 0;
  for (; at > 0 && bytes[at]! >= 0x30 && bytes[at]! <= 0x39; at += 1) scale = 10 * scale + bytes[at]! - 0x30;
  at = afterBytes(beforeValue, bytes, at, end);
  return at > 0 && bytes[end - 2] === quote && putDecimal(field, base64Integer(bytes, at, end - 2), scale);
}

/**
 * Returns the position after `expected` if the bytes at `start` match it. Returns -1 if they do not, or if `start` is
 * -1.
 */
function afterBytes(expected: Buffer, bytes: Buffer, start: number, end: number): number {
  const { length } = expected;
  if (start < 0 || start + length > end) return -1;
  for (let i = 0; i < length; i += 1) if (bytes[start + i] !== expected[i]) return -1;
  return start + length;
}
