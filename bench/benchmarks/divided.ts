import { deepStrictEqual } from 'node:assert/strict';
import { partitioners } from '../../src/kafka/partitioner.ts';
import type { NodeProcess } from '../../test/support/nodes/node-process.ts';
import type { Figure, Rounds } from '../figures.ts';
import type { Load, LoadReport, Stage } from '../stage.ts';
import { type HttpRequest, send } from '../support/http-request.ts';
import { nodeRequests } from '../support/http-stores.ts';
import { keyAt, scattered } from '../support/keys.ts';
import { connectClient, post, whenIndexed } from '../support/nodes.ts';
import { childrenOf, perKey, processorUs } from '../support/processor-time.ts';
import { batchOf, compacted, newTopic, produce } from '../support/topics.ts';
import { connections, prepareWrk } from '../support/wrk.ts';

const partitions = 24;
const batchRecords = 500;
const ordersOfCustomer = 50;
const requestCount = 20_000;
const statuses = ['open', 'paid', 'shipped'];
const timing = { warmUpMs: 500, roundMs: 1_500, rounds: 5 };
/** Each node compiles its own code, so it gets this many requests before it is measured, unless that takes too long. */
const warmUp = { requests: 30_000, msMax: 30_000 };
const json = { 'Content-Type': 'application/json' };
const requests = nodeRequests({}, json['Content-Type']);

type Nodes = readonly NodeProcess[];

/** Compares the processor time of divided nodes with that of one whole node. */
export async function divided(stage: Stage): Promise<Figure[]> {
  const orders = stage.size(1_000_000);
  const setups = {
    bitacora: await startNodes(stage, orders, 3),
    'one whole node': await startNodes(stage, orders, 1),
  };
  const figures: Figure[] = [];
  for (const [what, loadOf] of Object.entries(worksOf(stage, orders))) {
    const loads: Record<string, Load> = {};
    for (const [name, nodes] of Object.entries(setups)) {
      loads[name] = await loadOf(nodes);
      for (
        let left = warmUp.requests * nodes.length, ms = 0;
        left > 0 && ms < warmUp.msMax && !stage.isQuick;
        ms += 2_000
      ) {
        const report: LoadReport = {};
        await loads[name](2_000, report);
        left -= report.requests!;
      }
    }
    const [measured] = await stage.ratesTogether({ [what]: loads }, timing);
    figures.push(figureOf(what, 'µs', measured!.processorUs!));
  }
  return [...figures, figureOf('A first group in SQL', 'ms', await firstGroups(stage, setups, orders))];
}

/** Counts the requests between 3, 6 and 12 nodes, for each request of a client. */
export async function manyNodes(stage: Stage): Promise<Figure[]> {
  const orders = stage.size(100_000);
  const figures: Figure[] = [];
  for (const count of [3, 6, 12]) {
    const nodes = await startNodes(stage, orders, count);
    const measure = async (what: string, work: () => Promise<number>): Promise<void> => {
      const before = await requestsBetween(nodes);
      const times = await work();
      const bitacora = [Number((((await requestsBetween(nodes)) - before) / times).toPrecision(2))];
      figures.push({ what: `${count} nodes, ${what}`, unit: 'round trips', rounds: { bitacora } });
    };
    await measure('each second at rest', () => new Promise((resolve) => setTimeout(resolve, 10_000, 10)));
    for (const [what, loadOf] of Object.entries(worksOf(stage, orders))) {
      const [load, report] = [await loadOf(nodes), {} as LoadReport];
      await load(timing.roundMs);
      await measure(what, () => load(timing.roundMs, report).then(() => report.requests!));
    }
    for (const node of nodes) await node.kill();
  }
  return figures;
}

function figureOf(what: string, unit: Figure['unit'], { 'one whole node': whole, ...rounds }: Rounds): Figure {
  return { what, unit, rounds: rounds as Rounds, baselines: { 'one whole node': whole! } };
}

function orderAt(id: number, orders: number): string {
  return JSON.stringify({
    id,
    customer: `c${String(id % Math.ceil(orders / ordersOfCustomer)).padStart(6, '0')}`,
    status: statuses[id % statuses.length],
    total: ((id * 7_919) % 100_000) / 100,
    at: new Date(Date.UTC(2026, 0) + id * 6_101).toISOString(),
    note: `Leave order ${id} at the door`,
  });
}

/** Each set of nodes gets a topic and a table name of its own, so that it meets no other. */
async function startNodes(stage: Stage, orders: number, count: number): Promise<Nodes> {
  const topic = await newTopic(stage, { ...compacted, partitions });
  const ids = Array.from({ length: partitions }, (): number[] => []);
  for (let id = 0; id < orders; id += 1) ids[partitioners.murmur2(Buffer.from(keyAt(id)), partitions)]!.push(id);
  const rounds = Math.ceil(orders / partitions / batchRecords);
  const timestampMs = Date.now();
  await produce(stage, topic, partitions, rounds * partitions, async (batch) => {
    const own = ids[batch % partitions]!;
    const round = Math.floor(batch / partitions);
    const some = own.slice(Math.floor((round * own.length) / rounds), Math.floor(((round + 1) * own.length) / rounds));
    return batchOf(
      some.map((id) => ({ key: Buffer.from(keyAt(id)), value: Buffer.from(orderAt(id, orders)), timestampMs })),
    );
  });
  const table = {
    topic,
    keyFormat: 'string',
    valueFormat: 'json',
    partitioner: 'murmur2',
    indexes: [['customer', 'at']],
  };
  const CONFIG_FILE = stage.file(`${topic}.json`, JSON.stringify({ tables: { [topic]: table } }));
  const start = (_: unknown, index: number): Promise<NodeProcess> => {
    const part = count > 1 && { SHARD: `${index}/${count}` };
    const own = { DATA_DIR: stage.file(`${topic}-${index}`), SNAPSHOT_INTERVAL_MS: '0' };
    return stage.startNode({ CONFIG_FILE, ...own, ...part });
  };
  const nodes = await Promise.all(Array.from({ length: count }, start));
  for (const node of nodes) await whenIndexed(node, 1);
  deepStrictEqual((await post<{ count: number }>(nodes[0]!, '/rpc/query', { count: true })).count, orders);
  return nodes;
}

function worksOf(stage: Stage, orders: number): Record<string, (nodes: Nodes) => Promise<Load>> {
  const ids = scattered(requestCount, orders);
  const keys = ids.map(keyAt);
  const hundreds = Array.from({ length: requestCount / 100 }, (_, i) => keys.slice(i * 100, (i + 1) * 100));
  const pageOf = (id: number): HttpRequest => {
    const query = { where: { customer: JSON.parse(orderAt(id, orders)).customer }, sort: ['-at'], limit: 20 };
    return { method: 'POST', path: '/rpc/query', headers: json, body: JSON.stringify(query) };
  };
  const overHttp = (all: readonly HttpRequest[]) => (nodes: Nodes) => inTurn(stage, nodes, all);
  return {
    'GET, round robin': overHttp(keys.map(requests.get)),
    'GET by the TypeScript client': (nodes) => byClient(stage, nodes, keys),
    '100 keys at once': overHttp(hundreds.map(requests.getMany)),
    'An indexed page of 20': overHttp(ids.map(pageOf)),
    PUT: overHttp(ids.map((id) => requests.put(keyAt(id), orderAt(id, orders).padEnd(160)))),
  };
}

/** Divides the connections among the nodes, as a balancer would. */
async function inTurn(stage: Stage, nodes: Nodes, all: readonly HttpRequest[]): Promise<Load> {
  for (const { url } of nodes) await send({ url }, all[0]!);
  const open = Math.round(connections / nodes.length);
  const each = await Promise.all(nodes.map((node) => prepareWrk(stage, node.url, all, open)));
  const load: Load = async (durationMs, report = {}) => {
    const reports = each.map((): LoadReport => ({}));
    const rates = await Promise.all(each.map((wrk, i) => wrk.load(durationMs, reports[i])));
    report.requests = reports.reduce((sum, { requests: count = 0 }) => sum + count, 0);
    return rates.reduce((sum, rate) => sum + rate);
  };
  return perKey(load, 1, pidsOf(nodes));
}

async function byClient(stage: Stage, nodes: Nodes, keys: readonly string[]): Promise<Load> {
  const client = await connectClient(stage, nodes[0]!, nodes.slice(1));
  const load: Load = async (durationMs, report = {}) => {
    const endMs = performance.now() + durationMs;
    let count = 0;
    const read = async (): Promise<void> => {
      while (performance.now() < endMs) {
        if ((await client.get(keys[count++ % keys.length]!)) === undefined) throw new Error('a key is missing');
      }
    };
    await Promise.all(Array.from({ length: connections }, read));
    report.requests = count;
    return (1_000 * count) / durationMs;
  };
  return perKey(load, 1, pidsOf(nodes));
}

/** Each round has a new SQL process, whose time counts too, apart from its start. */
async function firstGroups(stage: Stage, setups: Record<string, Nodes>, orders: number): Promise<Rounds> {
  const programs = Object.entries(setups).map(([name, nodes]) => {
    const firstGroup = async (): Promise<number> => {
      const [node] = nodes;
      const { table } = (await node!.tables())[0]!;
      await post(node!, '/rpc/sql', { sql: 'SELECT 1 FROM generate_series(1, 2)' });
      const pids = [...pidsOf(nodes), ...childrenOf(node!.pid)];
      const beforeUs = processorUs(pids);
      const sql = `SELECT status, count(*), sum(total) FROM "${table}" GROUP BY 1`;
      const { rows } = await post<{ rows: unknown[][] }>(node!, '/rpc/sql', { sql });
      const ms = (processorUs(pids) - beforeUs) / 1_000;
      deepStrictEqual(
        rows.reduce((sum, row) => sum + Number(row[1]), 0),
        orders,
      );
      for (const pid of childrenOf(node!.pid)) process.kill(pid, 'SIGKILL');
      await node!.until(async () => childrenOf(node!.pid).length === 0);
      return ms;
    };
    return [name, firstGroup] as const;
  });
  return (await stage.alternate(Object.fromEntries(programs))) as unknown as Rounds;
}

function pidsOf(nodes: Nodes): number[] {
  return nodes.map(({ pid }) => pid);
}

async function requestsBetween(nodes: Nodes): Promise<number> {
  const pages = await Promise.all(nodes.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()));
  const lines = pages.flatMap((page) => page.split('\n'));
  const between = lines.filter((line) =>
    /^bitacora_http_requests_total\{.*route="(\/rpc\/cluster|\/health)/.test(line),
  );
  return between.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' '))), 0);
}
