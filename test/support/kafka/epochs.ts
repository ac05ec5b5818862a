import { Brokers } from '../../../src/kafka/connection/brokers.ts';
import type { Epoch } from '../../../src/kafka/log.ts';
import { batchesAt } from '../../../src/kafka/read/single-fetch.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { silentLogger } from '../rigs/kafka-log.ts';
import type { Reachable } from './client.ts';

export interface BatchEpoch {
  readonly kind: 'marker' | 'data' | 'emptied';
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** The outcome of a batch whose epoch has ended. */
export const fenced = { kind: 'rejected', retry: 'anew' } as const;

export function send(epoch: Epoch, value: string): ReturnType<Epoch['send']> {
  return epoch.send([{ key: Buffer.from('k'), value: Buffer.from(value), timestampMs: Date.now() }]);
}

export function brokersOf({ brokerList }: Reachable): Brokers {
  const connection = { brokers: brokerList.split(','), clientId: 'epochs', tls: undefined, sasl: undefined };
  return new Brokers({ connection, clock: systemClock, logger: silentLogger });
}

/** Who wrote each batch of partition 0, markers included. Compaction leaves the last batch of a producer `emptied`. */
export async function batchEpochs(kafka: Reachable, topic: string): Promise<BatchEpoch[]> {
  const brokers = brokersOf(kafka);
  const epochs: BatchEpoch[] = [];
  try {
    for (let offset = 0; ; ) {
      const { found } = await batchesAt(brokers, { topic, partition: 0, offset });
      if (found.nextOffset === offset) return epochs;
      for (const { header } of found.batches) {
        const { producerId, producerEpoch, isControl, count } = header;
        epochs.push({ kind: count === 0 ? 'emptied' : isControl ? 'marker' : 'data', producerId, producerEpoch });
      }
      offset = found.nextOffset;
    }
  } finally {
    await brokers.close();
  }
}
