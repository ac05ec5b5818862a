/** Describes how a format encodes keys. The same key value may have several spellings, for example one for each version of a schema. */
export interface Spellings {
  /**
   * Returns the key's spelling, which all keys of one schema share. Returns undefined if the key is only bytes, and `unknown` if its schema is not
   * fetched yet.
   */
  of(key: Buffer): Spelling | 'unknown' | undefined;
  /** Fetches the key's schema, after which `of` no longer returns `unknown`. Rejects with `schema_unavailable` if the registry gives no answer. */
  prepare?(key: Buffer): Promise<void>;
  /** Called when a schema has arrived or changed, so that keys may now decode differently. */
  onChange?: (() => void) | undefined;
  /** Whether each value has exactly one spelling. */
  readonly areUnique?: boolean;
  /** Lists the sets of field names that a key can have, or is empty if any names are possible. It is set only if keys have fields and one spelling. */
  readonly shapes?: readonly (readonly string[])[] | undefined;
  /** Whether a key that is a string is shown with its quotes. */
  readonly quotesStrings?: boolean;
  /** Whether keys may also be plain text. Once any key has a schema, a plain-text key such as `abc` counts as another spelling of the same value. */
  readonly takesText?: boolean;
}

export interface Spelling {
  /** Decodes a key to the JSON by which keys are compared (see `Codec.comparable`). Throws if the key does not fit. */
  read(key: Buffer): string;
  /**
   * Encodes a JSON value as a key, with the framing and style of the key `like`. With `isStrict`, equal values get equal bytes. Throws if the value
   * does not fit.
   */
  write(json: string, like: Buffer, isStrict?: boolean): Buffer;
  /** Whether `write` and then `read` would return this valid JSON unchanged, so that both can be skipped. It may return false if in doubt. */
  keeps?(json: string): boolean;
  /** Whether the spelling has no schema, and so accepts any value. */
  readonly takesAnything?: boolean;
}
