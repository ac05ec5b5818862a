import { deepStrictEqual } from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { createTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import type { Bench, BenchContext, Measure } from './bench.ts';
import { type FilledTopic, filledTopic } from './bench-topic.ts';
import { closedLoop, firstResponse } from './closed-loop.ts';
import { intoGlobalTable, javaStreamsWithConnect } from './java-replay.ts';
import { alternate, ratio } from './rounds.ts';
import { includes } from './rows-include.ts';
import { type ReadyNode, withNode } from './rows-node.ts';
import { type Items, items } from './rows-records.ts';

const roundMs = 1_000;
const askedKeys = 1_000;
/** A node frees the buffers of its fetches after ten idle seconds. */
const settleMs = 11_000;

const debezium = { KEY_FORMAT: 'connect', VALUE_FORMAT: 'debezium' };
const settings = {
  json: { VALUE_FORMAT: 'json' },
  'keep-all': debezium,
  'keep-rows': { ...debezium, KEEP: 'rows' },
};
type Kind = keyof typeof settings;

type ItemTopic = FilledTopic & Items;

/** BENCH_ROWS sets the number of rows. BENCH_PARTS is a regular expression that selects parts by their names. */
export const rows: Bench = {
  name: 'rows',
  about:
    "Debezium's rows with `keep: rows`: memory, look-ups beside plain JSON, the start beside a GlobalKTable, and includes beside PostgreSQL",
  async run(context) {
    const count = Number(process.env.BENCH_ROWS ?? 200_000);
    if (!Number.isInteger(count) || count < 1_000) throw new Error('BENCH_ROWS must be an integer of at least 1000');
    let filling: Promise<ItemTopic> | undefined;
    const defaults = (): Promise<ItemTopic> => (filling ??= topicOf(context, items.defaults, count));
    const parts: Record<string, (part: string) => Promise<Measure[]>> = {
      memory: async () => memory(context, await defaults()),
      'look-ups': async () => lookUps(context, await defaults(), await topicOf(context, items.json, count)),
      start: async (part) => starts(context, await defaults(), part),
      // These records are a fifth as large, so it takes more of them to outweigh the fixed costs of a start.
      schemaless: async (part) => starts(context, await topicOf(context, items.schemaless, 2 * count), part),
      include: () => includes(context, Math.ceil(count / 10)),
    };
    const pattern = new RegExp(process.env.BENCH_PARTS ?? '');
    const wanted = Object.entries(parts).filter(([name]) => pattern.test(name));
    if (wanted.length === 0) throw new Error(`BENCH_PARTS must match one of ${Object.keys(parts).join(', ')}`);
    const measures: Measure[] = [];
    for (const [name, run] of wanted) {
      measures.push(...(await run(name)).map((each) => ({ ...each, what: `${name}: ${each.what}` })));
    }
    return measures;
  },
};

async function topicOf(context: BenchContext, { template, row }: Items, records: number): Promise<ItemTopic> {
  const program = await javaStreamsWithConnect();
  const topic = await filledTopic(await context.kafka(), program, { records, partitions: 1, codec: 'none', template });
  return { ...topic, template, row };
}

/** Calls `work` with a node that has shown the right rows, and with the requests for those. */
function withItems<T>(
  context: BenchContext,
  topic: ItemTopic,
  [part, kind]: readonly [part: string, kind: Kind],
  work: (node: ReadyNode, requests: Buffer[]) => Promise<T>,
): Promise<T> {
  const environment = { BROKER_LIST: topic.brokerList, KAFKA_TOPIC: topic.topic, ...settings[kind] };
  return withNode(context, { name: `${part}-${kind}`, environment, rows: topic.records }, async (ready) =>
    work(ready, await checkedRequests(topic, ready.port)),
  );
}

/**
 * Requests for rows from all over the table, each tried once. `closedLoop` needs responses of one length, so the others
 * are left out.
 */
async function checkedRequests({ records, row }: ItemTopic, port: number): Promise<Buffer[]> {
  const byLength = new Map<number, Buffer[]>();
  for (let id = records; id > 0; id -= Math.ceil(records / askedKeys)) {
    const request = Buffer.from(`GET /rpc?key=${id} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`);
    const { head, body } = await firstResponse(port, request);
    const { value } = JSON.parse(body.toString()) as { value?: unknown };
    deepStrictEqual(value, JSON.parse(row.replaceAll('@', String(id))));
    const length = head.length + body.length;
    byLength.set(length, [...(byLength.get(length) ?? []), request]);
  }
  return [...byLength.values()].reduce((a, b) => (b.length > a.length ? b : a));
}

async function memory(context: BenchContext, topic: ItemTopic): Promise<Measure[]> {
  const empty = freshTopicName('bench-empty');
  await createTopic(await context.kafka(), empty, { config: { 'cleanup.policy': 'compact' } });
  const environment = { BROKER_LIST: topic.brokerList, KAFKA_TOPIC: empty, ...debezium };
  const [none, whole, rowsOnly] = await withNode(context, { name: 'memory-empty', environment, rows: 0 }, (first) =>
    withItems(context, topic, ['memory', 'keep-all'], (second) =>
      withItems(context, topic, ['memory', 'keep-rows'], async (third) => {
        await delay(settleMs);
        return Promise.all([first.memory(), second.memory(), third.memory()]);
      }),
    ),
  );
  const all = [(whole.usedBytes - none.usedBytes) / topic.records];
  const kept = [(rowsOnly.usedBytes - none.usedBytes) / topic.records];
  const meanBytes = (template: string): number[] => {
    let bytes = 0;
    for (let id = 1; id <= topic.records; id += 1) bytes += template.replaceAll('@', String(id)).length;
    return [bytes / topic.records];
  };
  return [
    { what: 'the JSON of a row', unit: 'bytes', rounds: meanBytes(topic.row) },
    { what: "a record's key", unit: 'bytes', rounds: meanBytes(topic.template[0]) },
    { what: "a record's value", unit: 'bytes', rounds: meanBytes(topic.template[1]) },
    { what: 'a row with its key, keep: all', unit: 'bytes', rounds: all },
    { what: 'a row with its key, keep: rows', unit: 'bytes', rounds: kept, aim: { atMost: 500 } },
    { what: 'reserved and not counted, keep: rows', unit: 'MB', rounds: [rowsOnly.reservedBytes / 2 ** 20] },
    ratio('keep: all / keep: rows', all, kept),
  ];
}

async function lookUps(context: BenchContext, events: ItemTopic, plain: ItemTopic): Promise<Measure[]> {
  const withLoad = <T>(topic: ItemTopic, kind: Kind, work: (run: () => Promise<number>) => Promise<T>): Promise<T> =>
    withItems(context, topic, ['look-ups', kind], async ({ port }, requests) => {
      const run = async () => (await closedLoop({ port, connections: 64, durationMs: roundMs, requests })).perSecond;
      await run();
      return work(run);
    });
  const { json, kept } = await withLoad(plain, 'json', (json) =>
    withLoad(events, 'keep-rows', (kept) => alternate(context.quick ? 5 : 9, { json, kept })),
  );
  return [
    { what: 'plain JSON', unit: 'per second', rounds: json },
    { what: 'keep: rows', unit: 'per second', rounds: kept },
    ratio('keep: rows / plain JSON', kept, json, { atLeast: 0.9 }),
  ];
}

async function starts(context: BenchContext, topic: ItemTopic, part: string): Promise<Measure[]> {
  const { node, java } = await alternate(context.quick ? 2 : 4, {
    node: () => withItems(context, topic, [part, 'keep-rows'], async ({ elapsedMs }) => elapsedMs),
    java: async () => {
      const { elapsedMs, digest } = await intoGlobalTable(await javaStreamsWithConnect(), topic);
      if (digest !== topic.digest) throw new Error('the GlobalKTable has read other values');
      return elapsedMs;
    },
  });
  return [
    { what: 'keep: rows, until ready', unit: 'ms', rounds: node },
    { what: 'GlobalKTable, until it runs', unit: 'ms', rounds: java },
    ratio('GlobalKTable / keep: rows', java, node, { atLeast: 1 }),
  ];
}
