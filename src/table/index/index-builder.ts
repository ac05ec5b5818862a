import type { NoDocument } from '../../formats/documents/documents.ts';
import { hasInflatedMuch } from '../../formats/encodings/gzip.ts';
import type { Format } from '../../formats/format.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { WorkBudget } from '../../runtime/turns.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import type { Rows } from '../../store/rows.ts';
import { TextList } from '../../store/sorted-texts.ts';
import type { Basics } from '../parts.ts';
import type { FieldIndex } from './field-index.ts';

export interface IndexParts extends Pick<Basics, 'memory' | 'clock'> {
  readonly rows: Rows;
  readonly format: Format;
}

type IndexBuilderOptions = IndexParts & { documentOf(entry: EntryCursor): Document | NoDocument };

/** The builder checks its time and memory each time that it has processed this many bytes of values and entries. */
const bytesPerLook = 32 * 1024;

/**
 * Builds indexes while their rows change. It collects the entries of all rows, fills the leaves with them in order, and
 * then inserts those of the rows that have changed meanwhile. See docs/adr/0037-work-in-batches.md.
 */
export class IndexBuilder {
  readonly #options: IndexBuilderOptions;
  readonly #entries = new TextList();
  #budget!: WorkBudget;
  #bytes = 0;
  #readsKeys = false;
  #schema: Promise<unknown> | undefined;

  constructor(options: IndexBuilderOptions) {
    this.#options = options;
  }

  /**
   * Continues building the unfinished indexes `open`, for one turn of the event loop. If a row's schema has to be
   * fetched from the registry, it stops early and returns a promise that resolves when that fetch has ended.
   */
  buildSome(open: readonly FieldIndex[]): Promise<unknown> | undefined {
    this.#budget = new WorkBudget(this.#options.clock);
    this.#bytes = 0;
    this.#schema = undefined;
    this.#readsKeys = open.some(({ readsKey }) => readsKey);
    const collecting = open.filter(({ sorter }) => sorter?.isMerging === false);
    // A build has three phases: collect and sort the index entries, fill the index with them, and insert the rows that
    // changed meanwhile. Each of the first two returns false if it had to pause, for example because this turn's time
    // is used up. The next call then resumes it.
    if (this.#collect(collecting) && open.every((index) => this.#fill(index))) this.#insert(open);
    return this.#schema;
  }

  /** Collects the entries to sort. It reads each row once for all indexes. */
  #collect(indexes: readonly FieldIndex[]): boolean {
    const { rows, memory } = this.#options;
    for (let id = Math.min(...indexes.map(({ sortedTo }) => sortedTo)); id < rows.idEnd; ) {
      for (const { sorter } of indexes) {
        if (!sorter!.isFull) continue;
        sorter!.endRun();
        if (!this.#mayGoOn()) return false;
      }
      // Stop collecting index entries for the bulk sort if memory is short, because the sort may take more memory than
      // the finished index. The remaining rows are then inserted one by one. `ownBytes` is the memory that these
      // indexes have taken so far.
      const ownBytes = indexes.reduce((sum, { bytes }) => sum + bytes, 0);
      if (memory?.hasRoom(3 * Math.max(ownBytes, memory.runBytes)) === false) break;
      for (let isFull = false; id < rows.idEnd && !isFull; id += 1) {
        const document = this.#read(id);
        for (let i = 0; i < indexes.length; i += 1) {
          const index = indexes[i]!;
          if (index.sortedTo !== id) continue;
          index.sortedTo = id + 1;
          index.writeEntries(document, id, index.sorter!.list);
          isFull ||= index.sorter!.isFull;
        }
        if (!this.#goesOn()) return false;
      }
    }
    for (const { sorter } of indexes) {
      this.#bytes += sorter!.list.end;
      sorter!.beginMerge();
      if (!this.#goesOn()) return false;
    }
    return true;
  }

  #fill(index: FieldIndex): boolean {
    const { sorter, texts, changed } = index;
    if (sorter === undefined) return true;
    do {
      const leaf = sorter.nextLeaf(texts.usualLeafBytes);
      if (leaf === undefined) {
        index.sorter = undefined;
        return true;
      }
      texts.appendLeaf(leaf, changed);
      this.#bytes += leaf.length;
    } while (this.#goesOn());
    return false;
  }

  #insert(indexes: readonly FieldIndex[]): void {
    do {
      let id = Number.POSITIVE_INFINITY;
      for (const index of indexes) id = Math.min(id, index.passSorted());
      if (id >= this.#options.rows.idEnd) {
        for (const index of indexes) index.finish();
        return;
      }
      const document = this.#read(id);
      for (const index of indexes) {
        if (index.builtTo !== id) continue;
        index.builtTo = id + 1;
        index.texts.addAll(index.writeEntries(document, id, this.#entries.clear()));
        this.#bytes += this.#entries.end;
      }
    } while (this.#goesOn());
  }

  #read(id: number): Document | NoDocument {
    const { rows, format, documentOf } = this.#options;
    const entry = rows.valueOf(id);
    this.#bytes += entry?.bytes ?? 64;
    if (entry === undefined) return 'not JSON';
    const document = documentOf(entry);
    if (this.#readsKeys && typeof document === 'object' && document.key?.fault === 'lacking') {
      this.#schema = format.rowKeys!.value.prepare?.(entry.keyText);
    }
    if (typeof document === 'object' || document === 'not JSON') return document;
    const { latin1, contentType } = entry.copy();
    if (format.lacksSchema?.(latin1, contentType)) this.#schema = format.prepare?.(latin1, contentType);
    return document;
  }

  #goesOn(): boolean {
    return this.#schema === undefined && ((this.#bytes < bytesPerLook && !hasInflatedMuch()) || this.#mayGoOn());
  }

  /**
   * Whether the current slice of work may go on. It ends when its work budget is spent. It also ends when memory is
   * full, so that the caller can make room before the memory budget drops the index.
   */
  #mayGoOn(): boolean {
    const { rows, memory } = this.#options;
    const goesOn = this.#budget.spend(this.#bytes) && memory?.hasRoomForIndex(rows) !== false;
    this.#bytes = 0;
    return goesOn;
  }
}
