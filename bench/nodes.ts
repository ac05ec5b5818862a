import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../test/support/kafka/ports.ts';
import type { Bench, Measure } from './bench.ts';
import { filledTopic } from './bench-topic.ts';
import type { LoadResult } from './closed-loop.ts';
import { Contender } from './contender.ts';
import { javaStreams } from './java-replay.ts';
import type { ReadLoadRequest, ReadLoadTask } from './read-load-contender.ts';
import { alternate } from './rounds.ts';
import type { WholeNodeTask, WholeNodeUp } from './whole-node-contender.ts';
import type { WriteLoadRequest, WriteLoadTask } from './write-load-contender.ts';

const nodesMost = 3;
const records = 200_000;
const askedKeys = 20_000;
const connections = 60;
const rounds = 3;
const roundMs = 1_200;
const writersEach = 16;
const answerWithinMs = 60_000;

interface Round {
  readonly readsPerSecond: number;
  readonly write: LoadResult;
}

/** All nodes share the processors of one machine: that more of them answer more takes a machine each. */
export const nodes: Bench = {
  name: 'nodes',
  about: `1 to ${nodesMost} nodes on this one machine: reads of all together, one write after the other, start of one more, reads of keys that another node keeps`,
  async run({ kafka, profileFolder, quick }) {
    const program = await javaStreams();
    const { brokerList, topic } = await filledTopic(await kafka(), program, { records, partitions: 1, codec: 'none' });
    const contenders: Contender[] = [];
    const start = async <Up>(file: string, task: WholeNodeTask | ReadLoadTask | WriteLoadTask) => {
      const contender = new Contender(file, task, profileFolder);
      contenders.push(contender);
      return { contender, up: await contender.next<Up>(answerWithinMs) };
    };
    const ports: number[] = [];
    const measures: Measure[] = [];
    try {
      for (let count = 1; count <= nodesMost; count += 1) {
        const environment = {
          BROKER_LIST: brokerList,
          KAFKA_TOPIC: topic,
          NODENAME: '127.0.0.1',
          API_PORT: String(await freePort()),
        };
        const { up } = await start<WholeNodeUp>('whole-node-contender.ts', { environment });
        ports.push(up.port);
        const loaders: Contender[] = [];
        for (const port of ports) {
          // One who is never asleep for each node would leave the nodes nothing.
          const share = { connections: Math.floor(connections / count), inFlight: 1, staysAwake: false };
          const range = { firstKey: 0, keys: askedKeys, valueBytes: 100 };
          const task: ReadLoadTask = { via: 'http', port, ...share, ...range };
          loaders.push((await start('read-load-contender.ts', task)).contender);
        }
        const writer = (await start('write-load-contender.ts', { via: 'http', port: ports[0]! })).contender;
        const round = async (): Promise<Round> => {
          const reads = await Promise.all(
            loaders.map((loader) =>
              loader.ask<LoadResult>({ durationMs: roundMs } satisfies ReadLoadRequest, answerWithinMs),
            ),
          );
          const request: WriteLoadRequest = { writers: 1, durationMs: roundMs };
          const write = await writer.ask<LoadResult>(request, answerWithinMs);
          return { readsPerSecond: reads.reduce((sum, { perSecond }) => sum + perSecond, 0), write };
        };
        await round();
        const results: Round[] = [];
        for (let i = 0; i < (quick ? 2 : rounds); i += 1) results.push(await round());
        measures.push(...measuresOf(count, up.startMs, results));
        // Those that measure never sleep; the nodes stay.
        await Promise.all([...loaders, writer].map((loader) => loader.end()));
      }
      const writers = [];
      for (const port of ports) writers.push((await start('write-load-contender.ts', { via: 'http', port })).contender);
      measures.push(...(await writesAtAll(ports, writers, quick ? 2 : rounds)));
      const readers: Record<string, () => Promise<LoadResult>> = {};
      const parts: number[] = [];
      // The topic has one partition, which only the first of these keeps.
      for (const [SHARD, name] of Object.entries({ '0/2': 'keeps the key', '1/2': 'asks another node' })) {
        const own = { SHARD, REPLICAS: '1', PARTITIONER: 'murmur2', API_PORT: String(await freePort()) };
        const environment = { BROKER_LIST: brokerList, KAFKA_TOPIC: topic, NODENAME: '127.0.0.1', ...own };
        const { port } = (await start<WholeNodeUp>('whole-node-contender.ts', { environment })).up;
        parts.push(port);
        const one = { connections: 1, inFlight: 1, staysAwake: false };
        const task: ReadLoadTask = { via: 'http', port, ...one, firstKey: 0, keys: askedKeys, valueBytes: 100 };
        const { contender } = await start('read-load-contender.ts', task);
        readers[name] = () =>
          contender.ask<LoadResult>({ durationMs: roundMs } satisfies ReadLoadRequest, answerWithinMs);
      }
      // They have to find each other first.
      for (const port of parts) while (!(await fetch(`http://127.0.0.1:${port}/health/ready`)).ok) await sleep(50);
      for (const read of Object.values(readers)) await read();
      for (const [name, results] of Object.entries(await alternate(quick ? 2 : rounds, readers))) {
        const what = `with SHARD, a read at a node that ${name}`;
        measures.push({ what: `${what}, p50`, unit: 'µs', rounds: results.map(({ p50Us }) => p50Us) });
        measures.push({ what: `${what}, p99`, unit: 'µs', rounds: results.map(({ p99Us }) => p99Us) });
      }
      return measures;
    } finally {
      await Promise.all(contenders.map((contender) => contender.end()));
    }
  },
};

/** Once a partition has an owner, the other nodes send their writes there. */
async function writesAtAll(
  ports: readonly number[],
  writers: readonly Contender[],
  rounds: number,
): Promise<Measure[]> {
  const load: WriteLoadRequest = { writers: writersEach, durationMs: roundMs };
  const measures: Measure[] = [];
  for (const when of ['before', 'after']) {
    const results: LoadResult[][] = [];
    for (let i = 0; i <= rounds; i += 1) {
      results.push(await Promise.all(writers.map((writer) => writer.ask<LoadResult>(load, answerWithinMs))));
    }
    // The first round warms up.
    const measured = results.slice(1);
    const name = `${ports.length} nodes, ${writersEach} plain writers each, ${when} the first conditional write`;
    const total = measured.map((round) => round.reduce((sum, { perSecond }) => sum + perSecond, 0));
    measures.push({ what: `${name}: writes`, unit: 'per second', rounds: total });
    const middle = (pick: (result: LoadResult) => number) => measured.map((round) => Math.max(...round.map(pick)));
    measures.push({ what: `${name}: p50 at the slowest node`, unit: 'µs', rounds: middle(({ p50Us }) => p50Us) });
    const request = { method: 'PUT', headers: { 'If-None-Match': '*' } };
    const { status } = await fetch(`http://127.0.0.1:${ports[0]}/rpc?key=first-${when}&value=v`, request);
    if (status !== 200) throw new Error(`a conditional write got ${status}`);
  }
  return measures;
}

function measuresOf(count: number, startMs: number, results: readonly Round[]): Measure[] {
  const name = count === 1 ? '1 node' : `${count} nodes`;
  const row = (what: string, unit: Measure['unit'], pick: (round: Round) => number): Measure => {
    return { what: `${name}: ${what}`, unit, rounds: results.map(pick) };
  };
  return [
    row('reads by HTTP, all together', 'per second', ({ readsPerSecond }) => readsPerSecond),
    row('a write at the first, p50', 'µs', ({ write }) => write.p50Us),
    row('a write at the first, p99', 'µs', ({ write }) => write.p99Us),
    { what: `${name}: the last one, until it served ${records / 1_000} k keys`, unit: 'ms', rounds: [startMs] },
  ];
}
