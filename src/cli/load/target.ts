/** A row to write. */
export interface Entry {
  /** The key, as `?key=` takes it. In a deletion, it is an id from `storedKeys`. */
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
  /** Whether ids are JSON. The spellings of a new key, such as `1` and `1.0`, then have different ids. */
  readonly hasJsonKeys: boolean;
  /** Whether values may be refused for another reason than their size. */
  readonly hasValueFormat: boolean;
  /** Present if two keys that differ for this target may be the same key for the nodes. The ids are then the bytes of the keys. */
  readonly keyDoubt?: KeyDoubt | undefined;
  /** Returns the ids of all keys that have a value. The caller may remove from the set the ids that `check` has returned. */
  storedKeys(): Promise<Set<string>>;
  /** Returns the ids of the keys, and writes nothing. If a row does not fit, it rejects with an error whose `code` says why. */
  check(rows: readonly Entry[]): Promise<readonly string[]>;
  begin(): Promise<void>;
  write(entries: readonly Entry[]): Promise<readonly Failure[]>;
  /** Call this after all entries have been written. */
  finish(): Promise<void>;
  close(): Promise<void>;
}
