import type { TableFormat } from '../../formats/format.ts';
import { mergeDigits } from '../../formats/vectors/summary.ts';
import { type VectorPlan, type Vectors, valueKinds } from '../../formats/vectors/vectors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { withRoomFor } from '../../runtime/with-room.ts';
import { type AddMember, RecordMembers, type StoredRecord } from './record-members.ts';
import { type BatchWriter, type StoredRow, shownKey } from './row-batch.ts';
import { RowSorter, type SortedBlock } from './row-sorter.ts';
import { type FeedNeeds, type FieldTotals, isSampled, type Run, type VectorBatch } from './vector-batch.ts';
import { VectorBuilder } from './vector-builder.ts';

/** A vector takes this many bytes for each row, besides its texts. */
const itemBytes = 14;

/** The parts of a `VectorBatch` that is being written. */
class Draft {
  count = 0;
  storedBytes = 0;
  textBytes = 0;
  readonly runs: Run[] = [];
  readonly fields = new Map<string, FieldTotals>();
  readonly vectors = new Map<string, VectorBuilder>();
  readonly members = new Map<string, VectorBuilder>();
  keys: VectorBuilder | undefined;
  timestampsMs = new Float64Array(0);
  partitions = new Int32Array(0);
  offsets = new Float64Array(0);
  ids = new Int32Array(0);
  sizes = new Int32Array(0);
  expiriesMs = new Float64Array(0);
}

/**
 * Writes the usual rows of one pass into batches of vectors. The caller decodes a block by `plan`, calls `begin`, and
 * offers the rows in their order. It gives each row that this writer refuses to a `BatchWriter`. A batch may end
 * anywhere in a block, and joins many blocks.
 */
export class VectorWriter {
  readonly #format: TableFormat;
  readonly #needs: FeedNeeds;
  readonly #sorter: RowSorter;
  readonly #members: RecordMembers | undefined;
  #draft = new Draft();
  #block: SortedBlock | undefined;
  /** The last rows of the draft are the rows `[#from, #to)` of the block, and their values are not copied yet. */
  #from = 0;
  #to = 0;
  /** Counts the rows that the reader will have read, and the whole rows of this batch. */
  #readCount: number;
  #wholeRows = 0;

  /** Returns undefined if all rows have to travel whole. */
  static of(format: TableFormat, needs: FeedNeeds | undefined, needsRecord: boolean): VectorWriter | undefined {
    const { recordValues, types } = format.value;
    const typesMembers = needsRecord && [...(types?.keys() ?? [])].some((path) => path.startsWith('$record'));
    if (needs === undefined || (format.hasRecords && (recordValues === undefined || typesMembers))) return undefined;
    return new VectorWriter(format, needs, needsRecord);
  }

  private constructor(format: TableFormat, needs: FeedNeeds, needsRecord: boolean) {
    const { hasRecords = false, value } = format;
    this.#format = format;
    this.#needs = needs;
    this.#readCount = needs.rowCount ?? 0;
    this.#sorter = new RowSorter(needs, value.types ?? new Map(), hasRecords);
    if (hasRecords && needsRecord) this.#members = new RecordMembers(format, needs.members ?? [], this.#addMember);
  }

  get plan(): VectorPlan | undefined {
    return this.#sorter.plan;
  }

  get rowCount(): number {
    return this.#draft.count;
  }

  get storedBytes(): number {
    return this.#draft.storedBytes;
  }

  /** Estimates the size of the batch. */
  get byteLength(): number {
    const { count, vectors, members, textBytes } = this.#draft;
    return textBytes + count * itemBytes * (1 + vectors.size + members.size);
  }

  begin(decoded: Vectors): void {
    this.#copyValues();
    this.#block = this.#sorter.sort(decoded);
  }

  /** Lets the rest of the block travel whole. Call it if the reader may not get all of its rows. */
  abandonBlock(): void {
    this.#block?.sourceNumbers.fill(0);
    this.#sorter.forgetRows();
  }

  /** Whether the block's row may travel as vectors, if it is the next one. */
  isUsual(row: number): boolean {
    return this.#block!.sourceNumbers[row] !== 0 && !isSampled(this.#readCount + 1);
  }

  /** Takes the members of a usual row's `$record`, before `add`. Returns false if the row travels whole after all. */
  addMembers(row: number, stored: StoredRecord, contentType: string | undefined): boolean {
    const { decoded, sourceNumbers } = this.#block!;
    return this.#members?.read(stored, contentType, decoded.sources[sourceNumbers[row]! - 1]!) ?? true;
  }

  /** Adds a usual row, whose value has `size` bytes. */
  add(row: number, size: number, partition: number, offset: number, timestampMs: number): void {
    const draft = this.#draft;
    const { sources, sourceNumbers } = this.#block!;
    const source = sources[sourceNumbers[row]! - 1]!;
    const at = draft.count;
    if (row !== this.#to) {
      this.#copyValues();
      this.#from = row;
    }
    const run = at === 0 ? undefined : draft.runs[draft.runs.length - 1];
    if (run?.source === source && run.wholeRows === this.#wholeRows) run.to += 1;
    else draft.runs.push({ wholeRows: this.#wholeRows, from: at, to: at + 1, source });
    if (this.#needs.times) {
      draft.timestampsMs = withRoomFor(at, draft.timestampsMs);
      draft.timestampsMs[at] = timestampMs;
    }
    if (this.#needs.places) {
      draft.partitions = withRoomFor(at, draft.partitions);
      draft.offsets = withRoomFor(at, draft.offsets);
      draft.partitions[at] = partition;
      draft.offsets[at] = offset;
    }
    draft.count += 1;
    draft.storedBytes += size;
    this.#to = row + 1;
    this.#readCount += 1;
  }

  /** Adds a row of a table's store, or returns false if it has to travel whole. */
  addStored(row: number, id: number, stored: StoredRow, contentType: string | undefined): boolean {
    if (!this.isUsual(row) || !this.addMembers(row, stored, contentType)) return false;
    if (this.#needs.keys && !this.#addKey(stored.keyText)) return false;
    const draft = this.#draft;
    const at = draft.count;
    const size = stored.valueEnd - stored.valueStart;
    draft.ids = withRoomFor(at, draft.ids);
    draft.sizes = withRoomFor(at, draft.sizes);
    draft.ids[at] = id;
    draft.sizes[at] = size;
    if (Number.isFinite(stored.droppableAtMs)) {
      draft.expiriesMs = withRoomFor(at, draft.expiriesMs);
      draft.expiriesMs[at] = stored.droppableAtMs;
    }
    this.add(row, size, stored.partition, stored.offset, stored.timestampMs);
    return true;
  }

  /** Notes that the other writer has added a row. */
  countWhole(writer: BatchWriter): void {
    this.#wholeRows += 1;
    if (writer.isLastReadable) this.#readCount += 1;
  }

  /** Ends the batch. Returns undefined if it has no rows. */
  take(): VectorBatch | undefined {
    this.#copyValues();
    const bytes = this.byteLength;
    const draft = this.#draft;
    const { count, runs, fields, storedBytes } = draft;
    const finished = (all: Map<string, VectorBuilder>) =>
      new Map([...all].map(([key, builder]) => [key, builder.finish(count)]));
    this.#members?.release();
    this.#wholeRows = 0;
    if (count === 0) return undefined;
    this.#draft = new Draft();
    return {
      count,
      runs,
      fields,
      vectors: finished(draft.vectors),
      members: finished(draft.members),
      keys: draft.keys?.finish(count),
      timestampsMs: draft.timestampsMs.subarray(0, count),
      partitions: draft.partitions.subarray(0, count),
      offsets: draft.offsets.subarray(0, count),
      ids: draft.ids.subarray(0, count),
      sizes: draft.sizes.subarray(0, count),
      expiriesMs: draft.expiriesMs.subarray(0, count),
      storedBytes,
      bytes,
    };
  }

  readonly #addMember: AddMember = (member, kind, bytes, start, end) => {
    const draft = this.#draft;
    draft.textBytes += getOrAdd(draft.members, member, newBuilder).add(draft.count, kind, bytes, start, end);
  };

  #addKey(latin1: string): boolean {
    if (this.#format.key.lacksSchema?.(latin1)) return false;
    const draft = this.#draft;
    const key = Buffer.from(shownKey(this.#format, latin1));
    draft.keys ??= newBuilder();
    draft.textBytes += draft.keys.add(draft.count, valueKinds.text, key, 0, key.length);
    return true;
  }

  #copyValues(): void {
    const from = this.#from;
    const to = this.#to;
    if (from === to) return;
    const draft = this.#draft;
    const { decoded, sent, fields } = this.#block!;
    for (const place of sent) {
      const builder = getOrAdd(draft.vectors, this.#sorter.pathKeys[place]!, newBuilder);
      draft.textBytes += builder.addRows(draft.count - (to - from), decoded.vectors[place]!, from, to);
    }
    // Each batch with rows of the block gets the block's digits, and only the first gets its counts.
    for (const field of fields) {
      const totals = getOrAdd(draft.fields, field.name, () => ({ rowCount: 0, digits: field.digits }));
      totals.digits = mergeDigits(totals.digits, field.digits);
      totals.rowCount += field.rowCount;
      field.rowCount = 0;
    }
    this.#from = to;
  }
}

function newBuilder(): VectorBuilder {
  return new VectorBuilder();
}
