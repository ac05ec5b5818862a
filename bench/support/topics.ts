// Writes the benchmarks' data. Nothing here is measured.
import { strictEqual } from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { BrokerConnection } from '../../src/kafka/connection/connection.ts';
import { BatchEncoder } from '../../src/kafka/protocol/batch-encoder.ts';
import { produceApi } from '../../src/kafka/protocol/messages/produce.ts';
import { systemClock } from '../../src/runtime/clock.ts';
import { kafkajsClient } from '../../test/support/kafka/client.ts';
import { createTopic, deleteTopic, freshTopicName, type TopicOptions } from '../../test/support/kafka/topics.ts';
import type { Stage } from '../stage.ts';

const batchRecords = 1_000;
const linesAtOnce = 10_000;
const requestsInFlight = 4;
const timeoutMs = 120_000;
const encoder = new BatchEncoder();
/** The lag keeps Kafka from compacting during a measurement. */
export const compacted = { config: { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '86400000' } };

/** Creates a topic for as long as the benchmark runs. By default, it is compacted and has one partition. */
export async function newTopic(stage: Stage, options: TopicOptions = compacted): Promise<string> {
  const topic = freshTopicName('bench');
  await createTopic(stage.kafka, topic, options);
  stage.defer(() => deleteTopic(stage.kafka, topic));
  return topic;
}

/** Creates a topic with one partition, and fills it without compression. */
export async function filledTopic(
  stage: Stage,
  records: number,
  recordAt: (index: number) => readonly [key: string | Buffer, value: string | Buffer],
): Promise<string> {
  const topic = await newTopic(stage);
  const timestampMs = Date.now();
  await produce(stage, topic, 1, Math.ceil(records / batchRecords), async (batch) => {
    const first = batch * batchRecords;
    const pairs = Array.from({ length: Math.min(batchRecords, records - first) }, (_, i) => recordAt(first + i));
    return batchOf(pairs.map(([key, value]) => ({ key: Buffer.from(key), value: Buffer.from(value), timestampMs })));
  });
  return topic;
}

export function batchOf(records: Parameters<BatchEncoder['encode']>[0]): Buffer {
  return Buffer.from(encoder.encode(records, { producerId: -1, producerEpoch: -1, baseSequence: -1 }));
}

/** Returns the leader of the topic's first partition, and checks that each broker has a replica of it. */
async function leaderOf(kafka: Stage['kafka'], topic: string): Promise<{ host: string; port: number }> {
  const admin = kafkajsClient(kafka).admin();
  await admin.connect();
  try {
    const { leader, isr } = (await admin.fetchTopicMetadata({ topics: [topic] })).topics[0]!.partitions[0]!;
    strictEqual(isr.length, kafka.brokerList.split(',').length, 'the topic lacks a replica');
    const { host, port } = (await admin.describeCluster()).brokers.find(({ nodeId }) => nodeId === leader)!;
    return { host, port };
  } finally {
    await admin.disconnect();
  }
}

/** Writes `count` batches to the partitions in turn. They must all have the same leader. */
export async function produce(
  { kafka }: Stage,
  topic: string,
  partitions: number,
  count: number,
  batchAt: (index: number) => Promise<Buffer>,
): Promise<void> {
  const connection = await BrokerConnection.open(await leaderOf(kafka, topic), {
    clientId: 'bench',
    tls: undefined,
    sasl: undefined,
    clock: systemClock,
    connectTimeoutMs: timeoutMs,
    loginTimeoutMs: timeoutMs,
    requestTimeoutMs: timeoutMs,
    answerBytesMax: 1024 * 1024,
  });
  const send = async (partitionData: { index: number; records: Buffer }[]): Promise<void> => {
    const topicData = [{ name: topic, partitionData }];
    const { responses } = await connection.request(produceApi, { acks: -1, timeoutMs, topicData });
    const refused = responses[0]!.partitionResponses.find(({ errorCode }) => errorCode !== 0);
    if (refused) throw new Error(`Kafka has refused a batch with the error ${refused.errorCode}`);
  };
  const pending: Promise<void>[] = [];
  try {
    for (let first = 0; first < count; first += partitions) {
      const partitionData = [];
      for (let index = 0; index < Math.min(partitions, count - first); index += 1) {
        partitionData.push({ index, records: await batchAt(first + index) });
      }
      pending.push(send(partitionData));
      // The failure is thrown when this request's turn comes to be awaited.
      pending.at(-1)!.catch(() => undefined);
      if (pending.length >= requestsInFlight) await pending.shift();
    }
    await Promise.all(pending);
  } finally {
    connection.close();
  }
  flushDisks();
}

/** Writes a file into the benchmark's folder, and returns its path. */
export function writeLines(stage: Stage, name: string, count: number, lineAt: (index: number) => string): string {
  const path = stage.file(name, '');
  for (let first = 0; first < count; first += linesAtOnce) {
    const lines = Array.from({ length: Math.min(linesAtOnce, count - first) }, (_, i) => `${lineAt(first + i)}\n`);
    appendFileSync(path, lines.join(''));
  }
  return path;
}

/** Writes cached data to disk now, because the system would otherwise do so during a measurement. */
export function flushDisks(): void {
  execFileSync('sync');
}
