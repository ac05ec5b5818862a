import type { TableFormat } from '../../formats/format.ts';
import { mergeDigits } from '../../formats/vectors/summary.ts';
import { type VectorPlan, type Vectors, valueKinds } from '../../formats/vectors/vectors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { withRoomFor } from '../../runtime/with-room.ts';
import { type AddMember, RecordMembers, type StoredRecord } from './record-members.ts';
import type { BatchWriter } from './row-batch.ts';
import { shownKey } from './row-decoder.ts';
import { RowSorter, type SortedBlock } from './row-sorter.ts';
import { type FeedNeeds, type FieldTotals, isSampledWhole, type Run, type VectorBatch } from './vector-batch.ts';
import { VectorBuilder } from './vector-builder.ts';

/** A vector takes this many bytes for each row, besides its texts. */
const itemBytes = 14;
/** A new vector has items for all earlier rows of its batch, so a wide block may not join a long batch. */
const itemsMax = 2 ** 18;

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
  expiriesMs = new Float64Array(0);
}

/**
 * Writes the usual rows of one pass into batches of vectors. The caller decodes a block by `plan`, calls `begin`, and
 * offers the rows in their order. It gives each row that this writer refuses to a `BatchWriter`. A batch may end
 * anywhere in a block, and joins many blocks.
 */
export class VectorWriter {
  /** Whether the reader needs nothing of a row but its value, and neither its key, headers, time nor place. */
  readonly needsOnlyValues: boolean;
  readonly #format: TableFormat;
  readonly #needs: FeedNeeds;
  readonly #sorter: RowSorter;
  readonly #members: RecordMembers | undefined;
  #draft = new Draft();
  /** The last batch's builders, and these lists, are reused. */
  #builders = new Map<string, VectorBuilder>();
  #timestampsMs = new Float64Array(0);
  #partitions = new Int32Array(0);
  #offsets = new Float64Array(0);
  #ids = new Int32Array(0);
  #sizes = new Int32Array(0);
  #hasIds = false;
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
    this.needsOnlyValues = !(this.#members || needs.keys || needs.times || needs.places);
  }

  get plan(): VectorPlan | undefined {
    return this.#sorter.plan;
  }

  get needsKeys(): boolean {
    return this.#needs.keys === true;
  }

  get rowCount(): number {
    return this.#draft.count;
  }

  get storedBytes(): number {
    return this.#draft.storedBytes;
  }

  /** Estimates the size of the batch, with the vectors that the block will add. */
  get byteLength(): number {
    return this.#bytesWith(Math.max(this.#draft.vectors.size, this.#block?.sent.size ?? 0));
  }

  #bytesWith(vectorCount: number): number {
    const { count, members, textBytes } = this.#draft;
    return textBytes + count * itemBytes * (1 + vectorCount + members.size);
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
    const { sourceNumbers, sent } = this.#block!;
    const isSampled = !this.#needs.knowsTypes && isSampledWhole(this.#readCount + 1, this.#needs.thinsSample);
    return sourceNumbers[row] !== 0 && !isSampled && this.#draft.count * sent.size < itemsMax;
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
    if (at >= this.#sizes.length) this.#growLists(at);
    this.#timestampsMs[at] = timestampMs;
    this.#partitions[at] = partition;
    this.#offsets[at] = offset;
    this.#sizes[at] = size;
    draft.count += 1;
    draft.storedBytes += size;
    this.#to = row + 1;
    this.#readCount += 1;
  }

  /**
   * Adds the usual rows that follow the last added one, and returns their number. It adds none unless the reader knows
   * the types and needs only values.
   */
  extendRun(): number {
    if (!this.#needs.knowsTypes || !this.needsOnlyValues) return 0;
    const { sourceNumbers } = this.#block!;
    const from = this.#to;
    let to = from;
    while (to < sourceNumbers.length && sourceNumbers[to] === sourceNumbers[from - 1]) to += 1;
    this.#draft.runs.at(-1)!.to += to - from;
    this.#draft.count += to - from;
    this.#to = to;
    return to - from;
  }

  /** Gives the last row its id in a store, and its expiry, which may be infinite. */
  identify(id: number, expiryMs: number): void {
    if (this.#needs.knowsTypes) return;
    const draft = this.#draft;
    const at = draft.count - 1;
    this.#hasIds = true;
    this.#ids[at] = id;
    if (expiryMs === Number.POSITIVE_INFINITY) return;
    draft.expiriesMs = withRoomFor(at, draft.expiriesMs);
    draft.expiriesMs[at] = expiryMs;
  }

  /** Notes that the other writer has added a row. */
  countWhole(writer: BatchWriter): void {
    this.#wholeRows += 1;
    if (writer.isLastReadable) this.#readCount += 1;
  }

  /** Ends the batch. Returns undefined if it has no rows. */
  take(): VectorBatch | undefined {
    this.#copyValues();
    const bytes = this.#bytesWith(this.#draft.vectors.size);
    const draft = this.#draft;
    const { count, runs, fields, storedBytes } = draft;
    const finished = (all: Map<string, VectorBuilder>) =>
      new Map([...all].map(([key, builder]) => [key, builder.finish(count)]));
    this.#members?.release();
    this.#wholeRows = 0;
    if (count === 0) return undefined;
    this.#draft = new Draft();
    this.#builders = draft.vectors;
    return {
      count,
      runs,
      fields,
      vectors: finished(draft.vectors),
      members: finished(draft.members),
      keys: draft.keys?.finish(count),
      timestampsMs: this.#timestampsMs.slice(0, this.#needs.times ? count : 0),
      partitions: this.#partitions.slice(0, this.#needs.places ? count : 0),
      offsets: this.#offsets.slice(0, this.#needs.places ? count : 0),
      ids: this.#ids.slice(0, this.#hasIds ? count : 0),
      sizes: this.#sizes.slice(0, this.#hasIds ? count : 0),
      expiriesMs: draft.expiriesMs.subarray(0, count),
      storedBytes,
      bytes,
    };
  }

  readonly #addMember: AddMember = (member, kind, bytes, start, end) => {
    const draft = this.#draft;
    draft.textBytes += getOrAdd(draft.members, member, newBuilder).add(draft.count, kind, bytes, start, end);
  };

  /** Takes a usual row's key, before `add`. Returns false if the row travels whole after all. */
  addKey(latin1: string): boolean {
    if (this.#format.key.lacksSchema?.(latin1)) return false;
    const draft = this.#draft;
    const key = Buffer.from(shownKey(this.#format, latin1));
    draft.keys ??= newBuilder();
    draft.textBytes += draft.keys.add(draft.count, valueKinds.text, key, 0, key.length);
    return true;
  }

  #growLists(at: number): void {
    this.#timestampsMs = withRoomFor(at, this.#timestampsMs);
    this.#partitions = withRoomFor(at, this.#partitions);
    this.#offsets = withRoomFor(at, this.#offsets);
    this.#ids = withRoomFor(at, this.#ids);
    this.#sizes = withRoomFor(at, this.#sizes);
  }

  #copyValues(): void {
    const from = this.#from;
    const to = this.#to;
    if (from === to) return;
    const draft = this.#draft;
    const { decoded, sent, fields } = this.#block!;
    for (const place of sent) {
      const key = this.#sorter.pathKeys[place]!;
      const builder = getOrAdd(draft.vectors, key, () => this.#builders.get(key) ?? newBuilder());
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
