import { DocumentReader, isJson, type NoDocument } from '../../formats/documents/documents.ts';
import { RowFields } from '../../formats/fields/row-fields.ts';
import { scratch } from '../../formats/fields/scratch.ts';
import type { Format } from '../../formats/format.ts';
import { isUndecoded, isValueField } from '../../query/undecoded.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { documentIn } from '../row-bytes.ts';
import { type Column, pageBits, pageRows } from './column.ts';

/** The fields of a row with more bytes than this are not cached in columns. */
export const rowBytesMax = 256 * 1024;
/** A field reader is about this many times faster than decoding the whole row. */
const readerSpeed = 8;
/**
 * The most `Plan` objects that the decoder caches. It needs one for each combination of columns that it has to fill for
 * a row.
 */
const plansMax = 8;

/**
 * Says how to decode just the fields of `columns` from a row. It is used for rows whose values are not yet cached in
 * those columns.
 */
interface Plan {
  readonly bits: number;
  readonly columns: readonly Column[];
  readonly fields: RowFields;
}

/**
 * Decodes rows, and stores their field values in columns. It reads only the needed fields if it can, and otherwise
 * decodes the whole row. See docs/adr/0049-field-readers.md.
 */
export class CellDecoder {
  /**
   * An estimate of the time spent decoding since `begin` was called. One unit is the time that the plain decoder takes
   * for one byte.
   */
  work = 0;
  /** Counts the decoded rows that were stored as JSON. */
  rowsAsStored = 0;
  readonly #format: Format;
  readonly #reader: DocumentReader;
  /**
   * Caches the decoding plan for each set of columns. The map's key is the set as a bit mask, with one bit per column.
   */
  readonly #plans = new Map<number, Plan>();
  #plan: Plan | undefined;
  /**
   * A bit mask of the columns that can store the rows now being decoded. A column allocates its storage on demand, in
   * pages of consecutive row ids, so it may lack the page for these rows. The mask is undefined from `begin` until the
   * first row is decoded.
   */
  #pageBits: number | undefined;
  #contentType = '';

  constructor(format: Format) {
    this.#format = format;
    this.#reader = new DocumentReader(format);
  }

  /**
   * Starts decoding a series of rows, whose ids must all be in one page (a range of `pageRows` ids). It resets `work`,
   * the estimate of decoding time by which the caller decides when to pause.
   */
  begin(): void {
    this.work = 0;
    this.#pageBits = undefined;
  }

  /**
   * Decodes a row, and caches its field values in the columns `all`. It skips columns that have not allocated the page
   * (range of row ids) for this row. All calls between `begin` and `end` must be for the same page.
   *
   * `known` is a bit mask of the columns that already have the row's value. Returns that mask with the newly filled
   * columns added. If the row cannot be cached, returns the reason instead, such as `'large'` if its JSON exceeds
   * `rowBytesMax`.
   */
  decode(entry: EntryCursor, id: number, all: readonly Column[], known: number): number | NoDocument | 'large' {
    const page = id >>> pageBits;
    const offset = id & (pageRows - 1);
    this.#pageBits ??= bitsWithPage(all, page);
    const lacking = this.#pageBits & ~known;
    const { columns, fields } = this.#plan?.bits === lacking ? this.#plan : this.#planFor(lacking, all);
    const isRead = fields.read(entry.chunk.bytes, entry.valueStart, entry.valueEnd, this.#contentTypeOf(entry));
    if (!fields.isTyped) this.rowsAsStored += 1;
    if (!isRead) return this.#decodePlainly(entry, columns, page, offset, known);
    let bits = known;
    for (let i = 0; i < columns.length; i += 1) {
      const column = columns[i]!;
      const cells = column.pages[page]!;
      if (
        column.putNumber(cells, offset, fields.numberOf(i), fields.isTyped) ||
        column.put(cells, offset, fields.reach(i))
      ) {
        bits |= column.bit;
      }
    }
    this.work += ((entry.bytes + scratch.end) / readerSpeed + scratch.plainBytes + 2 * columns.length) | 0;
    return bits;
  }

  /** Call this after decoding a series of rows. It releases the references to their buffers. */
  end(): void {
    if (this.#pageBits === undefined) return;
    this.#reader.release();
    for (const { fields } of this.#plans.values()) fields.release();
  }

  /**
   * Clears the cache of decoding plans. Call it when a column is dropped: the plans are cached under bit masks of
   * columns, and a new column may reuse the dropped column's bit.
   */
  forgetColumns(): void {
    this.#plans.clear();
    this.#plan = undefined;
  }

  #planFor(bits: number, all: readonly Column[]): Plan {
    if (this.#plans.size === plansMax && !this.#plans.has(bits)) this.#plans.clear();
    this.#plan = getOrAdd(this.#plans, bits, () => {
      const columns = all.filter(({ bit }) => (bits & bit) !== 0);
      const paths = columns.map(({ path }) => path);
      // Building a field reader for these columns means analyzing the schema. Count that as decoding time, so that the
      // scan pauses soon enough.
      this.work += 1_024;
      return { bits, columns, fields: new RowFields(this.#format, paths) };
    });
    return this.#plan;
  }

  /**
   * Returns the row's content type. If its bytes equal those of the previous row's content type, as they mostly do, it
   * returns the cached string instead of allocating a new one.
   */
  #contentTypeOf({ chunk: { bytes }, contentTypeStart: start, contentTypeEnd: end }: EntryCursor): string | undefined {
    if (start < 0 || !this.#reader.decodes) return undefined;
    const last = this.#contentType;
    let at = start;
    if (last.length === end - start) while (at < end && bytes[at] === last.charCodeAt(at - start)) at += 1;
    if (at < end || start === end) this.#contentType = bytes.toString('latin1', start, end);
    return this.#contentType;
  }

  #decodePlainly(
    entry: EntryCursor,
    columns: readonly Column[],
    page: number,
    offset: number,
    known: number,
  ): number | NoDocument | 'large' {
    this.#reader.parts = columns.reduce((parts, { path }) => parts | path.rowParts, 0);
    const document = documentIn(this.#reader, entry);
    const documentBytes = typeof document === 'string' ? 0 : document.end - document.start;
    this.work += Math.max(entry.bytes, documentBytes);
    if (typeof document === 'string') return document;
    if (documentBytes > rowBytesMax) return 'large';
    if (!isJson(document)) return 'not JSON';
    // If the record's value cannot be decoded, its fields are not cached. A query on these fields then reads the record
    // itself, and can report it in its result.
    const hidesFields = columns.some(({ path }) => isValueField(path)) && isUndecoded(this.#format, document, entry);
    let bits = known;
    for (const column of columns) {
      const { path, pages, bit } = column;
      if (column.put(pages[page]!, offset, path.reach(document), hidesFields && isValueField(path))) bits |= bit;
    }
    return bits;
  }
}

function bitsWithPage(columns: readonly Column[], page: number): number {
  return columns.reduce((bits, { bit, pages }) => (pages.at(page) === undefined ? bits : bits | bit), 0);
}
