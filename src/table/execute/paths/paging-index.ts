import { DocumentReader, type NoDocument } from '../../../formats/documents/documents.ts';
import type { Document } from '../../../formats/json/bytes.ts';
import { rootMessage } from '../../../runtime/errors.ts';
import { nextTurn, stepUnits, WorkBudget } from '../../../runtime/turns.ts';
import type { EntryCursor } from '../../../store/entry-layout.ts';
import { TextList } from '../../../store/sorted-texts.ts';
import { FieldIndex } from '../../index/field-index.ts';
import type { FieldIndexes } from '../../index/field-indexes.ts';
import { IndexBuilder, type IndexParts } from '../../index/index-builder.ts';
import type { Cache } from '../../memory/memory-budget.ts';
import type { Basics } from '../../parts.ts';
import { documentIn } from '../../row-bytes.ts';

export interface PagingIndexOptions extends IndexParts, Pick<Basics, 'logger'> {
  readonly indexes: FieldIndexes;
}

/** The index is built after this many follow-up pages of one sort, which suggest that a client is reading all pages. */
const pagesMin = 4;
/**
 * The index is dropped if no query has used it for this long. Writes then no longer have to update it. A table has only
 * one such index, so dropping it also lets another sort field get one.
 */
const idleMs = 30_000;
/**
 * Rows that have changed wait in a list until they are indexed again, and each page has to examine all of them. The
 * index is dropped if that list grows longer than this.
 */
const changedMax = 10_000;

/**
 * A temporary index on the sort field that a client is paging through, so that each page need not scan all rows. A
 * table has at most one, as a cache. When a row changes, the index entry for its old value is not removed. A query must
 * therefore filter and sort each row that it finds by the row's current value.
 */
export class PagingIndex implements Cache {
  /** The ids of changed rows whose new values are not indexed yet. */
  readonly changed = new Set<number>();
  oldestUseMs = Number.NEGATIVE_INFINITY;
  readonly #options: PagingIndexOptions;
  #field: string | undefined;
  #pages = 0;
  #index: FieldIndex | undefined;
  #changes = 0;
  #isWorking = false;
  #stopListening: (() => void) | undefined;

  constructor(options: PagingIndexOptions) {
    this.#options = options;
  }

  get bytes(): number {
    return this.#index?.bytes ?? 0;
  }

  /**
   * Notes a request for a follow-up page of a sort by this field. Returns the index, or undefined if the page has to do
   * without one.
   */
  forPage(field: string): FieldIndex | undefined {
    const nowMs = this.#options.clock.monotonicMs();
    const isIdle = nowMs - this.oldestUseMs > idleMs;
    if (field !== this.#field && this.#index !== undefined && !isIdle) return undefined;
    if (field !== this.#field || isIdle) {
      this.dropOldest();
      this.#field = field;
      this.#pages = 0;
    }
    this.oldestUseMs = nowMs;
    this.#pages += 1;
    // Build the index only at exactly the `pagesMin`th follow-up page of this sort. If the index is later dropped, for
    // lack of memory or after too many changes, further pages do not rebuild it. The page count restarts after a long
    // pause, or with another sort field.
    if (this.#pages === pagesMin) this.#open(field);
    return this.#index?.isBuilt ? this.#index : undefined;
  }

  /**
   * Drops the whole index. The name comes from the interface `Cache`, for which the index is a single part. A running
   * query notices the drop, because `isBuilt` becomes false.
   */
  dropOldest(): void {
    this.#index?.clear();
    this.#index = undefined;
    this.changed.clear();
    this.#stopListening?.();
    this.#options.memory?.caches.delete(this);
  }

  #open(field: string): void {
    const { rows, memory, clock } = this.#options;
    const index = new FieldIndex([field]);
    this.#index = index;
    this.#changes = 0;
    memory?.caches.add(this);
    this.#stopListening = rows.listeners.add({
      rowChanged: (id) => {
        if (id < index.builtTo) this.changed.add(id);
        else index.outdate(id);
        this.#changes += 1;
        const isSpent = this.changed.size > changedMax || this.#changes > rows.idEnd;
        if (isSpent || clock.monotonicMs() - this.oldestUseMs > idleMs) this.dropOldest();
        else void this.#work();
      },
      invalidated: () => this.dropOldest(),
    });
    void this.#work();
  }

  async #work(): Promise<void> {
    if (this.#isWorking) return;
    this.#isWorking = true;
    const { indexes, memory, clock, logger } = this.#options;
    try {
      for (await nextTurn(); this.#index !== undefined; await nextTurn()) {
        const index = this.#index;
        if (!indexes.isComplete || clock.monotonicMs() - this.oldestUseMs > idleMs) this.dropOldest();
        else if (index.isBuilt && this.changed.size === 0) break;
        else await this.#addSome(index);
        memory?.shed();
      }
    } catch (error) {
      logger.error(`cannot index ${this.#field} for a client that pages: ${rootMessage(error)}`);
      this.dropOldest();
    }
    this.#isWorking = false;
  }

  /**
   * Does one turn of work: indexes the changed rows, and then continues to build the index. If the build returns a
   * promise, the caller must await it.
   */
  #addSome(index: FieldIndex): Promise<unknown> | undefined {
    const { rows, format, memory, clock } = this.#options;
    const reader = new DocumentReader(format);
    const documentOf = (entry: EntryCursor): Document | NoDocument => {
      const document = documentIn(reader, entry);
      // Treat a value that cannot be decoded like one whose schema is missing, because decoding may succeed later.
      // Every page then checks that row.
      return document === 'not JSON' && reader.decodes ? 'lacking' : document;
    };
    const budget = new WorkBudget(clock);
    const entries = new TextList();
    for (const id of this.changed) {
      this.changed.delete(id);
      const entry = rows.valueOf(id);
      if (entry !== undefined) index.texts.addAll(index.writeEntries(documentOf(entry), id, entries.clear()));
      if (!budget.spend(stepUnits)) return undefined;
    }
    return index.isBuilt ? undefined : new IndexBuilder({ rows, format, memory, clock, documentOf }).buildSome([index]);
  }
}
