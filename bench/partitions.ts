import { EmbeddedBroker } from '../test/support/kafka/embedded-broker.ts';
import { freshTopicName } from '../test/support/kafka/topics.ts';
import type { Bench, BenchContext, Measure } from './bench.ts';
import type { LoadResult } from './closed-loop.ts';
import { Contender } from './contender.ts';
import { keyAt } from './keys.ts';
import { useOf } from './process-use.ts';
import { alternate, ratio } from './rounds.ts';
import type { WholeNodeTask, WholeNodeUp } from './whole-node-contender.ts';
import { writtenValue } from './write-load.ts';
import type { WriteLoadRequest, WriteLoadTask } from './write-load-contender.ts';

const manyPartitions = 1_000;
/** Enough keys to reach every partition, so that producer ids and take-overs are not measured. */
const warmUpKeys = 8 * manyPartitions;
const warmUpWriters = 32;
/** A node asks Kafka about all partitions every two seconds, so each round includes that once. */
const roundMs = 2_000;
const answerWithinMs = 120_000;

interface Target {
  readonly title: string;
  readonly brokerList: string;
  /** The broker's process, if its processor time counts too. */
  readonly pid?: number | undefined;
}

interface Setup {
  readonly node: Contender;
  readonly loader: Contender;
  readonly port: number;
}

/** Processor time for one PUT. */
interface Round {
  readonly nodeUs: number;
  readonly withBrokerUs: number;
}

export const partitions: Bench = {
  name: 'partitions',
  about:
    'processor time of a PUT at 1,000 partitions and at one: plain and through an owner, embedded broker and Kafka',
  async run(context) {
    const embedded = await EmbeddedBroker.launch({ flags: ['--compaction-interval-ms', '15000'] });
    const measures = await compare(
      { title: 'embedded', brokerList: embedded.brokerList, pid: embedded.pid },
      context,
    ).finally(() => embedded.stop());
    const { brokerList } = await context.kafka();
    return [...measures, ...(await compare({ title: 'Kafka', brokerList }, context))];
  },
};

async function compare(target: Target, { quick, profileFolder }: BenchContext): Promise<Measure[]> {
  const contenders: Contender[] = [];
  const start = async (count: number): Promise<Setup> => {
    const environment = {
      BROKER_LIST: target.brokerList,
      KAFKA_TOPIC: freshTopicName('bench-partitions'),
      KAFKA_PARTITIONS: String(count),
      CREATE_TOPIC: 'true',
    };
    const node = new Contender('whole-node-contender.ts', { environment } satisfies WholeNodeTask, profileFolder);
    contenders.push(node);
    const { port } = await node.next<WholeNodeUp>(answerWithinMs);
    const loader = new Contender('write-load-contender.ts', { via: 'http', port } satisfies WriteLoadTask);
    contenders.push(loader);
    await loader.next(answerWithinMs);
    return { node, loader, port };
  };
  try {
    const one = await start(1);
    const many = await start(manyPartitions);
    const measures: Measure[] = [];
    for (const kind of ['plain', 'through an owner']) {
      for (const { port } of [one, many]) {
        // From the first conditional write on, every write goes through an owner.
        if (kind !== 'plain') await put(port, 'conditional', { 'If-None-Match': '*' });
        await warmUp(port);
      }
      for (const writers of [1, 64]) {
        const results = await alternate(quick ? 1 : 5, {
          one: () => measure(target, one, writers),
          many: () => measure(target, many, writers),
        });
        const what = `${target.title}, ${kind}, ${writers === 1 ? '1 writer' : `${writers} writers`}`;
        measures.push(...measuresOf(`${what}, node`, results, 'nodeUs'));
        if (target.pid !== undefined) measures.push(...measuresOf(`${what}, node and broker`, results, 'withBrokerUs'));
      }
    }
    return measures;
  } finally {
    await Promise.all(contenders.map((contender) => contender.end()));
  }
}

async function put(port: number, key: string, headers: Record<string, string> = {}): Promise<void> {
  const response = await fetch(`http://127.0.0.1:${port}/rpc?key=${key}`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/octet-stream', ...headers },
    body: writtenValue,
  });
  const body = await response.text();
  if (!response.ok) throw new Error(`a write failed with status ${response.status}: ${body}`);
}

async function warmUp(port: number): Promise<void> {
  let next = 0;
  const writer = async (): Promise<void> => {
    while (next < warmUpKeys) await put(port, keyAt(next++));
  };
  await Promise.all(Array.from({ length: warmUpWriters }, writer));
}

async function measure({ pid }: Target, { node, loader }: Setup, writers: number): Promise<Round> {
  const used = () => [useOf(node.pid).processorUs, pid === undefined ? 0 : useOf(pid).processorUs] as const;
  const [nodeBefore, brokerBefore] = used();
  const load: WriteLoadRequest = { writers, durationMs: roundMs };
  const { perSecond } = await loader.ask<LoadResult>(load, answerWithinMs);
  const [nodeAfter, brokerAfter] = used();
  const writes = (perSecond * roundMs) / 1_000;
  const nodeUs = (nodeAfter - nodeBefore) / writes;
  return { nodeUs, withBrokerUs: nodeUs + (brokerAfter - brokerBefore) / writes };
}

function measuresOf(what: string, results: Record<'one' | 'many', Round[]>, field: keyof Round): Measure[] {
  const one = results.one.map((round) => round[field]);
  const many = results.many.map((round) => round[field]);
  return [
    { what: `${what}: a PUT at 1 partition`, unit: 'µs', rounds: one },
    { what: `${what}: a PUT at 1,000 partitions`, unit: 'µs', rounds: many },
    ratio(`${what}: 1,000 partitions / 1`, many, one, { atMost: 2 }),
  ];
}
