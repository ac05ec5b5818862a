import {
  type BatchHeader,
  type NewRecord,
  type RecordSpan,
  walkRecords,
  writeBatch,
} from '../../kafka/protocol/record-batch.ts';

/** Returns the header fields that a batch keeps when records are removed: offsets, producer and sequences. */
function remainsOf({ baseOffset, lastOffset, ...header }: BatchHeader) {
  const { leaderEpoch, producerId, producerEpoch, baseSequence, isTransactional, isControl, isLogAppendTime } = header;
  return {
    baseOffset,
    lastOffsetDelta: lastOffset - baseOffset,
    leaderEpoch,
    producerId,
    producerEpoch,
    baseSequence,
    isTransactional,
    isControl,
    isLogAppendTime,
  };
}

/** Returns the batch without its records. */
export function emptied(header: BatchHeader): Buffer {
  return writeBatch({ ...remainsOf(header), records: [] });
}

/**
 * Returns the batch, uncompressed, with only the records for which `isKept` returns true. `bytes` has all records,
 * decompressed. `deleteHorizonMs` is when its tombstones or its marker may be removed.
 */
export function rewritten(
  header: BatchHeader,
  bytes: Buffer,
  isKept: (index: number) => boolean,
  deleteHorizonMs: number | undefined,
): Buffer {
  const records: NewRecord[] = [];
  let index = 0;
  walkRecords(bytes, header.count, (span) => {
    if (isKept(index)) records.push(recordOf(header, bytes, span));
    index += 1;
  });
  return writeBatch({ ...remainsOf(header), ...(deleteHorizonMs !== undefined && { deleteHorizonMs }), records });
}

function recordOf(header: BatchHeader, bytes: Buffer, span: RecordSpan): NewRecord {
  const part = (start: number, length: number): Buffer | null =>
    length < 0 ? null : bytes.subarray(start, start + length);
  return {
    key: part(span.keyStart, span.keyLength),
    value: part(span.valueStart, span.valueLength),
    headerBytes: bytes.subarray(span.headersStart, span.end),
    timestampMs: header.isLogAppendTime ? header.maxTimestampMs : header.baseTimestampMs + span.timestampDelta,
    offsetDelta: span.offsetDelta,
  };
}
