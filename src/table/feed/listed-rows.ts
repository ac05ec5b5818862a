import { awaitSchema } from '../../formats/documents/documents.ts';
import type { TableFormat } from '../../formats/format.ts';
import type { Clock } from '../../runtime/clock.ts';
import { nextQueryTurn, WorkBudget } from '../../runtime/turns.ts';
import type { View } from '../view.ts';
import { batchBytesMax, batchWorkMsMax, stepWork } from './limits.ts';
import { BatchWriter, type RowBatch } from './row-batch.ts';
import { type Lacking, RowDecoder } from './row-decoder.ts';
import { contentTypeOf, type FeedRows, StoredBlock } from './stored-block.ts';
import type { FeedNeeds, VectorBatch } from './vector-batch.ts';
import { VectorWriter } from './vector-writer.ts';

/** Has exactly one row for each of the first `count` ids of a list, in their order. */
export interface ListedBatch {
  readonly count: number;
  readonly rows: RowBatch;
  readonly vectors: VectorBatch | undefined;
}

const rowWork = 256;

/** Sends the rows whose ids a reader lists. An id without a row gets a blank one. Calls must not overlap. */
export class ListedRows {
  readonly needs: FeedNeeds;
  readonly #format: TableFormat;
  readonly #view: View;
  readonly #rows: FeedRows;
  readonly #block: StoredBlock | undefined;
  #ids: Int32Array = new Int32Array(0);
  /** These are places in `#ids`. */
  #next = 0;
  #blockStart = 0;
  #blockEnd = 0;

  constructor(format: TableFormat, view: View, needs: FeedNeeds, rows: FeedRows) {
    const writer = view.hidesFields ? undefined : VectorWriter.of(format, needs, Boolean(needs.members?.length));
    this.needs = needs;
    this.#format = format;
    this.#view = view;
    this.#rows = rows;
    this.#block = writer && new StoredBlock(writer, format, rows);
  }

  /** If this rejects, the object must not be used again. */
  async read(ids: Int32Array, clock: Clock): Promise<ListedBatch> {
    const writer = new BatchWriter(new RowDecoder(this.#format, this.#view));
    const vectors = this.#block?.writer;
    this.#ids = ids;
    this.#next = 0;
    this.#blockEnd = 0;
    const hasRoom = (): boolean =>
      this.#next < ids.length && writer.byteLength + (vectors?.byteLength ?? 0) < batchBytesMax;
    for (let spentMs = 0; spentMs < batchWorkMsMax && hasRoom(); ) {
      await nextQueryTurn();
      const budget = new WorkBudget(clock);
      let work: number | Lacking;
      do {
        work = this.#addVectors() || this.#addWhole(writer);
      } while (typeof work === 'number' && budget.spend(work) && hasRoom());
      spentMs += budget.spentMs;
      if (typeof work === 'object') await awaitSchema(...work);
    }
    return { count: this.#next, rows: writer.batch, vectors: vectors?.take() };
  }

  /** Adds the next rows as vectors, as far as they are usual. Returns the work that this has taken. */
  #addVectors(): number {
    const block = this.#block;
    const first = this.#next;
    if (block === undefined) return 0;
    if (first >= this.#blockEnd) {
      this.#blockStart = first;
      this.#blockEnd = first + block.decode(this.#ids.subarray(first));
    }
    const end = Math.min(this.#blockEnd, first + stepWork / rowWork);
    while (this.#next < end && block.add(this.#next - this.#blockStart)) this.#next += 1 + block.writer.extendRun();
    return rowWork * (this.#next - first);
  }

  /** Adds the next row whole and returns the work that this has taken, unless the row lacks its schema. */
  #addWhole(writer: BatchWriter): number | Lacking {
    const id = this.#ids[this.#next]!;
    const entry = this.#rows.rowOf(id);
    const before = writer.byteLength;
    const added = entry !== undefined && writer.add(id, entry, contentTypeOf(entry));
    if (typeof added === 'object') return added;
    if (!added) writer.addBlank(id);
    this.#block?.writer.countWhole(writer);
    this.#next += 1;
    return rowWork + writer.byteLength - before;
  }
}
