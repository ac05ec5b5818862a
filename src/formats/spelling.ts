/** The ways in which a format can write one value as a key. */
export interface Spellings {
  /** The same object for all keys with the same schema. undefined: the key is only bytes. `unknown`: the schema is not here yet. */
  of(key: Buffer): Spelling | 'unknown' | undefined;
  /** Gets the schema of the key. Rejects with `schema_unavailable` unless `of` knows more afterwards. */
  prepare?(key: Buffer): Promise<void>;
  /** Called when keys that were only bytes turn out to have values, or a schema has changed. */
  onChange?: (() => void) | undefined;
  /** Each value has one spelling. */
  readonly areUnique?: boolean;
  /** Set if keys with one spelling have parts. It lists the sets of names that they can have, and is empty if they can have any. */
  readonly shapes?: readonly (readonly string[])[] | undefined;
  /** A key that is a string is shown with its quotes. */
  readonly quotesStrings?: boolean;
  /** Keys may also be plain text. Once any key has a schema, such a key spells the value that its text names. */
  readonly takesText?: boolean;
}

export interface Spelling {
  /** The value of a key, as `Codec.comparable` has it. Throws if the key does not fit. */
  read(key: Buffer): string;
  /** The key for a value in JSON, written in the manner of the key `like`. `isStrict`: equal values get equal bytes. Throws. */
  write(json: string, like: Buffer, isStrict?: boolean): Buffer;
  /** Whether `read` would return this valid JSON as it is after `write`, so that both can be skipped. It may say no if in doubt. */
  keeps?(json: string): boolean;
  /** It has no schema. */
  readonly takesAnything?: boolean;
}
