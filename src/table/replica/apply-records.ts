import type { RecordSlices } from '../../kafka/log.ts';
import { RecordRow } from '../records/record-row.ts';
import { type ApplyContext, emptyRecord } from './apply.ts';

const row = new RecordRow();

/**
 * Applies records to a table of records. Each record becomes its own row, even a tombstone or a record without a key.
 */
export function applyAsRows(
  { store, counters, changes, seen }: ApplyContext,
  slices: RecordSlices,
  nowMs: number,
): void {
  const record = emptyRecord(row.chunk.bytes, slices.partition);
  record.keyEnd = row.keyEnd;
  for (let i = 0; i < slices.count; i += 1) {
    row.load(slices, i);
    record.buffer = row.chunk.bytes;
    record.valueEnd = row.valueEnd;
    record.contentType = row.contentType;
    record.hasHeaders = row.headers !== undefined;
    record.offset = slices.offsets[i]!;
    record.timestampMs = slices.timestampsMs[i]!;
    const start = slices.valueStarts[i]!;
    seen?.note(slices.buffer, start, start + slices.valueLengths[i]!, row.contentType, record);
    const key = changes && record.buffer.subarray(0, row.keyEnd);
    const before = key && changes!.before(key, nowMs);
    const isNew = store.put(record);
    if (isNew) counters.applied += 1;
    else counters.superseded += 1;
    if (isNew && key !== undefined) changes!.applied(key, record, before);
  }
  row.release();
}
