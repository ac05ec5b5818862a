import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import type { Bench, BenchContext, Measure } from './bench.ts';
import { type FilledTopic, filledTopic } from './bench-topic.ts';
import { closedLoop, firstResponse } from './closed-loop.ts';
import { Contender } from './contender.ts';
import { intoGlobalTable, javaStreamsWithConnect, type RowTemplate } from './java-replay.ts';
import { alternate, ratio } from './rounds.ts';
import type { IndexDropped, RowsReady, RowsTask } from './rows-contender.ts';

const startWithinMs = 300_000;
const roundMs = 1_000;
const lookUpRounds = 5;
const askedKeys = 1_000;

/** With all defaults, a row takes 5 KB. A fifth of the rows then makes a topic of about the same size. */
const loads = [
  { name: 'schemas.enable=false', fixture: 'plain', records: 1_000_000 },
  { name: 'defaults', fixture: 'dflt', records: 200_000 },
] as const;

const formats = {
  bytes: {},
  keys: { KEY_FORMAT: 'connect' },
  rows: { KEY_FORMAT: 'connect', VALUE_FORMAT: 'debezium' },
} as const satisfies Record<string, RowsTask['formats']>;
type Kind = keyof typeof formats;

export const rows: Bench = {
  name: 'rows',
  about:
    "Debezium's change events on a real Kafka: the start of a node and of a GlobalKTable, and reads by decoded key",
  async run(context) {
    const program = await javaStreamsWithConnect();
    const kafka = await context.kafka();
    const measures: Measure[] = [];
    for (const { name, fixture, records } of loads) {
      const template = templateOf(fixture);
      const topic = await filledTopic(kafka, program, { records, partitions: 1, codec: 'none', template });
      const all = [...(await starts(context, topic)), ...(await lookUps(context, topic))];
      measures.push(...all.map((each) => ({ ...each, what: `${records / 1e6} M, ${name}: ${each.what}` })));
    }
    return measures;
  },
};

/** The first record that Debezium wrote to the topic. */
function templateOf(fixture: string): RowTemplate {
  const file = readFileSync(new URL(`../fixtures/debezium/${fixture}.public.items.jsonl.gz`, import.meta.url));
  const { key, value } = JSON.parse(gunzipSync(file).toString().split('\n')[0]!) as { key: string; value: string };
  return [key.replace('"id":1', '"id":@'), value.replace('"id":1,"name":"item 1"', '"id":@,"name":"item @"')];
}

/** Calls `work` with a node in a fresh process, once it is ready and has shown that it has the rows. */
async function withNode<T>(
  { profileFolder }: BenchContext,
  topic: FilledTopic,
  kind: Kind,
  work: (ready: RowsReady, node: Contender) => Promise<T>,
): Promise<T> {
  const task: RowsTask = { topic, formats: formats[kind] };
  const node = new Contender('rows-contender.ts', task, profileFolder, ['--expose-gc']);
  try {
    const ready = await node.next<RowsReady>(startWithinMs);
    if (ready.digest !== topic.digest) throw new Error(`the node with ${kind} has read other values`);
    return await work(ready, node);
  } finally {
    await node.end();
  }
}

async function starts(context: BenchContext, topic: FilledTopic): Promise<Measure[]> {
  const indexBytes: number[] = [];
  const { node, java } = await alternate(context.quick ? 2 : 3, {
    node: () =>
      withNode(context, topic, 'rows', async ({ elapsedMs }, contender) => {
        indexBytes.push((await contender.ask<IndexDropped>({}, startWithinMs)).freedBytes / topic.records);
        return elapsedMs;
      }),
    java: async () => {
      const { elapsedMs, digest } = await intoGlobalTable(await javaStreamsWithConnect(), topic);
      if (digest !== topic.digest) throw new Error('the GlobalKTable has read other values');
      return elapsedMs;
    },
  });
  return [
    { what: 'node, until ready', unit: 'ms', rounds: node },
    { what: 'GlobalKTable, until it runs', unit: 'ms', rounds: java },
    ratio('start, GlobalKTable / node', java, node, { atLeast: 1 }),
    { what: 'index, a key', unit: 'bytes', rounds: indexBytes, aim: { atMost: 40 } },
  ];
}

async function lookUps(context: BenchContext, topic: FilledTopic): Promise<Measure[]> {
  const load = async (kind: Kind, { port }: RowsReady): Promise<() => Promise<number>> => {
    const requests = await checkedRequests(topic, kind, port);
    const run = async () => (await closedLoop({ port, connections: 64, durationMs: roundMs, requests })).perSecond;
    await run();
    return run;
  };
  const { bytes, keys, rows } = await withNode(context, topic, 'bytes', (first) =>
    withNode(context, topic, 'keys', (second) =>
      withNode(context, topic, 'rows', async (third) =>
        alternate(context.quick ? 3 : lookUpRounds, {
          bytes: await load('bytes', first),
          keys: await load('keys', second),
          rows: await load('rows', third),
        }),
      ),
    ),
  );
  return [
    { what: 'GET by bytes', unit: 'per second', rounds: bytes },
    { what: 'GET by decoded key', unit: 'per second', rounds: keys },
    { what: 'GET by decoded key, as a row', unit: 'per second', rounds: rows },
    ratio('GET, decoded key / bytes', keys, bytes, { atLeast: 0.7 }),
    ratio('GET, decoded key and row / bytes', rows, bytes),
  ];
}

/** Requests for rows from all over the table, each tried once. `closedLoop` needs responses of one length, so the others are left out. */
async function checkedRequests({ records, template }: FilledTopic, kind: Kind, port: number): Promise<Buffer[]> {
  const byLength = new Map<number, Buffer[]>();
  for (let id = 1; id <= records; id += Math.ceil(records / askedKeys)) {
    const [key, event] = template!.map((text) => text.replaceAll('@', String(id)));
    const asked = kind === 'bytes' ? encodeURIComponent(key!) : id;
    const request = Buffer.from(`GET /rpc?key=${asked} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`);
    const { head, body } = await firstResponse(port, request);
    const { value } = JSON.parse(body.toString()) as { value?: string | { id: number; name: string } };
    const isRow = typeof value === 'object' && value.id === id && value.name === `item ${id}`;
    if (kind === 'rows' ? !isRow : value !== event)
      throw new Error(`the node with ${kind} has sent ${body} for row ${id}`);
    const length = head.length + body.length;
    byLength.set(length, [...(byLength.get(length) ?? []), request]);
  }
  return [...byLength.values()].reduce((a, b) => (b.length > a.length ? b : a));
}
