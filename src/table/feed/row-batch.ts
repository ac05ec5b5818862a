import { isUtf8 } from 'node:buffer';
import { plainText } from '../../formats/codec.ts';
import type { DeclaredFields } from '../../formats/declared.ts';
import { DocumentReader, isJson, type NoDocument } from '../../formats/documents/documents.ts';
import { ShownRow } from '../../formats/documents/shown-row.ts';
import { RowFields } from '../../formats/fields/row-fields.ts';
import { type Bytes, type Format, plain, type TableFormat } from '../../formats/format.ts';
import { type Document, documentOf, openBrace } from '../../formats/json/bytes.ts';
import { rowParts } from '../../formats/records/record-row.ts';
import { cutDocument } from '../../query/named-view.ts';
import { isUndecoded } from '../../query/undecoded.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { View } from '../view.ts';

/**
 * Says what a batch holds as a row's value:
 *
 * - `stored`: the stored bytes, which should be JSON but have not been checked.
 * - `typed`: the decoded value, as the JSON that queries compare (see `Documents.comparable`).
 * - `partial`: JSON with only `$record`, which has the metadata and the raw value. This occurs in a table of records,
 *   if the value cannot be decoded.
 * - `text`, `bytes`: the raw value of a table with the format `string` or `bytes`, if it is not a JSON object. With
 *   the format `auto`, plain text that is not JSON has the form `text` too.
 * - `undecoded`: nothing, because the value cannot be decoded.
 */
type RowForm = 'stored' | 'typed' | 'partial' | 'text' | 'bytes' | 'undecoded';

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

/** A row whose stored value is `chunk.bytes[valueStart, valueEnd)`. */
export type StoredRow = Pick<
  EntryCursor,
  'keyText' | 'valueStart' | 'valueEnd' | 'partition' | 'offset' | 'timestampMs' | 'droppableAtMs'
> & { readonly chunk: { readonly bytes: Buffer } };

/** A key or value that cannot be decoded until its schema has been fetched, together with its format. */
export type Lacking = readonly [format: Format, bytes: Bytes];

const noBytes = Buffer.alloc(0);
const keyOpening = '"key":"';

/** Decodes rows into a batch. */
export class BatchWriter {
  readonly #format: TableFormat;
  readonly #reader: DocumentReader;
  readonly #fields: RowFields | undefined;
  readonly #view: View;
  readonly #needsRecord: boolean;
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

  /** Without `needsRecord`, a row of a table of records has the member `$record` only if it has no fields. */
  constructor(format: TableFormat, view = View.all, needsRecord = true) {
    this.#needsRecord = needsRecord;
    this.#view = view;
    this.#format = format;
    this.#reader = new DocumentReader(format.value);
    this.#fields = format.value.documents && new RowFields(format.value);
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
    this.#fields?.release();
    return { ids, forms, schemas, partitions, offsets, timestampsMs, expiriesMs, keyEnds, valueEnds, bytes };
  }

  /**
   * Adds the row to the batch and returns true. Returns false if a named view hides the row. If the schema of the row's
   * key or value has not been fetched, it returns that key or value with its format. The caller must then fetch the
   * schema, and call again.
   */
  add(id: number, row: StoredRow, contentType: string | undefined): Lacking | boolean {
    const { key: keys, value: values, names } = this.#format;
    const { keyText, valueStart: start, valueEnd: end } = row;
    const { bytes } = row.chunk;
    if (keys.lacksSchema?.(keyText)) return [keys, { latin1: keyText, contentType: undefined }];
    const copy = (): Bytes => ({ latin1: bytes.toString('latin1', start, end), contentType });
    const read = this.#fields?.decoded(bytes, start, end, contentType) ?? this.#read(bytes, start, end, contentType);
    if (read === 'lacking') return [values, copy()];
    let document: Document | undefined = read === 'not JSON' ? undefined : read;
    const { filter, shownFields, hidesFields } = this.#view;
    if (filter !== undefined) {
      this.#reader.withKey(read, keyText);
      const shown = filter.needsShownRow ? ShownRow.of(this.#format, keyText, copy()) : undefined;
      if (document === undefined || !filter.matches(document, shown) || !isJson(document)) return false;
    }
    if (shownFields !== undefined) document &&= cutDocument(document, shownFields);
    let form: RowForm = document === undefined ? 'undecoded' : document.isTyped ? 'typed' : 'stored';
    if (!hidesFields && document?.isTyped && isUndecoded(values, document, { copy })) form = 'partial';
    const isRaw =
      !hidesFields && values.documents === undefined && (names.value === 'string' || names.value === 'bytes');
    if (isRaw && !(document && bytes[document.start] === openBrace && isJson(document))) {
      const value = bytes.subarray(start, end);
      form = names.value === 'bytes' ? 'bytes' : isUtf8(value) ? 'text' : 'undecoded';
      document = form === 'undecoded' ? undefined : { ...documentOf(value), start: 0 };
    }
    const mayBeText = form === 'undecoded' && names.value === 'auto';
    if (mayBeText && isPlainText(values, bytes.subarray(start, end), contentType)) {
      form = 'text';
      document = { bytes, start, end, isTyped: false };
    }
    const lists = this.#lists;
    lists.ids.push(id);
    lists.forms.push(form);
    const schema = form === 'typed' ? values.fieldsOf?.(bytes.subarray(start, end), contentType) : undefined;
    lists.schemas.push(schema && this.#view.declared(schema));
    lists.partitions.push(row.partition);
    lists.offsets.push(row.offset);
    lists.timestampsMs.push(row.timestampMs);
    lists.expiriesMs.push(row.droppableAtMs);
    const key = this.#format.hasRecords ? `${row.partition}:${row.offset}` : shownKey(this.#format, keyText);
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
    return true;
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

  #read(bytes: Buffer, start: number, end: number, contentType: string | undefined): Document | NoDocument {
    const reader = this.#reader;
    if (!this.#needsRecord) {
      reader.parts = rowParts.fields;
      const fields = reader.read(bytes, start, end, contentType);
      reader.parts = rowParts.all;
      if (typeof fields === 'string' || fields.end - fields.start > '{}'.length) return fields;
    }
    return reader.read(bytes, start, end, contentType);
  }
}

/**
 * Whether a value of the format `auto` that is not JSON is plain text. Damaged JSON objects and binary values are not,
 * because they may have fields that the client should be told are missing. Avro and Protobuf can be valid UTF-8, but
 * then nearly always have a byte below the tab.
 */
function isPlainText({ documents }: Format, value: Buffer, contentType: string | undefined): boolean {
  if (documents?.isAsStored(value[0] ?? -1, contentType) === false) return false;
  return isUtf8(value) && !/^\s*\{|[^\t-\uffff]/.test(value.toString());
}

/**
 * Returns the key as reads show it. A key with a character that SQL's texts cannot hold is returned in base64, like
 * other binary keys.
 */
export function shownKey({ key: format, names, hasRecords }: TableFormat, latin1: string): string {
  const isText = format === plain.key || (names.key === 'string' && !hasRecords);
  if (isText && plainText.test(latin1)) return latin1;
  const members = format.members(latin1);
  const isPlain = members.indexOf('"', keyOpening.length) === members.length - 1 && !members.includes('\\');
  if (isPlain) return members.slice(keyOpening.length, -1);
  const { key } = JSON.parse(`{${members}}`) as { key: string };
  return /[\0\p{Surrogate}]/u.test(key) ? Buffer.from(latin1, 'latin1').toString('base64') : key;
}
