// Several planted bugs share these changes.
import { Brokers } from '../../../../src/kafka/connection/brokers.ts';
import type { Epoch, Log } from '../../../../src/kafka/log.ts';
import { isRetriable } from '../../../../src/kafka/protocol/errors.ts';
import { Coordinator } from '../../../../src/kafka/write/coordinator.ts';
import { PartitionWriter } from '../../../../src/kafka/write/writer.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { FirstRecords } from '../../../../src/table/replica/first-records.ts';
import { Tenure } from '../../../../src/table/write/tenure.ts';

/**
 * The owner does not look for records that came between an operation and its batch. That check alone keeps it from a
 * wrong reply.
 */
export function ignoreGaps(): void {
  FirstRecords.prototype.applied = () => {};
}

/** A new owner gets an epoch of the transactional id that `idOf` returns for the partition, and writes no marker. */
export function takeOverWithoutMarker(idOf: (usualId: string) => string): void {
  const { node } = Brokers.prototype;
  let brokers: Brokers;
  Brokers.prototype.node = function (...args) {
    brokers = this;
    return node.apply(this, args);
  };
  async function takeOver(this: Pick<Log, 'highWatermark'>, partition: number): Promise<Epoch> {
    const topic = process.env.KAFKA_TOPIC!;
    const retries = { clock: systemClock, withinMs: 1_000, isPassing: isRetriable };
    const id = idOf(`bitacora:${topic}:${partition}`);
    const coordinator = new Coordinator(brokers, ['transaction', id], 'transactions of owners', retries);
    const { producerId, producerEpoch } = await coordinator.nextEpoch();
    const producer = { producerId, producerEpoch };
    const writer = new PartitionWriter({ brokers, topic, partition, requestTimeoutMs: 1_000, producer });
    const end = await this.highWatermark(partition);
    return { ...producer, end, send: (batch) => writer.send(batch), forget: () => writer.forget() };
  }
  const { begin } = Tenure;
  Tenure.begin = (options) => {
    options.log.takeOver = takeOver;
    return begin(options);
  };
}
