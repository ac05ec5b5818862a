import { Redis } from 'ioredis';
import { runWell } from '../../test/support/conformance/program.ts';
import { PeerServer } from '../../test/support/judges/peer-program.ts';
import type { Load, Stage } from '../stage.ts';
import type { Server } from './byte-loop.ts';
import { keyAt, valueAt } from './keys.ts';
import { commandTimeoutMs } from './nodes.ts';
import { requireProgram } from './peers.ts';

const keysAtOnce = 1_000;
const howToGet = 'apt-get install redis-server';

/** Starts a Redis with these further flags, and returns once it has loaded its data. */
export async function startRedis(stage: Stage, flags: readonly string[] = []): Promise<PeerServer> {
  const server = await PeerServer.start(
    await requireProgram(stage, { name: 'Redis', file: 'redis-server', variable: 'REDIS_SERVER', howToGet }),
    async ({ port, folder }) => [
      '--port',
      String(port),
      '--bind',
      '127.0.0.1',
      '--dir',
      folder,
      '--save',
      '',
      ...flags,
    ],
    (port) => withRedis(port, (client) => client.dbsize()),
  );
  stage.defer(() => server.stop());
  return server;
}

/** Connects to Redis, or to the Redis port of a node, for as long as `use` runs. */
export async function withRedis<T>(port: number, use: (client: Redis) => Promise<T>): Promise<T> {
  const options = { lazyConnect: true, enableReadyCheck: false, enableAutoPipelining: true, retryStrategy: () => null };
  // The commands report each failure, so the event needs no handling.
  const client = new Redis(port, '127.0.0.1', options).on('error', () => undefined);
  try {
    await client.connect();
    return await use(client);
  } finally {
    client.disconnect();
  }
}

/** Gives Redis the records of `keyTopic`. */
export function fillRedis(port: number, keys: number): Promise<void> {
  return withRedis(port, async (client) => {
    for (let first = 0; first < keys; first += keysAtOnce) {
      const indexes = Array.from({ length: Math.min(keysAtOnce, keys - first) }, (_, i) => first + i);
      await client.mset(indexes.flatMap((i) => [keyAt(i), valueAt(i)]));
    }
  });
}

export function redisCommand(...words: string[]): Buffer {
  return Buffer.from(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`);
}

/** Each response must have the length and the first byte of `example`. */
export function redisServer(port: number, example: string): Server {
  const first = example.charCodeAt(0);
  return {
    port,
    answerEnd(bytes, start, end) {
      if (bytes[start] !== first) throw new Error(`unexpected response: ${bytes.toString('latin1', start, end)}`);
      return end - start < example.length ? -1 : start + example.length;
    },
  };
}

export interface RedisLoad {
  readonly words: readonly string[];
  readonly keys: number;
  readonly pipeline: number;
  /** redis-benchmark takes a number of requests and no duration, so the first run needs a rough idea of its rate. */
  readonly roughPerSecond: number;
}

/** Returns a load of redis-benchmark on 50 connections, which fails at the first error. */
export async function redisBenchmark(stage: Stage, port: number, load: RedisLoad): Promise<Load> {
  const path = await requireProgram(stage, {
    name: 'Redis',
    file: 'redis-benchmark',
    variable: 'REDIS_BENCHMARK',
    howToGet,
  });
  let perSecond = load.roughPerSecond;
  return async (durationMs) => {
    const requests = Math.ceil((perSecond * durationMs) / 1_000);
    const flags = ['-p', port, '-c', 50, '-n', requests, '-r', load.keys, '-P', load.pipeline, '--csv'].map(String);
    const { stdout } = await runWell(path, [...flags, ...load.words], { timeoutMs: commandTimeoutMs });
    // The line after the titles begins with the command and its rate, both in quotes.
    perSecond = Number(/^"[A-Z]+ [^"]*","([\d.]+)"/m.exec(stdout)?.[1]);
    return perSecond;
  };
}
