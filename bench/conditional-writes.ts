import type { Kafka } from '../test/support/kafka/kafka.ts';
import { freePort } from '../test/support/kafka/ports.ts';
import { createTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import type { Measure } from './bench.ts';
import type { LoadResult } from './closed-loop.ts';
import type { ConditionalLoadTask } from './conditional-load-contender.ts';
import { Contender } from './contender.ts';
import { findEtcd, startEtcd } from './peers/etcd.ts';
import { findNats, startNatsWithBucket } from './peers/nats.ts';
import { alternate, ratio } from './rounds.ts';
import type { WholeNodeTask } from './whole-node-contender.ts';
import type { WriteLoadRequest } from './write-load-contender.ts';

const answerWithinMs = 60_000;
const load: WriteLoadRequest = { writers: 64, durationMs: 1_500 };
const node = 'a node, client';

/** Writes that depend on the value before, of a node and of databases that have them too. */
export async function conditionalWrites(broker: Kafka, rounds: number, profileFolder?: string): Promise<Measure[]> {
  const ends: (() => Promise<void>)[] = [];
  const runs: Record<string, () => Promise<LoadResult>> = {};
  const add = async (label: string, task: ConditionalLoadTask): Promise<void> => {
    const loader = new Contender('conditional-load-contender.ts', task);
    ends.unshift(() => loader.end());
    await loader.next(answerWithinMs);
    runs[label] = () => loader.ask<LoadResult>(load, answerWithinMs);
    // The first round warms up.
    await runs[label]();
  };
  try {
    const topic = freshTopicName('bench-conditional');
    await createTopic(broker, topic, { config: { 'cleanup.policy': 'compact' } });
    const port = await freePort();
    const environment = { BROKER_LIST: broker.brokerList, KAFKA_TOPIC: topic, AVRO_PORT: String(port) };
    const server = new Contender('whole-node-contender.ts', { environment } satisfies WholeNodeTask, profileFolder);
    ends.unshift(() => server.end());
    await server.next(answerWithinMs);
    await add(node, { via: 'avro', port });
    const etcdPath = await findEtcd();
    if (etcdPath !== undefined) {
      const etcd = await startEtcd(etcdPath);
      ends.unshift(() => etcd.stop());
      await add('etcd transaction', { via: 'etcd', port: etcd.port });
    }
    const natsPath = await findNats();
    if (natsPath !== undefined) {
      const nats = await startNatsWithBucket(natsPath);
      ends.unshift(() => nats.stop());
      await add('NATS KV update', { via: 'nats', port: nats.port });
    }
    return measuresOf(await alternate(rounds, runs));
  } finally {
    for (const end of ends) await end();
  }
}

function measuresOf(results: Readonly<Record<string, readonly LoadResult[]>>): Measure[] {
  const by = `${load.writers} writers with conditions`;
  const rows = (what: string, unit: Measure['unit'], pick: (result: LoadResult) => number): Measure[] =>
    Object.entries(results).map(([label, all]) => ({ what: `${by}, ${label}: ${what}`, unit, rounds: all.map(pick) }));
  const speeds = (label: string) => results[label]!.map(({ perSecond }) => perSecond);
  const peers = Object.keys(results).filter((label) => label !== node);
  return [
    ...rows('acknowledged', 'per second', ({ perSecond }) => perSecond),
    ...rows('p50', 'µs', ({ p50Us }) => p50Us),
    ...rows('p99', 'µs', ({ p99Us }) => p99Us),
    ...peers.map((peer) =>
      ratio(`${by}: ${node} / ${peer}`, speeds(node), speeds(peer), { atLeast: peer === 'NATS KV update' ? 0.8 : 2 }),
    ),
  ];
}
