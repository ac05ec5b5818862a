// Starts nodes, Redis and Webdis with the same million keys.
import { randomBytes } from 'node:crypto';
import { hashOf } from '../../src/runtime/access.ts';
import { bearer } from '../../test/support/fakes/issuer.ts';
import { freePort } from '../../test/support/kafka/ports.ts';
import type { NodeProcess } from '../../test/support/nodes/node-process.ts';
import { patiently, until } from '../../test/support/until.ts';
import type { Stage } from '../stage.ts';
import { type BatchStore, nodeRequests, startWebdis } from './http-stores.ts';
import { jsonAt, keyAt, valueAt } from './keys.ts';
import { whenSorted } from './nodes.ts';
import { fillRedis, logged, startRedis, withRedis } from './redis.ts';
import { filledTopic, flushDisks } from './topics.ts';

/** The first node, or Redis with Webdis in front of it. */
export interface KeyServer {
  readonly redisPort: number;
  readonly http: BatchStore;
  readonly token?: string | undefined;
  /** The processes that work for a request on the Redis port, and those that work for one over HTTP. */
  readonly pids: readonly number[];
  readonly httpPids: readonly number[];
}

export interface KeyServers {
  readonly stage: Stage;
  readonly keys: number;
  valueAt(index: number): string;
  /** The value that writes send, which no key has at first. */
  readonly written: string;
  readonly bitacora: KeyServer;
  readonly redis: KeyServer;
  readonly nodes: readonly NodeProcess[];
  /** The Redis port of each node. */
  readonly redisPorts: readonly number[];
}

export interface KeySetup {
  /** Gives the table JSON values, and lets its clients log in with a token whose rights have a prefix. */
  readonly isJson?: boolean;
  /** Makes Redis append writes to its file. */
  readonly isLogged?: boolean;
  readonly nodes?: number;
  readonly redisReplicas?: number;
}

export async function startKeyServers(stage: Stage, setup: KeySetup): Promise<KeyServers> {
  const { isJson = false, nodes: count = 1 } = setup;
  const keys = stage.size(1_000_000);
  const values = isJson ? jsonAt : valueAt;
  const topic = await filledTopic(stage, keys, (i) => [keyAt(i), values(i)]);
  const token = isJson ? randomBytes(24).toString('hex') : undefined;
  const ports = await Promise.all(Array.from({ length: count }, () => freePort()));
  const redisPorts = await Promise.all(ports.map(() => freePort()));
  const shared = {
    KAFKA_TOPIC: topic,
    ...(count > 1 && { PEERS: ports.map((port) => `127.0.0.1:${port}`).join(), NODENAME: '127.0.0.1' }),
    ...(token && {
      VALUE_FORMAT: 'json',
      ACCESS_FILE: stage.file('access.txt', `bench ${hashOf(token)} read:${topic}/key write:${topic}/key\n`),
    }),
  };
  const startNode = async (port: number, i: number): Promise<NodeProcess> => {
    const own = { API_PORT: String(port), REDIS_PORT: String(redisPorts[i]), DATA_DIR: stage.file(`data${i}`) };
    const node = await stage.startNode({ ...shared, ...own });
    node.token = token;
    await whenSorted(node);
    return node;
  };
  const [redis, ...nodes] = await Promise.all([startFilledRedis(stage, keys, values, setup), ...ports.map(startNode)]);
  const first = nodes[0]!;
  if (count > 1) {
    await first.until(async () => (await first.metric('bitacora_cluster_members', 'state="reachable"')) === count - 1);
  }
  flushDisks();
  const pids = nodes.map(({ pid }) => pid);
  const requests = nodeRequests(token === undefined ? {} : bearer(token), isJson ? 'application/json' : undefined);
  const bitacora = { redisPort: redisPorts[0]!, http: { url: first.url, ...requests }, token, pids, httpPids: pids };
  return { stage, keys, valueAt: values, written: values(keys), bitacora, redis, nodes, redisPorts };
}

async function startFilledRedis(
  stage: Stage,
  keys: number,
  values: (index: number) => string,
  { isLogged, redisReplicas = 0 }: KeySetup,
): Promise<KeyServer> {
  // A rewrite of the file would run during the rounds of other programs. So would a new copy for a replica that lags.
  const quiet = ['--auto-aof-rewrite-percentage', '0', '--client-output-buffer-limit', 'replica 0 0 0'];
  const flags = [...(isLogged ? logged : []), ...quiet, '--repl-diskless-sync-delay', '0'];
  const { port, pid } = await startRedis(stage, flags);
  const pids = [pid];
  for (let i = 0; i < redisReplicas; i += 1) {
    pids.push((await startRedis(stage, [...flags, '--replicaof', '127.0.0.1', String(port)])).pid);
  }
  await fillRedis(port, keys, values);
  const online = async () => (await withRedis(port, (client) => client.info('replication'))).split('state=online');
  await until(async () => (await online()).length - 1 === redisReplicas, patiently);
  const webdis = await startWebdis(stage, port);
  return { redisPort: port, http: webdis, pids, httpPids: [...pids, webdis.pid] };
}
