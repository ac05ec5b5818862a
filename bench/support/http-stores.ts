// Starts the programs that read and write keys over HTTP, and describes their requests.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { PeerServer } from '../../test/support/judges/peer-program.ts';
import { freePort } from '../../test/support/kafka/ports.ts';
import { addressOf, type Stage } from '../stage.ts';
import { type HttpAddress, type HttpRequest, send } from './http-request.ts';
import { noteVersion, pathOf, requireProgram } from './peers.ts';
import { compacted, newTopic } from './topics.ts';

export interface HttpStore extends HttpAddress {
  get(key: string): HttpRequest;
  put(key: string, value: string): HttpRequest;
  /** Returns the value as the response to `get` spells it, if that differs. */
  encode?(value: string): string;
}

export interface BatchStore extends HttpStore {
  getMany(keys: readonly string[]): HttpRequest;
}

export interface NodeStore extends HttpStore {
  readonly redisPort: number;
}

export interface NodeSetup {
  readonly environment?: Record<string, string>;
  readonly partitions?: number;
  readonly headers?: Record<string, string>;
  readonly redisFlags?: readonly string[];
}

const asBytes = { 'Content-Type': 'application/octet-stream' };

function urlOf(port: number): string {
  return `http://127.0.0.1:${port}`;
}

export async function startNodeStore(stage: Stage, setup: NodeSetup = {}): Promise<NodeStore> {
  const { environment = {}, partitions = 1, headers = {} } = setup;
  const topic = await newTopic(stage, { ...compacted, partitions });
  const redisPort = await freePort();
  const own = { KAFKA_TOPIC: topic, REDIS_PORT: String(redisPort), DATA_DIR: stage.file(topic) };
  const node = await stage.startNode({ ...own, ...environment });
  return { ...addressOf(node, environment), redisPort, ...nodeRequests(headers) };
}

/** Describes a node's requests. Each has these headers, and a PUT says that its value has this content type. */
export function nodeRequests(
  headers: Record<string, string>,
  type = asBytes['Content-Type'],
): Omit<BatchStore, keyof HttpAddress> {
  return {
    get: (key) => ({ method: 'GET', path: `/rpc?key=${key}`, headers }),
    getMany: (keys) => ({ method: 'POST', path: '/rpc/batch', headers, body: JSON.stringify({ keys }) }),
    put: (key, body) => ({
      method: 'PUT',
      path: `/rpc?key=${key}`,
      headers: { ...headers, 'Content-Type': type },
      body,
    }),
  };
}

export async function startWebdis(stage: Stage, redisPort: number): Promise<BatchStore & { readonly pid: number }> {
  const path = await pathOf({ name: 'Webdis', file: 'webdis', variable: 'WEBDIS', howToGet: 'apt-get install webdis' });
  // Webdis has no flag that prints its version.
  noteVersion(stage, 'Webdis', String(spawnSync('dpkg-query', ['--show', 'webdis']).stdout));
  const server = await PeerServer.start(
    path,
    async ({ port, folder }) => {
      const addresses = { redis_host: '127.0.0.1', redis_port: redisPort, http_host: '127.0.0.1', http_port: port };
      const settings = { ...addresses, threads: 2, daemonize: false, verbosity: 0, logfile: join(folder, 'log') };
      return [stage.file('webdis.json', JSON.stringify(settings))];
    },
    (port) => send({ url: urlOf(port) }, { method: 'GET', path: '/PING' }),
  );
  stage.defer(() => server.stop());
  return {
    url: urlOf(server.port),
    pid: server.pid,
    get: (key) => ({ method: 'GET', path: `/GET/${key}.txt` }),
    getMany: (keys) => ({ method: 'GET', path: `/MGET/${keys.join('/')}` }),
    put: (key, body) => ({ method: 'PUT', path: `/SET/${key}`, headers: asBytes, body }),
  };
}

export async function startEtcd(stage: Stage): Promise<HttpStore> {
  const encode = (text: string): string => Buffer.from(text).toString('base64');
  const post = (path: string, body: object): HttpRequest => ({ method: 'POST', path, body: JSON.stringify(body) });
  // A serializable read asks no other member, like a look-up in a node.
  const get = (key: string): HttpRequest => post('/v3/kv/range', { key: encode(key), serializable: true });
  const program = { name: 'etcd', file: 'etcd', variable: 'ETCD', howToGet: 'apt-get install etcd-server' };
  const peerUrl = urlOf(await freePort());
  const server = await PeerServer.start(
    await requireProgram(stage, program),
    async ({ port, folder }) => [
      `--data-dir=${join(folder, 'data')}`,
      `--listen-client-urls=${urlOf(port)}`,
      `--advertise-client-urls=${urlOf(port)}`,
      `--listen-peer-urls=${peerUrl}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=default=${peerUrl}`,
    ],
    (port) => send({ url: urlOf(port) }, get('any')),
  );
  stage.defer(() => server.stop());
  return {
    url: urlOf(server.port),
    get,
    put: (key, value) => post('/v3/kv/put', { key: encode(key), value: encode(value) }),
    encode,
  };
}
