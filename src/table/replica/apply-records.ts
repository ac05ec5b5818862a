import { headerMembers } from '../../formats/records/record-headers.ts';
import { headBytes, rowKeyBytes, writeHead, writeRowKey } from '../../formats/records/record-row.ts';
import { excessiveHeaders, type RecordHeaders, type RecordSlices } from '../../kafka/log.ts';
import { contentTypeOf } from '../protocol/records.ts';
import { type ApplyContext, emptyRecord } from './apply.ts';

const noHeaders = Buffer.alloc(0);
/** A reusable buffer in which rows are assembled, unless they are too large for it. */
const scratch = Buffer.allocUnsafeSlow(64 * 1024);

/**
 * Applies records to a table of records. Each record becomes its own row, even a tombstone or a record without a key.
 */
export function applyAsRows({ store, counters, changes }: ApplyContext, slices: RecordSlices, nowMs: number): void {
  const { partition, count, buffer, offsets, timestampsMs, keyStarts, keyLengths, valueStarts, valueLengths } = slices;
  const record = emptyRecord(scratch, partition);
  record.keyEnd = rowKeyBytes;
  let lastHeaders: RecordHeaders | undefined;
  let json: Buffer = noHeaders;
  for (let i = 0; i < count; i += 1) {
    const headers = slices.headers?.get(i);
    // The headers are converted only when they change. Records with the same headers share one object, so comparing
    // identities is enough.
    if (headers !== lastHeaders) {
      lastHeaders = headers;
      json = headers === undefined ? noHeaders : Buffer.from(headersJson(headers));
      record.contentType = headers && contentTypeOf(headers);
      record.hasHeaders = headers !== undefined;
    }
    const keyLength = Math.max(0, keyLengths[i]!);
    const valueLength = Math.max(0, valueLengths[i]!);
    record.valueEnd = headBytes + keyLength + json.length + valueLength;
    const row = record.valueEnd <= scratch.length ? scratch : Buffer.allocUnsafe(record.valueEnd);
    record.buffer = row;
    record.offset = offsets[i]!;
    record.timestampMs = timestampsMs[i]!;
    writeRowKey(row, partition, record.offset);
    writeHead(row, record.timestampMs, keyLengths[i]!, json.length, valueLengths[i]! < 0);
    copy(buffer, keyStarts[i]!, keyLength, row, headBytes);
    copy(json, 0, json.length, row, headBytes + keyLength);
    copy(buffer, valueStarts[i]!, valueLength, row, record.valueEnd - valueLength);
    const key = changes && row.subarray(0, rowKeyBytes);
    const before = key && changes!.before(key, nowMs);
    const isNew = store.put(record);
    if (isNew) counters.applied += 1;
    else counters.superseded += 1;
    if (isNew && key !== undefined) changes!.applied(key, record, before);
  }
}

/** Copies short ranges in a loop, because one call of `Buffer.copy` costs as much as looping over a few dozen bytes. */
function copy(from: Buffer, start: number, length: number, to: Buffer, at: number): void {
  if (length > 48) from.copy(to, at, start, start + length);
  else for (let i = 0; i < length; i += 1) to[at + i] = from[start + i]!;
}

/** The headers as a row stores them. */
export function headersJson(headers: RecordHeaders): string {
  return headers === excessiveHeaders ? 'null' : headerMembers(headers.list ?? headers);
}
