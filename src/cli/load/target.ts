/** A row to write. */
export interface Entry {
  /** The key's text, as in the HTTP parameter `key`. In a deletion, it is an id from `storedKeys`. */
  readonly key: string;
  /** The value as JSON, or null to delete the key. */
  readonly json: string | null;
}

/** An entry that was not written, or whose outcome is unknown. */
export interface Failure {
  /** The index of the entry among those that were passed to `write`. */
  readonly index: number;
  /** An error code from the table in docs/OPERATIONS.md. */
  readonly code: string;
  readonly detail: string;
}

export interface KeyDoubt {
  readonly hasRegistry: boolean;
  /** Returns whether the key has a record with a future timestamp. The key's tombstone then wins over rows that are written to other partitions now. */
  readonly isDatedAhead: (key: Buffer) => boolean;
}

/** The destination of `bitacora load`: a node's table, or a topic. A key's *id* is its canonical text, which the target uses to compare keys. */
export interface LoadTarget {
  /** The target's name in messages, such as `table "products"`. */
  readonly name: string;
  readonly valueBytesMax: number;
  /** Whether keys have a format, so that a key may be refused, or several texts may mean the same key. */
  readonly hasKeyFormat: boolean;
  /**
   * Whether key ids are JSON. Two spellings of a key that is not stored yet, such as `1` and `1.0`, then get different ids, so the caller must
   * compare their values.
   */
  readonly hasJsonKeys: boolean;
  /** Whether values may be refused for another reason than their size. */
  readonly hasValueFormat: boolean;
  /** Is set if the nodes may treat two keys as the same although this target does not, such as `1` and `1.0`. The ids are then the bytes of the keys. */
  readonly keyDoubt?: KeyDoubt | undefined;
  /** Returns the ids of all keys that have a value. The caller may remove from the set the ids that `check` has returned. */
  storedKeys(): Promise<Set<string>>;
  /** Validates the rows without writing them, and returns the ids of their keys. For an invalid row, it rejects with an error whose `code` says why. */
  check(rows: readonly Entry[]): Promise<readonly string[]>;
  begin(): Promise<void>;
  write(entries: readonly Entry[]): Promise<readonly Failure[]>;
  /** Completes the load. Call it after all entries have been written. */
  finish(): Promise<void>;
  close(): Promise<void>;
}
