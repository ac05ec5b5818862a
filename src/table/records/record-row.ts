import type { WordBytes } from '../../formats/documents/sought.ts';
import { headerMembers } from '../../formats/records/record-headers.ts';
import { headBytes, rowKeyBytes, writeHead, writeRowKey } from '../../formats/records/record-row.ts';
import { excessiveHeaders, type RecordHeaders, type RecordSlices } from '../../kafka/log.ts';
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
  readonly #scratch = chunkOf(64 * 1024);
  #headersJson: Buffer = noBytes;

  constructor() {
    this.chunk = this.#scratch;
  }

  /** Makes this the row of a record. The row leaves out the headers for which `hidesHeader` returns true. */
  load(slices: RecordSlices, i: number, hidesHeader?: (name: string) => boolean): void {
    const { buffer, keyLengths, valueLengths } = slices;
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
    this.chunk = size <= this.#scratch.bytes.length ? this.#scratch : chunkOf(size);
    this.valueEnd = end;
    this.contentTypeStart = contentType === undefined ? -1 : end;
    this.contentTypeEnd = size;
    const row = this.chunk.bytes;
    writeRowKey(row, slices.partition, slices.offsets[i]!);
    writeHead(row, slices.timestampsMs[i]!, keyLengths[i]!, json.length, valueLengths[i]! < 0);
    copy(buffer, slices.keyStarts[i]!, keyLength, row, headBytes);
    copy(json, 0, json.length, row, headBytes + keyLength);
    copy(buffer, slices.valueStarts[i]!, valueLength, row, end - valueLength);
    if (contentType !== undefined) row.write(contentType, end, 'latin1');
  }

  /** Drops the references to the last record's batch, and to the buffer of a large row. */
  release(): void {
    this.chunk = this.#scratch;
    this.headers = undefined;
    this.contentType = undefined;
    this.#headersJson = noBytes;
  }
}

function chunkOf(size: number): WordBytes {
  const bytes = Buffer.allocUnsafeSlow(size);
  return { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, size) };
}

/** Copies short ranges in a loop, because one call of `Buffer.copy` costs as much as looping over a few dozen bytes. */
function copy(from: Buffer, start: number, length: number, to: Buffer, at: number): void {
  if (length > 48) from.copy(to, at, start, start + length);
  else for (let i = 0; i < length; i += 1) to[at + i] = from[start + i]!;
}

/** The headers as a row stores them. */
export function headersJson(headers: RecordHeaders, hides?: (name: string) => boolean): string {
  if (headers === excessiveHeaders) return 'null';
  const all = headers.list ?? headers;
  return headerMembers(hides === undefined ? all : [...all].filter(([name]) => !hides(name)));
}
