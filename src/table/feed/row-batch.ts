import type { DeclaredFields } from '../../formats/declared.ts';
import { isJson } from '../../formats/documents/documents.ts';
import type { DecodedRow, Lacking, RowDecoder, RowForm, StoredRow } from './row-decoder.ts';

/** A batch of rows as plain data, in parallel lists. Each list has one item for each row. */
export interface RowBatch {
  readonly ids: number[];
  readonly forms: RowForm[];
  readonly schemas: (DeclaredFields | undefined)[];
  readonly partitions: number[];
  readonly offsets: number[];
  readonly timestampsMs: number[];
  /** The time at which each row expires, or infinity if it never does. */
  readonly expiriesMs: number[];
  /**
   * The offsets in `bytes` at which each row's key text ends. The row's value follows, up to its item in `valueEnds`,
   * where the next row begins.
   */
  readonly keyEnds: number[];
  readonly valueEnds: number[];
  readonly bytes: Uint8Array;
}

export interface RowWriter {
  /** The size of the keys and values that have been added. */
  readonly byteLength: number;
  /** Adds the row and returns true, or returns the reason why `RowDecoder.decode` gives no row. */
  add(id: number, row: StoredRow, contentType: string | undefined): Lacking | boolean;
}

const noBytes = Buffer.alloc(0);

/** Decodes rows into a batch. */
export class BatchWriter implements RowWriter {
  readonly #decoder: RowDecoder;
  readonly #lists: Omit<RowBatch, 'bytes'> = {
    ids: [],
    forms: [],
    schemas: [],
    partitions: [],
    offsets: [],
    timestampsMs: [],
    expiriesMs: [],
    keyEnds: [],
    valueEnds: [],
  };
  #bytes = noBytes;
  #end = 0;

  constructor(decoder: RowDecoder) {
    this.#decoder = decoder;
  }

  get byteLength(): number {
    return this.#end;
  }

  get rowCount(): number {
    return this.#lists.ids.length;
  }

  /** Whether the reader can read the last row. For a row that is stored as JSON, this checks its syntax. */
  get isLastReadable(): boolean {
    const { forms, keyEnds } = this.#lists;
    if (forms.at(-1) !== 'stored') return forms.at(-1) !== 'undecoded';
    return isJson({ bytes: this.#bytes, start: keyEnds.at(-1)!, end: this.#end, isTyped: false, types: undefined });
  }

  get batch(): RowBatch {
    const { ids, forms, schemas, partitions, offsets, timestampsMs, expiriesMs, keyEnds, valueEnds } = this.#lists;
    const bytes = this.#bytes.subarray(0, this.#end);
    this.#decoder.release();
    return { ids, forms, schemas, partitions, offsets, timestampsMs, expiriesMs, keyEnds, valueEnds, bytes };
  }

  add(id: number, row: StoredRow, contentType: string | undefined): Lacking | boolean {
    const decoded = this.#decoder.decode(row, contentType);
    if (decoded === false || !('form' in decoded)) return decoded;
    this.addDecoded(id, decoded);
    return true;
  }

  addDecoded(id: number, decoded: DecodedRow): void {
    const { row, key, form, document } = decoded;
    const lists = this.#lists;
    lists.ids.push(id);
    lists.forms.push(form);
    lists.schemas.push(this.#decoder.schemaOf(decoded));
    lists.partitions.push(row.partition);
    lists.offsets.push(row.offset);
    lists.timestampsMs.push(row.timestampMs);
    lists.expiriesMs.push(row.droppableAtMs);
    const needed = this.#end + 3 * key.length + (document === undefined ? 0 : document.end - document.start);
    if (needed > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(needed, 4 * this.#bytes.length));
      this.#bytes.copy(larger, 0, 0, this.#end);
      this.#bytes = larger;
    }
    this.#end += this.#bytes.write(key, this.#end);
    lists.keyEnds.push(this.#end);
    this.#end += document?.bytes.copy(this.#bytes, this.#end, document.start, document.end) ?? 0;
    lists.valueEnds.push(this.#end);
  }

  /** Adds a row without a key or a value, which only takes a place in the order. */
  addBlank(id: number): void {
    const { ids, forms, schemas, partitions, offsets, timestampsMs, expiriesMs, keyEnds, valueEnds } = this.#lists;
    ids.push(id);
    forms.push('undecoded');
    schemas.push(undefined);
    for (const list of [partitions, offsets, timestampsMs, expiriesMs]) list.push(0);
    for (const list of [keyEnds, valueEnds]) list.push(this.#end);
  }
}
