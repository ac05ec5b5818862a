import { freePort } from '../test/support/kafka/ports.ts';
import { createTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import type { Bench, Measure } from './bench.ts';
import { Contender } from './contender.ts';
import { findEtcd, startEtcd } from './peers/etcd.ts';
import { findNats, startNatsWithBucket } from './peers/nats.ts';
import { useOf } from './process-use.ts';
import { alternate, ratio } from './rounds.ts';
import { measureFilters } from './watch-filters.ts';
import type { WatchLoadRequest, WatchLoadResult, WatchLoadTask } from './watch-load-contender.ts';
import type { WholeNodeTask, WholeNodeUp } from './whole-node-contender.ts';

const answerWithinMs = 120_000;
const loads = [
  { watchers: 1, burst: 5_000, singles: 300 },
  { watchers: 100, burst: 1_000, singles: 100 },
  { watchers: 10_000, burst: 20, singles: 10 },
];

/** More watchers are measured at one server after the other, because idle ones cost processor time too. */
const togetherMax = 1_000;

interface Server extends Omit<WatchLoadTask, 'watchers'> {
  readonly pid: number;
}

interface Round extends WatchLoadResult {
  /** Processor time of the server for one event, with its part in the writes. */
  readonly serverUs: number;
}

export const watch: Bench = {
  name: 'watch',
  about:
    'events to those who watch the same keys, by HTTP, the TypeScript client, etcd and NATS KV; and changes with many live queries',
  async run(context) {
    const measures = await measureEvents(context);
    return context.summary || context.quick ? measures : [...measures, ...(await measureFilters(context))];
  },
};

async function measureEvents({
  kafka,
  profileFolder,
  quick,
  summary,
}: Parameters<Bench['run']>[0]): Promise<Measure[]> {
  const ends: (() => Promise<void>)[] = [];
  try {
    const servers: Record<string, Server> = {};
    const broker = await kafka();
    const topic = freshTopicName('bench-watch');
    await createTopic(broker, topic, { config: { 'cleanup.policy': 'compact' } });
    const avroPort = await freePort();
    const environment = { BROKER_LIST: broker.brokerList, KAFKA_TOPIC: topic, AVRO_PORT: String(avroPort) };
    const node = new Contender('whole-node-contender.ts', { environment } satisfies WholeNodeTask, profileFolder);
    ends.unshift(() => node.end());
    const { port } = await node.next<WholeNodeUp>(answerWithinMs);
    servers['a node, HTTP'] = { via: 'http', port, avroPort, pid: node.pid };
    servers['a node, client'] = { via: 'client', port, avroPort, pid: node.pid };
    const etcdPath = await findEtcd();
    if (etcdPath !== undefined) {
      const etcd = await startEtcd(etcdPath);
      ends.unshift(() => etcd.stop());
      servers.etcd = { via: 'etcd', port: etcd.port, pid: etcd.pid };
    }
    const natsPath = await findNats();
    if (natsPath !== undefined) {
      const nats = await startNatsWithBucket(natsPath);
      ends.unshift(() => nats.stop());
      servers['NATS KV'] = { via: 'nats', port: nats.port, pid: nats.pid };
    }
    const measures: Measure[] = [];
    for (const { watchers, ...request } of summary ? loads.slice(1, 2) : quick ? loads.slice(0, 2) : loads) {
      const rounds = quick ? 3 : 5;
      const loaders: Contender[] = [];
      const start = async (server: Server): Promise<() => Promise<Round>> => {
        const loader = new Contender('watch-load-contender.ts', { ...server, watchers } satisfies WatchLoadTask);
        loaders.push(loader);
        await loader.next(answerWithinMs);
        const run = async (): Promise<Round> => {
          const before = useOf(server.pid).processorUs;
          const result = await loader.ask<WatchLoadResult>(request satisfies WatchLoadRequest, answerWithinMs);
          const usedUs = useOf(server.pid).processorUs - before;
          return { ...result, serverUs: usedUs / (watchers * (request.burst + request.singles)) };
        };
        // The first round warms up.
        await run();
        return run;
      };
      const endAll = async (): Promise<void> => {
        for (const loader of loaders.splice(0)) await loader.end();
      };
      try {
        if (watchers <= togetherMax) {
          const runs: Record<string, () => Promise<Round>> = {};
          for (const [label, server] of Object.entries(servers)) runs[label] = await start(server);
          measures.push(...measuresOf(watchers, await alternate(rounds, runs)));
        } else {
          const results: Record<string, Round[]> = {};
          for (const [label, server] of Object.entries(servers)) {
            // So many watchers are web pages. A program shares one watch among its parts.
            if (server.via === 'client') continue;
            const run = await start(server);
            results[label] = [];
            for (let i = 0; i < rounds; i += 1) results[label].push(await run());
            await endAll();
          }
          measures.push(...measuresOf(watchers, results));
        }
      } finally {
        await endAll();
      }
    }
    return measures;
  } finally {
    for (const end of ends) await end();
  }
}

function measuresOf(watchers: number, results: Readonly<Record<string, readonly Round[]>>): Measure[] {
  const by = watchers === 1 ? '1 watcher' : `${watchers.toLocaleString('en-US')} watchers`;
  const rows = (unit: Measure['unit'], what: string, pick: (round: Round) => number): Measure[] =>
    Object.entries(results).map(([label, all]) => ({ what: `${by}, ${label}: ${what}`, unit, rounds: all.map(pick) }));
  const peers = ['etcd', 'NATS KV'].filter((peer) => peer in results);
  const ours = results['a node, HTTP']!;
  const pick = (rounds: readonly Round[], name: keyof Round) => rounds.map((each) => each[name]);
  return [
    ...rows('per second', 'events', ({ perSecond }) => perSecond),
    ...rows('µs', 'from the response to a write to its event, p50', ({ p50Us }) => p50Us),
    ...rows('µs', 'from the response to a write to its event, p99', ({ p99Us }) => p99Us),
    ...rows('µs', 'processor time of the server for an event', ({ serverUs }) => serverUs),
    ...peers.flatMap((peer) => [
      ratio(`${by}: events, HTTP / ${peer}`, pick(ours, 'perSecond'), pick(results[peer]!, 'perSecond'), {
        atLeast: 1,
      }),
      ratio(`${by}: p99, HTTP / ${peer}`, pick(ours, 'p99Us'), pick(results[peer]!, 'p99Us'), { atMost: 1 }),
    ]),
  ];
}
