import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from 'redis';
import {
  findRedis,
  Redis,
  type RedisCommand,
  type RedisLoad,
  type RedisPrograms,
  redisBenchmark,
  redisCounter,
  redisKeyAt,
} from '../test/support/judges/redis-server.ts';
import { freePort } from '../test/support/kafka/ports.ts';
import { NodeProcess } from '../test/support/nodes/node-process.ts';
import type { Aim, Bench, Measure } from './bench.ts';
import { useOf } from './process-use.ts';
import { alternate, ratio } from './rounds.ts';

export const keys = 20_000;
export const valueBytes = 100;
const rounds = 5;
const fillKeysAtOnce = 1_000;

const pipelinedSet = { command: 'SET', requests: 160_000, pipeline: 16, connections: 50, keys, valueBytes } as const;
const loads = {
  'pipelined GET': { command: 'GET', requests: 300_000, pipeline: 16, connections: 50, keys, valueBytes },
  'single GET': { command: 'GET', requests: 40_000, pipeline: 1, connections: 50, keys, valueBytes },
  'pipelined SET': pipelinedSet,
  SET: { command: 'SET', requests: 25_000, pipeline: 1, connections: 50, keys, valueBytes },
  // These come last: from the first counter on, all writes go through the owner.
  INCR: { command: 'INCR', requests: 25_000, pipeline: 1, connections: 50, keys, valueBytes },
  'pipelined SET with owners': pipelinedSet,
  // One hash of ten fields.
  HSET: { command: 'HSET', requests: 15_000, pipeline: 1, connections: 50, keys: 10, valueBytes: 20 },
  HGET: { command: 'HGET', requests: 40_000, pipeline: 1, connections: 50, keys: 10, valueBytes: 20 },
  script: { command: 'EVAL', requests: 10_000, pipeline: 1, connections: 50, keys, valueBytes },
} as const satisfies Record<string, RedisLoad & { readonly command: RedisCommand }>;
type LoadName = keyof typeof loads;

export interface Server {
  readonly port: number;
  readonly pid: number;
}

export interface Round {
  readonly perSecond: number;
  /** Processor time of the server, and of redis-benchmark, for one request. */
  readonly serverUs: number;
  readonly clientUs: number;
}

export const redis: Bench = {
  name: 'redis',
  about:
    'redis-benchmark, 50 connections: a node against Redis; 16 commands at once where pipelined; each write is on disk before its response',
  async run() {
    const programs = await findRedis();
    if (programs === undefined) return [];
    const node = await startRedisNode();
    const { port } = node;
    const redis = await Redis.start(programs, { isSynced: true });
    try {
      await redis.fill(keys, redisKeyAt, Buffer.alloc(valueBytes, 'v'));
      await fillRedisPort(port, keys, valueBytes);
      const measures: Measure[] = [];
      for (const name of Object.keys(loads) as LoadName[]) {
        const contenders = {
          bitacora: () => redisRound(programs, name, node),
          Redis: () => redisRound(programs, name, redis),
        };
        await contenders.bitacora();
        measures.push(...measuresOf(name, await alternate(rounds, contenders)));
      }
      const client = await createClient({ url: `redis://127.0.0.1:${port}` }).connect();
      const count = Number(await client.get(redisCounter).finally(() => client.destroy()));
      if (count !== (rounds + 1) * loads.INCR.requests) throw new Error(`the node has counted ${count} increments`);
      return measures;
    } finally {
      await node.stop();
      await redis.stop();
    }
  },
};

/**
 * A ready node with the embedded broker, which has each write on disk before its response. `port` is its Redis port.
 */
export async function startRedisNode(program?: readonly string[]): Promise<Server & { stop(): Promise<void> }> {
  const folder = await mkdtemp(join(tmpdir(), 'bitacora-bench-redis-'));
  const port = await freePort();
  const environment = { BROKER_PORT: String(await freePort()), DATA_DIR: folder, BROKER_FLUSH: 'acks-all' };
  const node = await NodeProcess.start({ ...environment, REDIS_PORT: String(port) }, [], { program });
  const stop = (): Promise<void> => node.stop().then(() => rm(folder, { recursive: true, force: true }));
  await node.ready().catch((error: unknown) => stop().then(() => Promise.reject(error)));
  return { port, pid: node.pid, stop };
}

export async function redisRound(
  programs: RedisPrograms,
  name: LoadName,
  server: Server,
  requests: number = loads[name].requests,
): Promise<Round> {
  const { command, ...load } = { ...loads[name], requests };
  const before = useOf(server.pid).processorUs;
  const { perSecond, processorUs } = await redisBenchmark(programs, server.port, command, load);
  const usedUs = useOf(server.pid).processorUs - before;
  return { perSecond, serverUs: usedUs / load.requests, clientUs: processorUs / load.requests };
}

/** Sets keys at the Redis port of a node. */
export async function fillRedisPort(port: number, keys: number, valueBytes: number): Promise<void> {
  const client = await createClient({ url: `redis://127.0.0.1:${port}` }).connect();
  const value = 'v'.repeat(valueBytes);
  for (let from = 0; from < keys; from += fillKeysAtOnce) {
    await client.mSet(
      Array.from({ length: fillKeysAtOnce }, (_, i): [string, string] => [redisKeyAt(from + i), value]),
    );
  }
  client.destroy();
}

const aims: Readonly<Partial<Record<LoadName, Aim>>> = {
  'pipelined GET': { atLeast: 0.9 },
  'single GET': { atLeast: 0.7 },
  'pipelined SET': { atLeast: 0.6 },
  'pipelined SET with owners': { atLeast: 0.6 },
  SET: { atLeast: 0.33 },
  INCR: { atLeast: 0.3 },
  HSET: { atLeast: 0.25 },
  HGET: { atLeast: 0.7 },
  script: { atLeast: 0.25 },
};

function measuresOf(load: LoadName, results: Record<'bitacora' | 'Redis', Round[]>): Measure[] {
  const rows = Object.entries(results).flatMap(([name, all]): Measure[] => [
    { what: `${load}, ${name}`, unit: 'per second', rounds: all.map(({ perSecond }) => perSecond) },
    { what: `${load}, ${name}: processor time a request`, unit: 'µs', rounds: all.map(({ serverUs }) => serverUs) },
    { what: `${load}, ${name}: of redis-benchmark`, unit: 'µs', rounds: all.map(({ clientUs }) => clientUs) },
  ]);
  const pick = (name: 'bitacora' | 'Redis', figure: keyof Round) => results[name].map((round) => round[figure]);
  return [
    ...rows,
    ratio(`${load}: bitacora / Redis`, pick('bitacora', 'perSecond'), pick('Redis', 'perSecond'), aims[load]),
    // Other programs on the machine disturb it less.
    ratio(`${load}, processor time: Redis / bitacora`, pick('Redis', 'serverUs'), pick('bitacora', 'serverUs')),
  ];
}
