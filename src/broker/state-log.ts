import { type NewRecord, readHeader, recordBytes, walkRecords, writeBatch } from '../kafka/protocol/record-batch.ts';
import type { Message, MessageInput, MessageValue } from '../kafka/protocol/schema.ts';
import { WireReader, WireWriter } from '../kafka/protocol/wire.ts';
import { FatalError } from '../runtime/errors.ts';
import { DamagedSegmentError } from './storage/damage.ts';
import type { ProducerIdentity } from './storage/log-types.ts';
import type { PartitionLog } from './storage/partition-log.ts';

/** The log in which a coordinator stores its state. It is an internal topic with one partition. */
export interface StateLog {
  /**
   * Appends the records synchronously as one batch. Resolves when they are as durable as the flush policy demands. If
   * `producer` is given, the batch belongs to that producer's open transaction. Rejects with a `KafkaError`
   * KAFKA_STORAGE_ERROR.
   */
  append(records: readonly NewRecord[], producer?: ProducerIdentity): Promise<void>;
  /** Visits all records and markers in order. */
  replay(visit: (entry: StateEntry) => void): Promise<void>;
}

export type StateEntry =
  | {
      readonly kind: 'record';
      readonly key: Buffer | null;
      readonly value: Buffer | null;
      readonly timestampMs: number;
      /** The producer whose transaction includes the record, or undefined if the record belongs to no transaction. */
      readonly transaction: ProducerIdentity | undefined;
    }
  | { readonly kind: 'marker'; readonly producer: ProducerIdentity; readonly commit: boolean };

const readBytes = 1024 * 1024;
const unpackedBytesMax = 64 * 1024 * 1024;

export class TopicStateLog implements StateLog {
  readonly #log: PartitionLog;
  readonly #leaderEpoch: number;

  constructor(log: PartitionLog, leaderEpoch: number) {
    this.#log = log;
    this.#leaderEpoch = leaderEpoch;
  }

  async append(records: readonly NewRecord[], producer?: ProducerIdentity): Promise<void> {
    const batch = writeBatch({ ...producer, isTransactional: producer !== undefined, records });
    const { lastOffset } = this.#log.append(batch, { leaderEpoch: this.#leaderEpoch, origin: 'coordinator' });
    await this.#log.flushed(lastOffset + 1);
  }

  async replay(visit: (entry: StateEntry) => void): Promise<void> {
    const options = { maxBytes: readBytes, minOneBatch: true, isolation: 'read_uncommitted' } as const;
    for (let offset = this.#log.logStartOffset; offset < this.#log.endOffset; ) {
      const { records } = await this.#log.read(offset, options).catch((error: unknown) => {
        throw error instanceof DamagedSegmentError ? new FatalError(error.message, { cause: error }) : error;
      });
      if (records.length === 0) return;
      for (let at = 0; at < records.length; ) {
        const header = readHeader(records, at);
        await visitBatch(records, at, visit);
        offset = header.lastOffset + 1;
        at += header.bytes;
      }
    }
  }
}

async function visitBatch(buffer: Buffer, at: number, visit: (entry: StateEntry) => void): Promise<void> {
  const header = readHeader(buffer, at);
  const { producerId, producerEpoch, baseTimestampMs, count } = header;
  const producer = { producerId, producerEpoch };
  const bytes = await recordBytes(buffer, at, header, unpackedBytesMax);
  const part = (start: number, length: number): Buffer | null =>
    length < 0 ? null : bytes.subarray(start, start + length);
  walkRecords(bytes, count, ({ keyStart, keyLength, valueStart, valueLength, timestampDelta }) => {
    if (header.isControl) {
      // The key of a marker is its version, then 0 for abort or 1 for commit.
      visit({ kind: 'marker', producer, commit: bytes.readInt16BE(keyStart + 2) === 1 });
      return;
    }
    visit({
      kind: 'record',
      key: part(keyStart, keyLength),
      value: part(valueStart, valueLength),
      timestampMs: baseTimestampMs + timestampDelta,
      transaction: header.isTransactional ? producer : undefined,
    });
  });
}

/**
 * Encodes the key or value of a coordinator's record. As in Kafka, the result starts with the int16 `prefix`: the
 * version, or the kind of a key.
 */
export function encodeState<M extends Message>(schema: M, value: MessageInput<M>, version: number, prefix = version) {
  const writer = new WireWriter();
  writer.int16(prefix);
  schema.encode(writer, value as never, version);
  return writer.finish();
}

/**
 * Decodes a record's value, which starts with its version as an int16. Throws a `WireError` if the value is damaged.
 */
export function decodeState<M extends Message>(schema: M, value: Buffer): MessageValue<M> {
  return schema.decode(value.subarray(2), new WireReader(value).int16()) as MessageValue<M>;
}
