import { MalformedError } from '../avro/bounds.ts';
import type { View } from '../codec.ts';

/** A way to write values as bytes that needs no schema. `encodedFormat` makes a `Format` of it. */
export interface Encoding {
  /**
   * The JSON of the bytes. Throws if they do not fit, with a reason for users. The view `comparable` is that of keys, so it also throws
   * for a key that `write` could not make from its JSON.
   */
  read(bytes: Buffer, view: View): string;
  /** The bytes for valid JSON. Throws a `MismatchError`. */
  write(json: string): Buffer;
  /** JSON does not say all that the bytes of a value do, so only keys are written. */
  readonly writesOnlyKeys?: boolean;
  /** Each key has one spelling. */
  readonly isUnique?: boolean;
  /** Set if keys with one spelling have parts. It lists the sets of names that they can have, and is empty if they can have any. */
  readonly shapes?: readonly (readonly string[])[];
  /** The text of a request is a string, even if it looks like JSON. */
  readonly takesText?: boolean;
}

/** Nothing larger is decoded or inflated, because that would hold up other requests. */
export const encodedBytesMax = 1024 * 1024;
const levelsMax = 64;
const valuesMax = 100_000;
/** A time, a decimal or the like takes several times as long to decode as a plain value. */
const taggedMax = 10_000;

/** Counts the values that a decoder meets in one key or value. */
export class Limits {
  #values = 0;
  #tagged = 0;

  /** Throws a `MalformedError`. `level` is the number of values around this one. */
  count(level: number): void {
    this.#values += 1;
    if (level > levelsMax) throw new MalformedError(`it is nested deeper than ${levelsMax} levels`);
    if (this.#values > valuesMax) throw new MalformedError('it has more than 100,000 values');
  }

  /** Counts a tag of CBOR or an extension of MessagePack. Throws a `MalformedError`. */
  countTagged(): void {
    this.#tagged += 1;
    if (this.#tagged > taggedMax) throw new MalformedError('it has more than 10,000 times, tags or extensions');
  }
}
