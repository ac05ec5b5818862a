import type { WordBytes } from '../../formats/documents/sought.ts';
import { headerMembers } from '../../formats/records/record-headers.ts';
import { headBytes, rowKeyBytes, writeHead, writeRowKey } from '../../formats/records/record-row.ts';
import { excessiveHeaders, type RecordHeaders, type RecordSlices } from '../../kafka/log.ts';
import { copyBytes } from '../../runtime/copy-bytes.ts';
import { contentTypeOf } from '../protocol/records.ts';
import type { PlacedRow } from '../row-bytes.ts';

const noBytes = Buffer.alloc(0);

/** Assembles the row of one record at a time, in the layout of formats/records/record-row.ts. */
export class RecordRow implements PlacedRow {
  /** The row begins at the first byte, and its key is the beginning of its value. Its content type follows it. */
  chunk: WordBytes;
  readonly keyStart = 0;
  readonly keyEnd = rowKeyBytes;
  readonly valueStart = 0;
  valueEnd = 0;
  contentTypeStart = -1;
  contentTypeEnd = -1;
  contentType: string | undefined;
  headers: RecordHeaders | undefined;
  /** A reusable buffer in which rows are assembled, unless they are too large for it. */
  readonly #scratch = withView(Buffer.allocUnsafeSlow(64 * 1024));
  #batch: WordBytes | undefined;
  #headersJson: Buffer = noBytes;

  constructor() {
    this.chunk = this.#scratch;
  }

  /** Makes this the row of a record. The row leaves out the headers for which `hidesHeader` returns true. */
  load(slices: RecordSlices, i: number, hidesHeader?: (name: string) => boolean): void {
    const { keyLengths, valueLengths } = slices;
    const { view } = this.#batchOf(slices);
    const headers = slices.headers?.get(i);
    // The headers are converted only when they change. Records with the same headers share one object, so comparing
    // identities is enough.
    if (headers !== this.headers) {
      this.headers = headers;
      this.#headersJson = headers === undefined ? noBytes : Buffer.from(headersJson(headers, hidesHeader));
      this.contentType = headers && contentTypeOf(headers);
    }
    const { contentType } = this;
    const json = this.#headersJson;
    const keyLength = Math.max(0, keyLengths[i]!);
    const valueLength = Math.max(0, valueLengths[i]!);
    const end = headBytes + keyLength + json.length + valueLength;
    const size = end + (contentType?.length ?? 0);
    this.chunk = size <= this.#scratch.bytes.length ? this.#scratch : withView(Buffer.allocUnsafe(size));
    this.valueEnd = end;
    this.contentTypeStart = contentType === undefined ? -1 : end;
    this.contentTypeEnd = size;
    const row = this.chunk.bytes;
    writeRowKey(row, slices.partition, slices.offsets[i]!);
    writeHead(row, slices.timestampsMs[i]!, keyLengths[i]!, json.length, valueLengths[i]! < 0);
    copyBytes(this.chunk, headBytes, view, slices.keyStarts[i]!, keyLength);
    if (json.length > 0) row.set(json, headBytes + keyLength);
    copyBytes(this.chunk, end - valueLength, view, slices.valueStarts[i]!, valueLength);
    if (contentType !== undefined) row.write(contentType, end, 'latin1');
  }

  /** Returns the buffer of the records, with a view that reads it in words. */
  #batchOf({ buffer }: RecordSlices): WordBytes {
    if (this.#batch?.bytes !== buffer) this.#batch = withView(buffer);
    return this.#batch;
  }

  /** Drops the references to the last record's batch, and to the buffer of a large row. */
  release(): void {
    this.chunk = this.#scratch;
    this.#batch = undefined;
    this.headers = undefined;
    this.contentType = undefined;
    this.#headersJson = noBytes;
  }
}

function withView(bytes: Buffer): WordBytes {
  return { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length) };
}

/** The headers as a row stores them. */
export function headersJson(headers: RecordHeaders, hides?: (name: string) => boolean): string {
  if (headers === excessiveHeaders) return 'null';
  const all = headers.list ?? headers;
  return headerMembers(hides === undefined ? all : [...all].filter(([name]) => !hides(name)));
}
