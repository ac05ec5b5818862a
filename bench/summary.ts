import { readFile, writeFile } from 'node:fs/promises';
import { versionOf } from '../test/support/judges/peer-program.ts';
import { findRedis } from '../test/support/judges/redis-server.ts';
import { javaKafka } from '../test/support/kafka/java.ts';
import { pageUrl, withGenerated } from '../tools/write-docs.ts';
import { type BarGroup, barChart } from './bar-chart.ts';
import { type Measure, median } from './bench.ts';
import { findEtcd } from './peers/etcd.ts';
import { findNats } from './peers/nats.ts';
import type { BenchReport } from './report.ts';
import { ratio } from './rounds.ts';

type Program = 'Redis' | 'etcd' | 'NATS' | 'Kafka';

interface Comparison {
  /** For readers of the page, with the unit. */
  readonly what: string;
  readonly bench: string;
  /** The bench's measure of bitacora. */
  readonly ours: string;
  readonly others: readonly Other[];
}

interface Other {
  readonly name: string;
  readonly program: Program;
  readonly measure: string;
}

/** What docs/contributors/BENCHMARKS.md shows, from the measures of the single benches. */
export const comparisons: readonly Comparison[] = [
  {
    what: 'Reads per second over HTTP, 64 connections',
    bench: 'read',
    ours: 'a node, HTTP, 64 connections: reads',
    others: [
      { name: 'Redis', program: 'Redis', measure: 'Redis, 64 connections: reads' },
      { name: 'NATS KV', program: 'NATS', measure: 'NATS KV, 64 connections: reads' },
      { name: 'etcd', program: 'etcd', measure: 'etcd, 64 connections: reads' },
    ],
  },
  {
    what: 'Reads per second over Avro, 64 at a time on one connection',
    bench: 'read',
    ours: 'a node, Avro, 64 in flight on one: reads',
    others: [
      { name: 'Redis', program: 'Redis', measure: 'Redis, 64 in flight on one: reads' },
      { name: 'NATS KV', program: 'NATS', measure: 'NATS KV, 64 in flight on one: reads' },
      { name: 'etcd', program: 'etcd', measure: 'etcd, 64 in flight on one: reads' },
    ],
  },
  {
    what: 'GETs per second on the Redis port, 16 at a time on 50 connections',
    bench: 'redis',
    ours: 'pipelined GET, bitacora',
    others: [{ name: 'Redis', program: 'Redis', measure: 'pipelined GET, Redis' }],
  },
  {
    what: 'GETs per second on the Redis port, one at a time on 50 connections',
    bench: 'redis',
    ours: 'single GET, bitacora',
    others: [{ name: 'Redis', program: 'Redis', measure: 'single GET, Redis' }],
  },
  {
    what: 'Durable SETs per second, 16 at a time on 50 connections',
    bench: 'redis',
    ours: 'pipelined SET, bitacora',
    others: [{ name: 'Redis', program: 'Redis', measure: 'pipelined SET, Redis' }],
  },
  {
    what: 'Durable SETs per second, one at a time on 50 connections',
    bench: 'redis',
    ours: 'SET, bitacora',
    others: [{ name: 'Redis', program: 'Redis', measure: 'SET, Redis' }],
  },
  {
    what: 'Durable INCRs of one key per second, on 50 connections',
    bench: 'redis',
    ours: 'INCR, bitacora',
    others: [{ name: 'Redis', program: 'Redis', measure: 'INCR, Redis' }],
  },
  {
    what: 'Conditional writes per second, 64 at a time',
    bench: 'write',
    ours: '64 writers with conditions, a node, client: acknowledged',
    others: [
      { name: 'NATS KV', program: 'NATS', measure: '64 writers with conditions, NATS KV update: acknowledged' },
      { name: 'etcd', program: 'etcd', measure: '64 writers with conditions, etcd transaction: acknowledged' },
    ],
  },
  {
    what: 'Events per second to 100 watchers',
    bench: 'watch',
    ours: '100 watchers, a node, HTTP: events',
    others: [
      { name: 'NATS KV', program: 'NATS', measure: '100 watchers, NATS KV: events' },
      { name: 'etcd', program: 'etcd', measure: '100 watchers, etcd: events' },
    ],
  },
  {
    what: 'Bytes of memory per key, with 1 million keys',
    bench: 'store',
    ours: '1 M, arena, ordered: memory a key, with the index',
    others: [{ name: 'Redis', program: 'Redis', measure: '1 M, Redis: memory a key' }],
  },
  {
    what: 'Records per second read into memory, from a topic with 1 million',
    bench: 'replay',
    ours: '1 M, 1 partition: node',
    others: [
      { name: "Kafka's Java client", program: 'Kafka', measure: '1 M, 1 partition: Java client into a HashMap' },
      { name: 'GlobalKTable', program: 'Kafka', measure: '1 M, 1 partition: Kafka Streams GlobalKTable' },
    ],
  },
  {
    what: 'Records per second produced to the embedded broker',
    bench: 'broker',
    ours: 'produce 100 B: embedded',
    others: [{ name: 'Kafka', program: 'Kafka', measure: 'produce 100 B: Kafka' }],
  },
  {
    what: 'Records per second fetched from the embedded broker',
    bench: 'broker',
    ours: 'fetch 100 B: embedded',
    others: [{ name: 'Kafka', program: 'Kafka', measure: 'fetch 100 B: Kafka' }],
  },
];

export interface Machine {
  readonly processors: number;
  readonly processor: string;
  readonly node: string;
  readonly kafka: string;
}

export type Versions = Readonly<Partial<Record<Program, string>>>;

/** A comparison with one program. */
export interface Result {
  readonly what: string;
  readonly bench: string;
  readonly other: string;
  /** Of bitacora, in the median of the rounds. */
  readonly figure: number;
  /** Of each round: above 1 if bitacora is faster or needs less. */
  readonly ratios: readonly number[];
}

/** Writes docs/benchmarks.svg, and the part of docs/contributors/BENCHMARKS.md that is made from measures. */
export async function writeSummary(reports: readonly BenchReport[], machine: Machine): Promise<void> {
  const versions = await versionsOf(machine);
  const results = resultsOf(reports, versions);
  const date = new Date().toISOString().slice(0, 10);
  const programs = Object.entries(versions).map(([name, version]) => `${name} ${version}`);
  const caption = [
    `Measured on ${date} by \`npm run bench -- summary\`, on ${machine.processors} processors (${machine.processor}), with`,
    `Node.js ${machine.node.slice(1)}, ${programs.join(', ')}.`,
  ].join('\n');
  const text = ['![The ratios of the table, as bars](../benchmarks.svg)', '', ...tableOf(results), '', caption].join(
    '\n',
  );
  await writeFile(pageUrl('docs/benchmarks.svg'), barChart(groupsOf(results)));
  const page = pageUrl('docs/contributors/BENCHMARKS.md');
  await writeFile(page, withGenerated(await readFile(page, 'utf8'), 'Measured', text));
}

async function versionsOf({ kafka }: Machine): Promise<Versions> {
  const paths = { Redis: (await findRedis())?.server, etcd: await findEtcd(), NATS: await findNats() };
  const versions: Partial<Record<Program, string>> = {};
  for (const [name, path] of Object.entries(paths)) {
    if (path !== undefined) versions[name as Program] = await versionOf(path);
  }
  const java = await javaKafka().catch(() => undefined);
  if (java !== undefined) versions.Kafka = `${kafka} (Java ${await versionOf(java.java)})`;
  return versions;
}

/** Of the benches that ran, with the programs that this machine has. */
export function resultsOf(reports: readonly BenchReport[], versions: Versions): Result[] {
  return comparisons.flatMap(({ what, bench, ours, others }) => {
    const measures = reports.find((report) => report.bench.name === bench)?.measures ?? [];
    return others
      .filter(({ program }) => measures.length > 0 && versions[program] !== undefined)
      .map(({ name, measure }) => {
        const our = named(measures, ours);
        const their = named(measures, measure);
        const [above, below] = our.unit === 'per second' ? [our, their] : [their, our];
        const ratios = ratio(what, above.rounds, below.rounds).rounds;
        return { what, bench, other: name, figure: median(our.rounds), ratios };
      });
  });
}

function named(measures: readonly Measure[], name: string): Measure {
  const measure = measures.find(({ what }) => what === name);
  if (measure === undefined) throw new Error(`no measure is called "${name}"`);
  return measure;
}

export function tableOf(results: readonly Result[]): string[] {
  const rows = results.map(({ what, bench, other, figure, ratios }, i) => {
    const isFirst = results[i - 1]?.what !== what;
    const range = `${inDigits(Math.min(...ratios))} – ${inDigits(Math.max(...ratios))}`;
    const cells = [
      isFirst ? what : '',
      isFirst ? inDigits(figure) : '',
      other,
      `**${inDigits(median(ratios))}**`,
      ratios.length > 1 ? range : '',
      isFirst ? `\`npm run bench -- ${bench}\`` : '',
    ];
    return `| ${cells.join(' | ')} |`;
  });
  return ['| | bitacora | compared with | ratio | range | command |', '|---|--:|---|--:|--:|---|', ...rows];
}

function groupsOf(results: readonly Result[]): BarGroup[] {
  return [...new Set(results.map(({ what }) => what))].map((title) => {
    const group = results.filter(({ what }) => what === title);
    return {
      title,
      bars: group.map(({ other, ratios }) => ({ name: other, ratio: median(ratios), label: inDigits(median(ratios)) })),
    };
  });
}

/** As many digits as a measure on a shared machine is good for. */
export function inDigits(value: number): string {
  return value < 99.5 ? value.toPrecision(2) : Number(value.toPrecision(3)).toLocaleString('en-US');
}
