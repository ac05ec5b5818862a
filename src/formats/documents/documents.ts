import { BitacoraError } from '../../runtime/errors.ts';
import type { Bytes, Format } from '../format.ts';
import { closeBrace, type Document, documentOf, isValid, openBrace, skipSpace } from '../json/bytes.ts';
import { rowParts } from '../records/record-row.ts';
import type { Projection } from './projection.ts';
import { RowKey } from './row-key.ts';

/**
 * Says why a stored value cannot be read as JSON. `lacking` means that its schema has not been fetched yet; call the
 * format's `prepare` to fetch it.
 */
export type NoDocument = 'not JSON' | 'lacking';

const noBytes = Buffer.alloc(0);

/** Turns a table's stored values into the JSON that queries read, and decodes them if the format requires it. */
export class DocumentReader {
  /**
   * A bit mask of `rowParts` that says which parts of a row the caller needs. The other parts may be left undecoded.
   */
  parts: number = rowParts.all;
  readonly #format: Format;
  readonly #document: Document;
  readonly #key: RowKey | undefined;

  constructor(format: Format) {
    this.#format = format;
    this.#document = { bytes: noBytes, start: 0, end: 0, isTyped: false, types: format.types, key: undefined };
    this.#key = RowKey.for(format);
  }

  /** Whether values may have to be decoded with a schema. If so, `read` needs each value's content type. */
  get decodes(): boolean {
    return this.#format.documents !== undefined;
  }

  /**
   * Returns a stored value as JSON for queries. The result is valid until the next call. For speed, its syntax is not
   * fully checked, so the caller must call `isJson` before it accepts the row as a match.
   */
  read(bytes: Buffer, start: number, end: number, contentType: string | undefined): Document | NoDocument {
    const { documents } = this.#format;
    if (documents !== undefined && !documents.isAsStored(start < end ? bytes[start]! : -1, contentType)) {
      const ready = documents.comparableAt?.(bytes, start, end, contentType, this.parts);
      if (ready !== undefined) return this.#withTypes(ready);
      const latin1 = bytes.toString('latin1', start, end);
      const json = documents.comparable(latin1, contentType);
      if (json !== undefined) return this.#withTypes(documentOf(json, true));
      return this.#format.lacksSchema?.(latin1, contentType) ? 'lacking' : 'not JSON';
    }
    const document = this.#document;
    document.bytes = bytes;
    document.start = skipSpace(bytes, start, end);
    document.end = end;
    document.key = undefined;
    const looksRight = document.start < end && bytes[document.start] === openBrace && bytes[end - 1] === closeBrace;
    return looksRight || isValid(document) ? document : 'not JSON';
  }

  /** Gives a result of `read` the key in `bytes[start, end)`. The key is valid until the next call. */
  withKeyAt(document: Document | NoDocument, bytes: Buffer, start: number, end: number): Document | NoDocument {
    if (typeof document === 'object') document.key = this.#key?.moveTo(bytes, start, end);
    return document;
  }

  /** Gives a document the key of its row, which stays valid. A text has one character for each byte. */
  withKey<Read extends Document | NoDocument>(document: Read, key: Buffer | string): Read {
    if (typeof document === 'object') {
      document.key = RowKey.for(this.#format)?.moveTo(typeof key === 'string' ? Buffer.from(key, 'latin1') : key);
    }
    return document;
  }

  /** Returns a stored value as `of` does, together with its key. */
  ofRow(key: Buffer | string, value: Bytes): Document | NoDocument {
    return this.withKey(this.of(value), key);
  }

  /**
   * Checks, without decoding, that `read` would still give valid JSON for a value that it accepted earlier. Returns
   * false if that is uncertain, because the value needs a schema that could be missing now.
   */
  staysDocument(bytes: Buffer, start: number, end: number, contentType: string | undefined): boolean {
    const { documents, lacksSchema } = this.#format;
    if (documents === undefined || documents.isAsStored(start < end ? bytes[start]! : -1, contentType)) {
      return isValid({ bytes, start: skipSpace(bytes, start, end), end, isTyped: false });
    }
    return lacksSchema === undefined;
  }

  /**
   * Returns a stored value as the JSON that queries read, or the reason why that is impossible. The JSON's syntax is
   * fully checked, and the result stays valid after later calls.
   */
  of(value: Bytes): Document | NoDocument {
    const { latin1, contentType } = value;
    const isWhole = this.parts === rowParts.all && isDecoded(this.#format, value);
    const json = isWhole ? this.#format.documents!.comparable(latin1, contentType) : undefined;
    if (json !== undefined) return this.#withTypes(documentOf(json, true));
    const bytes = Buffer.from(latin1, 'latin1');
    const document = this.read(bytes, 0, bytes.length, contentType);
    if (typeof document === 'string') return document;
    const { start, end, isTyped, types } = document;
    return isJson(document) ? { bytes: document.bytes, start, end, isTyped, types } : 'not JSON';
  }

  #withTypes(document: Document): Document {
    document.types = this.#document.types;
    return document;
  }

  /** Drops the reference to the last buffer, which may be a large part of a store. */
  release(): void {
    this.#document.bytes = noBytes;
    this.#key?.moveTo();
  }
}

export function isJson(document: Document): boolean {
  return document.isTyped || isValid(document);
}

/** The JSON that a client gets for a value that has matched. */
export function shownJson(format: Format, value: Bytes, fields: Projection | undefined): string {
  const { latin1, contentType } = value;
  const isTyped = isDecoded(format, value);
  const json = isTyped ? (format.documents!.shown(latin1, contentType) ?? 'null') : utf8Of(latin1);
  return fields === undefined ? json : fields.of(json, isTyped);
}

export function isDecoded({ documents }: Format, { latin1, contentType }: Bytes): boolean {
  return !(documents?.isAsStored(latin1.charCodeAt(0), contentType) ?? true);
}

export function utf8Of(latin1: string): string {
  // A character beyond ASCII takes two bytes in UTF-8, so comparing lengths detects one much faster than a pattern
  // does.
  return Buffer.byteLength(latin1) > latin1.length ? Buffer.from(latin1, 'latin1').toString('utf8') : latin1;
}

/** Waits until the schema of a row's key has been fetched, and rejects as `awaitSchema` does. */
export async function awaitKeySchema({ rowKeys }: Format, key: Buffer | string): Promise<void> {
  if (rowKeys !== undefined) {
    await awaitSchema(rowKeys.value, { latin1: key.toString('latin1'), contentType: undefined });
  }
}

/** Waits for the schema of the value if that is missing, and otherwise for that of the key. Read the row again then. */
export function awaitRowSchemas(format: Format, key: Buffer | string, value: Bytes): Promise<void> {
  const lacksValue = format.rowKeys === undefined || format.lacksSchema?.(value.latin1, value.contentType);
  return lacksValue ? awaitSchema(format, value) : awaitKeySchema(format, key);
}

/**
 * Waits until the format has fetched a value's schema. Call it when `DocumentReader` has returned `lacking` for the
 * value. Rejects with `schema_unavailable` if the schema is still missing.
 */
export async function awaitSchema(format: Format, { latin1, contentType }: Bytes): Promise<void> {
  await format.prepare?.(latin1, contentType);
  if (format.lacksSchema?.(latin1, contentType)) {
    throw new BitacoraError(
      'schema_unavailable',
      format.newestProblem?.(latin1, contentType) ??
        'The registry has not returned the schema of a value that may match.',
    );
  }
}
