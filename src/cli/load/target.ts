/** A row to write. */
export interface Entry {
  /** The text that `?key=` takes. In a deletion, it is an id from `storedKeys`. */
  readonly key: string;
  /** null deletes the key. */
  readonly json: string | null;
}

/** An entry that was not written, or whose outcome is unknown. */
export interface Failure {
  /** Its place among the entries of the call. */
  readonly index: number;
  /** From the table in docs/OPERATIONS.md. */
  readonly code: string;
  readonly detail: string;
}

export interface KeyDoubt {
  readonly hasRegistry: boolean;
  /** Whether the key has a record from the future. Its tombstone then wins over rows that are written to other partitions now. */
  readonly isDatedAhead: (key: Buffer) => boolean;
}

/** Where `bitacora load` writes: a table of a node, or a topic. The *id* of a key is the same for all texts that mean this key. */
export interface LoadTarget {
  /** For users, such as `table "products"`. */
  readonly name: string;
  readonly valueBytesMax: number;
  /** Whether keys may be refused, or have several texts. */
  readonly hasKeyFormat: boolean;
  /** Whether ids are JSON. The spellings of a new key, such as `1` and `1.0`, then have different ids. */
  readonly hasJsonKeys: boolean;
  /** Whether values may be refused for another reason than their size. */
  readonly hasValueFormat: boolean;
  /** Set if the nodes may take more keys for the same than this target does. Its ids are the bytes of the keys then. */
  readonly keyDoubt?: KeyDoubt | undefined;
  /** The ids of all keys that have a value. The caller may remove those that `check` has returned. */
  storedKeys(): Promise<Set<string>>;
  /** Returns the ids of the keys, and writes nothing. If a row does not fit, it rejects with an error whose `code` says why. */
  check(rows: readonly Entry[]): Promise<readonly string[]>;
  begin(): Promise<void>;
  write(entries: readonly Entry[]): Promise<readonly Failure[]>;
  /** All entries have been written. */
  finish(): Promise<void>;
  close(): Promise<void>;
}
