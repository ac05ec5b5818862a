import { isDeepStrictEqual } from 'node:util';
import { awaitSchema } from '../../formats/documents/documents.ts';
import { nextQueryTurn, WorkBudget } from '../../runtime/turns.ts';
import type { User } from '../../runtime/working-memory.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { IdSet } from '../../store/id-set.ts';
import type { Rows } from '../../store/rows.ts';
import { local, timed } from '../consistency.ts';
import { rowOf } from '../execute/search.ts';
import { keysMeantBy } from '../keys/shown-keys.ts';
import { SavedRows } from '../memory/saved-rows.ts';
import type { Table } from '../table.ts';
import type { View } from '../view.ts';
import { DueBlocks } from './due-blocks.ts';
import { batchBytesMax, batchIdsMax, batchWorkMsMax, stepWork } from './limits.ts';
import { type ListedBatch, ListedRows } from './listed-rows.ts';
import { BatchWriter, type RowBatch, type RowWriter } from './row-batch.ts';
import { type Lacking, RowDecoder, type StoredRow, shownKey } from './row-decoder.ts';
import { contentTypeOf, type FeedRows } from './stored-block.ts';
import type { FeedNeeds, VectorBatch } from './vector-batch.ts';
import { VectorWriter } from './vector-writer.ts';

export interface FeedPoint {
  readonly positions: readonly number[];
  /**
   * The node's time when it took `positions`. The SQL process, which receives the rows, has to drop those that have
   * expired by this time.
   */
  readonly nowMs: number;
}

export interface FoundRows {
  readonly rows: RowBatch;
  readonly moment: FeedPoint;
}

export interface FeedBatch {
  /** The number of the batch. The SQL process passes it to its next `pull`. */
  readonly serial: number;
  /** Each of these rows replaces the row with the same id in the SQL process. */
  readonly rows: RowBatch;
  readonly vectors: VectorBatch | undefined;
  readonly removedIds: readonly number[];
  /**
   * Set only in the last batch of a pass (see `RowFeed`). After that batch, the SQL process has the table as it was at
   * this point in time.
   */
  readonly moment: FeedPoint | undefined;
}

/**
 * The old state of a row that changed before a feed could send it to the SQL process. The feed sends this state, so
 * that all rows are from one point in time. `row` is undefined if the id had no row at that time.
 */
type Saved = readonly [id: number, row?: StoredRow, contentType?: string | undefined];

/** A view's filter has to read a row's value, so `first` tries only this many rows of a view. */
const filteredIdsMax = 1_000;

/** A source of rows for the SQL process, from a whole or a divided table. `RowFeed` describes the members. */
export interface Feed extends Pick<RowFeed, 'serves' | 'unchanged' | 'close' | 'pull' | 'repeat' | 'find' | 'first'> {
  /** Must be awaited before each statement. Resolves with false if the feed has ended. */
  prepare?(): Promise<boolean>;
  readonly staleMs?: number | undefined;
}

/**
 * Sends a table's rows to a reader that keeps its own copy, such as the SQL engine. It works in *passes*, each of one
 * or more batches. The first pass sends all rows, and each later pass sends the rows that have changed. A write only
 * marks its row id as changed. A pass shows the table as it was when the pass began: if a row changes before it is
 * sent, the feed saves its old state. Calls must not overlap.
 */
export class RowFeed {
  /**
   * The table whose rows this feed sends, or undefined once the feed is closed. The feed closes itself when it can no
   * longer tell which rows have changed, for example in a rebuild.
   */
  #table: Table | undefined;
  readonly #view: View;
  readonly #stopListening: () => void;
  readonly #hadMixedKeys: boolean | undefined;
  /** The ids of the rows that have changed since the current pass began. The next pass sends them. */
  readonly #changed = new IdSet();
  #hasChanged = false;
  /** The ids of the rows that the current pass has yet to process. None is below `#next`. */
  readonly #due = new IdSet();
  #next = 0;
  /**
   * The ids of the rows that the SQL process may have received from this feed. The removal of any other row need not be
   * sent.
   */
  #sent = new IdSet();
  readonly #saved: SavedRows<Saved>;
  /**
   * The positions and the time at which the current pass began. The pass sends the rows as they were then, by saving
   * the old values of rows that change. If those values take too much memory, they are dropped, this field becomes
   * undefined, and another pass follows.
   */
  #moment: FeedPoint | undefined;
  /**
   * The last batch that was sent. Its row ids are kept in case the SQL process did not receive it. `after` is the
   * serial of the batch before it.
   */
  #last = { serial: 0, after: 0, ids: [] as number[] };
  /** Turns the usual rows of the current pass into vectors. Without it, all rows travel whole. */
  #blocks: DueBlocks | undefined;
  /** Keeps the decoder and the buffers of `repeat` until the next pass. */
  #listed: ListedRows | undefined;

  /** Users with equal rights share a feed. Its saved rows count for `user`, who has opened it. */
  constructor(table: Table, view: View, user: User) {
    const close = (): void => this.close();
    this.#table = table;
    this.#view = view;
    this.#saved = new SavedRows(table.working.account, () => this.#giveUpMoment(), user);
    this.#hadMixedKeys = table.format.keyValues?.isMixed;
    this.#stopListening = table.store.listeners.add({
      rowChanging: (id) => void (this.#due.delete(id) && this.#save(id, this.#rowOf(id))),
      rowChanged: (id) => {
        this.#changed.add(id);
        this.#hasChanged = true;
        // For an existing row, `rowChanging` has already saved the old value and removed the id from `#due`. So an id
        // that is still due belongs to a new key. Record that it had no row when the pass began, because a pass sends
        // the table as it was then.
        if (this.#due.delete(id)) this.#save(id, undefined);
      },
      // End the feed if the key index is being rebuilt, which happens when the schemas of the keys change.
      keysChanged: () => void (table.keys.needIndexFirst && close()),
      invalidated: close,
      cleared: close,
      withdrawn: close,
    });
  }

  serves(table: Table, view: View): boolean {
    return this.isOpen && table === this.#table && view.name === this.#view.name;
  }

  /**
   * Checks whether the SQL process already has the table's current rows from this feed. If so, returns the serial
   * number of the last batch sent, with the table's current positions and time. Otherwise returns undefined.
   */
  unchanged(): { readonly serial: number; readonly moment: FeedPoint } | undefined {
    const isCurrent = this.#moment !== undefined && !this.#hasChanged && this.#isDone() && !this.#table?.keys.lacksKeys;
    return isCurrent ? { serial: this.#last.serial, moment: this.#now() } : undefined;
  }

  close(): void {
    this.#stopListening();
    this.#table = undefined;
    this.#blocks = undefined;
    this.#listed = undefined;
    this.#next = Number.POSITIVE_INFINITY;
    this.#giveUpMoment();
  }

  /**
   * Returns the next batch of rows. `received` is the `serial` of the last batch that the reader got, or 0 to start
   * over with all rows. A series of batches, called a pass, brings the reader's copy to the state that the table had
   * when the pass began. Set `beginsPass` to start a new pass now; otherwise the call continues the current one.
   * A pass that begins with `needs` sends its usual rows as vectors.
   * Returns undefined if the feed has ended. Rejects with `schema_unavailable` or `not_caught_up`.
   */
  async pull(received: number, beginsPass: boolean, needs?: FeedNeeds): Promise<FeedBatch | undefined> {
    const last = this.#last;
    const isInStep = received === last.serial && received > 0;
    if (!isInStep && received !== last.after && received > 0) this.close();
    if (!this.isOpen) return undefined;
    if (received === 0) this.#markAll();
    else if (!isInStep) for (const id of last.ids) for (const set of [this.#changed, this.#sent]) set.add(id);
    this.#last = { serial: last.serial + 1, after: received, ids: [] };
    const { serial, ids } = this.#last;
    if (beginsPass || !isInStep || (this.#moment === undefined && this.#isDone())) await this.#beginPass(needs);
    if (!this.isOpen) return undefined;
    const { format, clock } = this.#table!;
    const writer = new BatchWriter(new RowDecoder(format, this.#view));
    const removedIds: number[] = [];
    const vectors = this.#blocks?.writer;
    // The first batch is short, because the reader may find types in it with which it has to begin again.
    const isFirst = received === 0;
    const hasRoom = (): boolean =>
      writer.byteLength + (vectors?.byteLength ?? 0) < batchBytesMax &&
      ids.length - (isFirst ? 0 : (vectors?.rowCount ?? 0)) < batchIdsMax &&
      !this.#isDone();
    for (let spentMs = 0; spentMs < batchWorkMsMax; ) {
      const budget = new WorkBudget(clock);
      let lacking: Lacking | undefined;
      for (let goesOn = true; goesOn && lacking === undefined && hasRoom(); ) {
        const work = this.#addVectors();
        if (work > 0) goesOn = budget.spend(work);
        if (work > 0 || this.#table === undefined) continue;
        const before = writer.byteLength;
        lacking = this.#step(writer, removedIds);
        // Check the time budget if this step has written a row, or may have decoded one to apply a named view's filter.
        // Otherwise check it only at every 256th id, because reading the clock takes longer than skipping an id that
        // has no row.
        if (writer.byteLength > before || this.#next % 256 === 0 || this.#view.filter !== undefined) {
          goesOn = budget.spend(256 + writer.byteLength - before);
        }
      }
      if (lacking === undefined && !hasRoom()) break;
      spentMs += budget.spentMs;
      await (lacking === undefined ? nextQueryTurn() : awaitSchema(...lacking));
      if (!this.isOpen) return undefined;
    }
    if (!this.isOpen) return undefined;
    if (this.#isDone()) this.#blocks = undefined;
    return {
      serial,
      rows: writer.batch,
      vectors: vectors?.take(),
      removedIds,
      moment: this.#isDone() ? this.#moment : undefined,
    };
  }

  /**
   * Sends rows of a complete pass again, for a reader that needs further values of them. A row that has changed since
   * may be blank, and the next pass sends it. Returns undefined and rejects as `pull` does.
   */
  async repeat(ids: Int32Array, needs: FeedNeeds): Promise<ListedBatch | undefined> {
    if (!this.isOpen) return undefined;
    const { format, clock } = this.#table!;
    const kept = isDeepStrictEqual(this.#listed?.needs, needs) ? this.#listed : undefined;
    const listed = kept ?? new ListedRows(format, this.#view, needs, this.#feedRows(true));
    this.#listed = undefined;
    const batch = await listed.read(ids, clock);
    if (!this.isOpen) return undefined;
    this.#listed = listed;
    return batch;
  }

  /**
   * Looks up the rows whose key, as responses show it, equals `text`. It returns them even if the feed has sent them
   * before. Returns undefined if the feed has ended.
   */
  find(text: string): Promise<FoundRows | undefined> {
    return this.#found((writer, nowMs) => this.#addWithKey(writer, text, nowMs));
  }

  /** Gives the rows of `find` to `writer`, and returns their moment. Also returns undefined where `find` would wait. */
  findAtOnce(text: string, writer: RowWriter): FeedPoint | undefined {
    if (this.#table?.keys.lacksKeys || !this.isOpen) return undefined;
    const moment = this.#now();
    return this.#addWithKey(writer, text, moment.nowMs) === undefined ? moment : undefined;
  }

  #addWithKey(writer: RowWriter, text: string, nowMs: number): Lacking | undefined {
    const { store, format } = this.#table!;
    const seen: number[] = [];
    let lacking: Lacking | undefined;
    for (const key of keysMeantBy(this.#table!.keys, text)) {
      for (const { id } of store.keysWithHash(store.hashOf(key, 0, key.length), 0)) {
        const entry = seen.includes(id) ? undefined : rowOf(store.rows!, this.#view, id, nowMs);
        seen.push(id);
        if (entry === undefined || shownKey(format, entry.keyText) !== text) continue;
        const own = this.#addFound(writer, id, entry);
        lacking ??= own;
      }
    }
    return lacking;
  }

  /**
   * Returns the rows with which a first pass would begin, as `find` returns its rows. There may be fewer than `count`
   * although the table has more, because the search must fit into one turn and one batch.
   */
  first(count: number): Promise<FoundRows | undefined> {
    return this.#found((writer, nowMs) => {
      const rows = this.#rows;
      const idEnd = Math.min(rows.idEnd, this.#view.filter === undefined ? batchIdsMax : filteredIdsMax);
      for (let id = 0; id < idEnd && writer.rowCount < count && writer.byteLength < batchBytesMax; id += 1) {
        const entry = rowOf(rows, this.#view, id, nowMs);
        const lacking = entry && this.#addFound(writer, id, entry);
        if (lacking !== undefined) return lacking;
      }
      return undefined;
    });
  }

  /** Calls `fill` until it lacks no schema. It must add rows of one moment to the writer. */
  async #found(fill: (writer: BatchWriter, nowMs: number) => Lacking | undefined): Promise<FoundRows | undefined> {
    for (;;) {
      if (this.#table?.keys.lacksKeys) await this.#awaitKeys();
      if (!this.isOpen) return undefined;
      const moment = this.#now();
      const writer = new BatchWriter(new RowDecoder(this.#table!.format, this.#view));
      const lacking = fill(writer, moment.nowMs);
      if (lacking === undefined) return { rows: writer.batch, moment };
      await awaitSchema(...lacking);
    }
  }

  #addFound(writer: RowWriter, id: number, entry: EntryCursor): Lacking | undefined {
    const added = writer.add(id, entry, contentTypeOf(entry));
    if (added === true) this.#sent.add(id);
    return typeof added === 'object' ? added : undefined;
  }

  /**
   * Returns whether the feed is open. It closes the feed if the table has begun to mix string keys with others, because
   * string keys are then shown differently.
   */
  get isOpen(): boolean {
    if (this.#table?.format.keyValues?.isMixed !== this.#hadMixedKeys) this.close();
    return this.#table !== undefined;
  }

  get #rows(): Rows {
    return this.#table!.store.rows!;
  }

  #now(): FeedPoint {
    const { replica, clock } = this.#table!;
    return { positions: [...replica.positions], nowMs: clock.nowMs() };
  }

  #markAll(): void {
    this.#changed.takeAll(new IdSet(Buffer.alloc(Math.ceil(this.#rows.idEnd / 8), 0xff)));
    this.#sent = new IdSet();
  }

  async #awaitKeys(): Promise<void> {
    if (this.#table === undefined) return;
    const { keys } = this.#table;
    const { deadline } = timed(local, this.#table);
    while (this.#table?.keys.lacksKeys) await keys.whole(deadline);
  }

  async #beginPass(needs: FeedNeeds | undefined): Promise<void> {
    this.#listed = undefined;
    this.#giveUpMoment();
    await this.#awaitKeys();
    if (!this.isOpen) return;
    this.#due.takeAll(this.#changed);
    this.#hasChanged = false;
    this.#next = 0;
    this.#moment = this.#now();
    const { format } = this.#table!;
    // A named view hides rows by their values, and hides fields. Neither may reach a summary.
    const writer = this.#view.hidesFields ? undefined : VectorWriter.of(format, needs, true);
    this.#blocks = writer && new DueBlocks(writer, format, this.#due, this.#feedRows(false));
  }

  /**
   * Frees the old values that were saved for rows that changed before they were sent. The rows being sent then no
   * longer show the table at a single point in time. No change is lost: the affected rows are marked as changed, so the
   * feed sends their current values later.
   */
  #giveUpMoment(): void {
    this.#moment = undefined;
    this.#saved.clear();
    this.#blocks?.writer.abandonBlock();
  }

  #isDone(): boolean {
    if (Number.isFinite(this.#next)) this.#next = this.#due.firstFrom(this.#next);
    return this.#saved.last === undefined && !Number.isFinite(this.#next);
  }

  #rowOf(id: number): EntryCursor | undefined {
    return rowOf(this.#rows, this.#view, id, this.#moment?.nowMs ?? 0);
  }

  #feedRows(skipsChanged: boolean): FeedRows {
    const rowOf: FeedRows['rowOf'] = (id) =>
      this.#table === undefined || (skipsChanged && this.#changed.has(id)) ? undefined : this.#rowOf(id);
    const locate: FeedRows['locate'] = (spans, bytesMax) => {
      const { ids, count, valueLengths } = spans;
      if (this.#table === undefined) return void valueLengths.fill(-1);
      if (skipsChanged && this.#hasChanged) {
        for (let row = 0; row < count; row += 1) if (this.#changed.has(ids[row]!)) ids[row] = -1;
      }
      this.#rows.locate(spans, this.#moment?.nowMs ?? 0, bytesMax);
      if (this.#view.hasAllRows) return;
      for (let row = 0; row < spans.count; row += 1) {
        if (valueLengths[row]! >= 0 && rowOf(ids[row]!) === undefined) valueLengths[row] = -1;
      }
    };
    return { rowOf, locate };
  }

  #save(id: number, entry: EntryCursor | undefined): void {
    // Without a moment, the pass skips the row, which may have been the one to show the reader a new field.
    if (this.#moment === undefined) this.#blocks?.writer.abandonBlock();
    else if (entry === undefined) this.#saved.push([id], 0);
    else {
      const { keyText, valueStart, valueEnd, partition, offset, timestampMs, droppableAtMs } = entry;
      const bytes = Buffer.from(entry.chunk.bytes.subarray(valueStart, valueEnd));
      const row = { keyText, valueStart: 0, valueEnd: bytes.length, partition, offset, timestampMs, droppableAtMs };
      this.#saved.push([id, { ...row, chunk: { bytes } }, contentTypeOf(entry)], keyText.length + bytes.length);
    }
  }

  /** Adds the next rows to the batch as vectors, as far as they are usual. Returns the work that this has taken. */
  #addVectors(): number {
    const blocks = this.#blocks;
    let work = 0;
    while (blocks !== undefined && work < stepWork && this.#saved.last === undefined && !this.#isDone()) {
      const id = this.#next;
      const before = blocks.writer.storedBytes;
      if (!blocks.add(id)) break;
      this.#due.delete(id);
      this.#sent.add(id);
      this.#last.ids.push(id);
      work += 256 + blocks.writer.storedBytes - before;
    }
    return work;
  }

  /**
   * Adds one row, or the removal of one, to the batch for the SQL process. The feed sends the table as of one point in
   * time, so it saves the old value of each row that changes before it is sent. Those saved values go first, so that
   * they do not pile up in memory.
   */
  #step(writer: BatchWriter, removedIds: number[]): Lacking | undefined {
    const saved = this.#saved.last;
    const id = saved?.[0] ?? this.#next;
    const entry = saved === undefined ? this.#rowOf(id) : undefined;
    const row = entry ?? saved?.[1];
    const added = row !== undefined && writer.add(id, row, entry ? contentTypeOf(entry) : saved![2]);
    if (typeof added === 'object') return added;
    // `writer.add` decodes the row, and may discover that a schema has changed. That closes this feed, which clears
    // `#table`.
    if (this.#table === undefined) return undefined;
    if (saved === undefined) this.#due.delete(id);
    else this.#saved.take();
    if (added) this.#blocks?.writer.countWhole(writer);
    if (added) this.#sent.add(id);
    else if (this.#sent.delete(id)) removedIds.push(id);
    else return undefined;
    this.#last.ids.push(id);
    return undefined;
  }
}
