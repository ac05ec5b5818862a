import { partitioners } from '../../src/kafka/partitioner.ts';
import { freshTopicName, produceRaw, withAdmin } from '../../test/support/kafka/topics.ts';
import { until } from '../../test/support/until.ts';
import type { Stage } from '../stage.ts';
import { hourMs, ordersOf, rareNumber, weekHours, weekStartMs } from './log-orders.ts';
import { batchOf, newTopic, produce } from './topics.ts';

export interface FarTopic {
  readonly name: string;
  /** The timestamp of each record. */
  readonly timesMs: readonly number[];
}

const partitions = 48;
/** These make batches of 16 KB, the default of Java's producer. */
const batchRecords = 56;
const recordBytes = 285;
const values = ordersOf(0, 0).map((order) => Buffer.from(JSON.stringify(order)));
const rareValue = Buffer.from(JSON.stringify({ ...ordersOf(0, 0)[0], number: rareNumber }));

/** Creates a table's topic with a week of orders, without compression. Only the first has `rareNumber`. */
export async function farTopic(stage: Stage, bytes: number): Promise<FarTopic> {
  const config = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': String(2 * weekHours * hourMs) };
  const name = await newTopic(stage, { partitions, config });
  const rounds = Math.ceil(bytes / recordBytes / batchRecords / partitions);
  const keys = Array.from({ length: partitions }, (): Buffer[] => []);
  const timesMs: number[] = [];
  let nextKey = 0;
  await produce(stage, name, partitions, rounds * partitions, async (index) => {
    const own = keys[index % partitions]!;
    while (own.length < batchRecords) {
      const key = Buffer.from(String(nextKey++));
      keys[partitioners.murmur2(key, partitions)]!.push(key);
    }
    const records = own.splice(0, batchRecords).map((key, i) => {
      const share = (Math.floor(index / partitions) + i / batchRecords) / rounds;
      const value = timesMs.length === 0 ? rareValue : values[timesMs.length % values.length]!;
      timesMs.push(weekStartMs + Math.floor(share * weekHours * hourMs));
      return { key, value, timestampMs: timesMs.at(-1)! };
    });
    return batchOf(records);
  });
  return { name, timesMs };
}

/** Creates topics of 30 orders in three partitions, and returns the prefix of their names. */
export async function smallTopics(stage: Stage, count: number): Promise<string> {
  const prefix = freshTopicName('small');
  const names = Array.from({ length: count }, (_, i) => `${prefix}-${i}`);
  const topics = names.map((topic) => ({ topic, numPartitions: 3 }));
  await withAdmin(stage.kafka, (admin) => admin.createTopics({ topics, waitForLeaders: false, timeout: 60_000 }));
  stage.defer(() => withAdmin(stage.kafka, (admin) => admin.deleteTopics({ topics: names, timeout: 60_000 })));
  // If one partition has no leader yet, kafkajs repeats the whole request, and so writes the others' records twice.
  await withAdmin(stage.kafka, async (admin) => {
    for (const name of names) await until(() => admin.fetchTopicOffsets(name).catch(() => undefined));
  });
  for (const name of names) {
    const own = [name === names[0] ? rareValue : values[0]!, ...values.slice(1, 30)];
    await produceRaw(
      stage.kafka,
      name,
      own.map((value, i) => ({ value, partition: i % 3 })),
    );
  }
  return prefix;
}

/** Overwrites the first rows of a topic. */
export async function damage(stage: Stage, topic: string): Promise<{ since: string; rows: number }> {
  const since = new Date().toISOString();
  const rows = stage.size(1_000);
  await produceRaw(
    stage.kafka,
    topic,
    Array.from({ length: rows }, (_, i) => ({ key: String(i), value: '{"status":"wrong"}' })),
  );
  return { since, rows };
}
