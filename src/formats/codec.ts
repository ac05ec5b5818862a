import { isUtf8 } from 'node:buffer';
import { MalformedError } from './avro/bounds.ts';
import type { DeclaredFields } from './declared.ts';
import type { Field, FieldReader } from './fields/field.ts';
import { documentOf, isValid } from './json/bytes.ts';
import { depthMax } from './json/depth.ts';
import { nestsTooDeep, parseNumbersAsText } from './json/text.ts';
import { fitsFloat, shortFloat } from './numbers.ts';

/** What a schema makes of bytes and of JSON. */
export interface Codec {
  /** The value in `bytes`, which have no framing, as JSON text. Throws a `MalformedError` if they do not fit the schema. */
  read(bytes: Buffer): string;
  /**
   * Like `read`, but values that mean the same are equal, and compare rightly, whichever version of a schema they have: every integer and
   * decimal is a number, and a time has its `comparableText`. Absent: `read` does that.
   */
  comparable?(bytes: Buffer): string;
  /**
   * Like `comparable`, for a value and not for a key. Times have the marks of `timeForms`, and fields that Protobuf leaves out have their
   * default. Absent: `read` does that.
   */
  queried?(bytes: Buffer): string;
  /**
   * Returns a reader of what `queried` makes of values with the same head as `bytes`. The reader gets them without that head. Throws a
   * `MalformedError`.
   */
  fieldReader?(root: Field, bytes: Buffer): FieldReader | undefined;
  /** Returns how many first bytes name the type of a value. Without this method, none do. Throws a `MalformedError`. */
  headLength?(bytes: Buffer): number;
  /** The bytes for a value in JSON text. Throws a `MismatchError` if it does not fit the schema. */
  write(json: string, as?: WriteAs): Buffer;
  /** The full names of the records or messages that `write` can make. Without a name, it makes the first. */
  readonly names?: readonly string[];
  /** Which of `names` the value in `bytes` is. Absent: the first. Throws a `MalformedError`. */
  nameOf?(bytes: Buffer): string;
  /** The full name of the value's type, or undefined if that has none. Absent: `nameOf` and `names` tell it. Throws a `MalformedError`. */
  typeOf?(bytes: Buffer): string | undefined;
  /** Returns the types of the value's fields. With `hasEvents`, a change event has those of its row. Throws a `MalformedError`. */
  fieldsOf?(bytes: Buffer, hasEvents: boolean): DeclaredFields | undefined;
  /** If the first of `names` has one field, its name. */
  readonly onlyField?: string | undefined;
  /** The same schema, with the logical types that Kafka Connect and Debezium name in it. Absent: this one. */
  forConnect?(): Codec;
}

/** The JSON of a value repeats the names of its schema, so that a few bytes could become megabytes. */
export const jsonLengthMaxOf = (bytes: number): number => 64 * 1024 + 64 * bytes;

/** Which JSON to make of a value: that of `Codec.read`, `Codec.comparable` or `Codec.queried`. */
export type View = 'shown' | 'comparable' | 'queried';

/** A key's times may be written in any way. With `strict`, equal times get equal bytes. */
export type KeyManner = 'loose' | 'strict';

/** What JSON does not say about a value. */
export interface WriteAs {
  /** Set if it is a key. */
  readonly key?: KeyManner | undefined;
  /** One of `Codec.names`. */
  readonly name?: string | undefined;
  /** The present value. Where JSON fits several types of a union, the one that it has stays. */
  readonly like?: { readonly codec: Codec; readonly bytes: Buffer } | undefined;
  /**
   * The JSON is a changed copy of `like`, which has this schema. So nothing that JSON does not show may get lost, and a missing field
   * without a default is null if it may be: a merge patch has no other way to say null.
   */
  readonly isEdit?: boolean | undefined;
}

/** A value that does not fit its schema or format. The message names the field. */
export class MismatchError extends Error {
  override readonly name = 'MismatchError';
}

/** ASCII that JSON takes as it is: no control character, quote or backslash. */
export const plainText = /^[ !#-[\]-~]*$/;

/** JSON text as it is in `bytes`. `levelsAbove`: it is a part of other JSON. Throws a `MalformedError`. */
export function jsonText(bytes: Buffer, levelsAbove = 0): string {
  // `JSON.parse` takes ten times as long for many small objects.
  if (isValid(documentOf(bytes), levelsAbove)) return bytes.toString('utf8');
  const isDeep = isUtf8(bytes) && nestsTooDeep(bytes.toString('utf8'), levelsAbove);
  throw new MalformedError(isDeep ? `it is nested deeper than ${depthMax} levels` : 'it is not JSON');
}

/**
 * Like `JSON.parse`, but an integer beyond 2^53 becomes text. Throws a `MismatchError`, also for any other number that would be rounded.
 */
export function parseJson(json: string): unknown {
  if (nestsTooDeep(json)) throw new MismatchError(`it is nested deeper than ${depthMax} levels`);
  try {
    return parseNumbersAsText(json, (number) => {
      if (isUnsafeInteger(number)) return true;
      if (!fitsFloat(number, 64)) throw roundingError(number, 64);
      return false;
    });
  } catch (error) {
    throw error instanceof MismatchError ? error : new MismatchError('it is not JSON');
  }
}

/** Says why a float of so many bits does not keep the number. */
export function roundingError(number: string, bits: 32 | 64, field?: string): MismatchError {
  const nearest = bits === 32 ? shortFloat(Math.fround(Number(number))) : Number(number);
  const shown = `the number ${number.length > 80 ? `${number.slice(0, 80)}…` : number}${field ? ` in "${field}"` : ''}`;
  const fate = Number.isFinite(nearest) ? `would be rounded to ${nearest}` : 'is too large';
  return new MismatchError(`${shown} ${fate} as a float of ${bits} bits`);
}

/** The UTF-8 of a string. Throws a `MismatchError` where `Buffer.from` would write U+FFFD. */
export function utf8Of(text: string): Buffer {
  if (/\p{Surrogate}/u.test(text)) throw new MismatchError('a text has half of a surrogate pair');
  return Buffer.from(text);
}

/** Whether the value is the text of an integer beyond 2^53. */
export function isUnsafeInteger(value: unknown): value is string {
  return typeof value === 'string' && /^-?\d{16,}$/.test(value) && !Number.isSafeInteger(Number(value));
}

/** An integer as JSON: a number where every program reads it exactly, else text. */
export function integerJson(value: bigint): string {
  return value <= Number.MAX_SAFE_INTEGER && value >= Number.MIN_SAFE_INTEGER ? String(value) : `"${value}"`;
}

/** Reads what `integerJson` writes. undefined: it is none, or it takes more than `bits`. */
export function integerOf(value: unknown, bits: 32 | 64): bigint | undefined {
  const isInteger = typeof value === 'number' ? Number.isSafeInteger(value) : isLongInteger(value);
  if (!isInteger) return undefined;
  const integer = BigInt(value as number | string);
  return BigInt.asIntN(bits, integer) === integer ? integer : undefined;
}

function isLongInteger(value: unknown): boolean {
  return isUnsafeInteger(value) && value.length <= '-9223372036854775808'.length;
}

export function isJson(text: string): boolean {
  return /^\s*[-\d"[{tfn]/.test(text) && attempt(() => JSON.parse(text) as unknown) !== undefined;
}

/** undefined: it has thrown. */
export function attempt<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

export type Part = 'key' | 'value';
