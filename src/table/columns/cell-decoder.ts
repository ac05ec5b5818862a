import { DocumentReader, isJson, type NoDocument } from '../../formats/documents/documents.ts';
import { hasInflatedMuch } from '../../formats/encodings/gzip.ts';
import type { Format } from '../../formats/format.ts';
import { VectorDecoder } from '../../formats/vectors/decoder.ts';
import { isUndecoded, isValueField } from '../../query/undecoded.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { documentIn } from '../row-bytes.ts';
import { type Column, everyOffset, noCodes, pageRows } from './column.ts';
import { codes } from './dictionary.ts';
import { type Filler, fillersOf, vectorPlanOf } from './fillers.ts';
import type { StoredBatch } from './stored-batch.ts';

/** The fields of a row with more bytes than this are not cached in columns. */
export const rowBytesMax = 256 * 1024;
/**
 * These limit the work on one batch, during which a scan cannot pause. Each stands for about a millisecond: in the
 * decoder of vectors, in filling cells, in searching values for the rest of a path, and in the plain decoder.
 */
const workMax = {
  vectorBytes: 448 * 1024,
  cells: 2 * pageRows,
  searchedBytes: 64 * 1024,
  plainBytes: 16 * 1024,
} as const;
/** The decoder caches the plans for this many sets of columns. */
const plansMax = 8;

/** Says how to fill a set of columns. It has no decoder and no fillers if only the plain decoder can do so. */
interface Plan {
  readonly columns: readonly Column[];
  readonly decoder: VectorDecoder | undefined;
  readonly fillers: readonly Filler[];
}

const lackingRows = new Uint16Array(pageRows);

/**
 * Decodes batches of rows, and stores their values in columns. It skips the columns that have not allocated the rows'
 * page. In each method, `known` has a bit mask for each row of the page, with the columns that hold the row's value.
 * The method adds those that it fills. See docs/adr/0064-vectors.md.
 */
export class CellDecoder {
  /** Counts the rows of stored JSON that were decoded. */
  rowsAsStored = 0;
  readonly #format: Format;
  readonly #reader: DocumentReader;
  /** Holds the plans by the bit masks of their columns. */
  readonly #plans = new Map<number, Plan>();
  #plainBytes = 0;

  constructor(format: Format) {
    this.#format = format;
    this.#reader = new DocumentReader(format);
  }

  /** Whether the plain decoder has done so much for the current batch that the scan should get a chance to pause. */
  get isSpent(): boolean {
    return this.#plainBytes > workMax.plainBytes || hasInflatedMuch();
  }

  /** Handles the batch's first rows, at least one, and returns their number. Declined ones need `decodeRow`. */
  decode(batch: StoredBatch, all: readonly Column[], page: number, known: Int32Array): number {
    const { columns, decoder, fillers } = this.#planFor(all, page, batch.knownToAll);
    let end = Math.min(batch.decode(decoder, workMax.vectorBytes), Math.floor(workMax.cells / fillers.length));
    let filledBits = 0;
    for (let i = 0; i < fillers.length; i += 1) {
      const column = columns[i]!;
      const { bit, pages, unfitCount } = column;
      const takesAll = !batch.hasDeclined && (batch.knownToSome & bit) === 0;
      const rows = takesAll ? everyOffset : lackingRows;
      const count = takesAll ? end : listLacking(batch, end, known, bit);
      const filled = fillers[i]!.fill(batch, pages[page]!, rows, count, workMax.searchedBytes / fillers.length);
      if (filled < count) end = rows[filled]!;
      if (column.unfitCount === unfitCount) filledBits |= bit;
      else markKnown(batch, end, known, bit, pages[page]!.codes);
    }
    markKnown(batch, end, known, filledBits, noCodes);
    this.rowsAsStored += Math.min(end, batch.rowsAsStored);
    this.#plainBytes = 0;
    return end;
  }

  /** Fills one row's cells by the plain decoder. If the row cannot be cached, it returns the reason. */
  decodeRow(
    entry: EntryCursor,
    offset: number,
    all: readonly Column[],
    page: number,
    known: Int32Array,
  ): NoDocument | 'large' | undefined {
    const { columns } = this.#planFor(all, page, known[offset]!);
    this.#reader.parts = columns.reduce((parts, { path }) => parts | path.rowParts, 0);
    const document = documentIn(this.#reader, entry);
    const documentBytes = typeof document === 'string' ? 0 : document.end - document.start;
    this.#plainBytes += Math.max(entry.bytes, documentBytes);
    if (typeof document === 'string') return document;
    if (!document.isTyped) this.rowsAsStored += 1;
    if (documentBytes > rowBytesMax) return 'large';
    if (!isJson(document)) return 'not JSON';
    // If the record's value cannot be decoded, its fields are not cached. A query on these fields then reads the record
    // itself, and can report it in its result.
    const hidesFields = columns.some(({ path }) => isValueField(path)) && isUndecoded(this.#format, document, entry);
    for (const column of columns) {
      const { path, pages, bit } = column;
      const isUnknown = path.readsKey ? document.key?.fault !== undefined : hidesFields && isValueField(path);
      if (column.put(pages[page]!, offset, path.reach(document), isUnknown)) {
        known[offset]! |= bit;
      }
    }
    return undefined;
  }

  /** Drops the reference to the last row's buffer. Call it after each batch. */
  release(): void {
    this.#reader.release();
  }

  /** Clears the cache of plans. Call it when a column is dropped, because a new column may reuse its bit. */
  forgetColumns(): void {
    this.#plans.clear();
  }

  #planFor(all: readonly Column[], page: number, knownBits: number): Plan {
    let bits = 0;
    for (const { bit, pages } of all) if (pages.at(page) !== undefined) bits |= bit & ~knownBits;
    if (this.#plans.size === plansMax && !this.#plans.has(bits)) this.#plans.clear();
    return getOrAdd(this.#plans, bits, () => {
      const format = this.#format;
      const columns = all.filter(({ bit }) => (bits & bit) !== 0);
      const paths = columns.map(({ path }) => path);
      const plan = vectorPlanOf(paths, format);
      const decoder = plan && new VectorDecoder(plan, plan.hasRecords ? format.recordValues : format);
      return { columns, decoder, fillers: plan === undefined ? [] : fillersOf(columns, format) };
    });
  }
}

/** Puts the decoded rows that lack a column into `lackingRows`, and returns their number. */
function listLacking({ offsets, declined }: StoredBatch, end: number, known: Int32Array, bit: number): number {
  let count = 0;
  for (let row = 0; row < end; row += 1) {
    if (declined[row] === 0 && (known[offsets[row]!]! & bit) === 0) lackingRows[count++] = row;
  }
  return count;
}

/** Adds columns to the masks of the decoded rows, except where `cellCodes` says that the value did not fit. */
function markKnown(batch: StoredBatch, end: number, known: Int32Array, bits: number, cellCodes: Uint32Array): void {
  const { offsets, declined } = batch;
  for (let row = 0; row < end; row += 1) {
    const offset = offsets[row]!;
    if (declined[row] === 0 && cellCodes[offset] !== codes.unfit) known[offset]! |= bits;
  }
}
