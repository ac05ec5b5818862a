// Compares packed tables with the same ones unpacked, and with Redis.
import { deepStrictEqual, ok } from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { freePort } from '../../test/support/kafka/ports.ts';
import type { NodeProcess } from '../../test/support/nodes/node-process.ts';
import type { Figure } from '../figures.ts';
import { inWords, type Load, type Stage, timed } from '../stage.ts';
import { nodeRequests } from '../support/http-stores.ts';
import { keyAt, randomKey, scattered } from '../support/keys.ts';
import { batchRecords, ordersOf } from '../support/log-orders.ts';
import { post, residentBytesOf, whenSorted } from '../support/nodes.ts';
import { startProductFormats } from '../support/product-formats.ts';
import { productAt } from '../support/products.ts';
import { fillRedis, redisBenchmark, startRedis, withRedis } from '../support/redis.ts';
import { filledTopic, flushDisks } from '../support/topics.ts';
import { prepareWrk } from '../support/wrk.ts';

interface Rows {
  readonly count: number;
  readonly name: string;
  readonly environment?: Readonly<Record<string, string>>;
  valueAt(index: number): string | Buffer;
  /** These run one after the other on a new node. */
  readonly queries: Readonly<Record<string, object>>;
  /** How often each program starts from Kafka. A small difference needs more rounds than the usual three. */
  readonly starts?: number;
}

interface Program {
  readonly environment: Record<string, string>;
}

const unpacked = '`pack: false`';
const timing = { warmUpMs: 1_000, roundMs: 600, rounds: 7 };
const checkedKeys = 200;

export async function size(stage: Stage): Promise<Figure[]> {
  let batch = { number: -1, orders: [] as object[] };
  const valueAt = (index: number): string => {
    const number = Math.floor(index / batchRecords);
    if (number !== batch.number) batch = { number, orders: ordersOf(0, number) };
    return JSON.stringify(batch.orders[index % batchRecords]);
  };
  const queries = {
    'A first group': { group: { by: ['status'] } },
    'A count by a second field, a text': { where: { 'address.city': 'city-7' }, count: true },
    'A count by a third field, a number': { where: { total: { $gt: 990 } }, count: true },
  };
  return measure(stage, { count: stage.size(10_000_000), name: 'orders', valueAt, queries });
}

export async function sizeOfFormats(stage: Stage): Promise<Figure[]> {
  const count = stage.size(1_000_000);
  const { debezium, Avro } = await startProductFormats(stage);
  const queries = {
    'A first group': { group: { by: ['category'] } },
    'A count by a second field': { where: { stock: { $gt: 990 } }, count: true },
  };
  const rowsOf = (name: string, { environment, recordOf }: typeof Avro): Rows => {
    // The keys are plain texts, so that the same clients can ask for them.
    const { KEY_FORMAT: _, ...rest } = environment;
    return { count, name, environment: rest, valueAt: (index) => recordOf(productAt(index))[1], queries };
  };
  const random = (index: number): Buffer => createHash('shake256', { outputLength: 260 }).update(`${index}`).digest();
  return [
    ...(await measure(stage, rowsOf("of Debezium's events", debezium))),
    ...(await measure(stage, rowsOf('rows of Avro', Avro))),
    ...(await measure(stage, { count, name: 'random values', valueAt: random, queries: {}, starts: 15 })),
  ];
}

async function measure(stage: Stage, rows: Rows): Promise<Figure[]> {
  const { count, valueAt } = rows;
  const topic = await filledTopic(stage, count, (i) => [keyAt(i), valueAt(i)]);
  const redis = await startRedis(stage);
  await fillRedis(redis.port, count, valueAt);
  const redisBytes = residentBytesOf(redis.pid) / count;
  await redis.stop();
  const programOf = async (name: string, more = {}): Promise<Program> => {
    // The name and the port select the snapshot's file. With this interval, the node writes it only at its stop.
    const place = { NODENAME: '127.0.0.1', API_PORT: String(await freePort()), SNAPSHOT_INTERVAL_MS: '86400000' };
    const own = { KAFKA_TOPIC: topic, DATA_DIR: stage.file(topic + name), REDIS_PORT: String(await freePort()) };
    return { environment: { ...place, ...own, ...rows.environment, ...more } };
  };
  const programs = {
    bitacora: await programOf('packed'),
    [unpacked]: await programOf('plain', { BITACORA_PACK: 'false' }),
  };
  const start = ({ environment }: Program, more = {}) =>
    timed(async () => {
      const node = await stage.startNode({ ...environment, ...more });
      await whenSorted(node);
      return node;
    });
  const inEach = <T>(work: (program: Program, round: number) => Promise<T>, rounds?: number) => {
    const works = Object.entries(programs).map(([name, program]) => {
      let round = 0;
      return [name, () => work(program, round++)];
    });
    return stage.alternate<string, T>(Object.fromEntries(works), rounds);
  };
  const answers = new Set<string>();
  const fromKafka = await inEach(async (program, round) => {
    const { result: node, ms } = await start(program, round === 0 ? {} : { SNAPSHOT_INTERVAL_MS: '0' });
    const bytes = residentBytesOf(node.pid) / count;
    const queriesMs: number[] = [];
    for (const query of Object.values(rows.queries)) {
      const { result, ms } = await timed(() => post<{ count?: number; groups?: object[] }>(node, '/rpc/query', query));
      answers.add(JSON.stringify([query, result.count, result.groups]));
      queriesMs.push(ms);
    }
    await (round === 0 ? node.stop().then(flushDisks) : node.kill());
    return { ms, bytes, queriesMs };
  }, rows.starts);
  deepStrictEqual(answers.size, Object.keys(rows.queries).length, 'the programs answer differently');
  const fromSnapshot = await inEach(async (program) => {
    const { result: node, ms } = await start(program);
    deepStrictEqual((await node.tables())[0]?.startedFrom?.keys, count, 'the node has not used its snapshot');
    await node.kill();
    return ms;
  });

  const suffix = `, with ${inWords(count)} ${rows.name}`;
  const figure = <T>(
    what: string,
    unit: Figure['unit'],
    all: Record<string, T[]>,
    pick: (each: T) => number,
  ): Figure => {
    const { bitacora, ...baselines } = Object.fromEntries(
      Object.entries(all).map(([name, each]) => [name, each.map(pick)]),
    );
    return { what: what + suffix, unit, rounds: { bitacora: bitacora! }, baselines };
  };
  const memory = figure('Resident memory for a row', 'bytes', fromKafka, ({ bytes }) => bytes);
  const loadsAt = async (program: Program) => loadsOf(stage, rows, (await start(program)).result, program);
  const [packedLoads, plainLoads] = [await loadsAt(programs.bitacora), await loadsAt(programs[unpacked])];
  const loads = Object.keys(packedLoads.loads).map((what) => [
    what + suffix,
    { bitacora: packedLoads.loads[what]!, [unpacked]: plainLoads.loads[what]! },
  ]);
  const rates = await stage.ratesTogether(Object.fromEntries(loads), timing);
  for (const { node } of [packedLoads, plainLoads]) await node.kill();
  return [
    { ...memory, rounds: { ...memory.rounds, Redis: memory.rounds.bitacora.map(() => redisBytes) } },
    ...rates.map(({ what, unit, rounds: { bitacora, ...baselines } }) => ({
      what,
      unit,
      rounds: { bitacora },
      baselines,
    })),
    ...Object.keys(rows.queries).map((what, i) => figure(what, 'ms', fromKafka, ({ queriesMs }) => queriesMs[i]!)),
    figure('A start from Kafka until queries work', 'ms', fromKafka, ({ ms }) => ms),
    figure('A start from a snapshot until queries work', 'ms', fromSnapshot, (ms) => ms),
  ];
}

/** Checks a sample of the node's values, and returns its loads. Only text can be written by redis-benchmark. */
async function loadsOf(stage: Stage, { count, valueAt }: Rows, node: NodeProcess, { environment }: Program) {
  const port = Number(environment.REDIS_PORT);
  const indexes = scattered(checkedKeys, count);
  const values = await withRedis(port, (client) => client.mgetBuffer(indexes.map(keyAt)));
  // A format shows its values in its own way.
  const isRight = (value: Buffer | null, i: number) =>
    value !== null && (environment.VALUE_FORMAT || value.equals(Buffer.from(valueAt(indexes[i]!))));
  ok(values.every(isRight), 'a key has a wrong value');
  const overRedis = (words: string[], connections: number, pipeline: number, roughPerSecond: number) =>
    redisBenchmark(stage, port, { words, keys: count, connections, pipeline, roughPerSecond });
  const requests = scattered(stage.size(200_000), count).map((index) => nodeRequests({}).get(keyAt(index)));
  const written = valueAt(count);
  const loads: Record<string, Load> = {
    'GET over HTTP': (await prepareWrk(stage, node.url, requests)).load,
    '`MGET` of 100 keys': await overRedis(['MGET', ...Array(100).fill(randomKey)], 8, 1, 2_000),
    ...(typeof written === 'string' && {
      '`SET` by 16': await overRedis(['SET', randomKey, written], 50, 16, 200_000),
    }),
  };
  return { node, loads };
}
