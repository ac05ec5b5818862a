import { isDeepStrictEqual } from 'node:util';
import { json, Kafka, openTable, type TopicTable } from '../../../src/embed/embed.ts';
import { partitioners } from '../../../src/kafka/partitioner.ts';
import type { Reachable } from '../kafka/client.ts';
import { Random } from '../protocol/mutations.ts';
import { ignoreTimeout, until } from '../until.ts';

const customers = 10_000;
const together = 20_000;

export interface OrdersTopic {
  readonly topic: string;
  readonly partitions: number;
}

/** Writes seeded orders, and keeps what each customer has spent. */
export class Orders {
  readonly spent: Record<string, number> = {};
  readonly #kafka: Kafka;
  readonly #place: OrdersTopic;
  readonly #random: Random;
  #count = 0;

  constructor({ brokerList }: Reachable, place: OrdersTopic, seed: number) {
    this.#kafka = new Kafka({ brokers: brokerList.split(','), writeTimeoutMs: 60_000 });
    this.#place = place;
    this.#random = new Random(seed);
  }

  async write(count: number): Promise<void> {
    const { topic, partitions } = this.#place;
    const log = this.#kafka.client.topic(topic);
    for (let left = count; left > 0; left -= together) {
      await Promise.all(
        Array.from({ length: Math.min(left, together) }, () => {
          const order = this.#next();
          const key = Buffer.from(`order-${this.#count}`);
          const partition = partitioners.murmur2(key, partitions);
          const value = Buffer.from(JSON.stringify(order));
          return log.append({ partition, key, value, timestampMs: Date.now() });
        }),
      );
    }
  }

  /** The results that customers have in the table, as soon as they are right, or after `timeoutMs`. */
  async settled(table: TopicTable<number>, timeoutMs: number): Promise<Record<string, number>> {
    let found: Record<string, number> = {};
    const areRight = async (): Promise<boolean> => {
      found = {};
      for await (const [customer, { value }] of table.entries()) found[customer] = value;
      return isDeepStrictEqual(found, this.spent);
    };
    await until(areRight, { timeoutMs }).catch(ignoreTimeout);
    return found;
  }

  close(): Promise<void> {
    return this.#kafka.close();
  }

  #next() {
    this.#count += 1;
    const customer = `customer-${this.#random.below(customers)}`;
    const amount = this.#random.below(1_000);
    const paid = this.#random.below(10) > 0;
    if (paid) this.spent[customer] = (this.spent[customer] ?? 0) + amount;
    return { customer, amount, paid };
  }
}

export function openResults({ brokerList }: Reachable, topic: string): Promise<TopicTable<number>> {
  return openTable({ brokers: brokerList.split(','), topic, value: json<number>(), createWithPartitions: 4 });
}
