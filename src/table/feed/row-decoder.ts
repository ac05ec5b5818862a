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
 * Says what a decoded row has as its value:
 *
 * - `stored`: the stored bytes, which should be JSON but have not been checked.
 * - `typed`: the decoded value, as the JSON that queries compare (see `Documents.comparable`).
 * - `partial`: JSON with only `$record`, which has the metadata and the raw value. This occurs in a table of records,
 *   if the value cannot be decoded.
 * - `text`, `bytes`: the raw value of a table with the format `string` or `bytes`, if it is not a JSON object. With
 *   the format `auto`, plain text that is not JSON has the form `text` too.
 * - `undecoded`: nothing, because the value cannot be decoded.
 */
export type RowForm = 'stored' | 'typed' | 'partial' | 'text' | 'bytes' | 'undecoded';

/** A row whose stored value is `chunk.bytes[valueStart, valueEnd)`. */
export type StoredRow = Pick<
  EntryCursor,
  'keyText' | 'valueStart' | 'valueEnd' | 'partition' | 'offset' | 'timestampMs' | 'droppableAtMs'
> & { readonly chunk: { readonly bytes: Buffer } };

/** A key or value that cannot be decoded until its schema has been fetched, together with its format. */
export type Lacking = readonly [format: Format, bytes: Bytes];

/** A row as a view shows it. It points into the store or a shared buffer, so use it before you read another row. */
export interface DecodedRow {
  readonly row: StoredRow;
  readonly contentType: string | undefined;
  readonly key: string;
  readonly form: RowForm;
  readonly document: Document | undefined;
}

const keyOpening = '"key":"';

/** Applies a table's format and a view to the whole rows that SQL reads. */
export class RowDecoder {
  readonly #format: TableFormat;
  readonly #reader: DocumentReader;
  readonly #fields: RowFields | undefined;
  readonly #view: View;
  readonly #needsRecord: boolean;

  /** Without `needsRecord`, a row of a table of records has the member `$record` only if it has no fields. */
  constructor(format: TableFormat, view = View.all, needsRecord = true) {
    this.#needsRecord = needsRecord;
    this.#view = view;
    this.#format = format;
    this.#reader = new DocumentReader(format.value);
    this.#fields = format.value.documents && new RowFields(format.value);
  }

  /**
   * Returns false if a named view hides the row. If the schema of the row's key or value has not been fetched, it
   * returns that key or value with its format. The caller must then fetch the schema, and call again.
   */
  decode(row: StoredRow, contentType: string | undefined): DecodedRow | Lacking | false {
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
    const key = this.#format.hasRecords ? `${row.partition}:${row.offset}` : shownKey(this.#format, keyText);
    return { row, contentType, key, form, document };
  }

  /** Returns the fields that the row's schema declares and the view shows. */
  schemaOf({ row, contentType, form }: DecodedRow): DeclaredFields | undefined {
    if (form !== 'typed') return undefined;
    const schema = this.#format.value.fieldsOf?.(row.chunk.bytes.subarray(row.valueStart, row.valueEnd), contentType);
    return schema && this.#view.declared(schema);
  }

  /** Call this after the last row, so that the field readers keep no part of the store alive. */
  release(): void {
    this.#fields?.release();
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
