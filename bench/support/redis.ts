import { Redis } from 'ioredis';
import { runWell } from '../../test/support/conformance/program.ts';
import { PeerServer } from '../../test/support/judges/peer-program.ts';
import type { Load, Stage } from '../stage.ts';
import { keyAt, valueAt } from './keys.ts';
import { commandTimeoutMs } from './nodes.ts';
import { requireProgram } from './peers.ts';

const keysAtOnce = 1_000;
/** redis-benchmark also times the opening of its connections, which would dominate a shorter run with TLS. */
const connectionRequestsMin = 100;
const howToGet = 'apt-get install redis-server';
/** Redis then appends each write to a file, and does not wait for the disk. Kafka does the same. */
export const logged = ['--appendonly', 'yes', '--appendfsync', 'everysec'];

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
export async function withRedis<T>(port: number, use: (client: Redis) => Promise<T>, password?: string): Promise<T> {
  const options = { lazyConnect: true, enableReadyCheck: false, enableAutoPipelining: true, retryStrategy: () => null };
  // The commands report each failure, so the event needs no handling.
  const client = new Redis(port, '127.0.0.1', { ...options, ...(password !== undefined && { password }) }).on(
    'error',
    () => undefined,
  );
  try {
    await client.connect();
    return await use(client);
  } finally {
    client.disconnect();
  }
}

/** Gives Redis its keys. By default, they are the records of `keyTopic`. */
export function fillRedis(
  port: number,
  keys: number,
  values: (index: number) => string | Buffer = valueAt,
): Promise<void> {
  return withRedis(port, async (client) => {
    for (let first = 0; first < keys; first += keysAtOnce) {
      const indexes = Array.from({ length: Math.min(keysAtOnce, keys - first) }, (_, i) => first + i);
      await client.mset(indexes.flatMap((i) => [keyAt(i), values(i)]));
    }
  });
}

export interface RedisLoad {
  readonly words: readonly string[];
  readonly keys: number;
  readonly connections: number;
  readonly pipeline: number;
  /** redis-benchmark takes a number of requests and no duration, so the first run needs a rough idea of its rate. */
  readonly roughPerSecond: number;
}

/** Returns a load of redis-benchmark, which fails at the first error. */
export async function redisBenchmark(stage: Stage, port: number, load: RedisLoad): Promise<Load> {
  const path = await requireProgram(stage, {
    name: 'Redis',
    file: 'redis-benchmark',
    variable: 'REDIS_BENCHMARK',
    howToGet,
  });
  const requestsMin = stage.size(connectionRequestsMin) * load.connections;
  let perSecond = load.roughPerSecond;
  return async (durationMs, report = {}) => {
    // redis-benchmark sends only whole pipelines.
    const pipelines = Math.ceil(Math.max(requestsMin, (perSecond * durationMs) / 1_000) / load.pipeline);
    const requests = pipelines * load.pipeline;
    report.requests = requests;
    const flags = [
      '-p',
      port,
      '-c',
      load.connections,
      '-n',
      requests,
      '-r',
      load.keys,
      '-P',
      load.pipeline,
      '--csv',
    ].map(String);
    const { stdout } = await runWell(path, [...flags, ...load.words], { timeoutMs: commandTimeoutMs });
    // The line after the titles begins with the command and its rate, both in quotes. The command may have quotes.
    perSecond = Number(/^"[A-Z]+ .*?","([\d.]+)","[\d.]+"/m.exec(stdout)?.[1]);
    return perSecond;
  };
}
