import { isUtf8 } from 'node:buffer';
import { MalformedError } from './avro/bounds.ts';
import type { DeclaredFields } from './declared.ts';
import type { Field, FieldReader } from './fields/field.ts';
import { documentOf, isValid } from './json/bytes.ts';
import { depthMax } from './json/depth.ts';
import { nestsTooDeep, parseNumbersAsText } from './json/text.ts';
import { fitsFloat, shortFloat } from './numbers.ts';
import type { RowType } from './versions/shape.ts';

/** Converts values between bytes and JSON according to one schema. */
export interface Codec {
  /**
   * Returns the value in `bytes`, which have no framing, as JSON text. Throws a `MalformedError` if the bytes do not
   * fit the schema.
   */
  read(bytes: Buffer): string;
  /**
   * Returns the value as JSON for comparing keys. In this JSON, equal values look the same and sort correctly,
   * whichever version of the schema wrote them. Every integer and decimal is a number, and a time has its
   * `comparableText`. If a codec lacks this method, callers use `read`.
   */
  comparable?(bytes: Buffer): string;
  /**
   * Decodes the value to the JSON that queries see. As in the JSON for comparing keys, integers and decimals are
   * numbers. In addition, a time begins with a control byte for its kind, such as date or time of day (see
   * `timeForms`). A Protobuf field that is absent from the bytes has its default value. If a codec lacks this method,
   * callers use `read`.
   */
  queried?(bytes: Buffer): string;
  /**
   * Returns a reader that extracts the fields under `root` from stored values, in the form that queries see. A value
   * may begin with bytes that name its type, such as Protobuf's message indexes. The reader works only for values of
   * the same type as the example value `bytes`. The caller must remove those leading bytes (`headLength`) from each
   * value first. Throws a `MalformedError`.
   */
  fieldReader?(root: Field, bytes: Buffer): FieldReader | undefined;
  /**
   * Whether the folded text may be part of a value that the schema makes up, such as an enum's symbol, in values of the
   * same type as `bytes`. It leaves numbers and times to `anySchemaMayMakeUp`. Without this method, any text may be
   * made up. Throws a `MalformedError`.
   */
  mayMakeUp?(text: string, bytes: Buffer): boolean;
  /**
   * Returns the length of the value's head: the leading bytes that name its type. Without this method, there is no
   * head. Throws a `MalformedError`.
   */
  headLength?(bytes: Buffer): number;
  /**
   * Returns the number of bytes after the head that choose a branch, if the whole schema is a union. A field reader
   * reads them as data. Throws a `MalformedError`.
   */
  branchLength?(bytes: Buffer): number;
  /** Encodes a value that is given as JSON text. Throws a `MismatchError` if the value does not fit the schema. */
  write(json: string, as?: WriteAs): Buffer;
  /**
   * The full names of the records or messages that `write` can encode. The first is the default, which applies if
   * `WriteAs.name` is not given.
   */
  readonly names?: readonly string[];
  /**
   * Returns which of `names` is the type of the value. Without this method, the type is the first name. Throws a
   * `MalformedError`.
   */
  nameOf?(bytes: Buffer): string;
  /**
   * Returns the full name of the value's type, or undefined for a type without a name, such as an array. It exists for
   * Avro, where a schema may be a union of several types. If this method is absent, the name is the result of `nameOf`,
   * or else `names[0]`. Throws a `MalformedError`.
   */
  typeOf?(bytes: Buffer): string | undefined;
  /**
   * Returns the types of the value's fields. With `hasEvents`, it returns the fields of the row in a change event.
   * Throws a `MalformedError`.
   */
  fieldsOf?(bytes: Buffer, hasEvents: boolean): DeclaredFields | undefined;
  /** Returns the records, messages or objects that a whole value may be. Each call returns the same objects. */
  rowTypes?(): readonly RowType[];
  /**
   * The text to add to the names of saved indexes and kept rows, so that those of releases that decoded the schema
   * otherwise are not used.
   */
  readonly savedMarker?: string;
  /**
   * If the schema's default record or message has exactly one field, this is that field's name. It lets a client write
   * the key `{"id":42}` as `42`.
   */
  readonly onlyField?: string | undefined;
  /**
   * Returns a variant of the codec that also applies the logical types of Kafka Connect and Debezium. A codec that
   * needs no such variant lacks this method.
   */
  forConnect?(): Codec;
}

/**
 * Returns the length limit for the JSON of a value of this many bytes. JSON repeats the schema's names, so a few bytes
 * could otherwise become megabytes.
 */
export const jsonLengthMaxOf = (bytes: number): number => 64 * 1024 + 64 * bytes;

/** Selects a value's JSON form: `shown` for responses, `comparable` for comparing keys, or `queried` for queries. */
export type JsonForm = 'shown' | 'comparable' | 'queried';

/**
 * Selects how the times in a key are encoded. `loose` may keep the client's spelling of a time. `strict` normalizes it,
 * so that equal times get equal bytes.
 */
export type KeyManner = 'loose' | 'strict';

/** Options for writing a value, which supply what its JSON does not say. */
export interface WriteAs {
  /**
   * Set when encoding a record's key instead of its value. It says whether the times in the key are normalized
   * (`strict`), or may stay as the client wrote them (`loose`).
   */
  readonly key?: KeyManner | undefined;
  /** The name of the record or message to encode. It must be one of `Codec.names`. */
  readonly name?: string | undefined;
  /**
   * The key's current value. If the new JSON fits several branches of a union, the branch that this value has is
   * chosen.
   */
  readonly like?: { readonly codec: Codec; readonly bytes: Buffer } | undefined;
  /**
   * Whether the JSON is a patched copy of the stored value in the option `like`, which must have this codec's schema.
   * Encoding then differs in two ways:
   * - Protobuf throws if the stored value has fields that the schema lacks, because the patch would lose them.
   * - Avro writes null for a missing nullable field without a default, because a merge patch removes a field that it
   *   sets to null.
   */
  readonly isEdit?: boolean | undefined;
}

/** Thrown for a value that does not fit its schema or format. The message names the field. */
export class MismatchError extends Error {
  override readonly name = 'MismatchError';
}

/** Matches ASCII text that needs no escaping in JSON: it has no control character, quote or backslash. */
export const plainText = /^[ !#-[\]-~]*$/;

/**
 * Validates the bytes as JSON, and returns their text. `levelsAbove` is the number of levels that will enclose this
 * JSON, which count toward the depth limit. Throws a `MalformedError`.
 */
export function jsonText(bytes: Buffer, levelsAbove = 0): string {
  // `isValid` is used because `JSON.parse` takes ten times as long on JSON with many small objects.
  if (isValid(documentOf(bytes), levelsAbove)) return bytes.toString('utf8');
  const isDeep = isUtf8(bytes) && nestsTooDeep(bytes.toString('utf8'), levelsAbove);
  throw new MalformedError(isDeep ? `it is nested deeper than ${depthMax} levels` : 'it is not JSON');
}

/**
 * Parses JSON, and turns each integer beyond 2^53 into a string. Throws a `MismatchError` if the JSON is invalid, is
 * nested too deeply, or has any other number that would be rounded.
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

/** Returns the error for a number that a float of `bits` bits cannot hold exactly. */
export function roundingError(number: string, bits: 32 | 64, field?: string): MismatchError {
  const nearest = bits === 32 ? shortFloat(Math.fround(Number(number))) : Number(number);
  const shown = `the number ${number.length > 80 ? `${number.slice(0, 80)}…` : number}${field ? ` in "${field}"` : ''}`;
  const fate = Number.isFinite(nearest) ? `would be rounded to ${nearest}` : 'is too large';
  return new MismatchError(`${shown} ${fate} as a float of ${bits} bits`);
}

/**
 * Encodes a string as UTF-8. Throws a `MismatchError` for a lone surrogate, which `Buffer.from` would silently replace
 * with U+FFFD.
 */
export function utf8Of(text: string): Buffer {
  if (/\p{Surrogate}/u.test(text)) throw new MismatchError('a text has half of a surrogate pair');
  return Buffer.from(text);
}

/** Whether the value is the text of an integer beyond 2^53. */
export function isUnsafeInteger(value: unknown): value is string {
  return typeof value === 'string' && /^-?\d{16,}$/.test(value) && !Number.isSafeInteger(Number(value));
}

/** Returns an integer as JSON: as a number if every program can read it exactly, and otherwise as text. */
export function integerJson(value: bigint): string {
  return value <= Number.MAX_SAFE_INTEGER && value >= Number.MIN_SAFE_INTEGER ? String(value) : `"${value}"`;
}

/**
 * Converts a parsed JSON value to a bigint. The value must be a safe integer, or a string with an integer beyond 2^53.
 * Returns undefined for any other value, or if the integer needs more than `bits` bits.
 */
export function integerOf(value: unknown, bits: 32 | 64): bigint | undefined {
  const isInteger = typeof value === 'number' ? Number.isSafeInteger(value) : isLongInteger(value);
  if (!isInteger) return undefined;
  const integer = BigInt(value as number | string);
  return BigInt.asIntN(bits, integer) === integer ? integer : undefined;
}

function isLongInteger(value: unknown): boolean {
  return isUnsafeInteger(value) && value.length <= '-9223372036854775808'.length;
}

/** Returns the result of `work`, or undefined if `work` throws. */
export function attempt<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

export type Part = 'key' | 'value';
