import { createTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import type { Bench, Measure } from './bench.ts';
import { firstResponse, type LoadResult } from './closed-loop.ts';
import { conditionalWrites } from './conditional-writes.ts';
import { Contender } from './contender.ts';
import { ownHeaders } from './http.ts';
import type { HttpTask, Listening } from './http-contender.ts';
import { useOf } from './process-use.ts';
import { alternate, ratio } from './rounds.ts';
import type { WholeNodeRequest, WholeNodeTask, WholeNodeUp, WriteOutcomes } from './whole-node-contender.ts';
import { writeRequest } from './write-load.ts';
import type { WriteLoadRequest, WriteLoadTask } from './write-load-contender.ts';

const roundMs = 1_500;
const answerWithinMs = 60_000;
const loads = [
  { writers: 1, rounds: 3 },
  { writers: 64, rounds: 5, httpAtLeast: 0.45 },
  { writers: 512, rounds: 5, httpAtLeast: 0.6 },
];

interface Round extends LoadResult {
  /** Processor time of the server for one write. */
  readonly cpuUs: number;
  /** How much of one processor the server used. */
  readonly busy: number;
}

type Name = 'node' | 'http' | 'bare' | 'kafkajs';

const titles: Readonly<Record<Name, string>> = {
  node: 'inside of the node',
  http: 'HTTP',
  bare: 'node:http that reads the same bodies',
  kafkajs: 'kafkajs send',
};

export const write: Bench = {
  name: 'write',
  about:
    'writes acknowledged by Kafka and applied by the node: inside of it, by HTTP, a bare HTTP server, kafkajs send; with conditions: etcd, NATS KV',
  async run({ kafka, profileFolder, quick, summary }) {
    const broker = await kafka();
    if (summary) return conditionalWrites(broker, 5, profileFolder);
    const topic = freshTopicName('bench-write');
    await createTopic(broker, topic, { config: { 'cleanup.policy': 'compact' } });
    // The node must not apply what kafkajs sends.
    const otherTopic = freshTopicName('bench-write-kafkajs');
    await createTopic(broker, otherTopic, { config: { 'cleanup.policy': 'compact' } });
    const { brokerList } = broker;
    const contenders: Contender[] = [];
    const start = (file: string, task: WholeNodeTask | WriteLoadTask | HttpTask): Contender => {
      const contender = new Contender(file, task, profileFolder);
      contenders.push(contender);
      return contender;
    };
    try {
      const environment = { BROKER_LIST: brokerList, KAFKA_TOPIC: topic };
      const node = start('whole-node-contender.ts', { environment });
      const { port } = await node.next<WholeNodeUp>(answerWithinMs);
      const { head, body } = await firstResponse(port, writeRequest(0));
      const bare = start('http-contender.ts', {
        server: 'node:http',
        headers: ownHeaders(head),
        body: body.toString(),
      });
      const { port: barePort } = await bare.next<Listening>(answerWithinMs);
      const toNode = start('write-load-contender.ts', { via: 'http', port });
      const toBare = start('write-load-contender.ts', { via: 'http', port: barePort });
      const kafkajs = start('write-load-contender.ts', { via: 'kafkajs', brokerList, topic: otherTopic });
      for (const loader of [toNode, toBare, kafkajs]) await loader.next(answerWithinMs);
      const measures: Measure[] = [];
      let acknowledged = 0;
      for (const { writers, rounds, httpAtLeast } of loads) {
        const load: WriteLoadRequest = { writers, durationMs: roundMs };
        const measure = async (server: Contender, loader: Contender, request: object): Promise<Round> => {
          const before = useOf(server.pid);
          const result = await loader.ask<LoadResult>(request, answerWithinMs);
          const usedUs = useOf(server.pid).processorUs - before.processorUs;
          const writes = (result.perSecond * roundMs) / 1_000;
          if (server === node) acknowledged += Math.floor(writes);
          return { ...result, cpuUs: usedUs / writes, busy: usedUs / (roundMs * 1_000) };
        };
        const runs = {
          node: () => measure(node, node, { what: 'put', ...load } satisfies WholeNodeRequest),
          http: () => measure(node, toNode, load),
          bare: () => measure(bare, toBare, load),
          kafkajs: () => measure(kafkajs, kafkajs, load),
        };
        if (measures.length === 0) for (const warmUp of Object.values(runs)) await warmUp();
        const results = await alternate(quick ? Math.ceil(rounds / 2) : rounds, runs);
        measures.push(...measuresOf(writers, results, httpAtLeast));
      }
      const outcomes = await node.ask<WriteOutcomes>({ what: 'writes' } satisfies WholeNodeRequest, answerWithinMs);
      if (outcomes.appended < acknowledged || outcomes.refused + outcomes.unknown > 0) {
        throw new Error(`${acknowledged} writes were acknowledged, and the node says ${JSON.stringify(outcomes)}`);
      }
      measures.push(...(await conditionalWrites(broker, quick ? 3 : 5, profileFolder)));
      return measures;
    } finally {
      await Promise.all(contenders.map((contender) => contender.end()));
    }
  },
};

function measuresOf(writers: number, results: Record<Name, Round[]>, httpAtLeast: number | undefined): Measure[] {
  const by = writers === 1 ? '1 writer' : `${writers} writers`;
  const rows = (what: string, unit: Measure['unit'], pick: (result: Round) => number): Measure[] =>
    Object.entries(titles).map(([name, title]) => {
      return { what: `${by}, ${title}: ${what}`, unit, rounds: results[name as Name].map(pick) };
    });
  const speed = (name: Name) => results[name].map(({ perSecond }) => perSecond);
  const insideAim = writers === 64 ? { atLeast: 15 } : undefined;
  const httpAim = httpAtLeast === undefined ? undefined : { atLeast: httpAtLeast };
  return [
    ...rows('acknowledged', 'per second', ({ perSecond }) => perSecond),
    ...rows('p50', 'µs', ({ p50Us }) => p50Us),
    ...rows('p99', 'µs', ({ p99Us }) => p99Us),
    ...rows('processor time of the server for a write', 'µs', ({ cpuUs }) => cpuUs),
    // Well below 1 for the bare server means that the load and not the server was measured.
    ...rows('used by the server', 'processors', ({ busy }) => busy),
    ratio(`${by}: inside of the node / kafkajs send`, speed('node'), speed('kafkajs'), insideAim),
    ratio(`${by}: HTTP / kafkajs send`, speed('http'), speed('kafkajs')),
    ratio(`${by}: HTTP / node:http that reads the same bodies`, speed('http'), speed('bare'), httpAim),
  ];
}
