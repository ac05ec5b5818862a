/** A value and its version. It never changes. */
export interface StoredValue {
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly expiresAtMs: number | undefined;
  readonly contentType: string | undefined;
  /**
   * If this is false, the record has only headers that nodes set themselves, such as those for expiry, content type and
   * schema. Otherwise it may have others.
   */
  readonly hasHeaders?: boolean;
  /** The value. Each access makes a new Buffer. */
  readonly value: Buffer;
  /** The value as a string with one character for each byte, for responses that need no Buffer. */
  readonly latin1: string;
}

/**
 * A record inside a buffer: the key is `buffer[keyStart, keyEnd)`, the value `buffer[valueStart, valueEnd)`. Callers
 * reuse one object for all records, because a Buffer for each key and value would cost a fifth of the time of a replay.
 */
export interface RecordView {
  buffer: Buffer;
  keyStart: number;
  keyEnd: number;
  valueStart: number;
  valueEnd: number;
  partition: number;
  offset: number;
  timestampMs: number;
  /**
   * The time in the record's `bitacora-expires-at` header. A tombstone has this header if it was written because the
   * value expired, rather than because a client deleted the key.
   */
  expiresAtMs: number | undefined;
  /** The value of the record's `content-type` header. */
  contentType: string | undefined;
  /**
   * Whether the record has user headers. Headers that nodes set themselves, such as those for expiry, content type and
   * schema, count only in a table of records.
   */
  hasHeaders?: boolean | undefined;
  /** For a tombstone, whether its record has a value that the table does not keep. */
  isLeftOut?: boolean | undefined;
  /** The hash of the key, if the caller already has it from `hashOf`. */
  hash?: number | undefined;
}

/**
 * Says where in one buffer the values lie that are about to be written, in ascending order. A tombstone has a negative
 * length.
 */
export interface ComingValues {
  readonly buffer: Buffer;
  readonly count: number;
  readonly valueStarts: ArrayLike<number>;
  readonly valueLengths: ArrayLike<number>;
}
