import { partitionAt, rowKeyIn } from '../../formats/records/record-row.ts';
import { hasCode, orThrow } from '../../runtime/errors.ts';
import type { Consistency, Deadline } from '../consistency.ts';
import type { Basics } from '../parts.ts';
import type { RowText } from '../peers.ts';
import type { OwnedWrite, RowTerms, WrittenRecord } from '../protocol/operation.ts';
import type { ConsistentReads } from '../read/consistent-reads.ts';
import { Scan, type ScanOptions } from '../read/scan.ts';
import { errorAsAnswer } from '../slices.ts';
import type { View } from '../view.ts';
import type { FormerSpellings } from '../watch/change.ts';
import type { Watch } from '../watch/watch-filter.ts';
import type { Wait, Written } from '../write/after-append.ts';
import type { Writes } from '../write/writes.ts';
import type { KeyFinder } from './key-finder.ts';
import { type Key, type Row, rowOfBytes } from './row.ts';
import type { WatchedRows } from './row-watch.ts';
import { type Intent, planWrite, type WritePlan } from './write-plan.ts';

export interface KeysOptions extends ScanOptions, Pick<Basics, 'format'> {
  readonly writes: Pick<Writes, 'write'>;
  readonly reads: Pick<ConsistentReads, 'reach'>;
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
  /**
   * The prefixes that limit the client, for the owner's check of other spellings. They are undefined if it has none.
   */
  readonly rowRights: RowTerms | undefined;
  readonly wait: Wait;
  /** Is called for each tombstone that is written for another spelling. */
  readonly onBuried?: ((tombstone: Written) => void) | undefined;
  /**
   * Throws if the client may not write these rows. `rows` has the row that each write of the request goes to, in the
   * order of the writes.
   */
  check(rows: readonly Row[]): void;
  /**
   * Performs the request's writes. `plans` has one item for each write, in order. A plan gives the key bytes to write
   * to, and the write's condition.
   */
  make(plans: readonly WritePlan[], terms?: RowTerms): Promise<T>;
  /**
   * Lists the records that the request has written, in their order. `made` is the result of the request's write
   * function, `make`.
   */
  recordsOf(made: T): readonly Pick<WrittenRecord, 'key' | 'isDeletion'>[];
}

/**
 * The result of a look-up that the caller has already done for a write request: one row for each key that the request
 * writes.
 */
export interface FoundRows {
  readonly rows: readonly Row[];
  /**
   * Set if an earlier write may have changed the rows since the caller looked them up. The rows are then used only to
   * queue the new write behind earlier writes to the same rows. They are looked up again before the new write runs.
   */
  readonly mayBeOld: boolean;
}

/**
 * An unconditional put that can be sent at once, as a single record. It needs no tombstones for other spellings of its
 * key, and need not wait for earlier writes to its row.
 */
export interface DirectPut {
  readonly row: Row;
  readonly plan: WritePlan;
  readonly terms: RowTerms | undefined;
}

/**
 * The rows that a request's keys name, and the consistency with which to read them. That consistency may be weaker than
 * the client's, if finding the rows has already done a part of the waiting.
 */
export interface RowsToRead {
  readonly rows: readonly Row[];
  readonly consistency: Consistency;
}

/**
 * Finds, lists, watches and writes the rows that keys name. This class identifies a key by its bytes; `KeysByValue` and
 * `RecordKeys` override that.
 */
export class Keys {
  /**
   * Finds stored keys by their decoded values, and lists them in that order for scans. It is undefined if the table
   * identifies keys by their bytes.
   */
  readonly finder: KeyFinder | undefined;
  protected readonly options: KeysOptions;

  constructor(options: KeysOptions, finder?: KeyFinder) {
    this.options = options;
    this.finder = finder;
  }

  /**
   * Whether keys are identified by their bytes. A write is then just one record. Otherwise, a write must first work out
   * which spellings of its key to overwrite or delete.
   */
  get areBytes(): boolean {
    return this.finder === undefined;
  }

  /**
   * Converts a key as the client wrote it (`text`) to the stored bytes of that key, synchronously. Returns undefined if
   * that is not possible, for example because the keys are still being indexed. Call `rowsToRead` then.
   */
  recall(text: Buffer, _view: View, _consistency?: Consistency): Buffer | undefined {
    return this.bytesOf({ text });
  }

  /**
   * Converts a client's key `text` to the bytes under which the row is stored, without waiting and without checking
   * rights. The library's synchronous reads use it. If the table finds keys by decoded value, it returns undefined for
   * a row that has no value, and throws `not_caught_up` until the keys are indexed.
   */
  recallOrAbsent(text: Buffer): Buffer | undefined {
    return this.bytesOf({ text });
  }

  /** Whether a row may be stored under other bytes than those by which a client names it. */
  get haveSpellings(): boolean {
    return this.finder?.haveSpellings ?? false;
  }

  /** Whether the key index is incomplete, so that the current spelling of a key is not known. */
  get lacksKeys(): boolean {
    return this.finder?.lacksKeys ?? false;
  }

  /** Whether no row can be found by its decoded key for now, because the key index is still to be built. */
  get needIndexFirst(): boolean {
    return false;
  }

  /** Whether a scan can be ordered by the decoded keys. */
  get haveOrder(): boolean {
    return this.finder?.isPlain === false;
  }

  /** Whether the key is known to be an outdated spelling of its row. */
  isOutdated(key: Buffer): boolean {
    return this.finder?.index.isSuperseded(key) ?? false;
  }

  /** See `DepartedKeys.spellingsOf`. Returns undefined if the table identifies keys by their bytes. */
  formerSpellings(keys: readonly Buffer[], named: RowText): FormerSpellings | undefined {
    return this.finder?.departed.spellingsOf(keys, named);
  }

  /** Builds the key index, if the table has one, and waits for it. See `KeyFinder.ready`. */
  async indexed(givesUp = false): Promise<void> {
    await this.finder?.ready(true, givesUp);
  }

  /** Starts the key index if memory has room for it. Returns why it is not complete yet, or else undefined. */
  prepare(_hasRoom: (bytes: number) => boolean): string | undefined {
    return undefined;
  }

  /** Waits for the running build of the key index. Returns whether a stored key shows how to encode new keys. */
  async findExample(): Promise<boolean> {
    await this.finder?.index.working;
    return this.finder?.index.example !== undefined;
  }

  /**
   * Returns the names of a key's parts, for each form of key that the client may know of. Returns undefined if the
   * table's keys cannot have parts.
   */
  partNames(_view: View): readonly (readonly string[])[] | undefined {
    return undefined;
  }

  /**
   * With SHARD, finds out whether only other nodes have keys with a schema, which may be spellings of the keys here. It
   * asks for the spellings of any `key`, because the answers show how those nodes encode keys.
   */
  async learnFromHolders(key: Buffer, consistency: Consistency): Promise<void> {
    if (this.finder?.isPlain) await this.finder.gather?.([], [key], consistency);
  }

  /**
   * Returns a text that all spellings of the key share, or undefined if the key has no other spellings. Returns null if
   * the key's schema has not been fetched. The key has one character for each byte.
   */
  rowNameOf(latin1: string): string | undefined | null {
    return this.haveSpellings ? this.finder!.values.rowNameOf(Buffer.from(latin1, 'latin1')) : undefined;
  }

  /** Whether a value in memory under these bytes is known to be the value of their row. If not, call `rowsToRead`. */
  isCurrent(_key: Buffer): boolean {
    return true;
  }

  /** Returns the bytes to whose home an operation on this key would go now, as far as memory tells. */
  anchorOf(key: Buffer): Buffer {
    return key;
  }

  /**
   * Resolves each key to the row to read. Rejects if a key's text is not valid for the table. Only subclasses need the
   * view, to choose among several rows that a text may match.
   */
  async rowsToRead(keys: readonly Key[], _view: View, consistency: Consistency): Promise<RowsToRead> {
    return { rows: keys.map((key) => rowOfBytes(this.bytesOf(key))), consistency };
  }

  /**
   * Resolves a key to its row. For a key that is given as bytes, it fails if the current spelling cannot be known,
   * whereas `rowsToRead` falls back on those bytes.
   */
  async currentRowOf(key: Key, view: View, consistency: Consistency): Promise<Row> {
    const rows =
      Buffer.isBuffer(key) && this.haveSpellings
        ? await this.finder!.find([key], { purpose: 'read', consistency, view })
        : (await this.rowsToRead([key], view, consistency)).rows;
    return rows[0]!;
  }

  /**
   * Whether a look-up has failed only because no row has its key: the key does not fit the table's key format, or its
   * schema is unavailable although all stored keys have been decoded, so that none of them can use that schema.
   */
  meansNoRow(found: unknown): boolean {
    return hasCode(found, 'parameter_invalid') || (hasCode(found, 'schema_unavailable') && !!this.finder?.isWhole);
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

  /**
   * Returns the bytes of a scan's `from` or `to`. With the format `auto`, a text that does not fit the key schema is
   * used as it is.
   */
  async boundOf(text: Buffer): Promise<Buffer> {
    const { key, names } = this.options.format;
    const bytes = await errorAsAnswer(() => key.bytesOf(text, 'text'));
    // A format that encodes no keys gets here only while the table has no key that it can decode.
    if (hasCode(bytes, 'read_only')) return text;
    return hasCode(bytes, 'parameter_invalid') && names.key === 'auto' ? text : orThrow(bytes);
  }

  /**
   * Wraps a watch of stored keys so that it reports changes of rows. In this class each key is a row, so the watch is
   * returned unchanged.
   */
  watch(watch: Watch, _rows: WatchedRows): Watch {
    return watch;
  }

  /** Returns the rows that the changes would be written to. */
  async rowsToWrite(changes: readonly RowChange[], _view: View): Promise<readonly Row[]> {
    return changes.map(({ key }) => rowOfBytes(this.bytesOf(key)));
  }

  /**
   * Performs a write request. It finds the row of each write, lets the request's `check` verify the client's rights,
   * and chooses the key bytes and condition for each write. It then passes these to the request's `make`, which writes
   * the records. An error may be thrown synchronously, or come as a rejection.
   */
  write<T>({ changes, check, make }: RowRequest<T>, _found?: FoundRows): Promise<T> {
    const rows = changes.map(({ key }) => rowOfBytes(this.bytesOf(key)));
    check(rows);
    return make(rows.map((row, i) => planWrite(row, changes[i]!)));
  }

  /**
   * Chooses the key bytes for an unconditional put that the caller sends itself, as a single record. Returns undefined
   * if the put has to go through `write` instead. After this call, and before any `await`, the caller must call
   * `takeTurn` to enter the put in the row's queue of writes. Otherwise another write could make the result outdated.
   */
  planDirectPut(_key: Key, _view: View, _rowRights: RowTerms | undefined, _found?: Row): DirectPut | undefined {
    return undefined;
  }

  /**
   * Enters a put in the row's queue of writes, so that later writes cannot overtake it. Use it for a put that the
   * caller sends itself instead of calling `write`. Call the returned function when the put has ended.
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

  /**
   * Encodes a key synchronously. Use it only if the table identifies keys by their bytes (`areBytes`). Other tables
   * have key formats, such as Avro, that may have to ask the schema registry.
   */
  bytesOf(key: Key): Buffer {
    return Buffer.isBuffer(key) ? key : (this.options.format.key.bytesOf(key.text, 'text') as Buffer);
  }
}

/**
 * The `Keys` of a table of records. The key of a row names the record's partition and offset, and clients always give
 * it as text.
 */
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
