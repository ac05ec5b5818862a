import type { RowFacts } from '../row-files/row.ts';
import type { RowBlock } from '../row-files/row-block.ts';

/** The largest number of writes that a node takes in one batch of JSON. */
export const entriesMax = 1_000;

/** A row to write. */
export interface Entry extends RowFacts {
  /**
   * The key's text, as in the HTTP parameter `key`. For a deletion, it is the key in the form that
   * `LoadTarget.storedKeys` returned.
   */
  readonly key: string;
  /** The value as JSON, or null to delete the key. */
  readonly json: string | null;
}

/** An entry that was not written, or whose outcome is unknown. */
export interface Failure {
  /** The index of the entry among those that were passed to `write`. */
  readonly index: number;
  /** An error code from the table in docs/reference/OPERATIONS.md. */
  readonly code: string;
  readonly detail: string;
}

export interface KeyDoubt {
  readonly hasRegistry: boolean;
  /**
   * Returns whether the key has a record with a future timestamp. The tombstone that deletes such a key must be dated
   * later still, so it counts as newer than any row written now. If the file has another spelling of the key, the
   * tombstone could hide that row. `load --sync` refuses to run in that case.
   */
  readonly isDatedAhead: (key: Buffer) => boolean;
}

/**
 * The destination of `bitacora load`: a node's table, or a topic. The target identifies each key by a canonical text,
 * which is called the key's *id* here.
 */
export interface LoadTarget {
  /** The target's name in messages, such as `table "products"`. */
  readonly name: string;
  readonly valueBytesMax: number;
  /** Whether keys have a format, so that a key may be refused, or several texts may mean the same key. */
  readonly hasKeyFormat: boolean;
  /**
   * Whether the keys are JSON. The target then returns a canonical text only for keys that it already stores. Equal new
   * keys, such as `1` and `1.0`, come back as different texts. To find duplicates in the file, the caller must compare
   * the keys as JSON values.
   */
  readonly hasJsonKeys: boolean;
  /** Whether values may be refused for another reason than their size. */
  readonly hasValueFormat: boolean;
  /**
   * Set if the target does not know the nodes' key format. It then compares keys by their bytes, while the nodes may
   * treat two keys such as `1` and `1.0` as the same.
   */
  readonly keyDoubt?: KeyDoubt | undefined;
  /**
   * Returns the canonical texts of all keys that have a value in the target. The caller may modify the set:
   * `load --sync` removes the file's keys from it, which leaves the keys to delete.
   */
  storedKeys(): Promise<Set<string>>;
  /**
   * Validates the rows without writing them, and returns the canonical texts of their keys. For an invalid row, it
   * rejects with an error whose `code` says why.
   */
  check(rows: readonly Entry[]): Promise<readonly string[]>;
  begin(): Promise<void>;
  write(entries: readonly Entry[]): Promise<readonly Failure[]>;
  /**
   * Writes a block of rows in which no value is a JSON string. Returns undefined if it has written nothing. The caller
   * must then pass the rows to `write`.
   */
  writeBlock(block: RowBlock): Promise<readonly Failure[] | undefined>;
  /** Completes the load. Call it after all entries have been written. */
  finish(): Promise<void>;
  close(): Promise<void>;
}
