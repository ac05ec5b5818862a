import { deepStrictEqual } from 'node:assert/strict';
import { requireKcat, run, runWell } from '../test/support/conformance/program.ts';
import { scriptedRegistry } from '../test/support/fakes/scripted-registry.ts';
import type { Kafka } from '../test/support/kafka/kafka.ts';
import { deleteTopic } from '../test/support/kafka/topics.ts';
import { Unavailable } from '../test/support/kafka/unavailable.ts';
import { program } from '../test/support/nodes/cli-process.ts';
import type { Aim, Bench, Measure } from './bench.ts';
import { countInLog, lookUpMeasures, withNode } from './log-node.ts';
import {
  batchRecords,
  hourMs,
  kcatReading,
  type OrderCodec,
  type OrderFormat,
  type OrderTopic,
  orderTopic,
  partitions,
  rareNumber,
  registryAnswers,
  weekHours,
  weekStartMs,
} from './log-orders.ts';
import { sqlOverLog } from './log-sql.ts';
import { alternate, ratio } from './rounds.ts';

const timeoutMs = 3_600_000;
const word = rareNumber.toLowerCase();
/** A read passes its `until` by this time, and then by this many records in each partition. See docs/LOG.md. */
const slackMs = 15 * 60_000;
const slackRecords = 500;
/** Makes a process print its peak resident memory. Linux's `maxRSS` would include the memory of the parent process. */
const printsPeak = `data:text/javascript,${encodeURIComponent(String.raw`import fs from 'node:fs';
process.on('exit', () => fs.writeSync(2, process.platform === 'linux'
  ? /VmHWM:.*\n/.exec(fs.readFileSync('/proc/self/status', 'utf8'))[0]
  : 'VmHWM: ' + process.resourceUsage().maxRSS + ' kB\n'));`)}`;

/** The things that a part of the benchmark works with. */
interface Stage {
  readonly kafka: Kafka;
  /** The orders as JSON with lz4. */
  readonly orders: OrderTopic;
  readonly rounds: number;
  readonly nodeFlags: readonly string[];
}

interface Outcome {
  readonly ms: number;
  readonly peakMb: number;
}

const parts: Readonly<Record<string, (stage: Stage) => Promise<Measure[]>>> = {
  search: (stage) => searchBesideGrep(stage, stage.orders, 'lz4', { atLeast: 1 }),
  hours: failuresByHour,
  'old-hour': oldHour,
  sql: ({ kafka, orders }) => sqlOverLog(kafka, orders),
  formats,
  codecs,
  'look-ups': ({ kafka, orders, rounds }) => withNode(kafka, orders, (node) => lookUpMeasures(node, orders, rounds)),
};
/** The other parts run only at the first size. */
const partsAtEachSize = ['search', 'hours', 'old-hour', 'sql'];

export const log: Bench = {
  name: 'log',
  onlyByName: true,
  about: 'queries over a week of orders in Kafka, against kcat with grep and jq; LOG_RECORDS and LOG_PARTS choose',
  async run(context) {
    const { quick, profileFolder } = context;
    const sizes = (process.env.LOG_RECORDS ?? (quick ? '3e6' : '3e6,30e6')).split(',').map(Number);
    const wanted = process.env.LOG_PARTS?.split(',') ?? Object.keys(parts);
    if (!sizes.every((size) => size >= 100_000)) throw new Error('LOG_RECORDS takes numbers of at least 100000');
    if (!wanted.every((name) => Object.hasOwn(parts, name))) throw new Error(`LOG_PARTS takes ${Object.keys(parts)}`);
    await requireKcat();
    await run('jq', ['--version']).catch(() => Promise.reject(new Unavailable('there is no jq')));
    const kafka = await context.kafka();
    const nodeFlags = profileFolder === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${profileFolder}`];
    const measures: Measure[] = [];
    for (const [i, size] of sizes.entries()) {
      const names = wanted.filter((name) => i === 0 || partsAtEachSize.includes(name));
      if (names.length === 0) break;
      const rounds = quick || i > 0 ? 1 : 3;
      await withOrders(kafka, size, 'JSON', 'lz4', async (orders) => {
        for (const name of names) {
          const own = await noted(`${size} records: ${name}`, () => parts[name]!({ kafka, orders, rounds, nodeFlags }));
          measures.push(...own.map((each) => ({ ...each, what: `${orders.records} records: ${each.what}` })));
        }
      });
    }
    return measures;
  },
};

/** Says on the standard error how long a step has taken, because a whole run is long. */
async function noted<T>(step: string, work: () => Promise<T>): Promise<T> {
  const startedMs = performance.now();
  const result = await work();
  console.error(`${step} took ${Math.round((performance.now() - startedMs) / 1_000)} s`);
  return result;
}

async function withOrders<T>(
  kafka: Kafka,
  records: number,
  format: OrderFormat,
  codec: OrderCodec,
  use: (orders: OrderTopic) => Promise<T>,
): Promise<T> {
  const step = `${records} records: filling with ${format} and ${codec}`;
  const orders = await noted(step, () => orderTopic(kafka, records, format, codec));
  try {
    return await use(orders);
  } finally {
    await deleteTopic(kafka, orders.name);
  }
}

/** Runs a command of the built program on the topic, and returns its lines of JSON. */
async function command<Line>({ kafka, nodeFlags }: Stage, { name }: OrderTopic, words: readonly string[]) {
  const place = ['--broker-list', kafka.brokerList, '--topics', name, '--json'];
  const argv = [...nodeFlags, '--import', printsPeak, program, ...words, ...place];
  const startedMs = performance.now();
  const { stdout, stderr } = await runWell(process.execPath, argv, { timeoutMs });
  const ms = performance.now() - startedMs;
  const peaksKb = [...stderr.matchAll(/VmHWM:\s+(\d+) kB/g)].map(([, kb]) => Number(kb));
  return { ms, peakMb: Math.max(...peaksKb) / 1_024, lines: linesOf(stdout).map((line) => JSON.parse(line) as Line) };
}

/** Pipes the topic's values into a shell command. The locale `C` makes grep and sort as fast as they get. */
async function piped({ kafka }: Stage, { name }: OrderTopic, filter: string) {
  const startedMs = performance.now();
  const argv = ['-c', `${kcatReading} | ${filter}`, 'sh', kafka.brokerList, name];
  const { stdout } = await runWell('sh', argv, { timeoutMs, env: { LC_ALL: 'C' } });
  return { ms: performance.now() - startedMs, peakMb: Number.NaN, lines: linesOf(stdout) };
}

const linesOf = (text: string): string[] => text.split('\n').slice(0, -1);
const msOf = (outcomes: readonly Outcome[]): number[] => outcomes.map(({ ms }) => ms);

function timeAndMemory(what: string, outcomes: readonly Outcome[]): Measure[] {
  const peaks = outcomes.map(({ peakMb }) => peakMb);
  return [
    { what, unit: 'ms', rounds: msOf(outcomes) },
    { what: `${what}, peak resident memory`, unit: 'MB', rounds: peaks, aim: { atMost: 400 } },
  ];
}

function checkRare({ rareIds }: OrderTopic, found: readonly { id: number | string }[]): void {
  const ids = found.map(({ id }) => Number(id)).sort((a, b) => a - b);
  deepStrictEqual(ids, rareIds, `the search has found the orders [${ids}], not [${rareIds}]`);
}

async function search(stage: Stage, orders: OrderTopic, flags: readonly string[] = []): Promise<Outcome> {
  const outcome = await command<{ value: { id: number | string } }>(stage, orders, ['search', word, ...flags]);
  checkRare(
    orders,
    outcome.lines.map(({ value }) => value),
  );
  return outcome;
}

async function searchBesideGrep(stage: Stage, orders: OrderTopic, codec: OrderCodec, aim?: Aim): Promise<Measure[]> {
  const { ours, grep } = await alternate<'ours' | 'grep', Outcome>(stage.rounds, {
    ours: () => search(stage, orders),
    async grep() {
      const outcome = await piped(stage, orders, `grep -i ${word}`);
      checkRare(
        orders,
        outcome.lines.map((line) => JSON.parse(line)),
      );
      return outcome;
    },
  });
  return [
    ...timeAndMemory(`search, codec ${codec}`, ours),
    { what: `kcat | grep -i, codec ${codec}`, unit: 'ms', rounds: msOf(grep) },
    ratio(`kcat | grep -i / search, codec ${codec}`, msOf(grep), msOf(ours), aim),
  ];
}

async function failuresByHour(stage: Stage): Promise<Measure[]> {
  const { orders } = stage;
  const check = (counts: (readonly [hour: string, count: number])[]): void =>
    deepStrictEqual(new Map(counts.map(([hour, count]) => [Date.parse(hour), count])), orders.failures);
  const { ours, jq } = await alternate<'ours' | 'jq', Outcome>(stage.rounds, {
    async ours() {
      const words = ['query', '--where', 'status=failed', '--every', 'at=1h', '--limit', String(weekHours)];
      const outcome = await command<{ at: string; count: number }>(stage, orders, words);
      check(outcome.lines.map(({ at, count }) => [at, count]));
      return outcome;
    },
    async jq() {
      const outcome = await piped(stage, orders, `jq -r 'select(.status == "failed") | .at[:13]' | sort | uniq -c`);
      check(outcome.lines.map((line) => [`${line.slice(-13)}:00Z`, Number.parseInt(line, 10)]));
      return outcome;
    },
  });
  return [
    ...timeAndMemory('errors by the hour', ours),
    { what: 'errors by the hour, kcat | jq', unit: 'ms', rounds: msOf(jq) },
    ratio('kcat | jq / errors by the hour', msOf(jq), msOf(ours), { atLeast: 5 }),
  ];
}

/** Counts the orders of one hour five days ago. The command gives the time, and a node gives the bytes. */
async function oldHour(stage: Stage): Promise<Measure[]> {
  const { kafka, orders } = stage;
  const sinceMs = weekStartMs + 48 * hourMs;
  const untilMs = sinceMs + hourMs;
  const since = new Date(sinceMs).toISOString();
  const until = new Date(untilMs).toISOString();
  const indexAt = (ms: number): number => orders.batches.findIndex(({ timeMs }) => timeMs >= ms);
  const bytesUpTo = (end: number): number => bytesOf(orders.batches.slice(indexAt(sinceMs), end));
  const expected = batchRecords * (indexAt(untilMs) - indexAt(sinceMs));
  const withSlack = bytesUpTo(indexAt(untilMs + slackMs) + partitions * Math.ceil(slackRecords / batchRecords));
  const { ours } = await alternate(stage.rounds, {
    async ours() {
      const outcome = await command(stage, orders, ['search', '--count', '--since', since, '--until', until]);
      deepStrictEqual(outcome.lines, [{ count: expected }]);
      return outcome;
    },
  });
  const { count, bytes } = await withNode(kafka, orders, (node) => countInLog(node, { since, until }));
  deepStrictEqual(count, expected);
  const inBytes = (what: string, value: number): Measure => ({ what, unit: 'bytes', rounds: [value] });
  return [
    ...timeAndMemory('a count of one old hour', ours),
    inBytes('the whole topic', bytesOf(orders.batches)),
    inBytes('one old hour', bytesUpTo(indexAt(untilMs))),
    inBytes('that hour and its slack', withSlack),
    inBytes('fetched for that hour', bytes!),
    ratio('fetched / that hour and its slack', [bytes!], [withSlack]),
  ];
}

function bytesOf(batches: OrderTopic['batches']): number {
  return batches.reduce((sum, { bytes }) => sum + bytes, 0);
}

async function formats(stage: Stage): Promise<Measure[]> {
  const { kafka, orders, rounds } = stage;
  const registry = await scriptedRegistry(registryAnswers);
  const measures: Measure[] = [];
  try {
    for (const format of ['Avro', 'Protobuf'] as const) {
      const { own, json } = await withOrders(kafka, orders.records, format, 'lz4', (encoded) =>
        alternate(rounds, {
          own: () => search(stage, encoded, ['--schema-registry-url', registry.url]),
          json: () => search(stage, orders),
        }),
      );
      measures.push(
        ...timeAndMemory(`search in ${format}`, own),
        ratio(`search in ${format} / in JSON`, msOf(own), msOf(json), { atMost: 2 }),
      );
    }
  } finally {
    await registry.stop();
  }
  return measures;
}

async function codecs(stage: Stage): Promise<Measure[]> {
  const measures: Measure[] = [];
  for (const codec of ['none', 'snappy', 'gzip', 'zstd'] as const) {
    const measure = (orders: OrderTopic): Promise<Measure[]> => searchBesideGrep(stage, orders, codec);
    measures.push(...(await withOrders(stage.kafka, stage.orders.records, 'JSON', codec, measure)));
  }
  return measures;
}
