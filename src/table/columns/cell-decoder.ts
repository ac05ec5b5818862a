import { RowFields } from '../../formats/fields/row-fields.ts';
import { scratch } from '../../formats/fields/scratch.ts';
import type { Format } from '../../formats/format.ts';
import { DocumentReader, isJson, type NoDocument } from '../../formats/query/documents.ts';
import { isUndecoded, isValueField } from '../../formats/records/undecoded.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { documentIn } from '../index/field-indexes.ts';
import { type Column, pageBits, pageRows } from './column.ts';

/** A larger row gets no cells. */
export const rowBytesMax = 256 * 1024;
/** A field reader reads this many bytes while a plain decoder reads one. */
const readerSpeed = 8;
/** Each set of columns that a row lacks has a plan, and this many are kept. */
const plansMax = 8;

/** How to decode the rows that lack these columns. */
interface Plan {
  readonly bits: number;
  readonly columns: readonly Column[];
  readonly fields: RowFields;
}

/** Makes the cells of rows, with a field reader where that takes the row. See docs/adr/0049-field-readers.md. */
export class CellDecoder {
  /** The work since `begin`, in bytes of a plain decoder. */
  work = 0;
  /** How many of the rows that it has decoded were stored as JSON. */
  rowsAsStored = 0;
  readonly #format: Format;
  readonly #reader: DocumentReader;
  /** The plans by their bits. */
  readonly #plans = new Map<number, Plan>();
  #plan: Plan | undefined;
  /** The bits of the columns that have the current page. It is undefined until the block decodes a row. */
  #pageBits: number | undefined;
  #contentType = '';

  constructor(format: Format) {
    this.#format = format;
    this.#reader = new DocumentReader(format);
  }

  /** Begins a block. */
  begin(): void {
    this.work = 0;
    this.#pageBits = undefined;
  }

  /**
   * Puts the row into those of `all` that have its page and are not among the bits `known`. Returns the bits of all columns that have its
   * cell then, or why it has no cells. All rows of a block must be of one page.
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
      )
        bits |= column.bit;
    }
    this.work += ((entry.bytes + scratch.end) / readerSpeed + scratch.plainBytes + 2 * columns.length) | 0;
    return bits;
  }

  /** Ends a block, and lets go of its bytes. */
  end(): void {
    if (this.#pageBits === undefined) return;
    this.#reader.release();
    for (const { fields } of this.#plans.values()) fields.release();
  }

  /** A column was dropped, and another may get its bit. */
  forgetColumns(): void {
    this.#plans.clear();
    this.#plan = undefined;
  }

  #planFor(bits: number, all: readonly Column[]): Plan {
    if (this.#plans.size === plansMax && !this.#plans.has(bits)) this.#plans.clear();
    this.#plan = getOrAdd(this.#plans, bits, () => {
      const columns = all.filter(({ bit }) => (bits & bit) !== 0);
      const paths = columns.map(({ path }) => path);
      // The reader has to study the schema anew.
      this.work += 1_024;
      return { bits, columns, fields: new RowFields(this.#format, paths) };
    });
    return this.#plan;
  }

  /** Neighbors mostly have the same content type, and then share one string. */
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
    // A query on the value's fields has to examine such a record, so that its result tells of it.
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
