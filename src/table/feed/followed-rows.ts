import { parseQuery, type QueryTexts, typedQuery } from '../../query/query.ts';
import type { User } from '../../runtime/working-memory.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { stretchesOf } from '../execute/paths/stretches.ts';
import { pageBytesMax, type QueryResult } from '../execute/result.ts';
import { rowOf } from '../execute/search.ts';
import { isIndexFor, type Leading, leadingIds } from '../index/leading-ids.ts';
import { SavedRows } from '../memory/saved-rows.ts';
import type { Table } from '../table.ts';
import type { View } from '../view.ts';
import { type PageRows, PageWriter, type RowCutter } from './page-writer.ts';
import { BatchWriter, type RowBatch, type RowWriter } from './row-batch.ts';
import { RowDecoder, type StoredRow } from './row-decoder.ts';
import { RowFeed } from './row-feed.ts';

/** Some rows of one moment. */
export interface RowPage<Row> {
  readonly rows: PageRows<Row>;
  readonly positions: readonly number[];
  /** Whether the page has all matches. */
  readonly isWhole: boolean;
  readonly index: string | undefined;
}

export interface RowChanges {
  /** The ids of the rows that have changed, or are gone. */
  readonly ids: readonly number[];
  /** The values that the rows have had since. A value that has already been replaced has the id `noRowId`. */
  readonly rows: RowBatch;
}

export const noRowId = -1;

/** The rows among which the node finds the matches of a simple SQL statement. `FollowedRows` describes the members. */
export interface IndexedRows
  extends Pick<
    FollowedRows,
    'serves' | 'isOpen' | 'hasChanges' | 'close' | 'takeChanges' | 'withKey' | 'leading' | 'matching'
  > {
  /**
   * Set only for a divided table, whose pages do not show a single moment. `staleMs` is the age that a response must
   * state.
   */
  readonly divided?: { readonly staleMs: number | undefined };
}

/**
 * `FollowedRows` closes itself if more changes or more bytes of replaced values than this wait, because its reader
 * would take too long to catch up.
 */
const changesMax = 10_000;
const replacedBytesMax = 1024 * 1024;
/** One call of `takeChanges` ends at the first of these limits. */
const takenRowsMax = 256;
const takenBytesMax = 128 * 1024;

/** Finds rows of a view by their key or through an index, and collects their changes. A write only marks its row. */
export class FollowedRows {
  /** The table, or undefined once this object is closed. */
  #table: Table | undefined;
  readonly #view: View;
  /** The feed finds rows by their keys, and knows when the table shows its rows in another way. It sends no passes. */
  readonly #feed: RowFeed;
  readonly #stopListening: () => void;
  readonly #changed = new Set<number>();
  /** The values that were written and replaced again before `takeChanges` came to them. */
  readonly #replaced: SavedRows<readonly [row: StoredRow, contentType: string | undefined]>;

  constructor(table: Table, view: View, user: User) {
    const close = (): void => this.close();
    this.#table = table;
    this.#view = view;
    this.#replaced = new SavedRows(table.working.account, close, user);
    this.#feed = new RowFeed(table, view, user);
    this.#stopListening = table.store.listeners.add({
      rowChanging: (id) => void (this.#changed.has(id) && this.#keepReplaced(id)),
      rowChanged: (id) => void (this.#changed.add(id).size > changesMax && close()),
      invalidated: close,
      cleared: close,
      withdrawn: close,
    });
  }

  serves(table: Table, view: View): boolean {
    return this.#feed.serves(table, view);
  }

  get isOpen(): boolean {
    return this.#table !== undefined && this.serves(this.#table, this.#view);
  }

  get hasChanges(): boolean {
    return this.#changed.size > 0 || this.#replaced.last !== undefined;
  }

  close(): void {
    if (this.#table === undefined) return;
    this.#table = undefined;
    this.#stopListening();
    this.#feed.close();
    this.#changed.clear();
    this.#replaced.clear();
  }

  /** Returns the next few changes. Returns undefined if a row is very large, or if its schema has yet to be fetched. */
  takeChanges(): RowChanges | undefined {
    if (this.#table === undefined) return undefined;
    const writer = new BatchWriter(new RowDecoder(this.#table.format, this.#view));
    const ids: number[] = [];
    for (let count = 0; count < takenRowsMax && writer.byteLength < takenBytesMax && this.hasChanges; count += 1) {
      const replaced = this.#replaced.take();
      if (replaced !== undefined) {
        if (!add(writer, noRowId, ...replaced)) return undefined;
        continue;
      }
      const id = this.#changed.values().next().value!;
      this.#changed.delete(id);
      ids.push(id);
      const entry = this.#rowOf(id);
      if (entry !== undefined && !add(writer, id, entry, contentTypeOf(entry))) return undefined;
    }
    return { ids, rows: writer.batch };
  }

  /** Returns the rows whose key, as responses show it, is `text`. Returns undefined if they are not at hand. */
  withKey<Row>(text: string, cutter: RowCutter<Row>): RowPage<Row> | undefined {
    if (this.#table === undefined) return undefined;
    const writer = new PageWriter(new RowDecoder(this.#table.format, this.#view), cutter);
    const moment = this.#feed.findAtOnce(text, writer);
    return moment && { rows: writer.rows, positions: moment.positions, isWhole: true, index: undefined };
  }

  /** Reads rows straight from an index, as `leadingIds` says. Returns undefined if it takes a query to find them. */
  leading<Row>(asked: Leading, cutter: RowCutter<Row>): RowPage<Row> | undefined {
    const view = this.#view;
    if (this.#table === undefined || view.hidesRows || view.hidesFields || !view.hasAllRows) return undefined;
    const { indexes, kind, keys, store, format, replica, clock } = this.#table;
    if (kind.hasRecords || keys.haveSpellings || indexes?.backlog.size !== 0) return undefined;
    const index = indexes.all.find((each) => isIndexFor(each, asked));
    const ids = index && leadingIds(index, asked);
    if (ids === undefined) return undefined;
    const writer = new PageWriter(new RowDecoder(format, view), cutter);
    const nowMs = clock.nowMs();
    for (const id of ids.slice(0, asked.limit)) {
      const entry = indexes.mayBeOutdated(id) ? undefined : rowOf(store.rows!, view, id, nowMs);
      const isAdded = entry !== undefined && add(writer, id, entry, contentTypeOf(entry));
      if (!isAdded || writer.byteLength > pageBytesMax) return undefined;
    }
    const isWhole = ids.length <= asked.limit;
    return { rows: writer.rows, positions: [...replica.positions], isWhole, index: index!.name };
  }

  /**
   * Runs a query on this node's memory as it is, and rejects as a query does. Returns `no index` without reading a row
   * if no index helps, and `too many` if `needsAll` is set and one page cannot hold the matches. Returns undefined if
   * the rows of the page cannot be decoded at once.
   */
  async matching<Row>(
    texts: QueryTexts,
    needsAll: boolean,
    cutter: RowCutter<Row>,
    signal: AbortSignal,
  ): Promise<RowPage<Row> | 'no index' | 'too many' | undefined> {
    const table = this.#table;
    if (table === undefined) return undefined;
    const format = table.format.value;
    const query = this.#view.ask(typedQuery(parseQuery(texts), format.types));
    let result = table.kind.hasRecords ? undefined : table.queryAtOnce(query);
    if (result === undefined && stretchesOf(query, format, table.indexes!.all) === undefined) return 'no index';
    result ??= await table.query(query, { level: 'local', signal });
    return needsAll && result.after !== undefined ? 'too many' : this.#pageOf(result, cutter);
  }

  #pageOf<Row>({ entries, after, positions, index }: QueryResult, cutter: RowCutter<Row>): RowPage<Row> | undefined {
    if (this.#table === undefined) return undefined;
    const { store, format } = this.#table;
    const writer = new PageWriter(new RowDecoder(format, this.#view), cutter);
    for (const [key, { partition, offset }] of entries) {
      const found = store.keysWithHash(store.hashOf(key, 0, key.length), 0).find((each) => each.key.equals(key));
      const entry = found && this.#rowOf(found.id);
      if (entry?.offset !== offset || entry.partition !== partition) return undefined;
      if (!add(writer, found!.id, entry, contentTypeOf(entry))) return undefined;
    }
    return { rows: writer.rows, positions, isWhole: after === undefined, index };
  }

  /** Returns the row even if it has expired meanwhile. */
  #rowOf(id: number): EntryCursor | undefined {
    return this.#table && rowOf(this.#table.store.rows!, this.#view, id, 0);
  }

  #keepReplaced(id: number): void {
    const entry = this.#rowOf(id);
    if (entry === undefined) return;
    const { keyText, valueStart, valueEnd, partition, offset, timestampMs, droppableAtMs } = entry;
    if (this.#replaced.bytes + valueEnd - valueStart > replacedBytesMax) return void this.close();
    const chunk = { bytes: Buffer.from(entry.chunk.bytes.subarray(valueStart, valueEnd)) };
    const place = { partition, offset, timestampMs, droppableAtMs };
    const row = { keyText, chunk, valueStart: 0, valueEnd: chunk.bytes.length, ...place };
    this.#replaced.push([row, contentTypeOf(entry)], keyText.length + row.valueEnd);
  }
}

/** Returns false if the row is very large, or if its schema has yet to be fetched. */
function add(writer: RowWriter, id: number, row: StoredRow, contentType: string | undefined): boolean {
  if (row.valueEnd - row.valueStart > pageBytesMax) return false;
  return typeof writer.add(id, row, contentType) === 'boolean' && writer.byteLength <= 4 * pageBytesMax;
}

export function contentTypeOf({
  chunk,
  hasContentType,
  contentTypeStart,
  contentTypeEnd,
}: EntryCursor): string | undefined {
  return hasContentType ? chunk.bytes.toString('latin1', contentTypeStart, contentTypeEnd) : undefined;
}
