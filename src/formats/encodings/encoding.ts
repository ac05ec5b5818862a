import { MalformedError } from '../avro/bounds.ts';
import type { JsonForm } from '../codec.ts';

/** A conversion between bytes and JSON that needs no schema, such as CBOR. `encodedFormat` wraps it in a `Format`. */
export interface Encoding {
  /**
   * Decodes the bytes to JSON. Throws an error with a reason for users if the bytes are invalid. When a key is decoded
   * (`view` is `comparable`), it also throws if `write` could not recreate the key from that JSON.
   */
  read(bytes: Buffer, view: JsonForm): string;
  /** Encodes valid JSON. Throws a `MismatchError`. */
  write(json: string): Buffer;
  /**
   * Whether values are read-only in this encoding, while keys can be written. The reason is that a value's JSON lacks
   * information that its bytes have.
   */
  readonly writesOnlyKeys?: boolean;
  /** Whether each key has exactly one spelling. */
  readonly isUnique?: boolean;
  /**
   * The field names that keys in this encoding can have, with one inner list for each allowed combination. If the outer
   * list is empty, any names are allowed. Set it only if the keys have fields and `isUnique` is set. For other
   * encodings, the table learns the names from its stored keys.
   */
  readonly shapes?: readonly (readonly string[])[];
  /**
   * Whether a key or value that a client sends as plain text is always encoded as a string. If not, text that is valid
   * JSON, such as `42`, is encoded as that JSON value.
   */
  readonly takesText?: boolean;
}

/** The size limit for decoding and decompressing. A larger key or value would block other requests for too long. */
export const encodedBytesMax = 1024 * 1024;
const levelsMax = 64;
const valuesMax = 100_000;
/**
 * The most CBOR tags or MessagePack extensions, such as times and decimals, that one key or value may have. Each takes
 * several times as long to decode as a plain value.
 */
const taggedMax = 10_000;

/** Counts the values that a decoder finds in one key or value, and enforces the limits on their number and depth. */
export class Limits {
  #values = 0;
  #tagged = 0;

  /** Counts one value that is nested `level` levels deep. Throws a `MalformedError` beyond a limit. */
  count(level: number): void {
    this.#values += 1;
    if (level > levelsMax) throw new MalformedError(`it is nested deeper than ${levelsMax} levels`);
    if (this.#values > valuesMax) throw new MalformedError('it has more than 100,000 values');
  }

  /**
   * Counts one CBOR tag or MessagePack extension. Throws a `MalformedError` if the key or value has more than
   * `taggedMax` of them.
   */
  countTagged(): void {
    this.#tagged += 1;
    if (this.#tagged > taggedMax) throw new MalformedError('it has more than 10,000 times, tags or extensions');
  }
}
