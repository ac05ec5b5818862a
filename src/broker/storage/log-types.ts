/**
 * Settings of a partition's log. They mean what Kafka's topic settings do
 * (https://kafka.apache.org/documentation/#topicconfigs).
 */
export interface LogConfig {
  readonly segmentBytes: number;
  readonly segmentMs: number;
  /** How long records are kept, or -1 to keep them forever. */
  readonly retentionMs: number;
  /** How many bytes of the log are kept, or -1 for no limit. */
  readonly retentionBytes: number;
  readonly maxMessageBytes: number;
  readonly cleanupPolicy: { readonly compact: boolean; readonly delete: boolean };
  readonly deleteRetentionMs: number;
  readonly minCompactionLagMs: number;
  readonly maxCompactionLagMs: number;
  readonly minCleanableDirtyRatio: number;
  readonly messageTimestampType: 'CreateTime' | 'LogAppendTime';
  /** How far a record's timestamp may lie before and after the broker's clock. */
  readonly timestampBeforeMaxMs: number;
  readonly timestampAfterMaxMs: number;
  readonly indexIntervalBytes: number;
}

/**
 * When appended data is forced to the disk: when the system decides, each second, or also before an acknowledgement.
 */
export type FlushPolicy = 'none' | 'interval' | 'acks-all';

export interface AppendOptions {
  readonly leaderEpoch: number;
  /**
   * The writer of the batch. A coordinator's batch has no sequence numbers and its records are not validated, but its
   * size and CRC are checked.
   */
  readonly origin: 'client' | 'coordinator';
}

export interface Appended {
  readonly baseOffset: number;
  readonly lastOffset: number;
  /** The time that the broker gave the records, or -1 if they keep their producer's time. */
  readonly logAppendTimeMs: number;
  readonly logStartOffset: number;
  /** Whether the batch was appended before. If so, the offsets are those of the first append. */
  readonly isDuplicate: boolean;
}

export interface ProducerIdentity {
  readonly producerId: number;
  readonly producerEpoch: number;
}

export type { Marker } from '../../kafka/protocol/control-batch.ts';

export interface ActiveProducer extends ProducerIdentity {
  /** The producer's last sequence number, or -1 if it has written nothing in this epoch. */
  readonly lastSequence: number;
  readonly lastTimestampMs: number;
  /** The coordinator epoch of the producer's last marker, or -1 if there is no marker yet. */
  readonly coordinatorEpoch: number;
  /** The first offset of the producer's open transaction, or -1 if none is open. */
  readonly currentTxnStartOffset: number;
}

export interface DeletedSegments {
  readonly segments: number;
  readonly bytes: number;
}
