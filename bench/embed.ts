import type { ChildProcess } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { Orders, openResults } from '../test/support/embed/orders.ts';
import { spawnSpending, spendingFile } from '../test/support/embed/spending.ts';
import { killServer } from '../test/support/kafka/java.ts';
import type { Kafka } from '../test/support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import { CliProcess } from '../test/support/nodes/cli-process.ts';
import type { Bench, Measure } from './bench.ts';
import { filledTopic } from './bench-topic.ts';
import { askOnce } from './contender.ts';
import type { EmbedFigures, EmbedTask } from './embed-contender.ts';
import { javaStreams } from './java-replay.ts';
import { useOf } from './process-use.ts';
import { alternate, ratio } from './rounds.ts';

const million = 1_000_000;
const partitions = 4;
const withinMs = 300_000;

interface Round {
  readonly perSecond: number;
  readonly residentMb: number;
}

export const embed: Bench = {
  name: 'embed',
  about: 'openTable with 1 M keys against a Map, and a stream over 1 M orders against the same in Kafka Streams',
  async run({ kafka: start, quick, profileFolder }) {
    const kafka = await start();
    const filled = await filledTopic(kafka, await javaStreams(), { records: million, partitions: 1, codec: 'none' });
    const task: EmbedTask = { brokerList: kafka.brokerList, topic: filled.topic, records: million };
    const gets = await askOnce<readonly EmbedFigures[]>('embed-contender.ts', task, withinMs, profileFolder);
    const tableGets = gets.map((each) => each.tableGets);
    const mapGets = gets.map((each) => each.mapGets);

    const place = { topic: freshTopicName('orders'), partitions };
    await createTopic(kafka, place.topic, { partitions });
    const orders = new Orders(kafka, place, 1);
    await orders.write(million);
    const results = await alternate(quick ? 1 : 3, {
      stream: () => streamed(kafka, orders, place.topic),
      'Kafka Streams': () => javaStreamed(kafka, orders, place.topic),
    });
    await orders.close();
    const speeds = (name: keyof typeof results) => results[name].map(({ perSecond }) => perSecond);
    const memory = (name: keyof typeof results) => results[name].map(({ residentMb }) => residentMb);
    return [
      { what: 'get: openTable', unit: 'per second', rounds: tableGets },
      { what: 'get: Map', unit: 'per second', rounds: mapGets },
      ratio('get: openTable / Map', tableGets, mapGets, { atLeast: 0.5 }),
      ...(['stream', 'Kafka Streams'] as const).flatMap((name): Measure[] => [
        { what: `orders: ${name}`, unit: 'per second', rounds: speeds(name) },
        { what: `orders: ${name}, resident memory at most`, unit: 'MB', rounds: memory(name) },
      ]),
      ratio('orders: stream / Kafka Streams', speeds('stream'), speeds('Kafka Streams'), { atLeast: 1 }),
      ratio('memory: stream / Kafka Streams', memory('stream'), memory('Kafka Streams'), { atMost: 1 }),
    ];
  },
};

async function streamed(kafka: Kafka, orders: Orders, topic: string): Promise<Round> {
  const spent = freshTopicName('spent');
  const stream = new CliProcess(kafka, ['stream', spendingFile], { ORDERS: topic, SPENT: spent });
  try {
    await stream.shows('running');
    return await timed(kafka, orders, spent, stream.child);
  } finally {
    await killServer(stream.child);
  }
}

async function javaStreamed(kafka: Kafka, orders: Orders, topic: string): Promise<Round> {
  const spent = freshTopicName('spent');
  const folder = await mkdtemp(join(tmpdir(), 'bitacora-bench-streams-'));
  await createTopic(kafka, spent, { partitions, config: { 'cleanup.policy': 'compact' } });
  const stream = await spawnSpending(kafka, { application: freshTopicName('spending'), orders: topic, spent, folder });
  try {
    while (!/^RUNNING$/m.test(await readFile(join(folder, 'log'), 'utf8'))) await sleep(10);
    return await timed(kafka, orders, spent, stream);
  } finally {
    await killServer(stream);
    await rm(folder, { recursive: true, force: true });
  }
}

/** From the moment when the program says that it runs, until all results are right. */
async function timed(kafka: Kafka, orders: Orders, spent: string, { pid }: ChildProcess): Promise<Round> {
  const startedMs = performance.now();
  await using table = await openResults(kafka, spent);
  if (!isDeepStrictEqual(await orders.settled(table, withinMs), orders.spent)) throw new Error('the results are wrong');
  return {
    perSecond: (million * 1_000) / (performance.now() - startedMs),
    residentMb: useOf(pid!).residentMostMb,
  };
}
