import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findPeer, runTimed } from '../test/support/judges/peer-program.ts';
import { findRedis, Redis, redisBenchmark, redisKeyAt } from '../test/support/judges/redis-server.ts';
import { freePort } from '../test/support/kafka/ports.ts';
import { NodeProcess } from '../test/support/nodes/node-process.ts';
import type { Bench, Measure } from './bench.ts';
import { useOf } from './process-use.ts';
import { fillRedisPort } from './redis.ts';
import { alternate, ratio } from './rounds.ts';

const keys = 20_000;
const valueBytes = 100;
const connections = 64;
const pipelined = { keys, valueBytes, connections, requests: 800_000, pipeline: 16 };
const single = { keys, valueBytes, connections, requests: 60_000, pipeline: 1 };
const httpSeconds = 2;

interface Server {
  readonly pid: number;
  readonly httpPort: number | undefined;
  readonly redisPort: number;
}

interface Round {
  readonly perSecond: number;
  /** Of one processor, how much the server used, and the load generator. */
  readonly server: number;
  readonly client: number;
}

const [major] = process.versions.node.split('.').map(Number) as [number];
/** Threads can only share a port with newer versions. */
const threadCounts = major >= 24 ? [0, 1, 2] : [0, 1];

export const threads: Bench = {
  name: 'threads',
  about: `reads with READ_THREADS=${threadCounts.join(', ')} against Redis; two threads need Node.js 24`,
  async run({ quick }) {
    const programs = await findRedis();
    const wrk = await findPeer({ name: 'wrk', file: 'wrk', variable: 'WRK', howToGet: 'apt-get install wrk' });
    if (programs === undefined || wrk === undefined) return [];
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-bench-threads-'));
    const nodes: NodeProcess[] = [];
    const redis = await Redis.start(programs);
    const servers: Record<string, Server> = {};
    try {
      await redis.fill(keys, redisKeyAt, Buffer.alloc(valueBytes, 'v'));
      for (const count of threadCounts) {
        const brokerPort = await freePort();
        const redisPort = await freePort();
        const node = await NodeProcess.start({
          BROKER_PORT: String(brokerPort),
          REDIS_PORT: String(redisPort),
          READ_THREADS: String(count),
          DATA_DIR: join(folder, String(count)),
          PEERS: '127.0.0.1:1',
        });
        nodes.push(node);
        await node.ready();
        await fillRedisPort(redisPort, keys, valueBytes);
        servers[`READ_THREADS=${count}`] = { pid: node.pid, httpPort: node.port, redisPort };
      }
      servers.Redis = { pid: redis.pid, httpPort: undefined, redisPort: redis.port };
      const measure = async (server: Server, load: () => Promise<{ perSecond: number; processorUs: number }>) => {
        const before = useOf(server.pid).processorUs;
        const startedMs = performance.now();
        const { perSecond, processorUs } = await load();
        const tookUs = (performance.now() - startedMs) * 1_000;
        return { perSecond, server: (useOf(server.pid).processorUs - before) / tookUs, client: processorUs / tookUs };
      };
      const contenders = (
        load: (server: Server) => Promise<{ perSecond: number; processorUs: number }>,
        which: Record<string, Server>,
      ) =>
        Object.fromEntries(
          Object.entries(which).map(([name, server]) => [name, () => measure(server, () => load(server))]),
        );
      const rounds = quick ? 3 : 7;
      const get = (load: typeof single) => (server: Server) => redisBenchmark(programs, server.redisPort, 'GET', load);
      const { Redis: _, ...ownServers } = servers;
      const loads = {
        'GET over HTTP': contenders(({ httpPort }) => runWrk(wrk, httpPort!), ownServers),
        'GET of Redis clients': contenders(get(single), servers),
        'GET of Redis clients, 16 at a time': contenders(get(pipelined), servers),
      };
      const measures: Measure[] = [];
      for (const [name, contending] of Object.entries(loads)) {
        // Once, so that V8 has compiled what it will.
        for (const run of Object.values(contending)) await run();
        measures.push(...measuresOf(name, await alternate(rounds, contending)));
      }
      return measures;
    } finally {
      for (const node of nodes) await node.stop();
      await redis.stop();
      await rm(folder, { recursive: true, force: true });
    }
  },
};

/** wrk takes little enough of the processors to leave more than one to the node. */
async function runWrk(program: string, port: number): Promise<{ perSecond: number; processorUs: number }> {
  const url = `http://127.0.0.1:${port}/rpc?key=${redisKeyAt(keys / 2)}`;
  const args = ['-t1', `-c${connections}`, `-d${httpSeconds}`, url];
  const { stdout, processorUs } = await runTimed(program, args, 10_000 * httpSeconds);
  const perSecond = Number(/Requests\/sec: +([\d.]+)/.exec(stdout)?.[1]);
  if (!(perSecond > 0) || /Non-2xx/.test(stdout)) throw new Error(`wrk did not get its responses:\n${stdout}`);
  return { perSecond, processorUs };
}

function measuresOf(load: string, results: Record<string, Round[]>): Measure[] {
  const speed = (name: string) => results[name]!.map(({ perSecond }) => perSecond);
  const rows = Object.keys(results).flatMap((name): Measure[] => [
    { what: `${load}, ${name}`, unit: 'per second', rounds: speed(name) },
    {
      what: `${load}, ${name}: used by the server`,
      unit: 'processors',
      rounds: results[name]!.map(({ server }) => server),
    },
    {
      what: `${load}, ${name}: used by the load generator`,
      unit: 'processors',
      rounds: results[name]!.map(({ client }) => client),
    },
  ]);
  const own = Object.keys(results).filter((name) => name !== 'Redis');
  const base = results.Redis === undefined ? 'READ_THREADS=0' : 'Redis';
  const ratios = own
    .filter((name) => name !== base)
    .map((name) => ratio(`${load}: ${name} / ${base}`, speed(name), speed(base)));
  return [...rows, ...ratios];
}
