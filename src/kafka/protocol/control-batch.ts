import { type BatchHeader, batchHeaderBytes, walkRecords, writeBatch } from './record-batch.ts';
import { WireError } from './wire.ts';

/** A transaction marker, which commits or aborts a producer's transaction in one partition. */
export interface Marker {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly coordinatorEpoch: number;
  readonly commit: boolean;
}

type Ending = Pick<Marker, 'commit' | 'coordinatorEpoch'>;

const abortType = 0;
const commitType = 1;
/**
 * The version of a marker's key and value. The key has an int16 version and type. The value has an int16 version and an
 * int32 coordinator epoch.
 */
const schemaVersion = 0;

/**
 * Returns a control batch with the marker that ends a transaction
 * (https://kafka.apache.org/documentation/#controlbatch).
 */
export function writeMarker({ commit, coordinatorEpoch, ...producer }: Marker, timestampMs: number): Buffer {
  const key = Buffer.alloc(4);
  key.writeInt16BE(schemaVersion, 0);
  key.writeInt16BE(commit ? commitType : abortType, 2);
  const value = Buffer.alloc(6);
  value.writeInt16BE(schemaVersion, 0);
  value.writeInt32BE(coordinatorEpoch, 2);
  return writeBatch({
    ...producer,
    isTransactional: true,
    isControl: true,
    records: [{ key, value, timestampMs }],
  });
}

/** Returns the marker in the control batch at `at`, or undefined if the batch has none. */
export function readMarker(buffer: Buffer, at: number, header: BatchHeader): Ending | undefined {
  const bytes = buffer.subarray(at + batchHeaderBytes, at + header.bytes);
  let marker: Ending | undefined;
  try {
    walkRecords(bytes, header.count, ({ keyStart, keyLength, valueStart, valueLength }) => {
      if (keyLength < 4) return;
      const type = bytes.readInt16BE(keyStart + 2);
      if (type !== abortType && type !== commitType) return;
      const coordinatorEpoch = valueLength < 6 ? -1 : bytes.readInt32BE(valueStart + 2);
      marker = { commit: type === commitType, coordinatorEpoch };
    });
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
  }
  return marker;
}
