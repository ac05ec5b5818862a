/** The ways in which a format can write one value as a key. */
export interface Spellings {
  /**
   * Returns the key's spelling, which all keys of one schema share. Returns undefined if the key is only bytes, and `unknown` if its schema is not
   * fetched yet.
   */
  of(key: Buffer): Spelling | 'unknown' | undefined;
  /** Fetches the key's schema, after which `of` no longer returns `unknown`. Rejects with `schema_unavailable` if the registry gives no answer. */
  prepare?(key: Buffer): Promise<void>;
  /** Called when keys that were only bytes turn out to have values, or a schema has changed. */
  onChange?: (() => void) | undefined;
  /** Whether each value has exactly one spelling. */
  readonly areUnique?: boolean;
  /** Lists the sets of field names that a key can have, or is empty if any names are possible. It is set only if keys have fields and one spelling. */
  readonly shapes?: readonly (readonly string[])[] | undefined;
  /** Whether a key that is a string is shown with its quotes. */
  readonly quotesStrings?: boolean;
  /** Whether keys may also be plain text. Once any key has a schema, a plain-text key counts as a spelling of the value that its text names. */
  readonly takesText?: boolean;
}

export interface Spelling {
  /** Returns the value of a key as the JSON of `Codec.comparable`. Throws if the key does not fit. */
  read(key: Buffer): string;
  /** Encodes a JSON value as a key, in the manner of the key `like`. With `isStrict`, equal values get equal bytes. Throws if the value does not fit. */
  write(json: string, like: Buffer, isStrict?: boolean): Buffer;
  /** Whether `write` and then `read` would return this valid JSON unchanged, so that both can be skipped. It may return false if in doubt. */
  keeps?(json: string): boolean;
  /** Whether the spelling has no schema, and so accepts any value. */
  readonly takesAnything?: boolean;
}
