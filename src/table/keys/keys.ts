import { partitionAt, rowKeyIn } from '../../formats/records/record-row.ts';
import { hasCode, orThrow } from '../../runtime/errors.ts';
import type { Consistency, Deadline } from '../consistency.ts';
import type { Basics } from '../parts.ts';
import type { OwnedWrite, WrittenRecord } from '../protocol/operation.ts';
import { Scan, type ScanOptions } from '../read/scan.ts';
import { errorAsAnswer } from '../slices.ts';
import type { View } from '../view.ts';
import type { Watch } from '../watch/watch-filter.ts';
import type { Wait } from '../write/after-append.ts';
import type { Writes } from '../write/writes.ts';
import type { KeyFinder } from './key-finder.ts';
import { type Key, type Row, rowOfBytes } from './row.ts';
import type { WatchedRows } from './row-watch.ts';
import { type Intent, planWrite, type WritePlan } from './write-plan.ts';

export interface KeysOptions extends ScanOptions, Pick<Basics, 'format'> {
  readonly writes: Pick<Writes, 'write'>;
}

export interface RowChange extends Intent {
  readonly key: Key;
}

/** A request for one or more row writes that all succeed or all fail. */
export interface RowRequest<T> {
  readonly changes: readonly RowChange[];
  readonly view: View;
  /** The client's name, for the author header. It also goes on the tombstones that are written for other spellings. */
  readonly author: string | undefined;
  readonly wait: Wait;
  /** Throws if the client may not write these rows. There is one row for each change. */
  check(rows: readonly Row[]): void;
  /** Performs the request's writes. There is one plan for each item of `changes`, which gives the key bytes and the condition to write it with. */
  make(plans: readonly WritePlan[]): Promise<T>;
  /** Lists the records that the request has written, in their order. `made` is the result of the request's write function, `make`. */
  recordsOf(made: T): readonly Pick<WrittenRecord, 'key' | 'isDeletion'>[];
}

/** The result of a look-up that the caller has already done for a write request: one row for each key that the request writes. */
export interface FoundRows {
  readonly rows: readonly Row[];
  /**
   * Set if an earlier write may have changed `rows` since they were looked up. They then only decide which earlier writes the request must wait for, and are
   * looked up again before it runs.
   */
  readonly mayBeOld: boolean;
}

/**
 * An unconditional put that can be sent at once, as a single record. It needs no tombstones for other spellings of its key, and need not wait for earlier
 * writes to its row.
 */
export interface DirectPut {
  readonly row: Row;
  readonly plan: WritePlan;
}

/** The rows to read, and the consistency that the read still has to wait for. */
export interface RowsToRead {
  readonly rows: readonly Row[];
  readonly consistency: Consistency;
}

/** Finds, lists, watches and writes the rows that keys name. This class identifies a key by its bytes; `KeysByValue` and `RecordKeys` override that. */
export class Keys {
  /** Set if keys are identified by their decoded values. It serves the features of such tables, such as scans in the order of these values. */
  readonly finder: KeyFinder | undefined;
  protected readonly options: KeysOptions;

  constructor(options: KeysOptions, finder?: KeyFinder) {
    this.options = options;
    this.finder = finder;
  }

  /** Whether keys are identified by their bytes. A write then needs no plan, and is just one record. */
  get areBytes(): boolean {
    return this.finder === undefined;
  }

  /** Returns the key bytes to read for the text. Returns undefined if finding them needs a wait; call `rowsToRead` then. */
  recall(text: Buffer, _view: View, _consistency?: Consistency): Buffer | undefined {
    return this.bytesOf({ text });
  }

  /**
   * Converts a client's key `text` to the bytes under which the row is stored, without waiting and without checking rights. The library's synchronous reads use
   * it. If the table finds keys by decoded value, it returns undefined for a row that has no value, and throws `not_caught_up` until the keys are indexed.
   */
  recallOrAbsent(text: Buffer): Buffer | undefined {
    return this.bytesOf({ text });
  }

  /**
   * Resolves each key to the row to read. Keys that are given as bytes are used unchanged. Rejects if a key's text is not valid for the table. Only subclasses
   * need the view, to choose among several rows that a text may match.
   */
  async rowsToRead(keys: readonly Key[], _view: View, consistency: Consistency): Promise<RowsToRead> {
    return { rows: keys.map((key) => rowOfBytes(this.bytesOf(key))), consistency };
  }

  /** Waits until every stored key is known. Rejects with `not_caught_up` or `schema_unavailable`. */
  async whole(_deadline?: Deadline): Promise<void> {}

  /** Returns the partition that the key names, or undefined if its records may be in any partition. */
  partitionOf(_key: Buffer): number | undefined {
    return undefined;
  }

  /** Lists each row of this node's memory once. */
  scan(): Scan {
    return new Scan(this.options);
  }

  /** Converts a scan's `after` parameter, as the client sent it, into a stored key. */
  afterOf(after: Buffer): Buffer {
    return after;
  }

  /** Returns the bytes of a scan's `from` or `to`. With the format `auto`, a text that does not fit the key schema is used as it is. */
  async boundOf(text: Buffer): Promise<Buffer> {
    const { key, names } = this.options.format;
    const bytes = await errorAsAnswer(() => key.bytesOf(text, 'text'));
    return hasCode(bytes, 'parameter_invalid') && names.key === 'auto' ? text : orThrow(bytes);
  }

  /** Wraps a watch of stored keys so that it reports changes of rows. In this class each key is a row, so the watch is returned unchanged. */
  watch(watch: Watch, _rows: WatchedRows): Watch {
    return watch;
  }

  /** Returns the rows that the changes would be written to. */
  async rowsToWrite(changes: readonly RowChange[], _view: View): Promise<readonly Row[]> {
    return changes.map(({ key }) => rowOfBytes(this.bytesOf(key)));
  }

  /** Plans the writes of the request, and calls its `make` with the plans. Throws or rejects. */
  write<T>({ changes, check, make }: RowRequest<T>, _found?: FoundRows): Promise<T> {
    const rows = changes.map(({ key }) => rowOfBytes(this.bytesOf(key)));
    check(rows);
    return make(rows.map((row, i) => planWrite(row, changes[i]!)));
  }

  /**
   * Plans an unconditional put that the caller sends itself, as a single record. Returns undefined if the put has to go through `write` instead. The plan is
   * valid only until the next `await`, so the caller must first call `takeTurn`, which enters the put in the row's queue of writes.
   */
  planDirectPut(_key: Key, _view: View, _found?: Row): DirectPut | undefined {
    return undefined;
  }

  /**
   * Enters a put in the row's queue of writes, so that later writes cannot overtake it. Use it for a put that the caller sends itself instead of calling
   * `write`. Call the returned function when the put has ended.
   */
  takeTurn(_row: Row): () => void {
    return () => {};
  }

  /** Plans and performs a request that may have too many changes to look up in one turn of the event loop. */
  writeMany<T>(request: RowRequest<T>): Promise<T> {
    return this.write(request);
  }

  /** Whether `writeMany` would begin these changes synchronously, so that later writes cannot overtake them. */
  beginsAtOnce(_changes: readonly { readonly key: Key }[]): boolean {
    return true;
  }

  /** Writes the tombstone of an expired value. */
  async expire(tombstone: OwnedWrite): Promise<void> {
    await this.options.writes.write(tombstone, 'logged');
  }

  /** Encodes a key synchronously. Do not use it if keys are identified by value, because those formats may have to ask the registry. */
  bytesOf(key: Key): Buffer {
    return Buffer.isBuffer(key) ? key : (this.options.format.key.bytesOf(key.text, 'text') as Buffer);
  }
}

/** The `Keys` of a table of records. The key of a row names the record's partition and offset, and clients always give it as text. */
export class RecordKeys extends Keys {
  override partitionOf(key: Buffer): number {
    return partitionAt(key, 0);
  }

  override afterOf(after: Buffer): Buffer {
    return rowKeyIn(after) ?? after;
  }

  override async boundOf(text: Buffer): Promise<Buffer> {
    return this.bytesOf(text);
  }

  override bytesOf(key: Key): Buffer {
    return super.bytesOf(Buffer.isBuffer(key) ? { text: key } : key);
  }
}
