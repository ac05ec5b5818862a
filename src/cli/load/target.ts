/** A row to write. */
export interface Entry {
  /** The key's text, as in the HTTP parameter `key`. For a deletion, it is the key in the form that `LoadTarget.storedKeys` returned. */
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
  /**
   * Returns whether the key has a record with a future timestamp. To delete that record, a tombstone must be dated after it. Such a tombstone also counts as
   * newer than a row that is written now with another spelling of the key to another partition, and so would hide that row.
   */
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
   * Whether the keys are JSON. A key that is not stored yet then has no single id: `1` and `1.0` get different ones. To find duplicates, the caller must
   * compare the keys as JSON values.
   */
  readonly hasJsonKeys: boolean;
  /** Whether values may be refused for another reason than their size. */
  readonly hasValueFormat: boolean;
  /**
   * Set if the target does not know the nodes' key format. It then compares keys by their bytes, while the nodes may treat two keys such as `1` and `1.0`
   * as the same.
   */
  readonly keyDoubt?: KeyDoubt | undefined;
  /** Returns the ids of all keys that have a value in the target. The caller may modify the set, to remove the ids that `check` returns. */
  storedKeys(): Promise<Set<string>>;
  /** Validates the rows without writing them, and returns the ids of their keys. For an invalid row, it rejects with an error whose `code` says why. */
  check(rows: readonly Entry[]): Promise<readonly string[]>;
  begin(): Promise<void>;
  write(entries: readonly Entry[]): Promise<readonly Failure[]>;
  /** Completes the load. Call it after all entries have been written. */
  finish(): Promise<void>;
  close(): Promise<void>;
}
