import { deepStrictEqual } from 'node:assert/strict';
import type { Figure } from '../figures.ts';
import { checkedMs, inWords, type Stage } from '../stage.ts';
import { binaryFormats, startEncodings } from '../support/encodings.ts';
import {
  batchRecords,
  hourMs,
  type OrderTopic,
  orderFields,
  orderTopic,
  partitions,
  rareNumber,
  type SearchedTopic,
  weekHours,
  weekStartMs,
} from '../support/log-orders.ts';
import { Kcat, MeasuredCommands } from '../support/log-readers.ts';
import { LogSql } from '../support/log-sql.ts';
import { flushDisks, newTopic } from '../support/topics.ts';
import { untidyTopic } from '../support/untidy-events.ts';

/** Each program returns the milliseconds that it took. */
type Programs = Record<string, () => Promise<number>> & { bitacora(): Promise<number> };

interface Readers {
  readonly commands: MeasuredCommands;
  readonly kcat: Kcat;
}

const word = rareNumber.toLowerCase();
const usualRecords = 3_000_000;

export async function log(stage: Stage): Promise<Figure[]> {
  const readers = await readersOf(stage);
  const sql = await LogSql.start(stage);
  const orders = await orderTopic(stage, stage.size(usualRecords));
  const zstd = await newTopic(stage, { partitions });
  await readers.kcat.copyWithZstd(orders.name, zstd, batchRecords);
  flushDisks();
  return compare(stage, {
    [`A group by SQL in the log, through ${sizeOf(orders)}`]: sql.programsFor(orders.group),
    ...searchAndCount(readers, orders),
    'A group by SQL in the log, with zstd': sql.programsFor({ ...orders.group, topic: zstd }),
    'A search in the log, with zstd': search(readers, { ...orders, name: zstd }),
  });
}

export async function untidyLog(stage: Stage): Promise<Figure[]> {
  const sql = await LogSql.start(stage);
  const megabytes = stage.size(900);
  const events = await untidyTopic(stage, megabytes * 1_000_000);
  return compare(stage, {
    [`SQL with a nested condition, on ${megabytes} MB of untidy records`]: sql.programsFor(events.nested),
    [`A search through ${megabytes} MB of untidy records`]: search(await readersOf(stage), events),
  });
}

/** Compares Avro and Protobuf with the same orders as JSON. */
export async function logFormats(stage: Stage): Promise<Figure[]> {
  const readers = await readersOf(stage);
  const encodings = await startEncodings(stage, orderFields);
  const flags = ['--schema-registry-url', encodings.registryUrl];
  const sql = await LogSql.start(stage, flags);
  const records = stage.size(usualRecords);
  const json = await orderTopic(stage, records);
  const avro = await orderTopic(stage, records, encodings.Avro);
  const protobuf = await orderTopic(stage, records, encodings.Protobuf);
  const measure = async (work: string, run: (orders: OrderTopic) => Promise<number>): Promise<Figure[]> => {
    const all = await stage.alternate({ Avro: () => run(avro), json: () => run(json), Protobuf: () => run(protobuf) });
    return binaryFormats.map((name) => ({
      what: `${work} in the log, on ${name}`,
      unit: 'ms',
      rounds: { bitacora: all[name], 'bitacora on JSON': all.json },
    }));
  };
  return [
    ...(await measure('A group by SQL', ({ group }) => sql.ownMs(group))),
    ...(await measure('A count by the hour', (orders) => failuresByHour(readers, orders, flags).bitacora())),
  ];
}

export async function largeLog(stage: Stage): Promise<Figure[]> {
  const readers = await readersOf(stage);
  const orders = await orderTopic(stage, stage.size(30_000_000));
  const works = { ...searchAndCount(readers, orders), 'A count of one hour five days ago': oldHour(readers, orders) };
  return [...(await compare(stage, works, 1)), readers.commands.peakMemory];
}

async function readersOf(stage: Stage): Promise<Readers> {
  return { commands: new MeasuredCommands(stage.kafka), kcat: await Kcat.find(stage, stage.kafka) };
}

async function compare(stage: Stage, works: Record<string, Programs>, roundCount?: number): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const [what, programs] of Object.entries(works)) {
    figures.push({ what, unit: 'ms', rounds: await stage.alternate<'bitacora', number>(programs, roundCount) });
  }
  return figures;
}

function sizeOf({ batches }: OrderTopic): string {
  return `${inWords(batches.length * batchRecords)} records`;
}

function searchAndCount(readers: Readers, orders: OrderTopic): Record<string, Programs> {
  return {
    [`A search in the log, through ${sizeOf(orders)}`]: search(readers, orders),
    [`A count by the hour in the log, through ${sizeOf(orders)}`]: failuresByHour(readers, orders),
  };
}

function search({ commands, kcat }: Readers, { name, rareIds }: SearchedTopic): Programs {
  const check = (ids: number[]): void =>
    deepStrictEqual(
      ids.sort((a, b) => a - b),
      rareIds,
    );
  return {
    bitacora: () =>
      checkedMs(
        () => commands.run<{ value: { id: number } }>(name, 'search', word),
        (records) => check(records.map(({ value }) => value.id)),
      ),
    'kcat with grep': () =>
      checkedMs(
        () => kcat.piped(`-C -t ${name}`, `grep -i ${word}`),
        (lines) => check(lines.map((line) => JSON.parse(line).id)),
      ),
  };
}

function failuresByHour({ commands, kcat }: Readers, { name, failures }: OrderTopic, flags: string[] = []): Programs {
  const check = (counts: [hour: string, count: number][]): void =>
    deepStrictEqual(new Map(counts.map(([hour, count]) => [Date.parse(hour), count])), failures);
  const words = ['query', '--where', 'status=failed', '--every', 'at=1h', '--limit', String(weekHours), ...flags];
  // The field `at` lies after the 17th quote. This is much faster than jq, but depends on the order of the fields.
  const filter = `grep -F '"status":"failed"' | cut -d '"' -f 18 | cut -c 1-13 | sort | uniq -c`;
  return {
    bitacora: () =>
      checkedMs(
        () => commands.run<{ at: string; count: number }>(name, ...words),
        (groups) => check(groups.map(({ at, count }) => [at, count])),
      ),
    'kcat with grep': () =>
      checkedMs(
        () => kcat.piped(`-C -t ${name}`, filter),
        (lines) => check(lines.map((line) => [`${line.slice(-13)}:00Z`, Number.parseInt(line, 10)])),
      ),
  };
}

function oldHour({ commands, kcat }: Readers, { name, batches }: OrderTopic): Programs {
  const sinceMs = weekStartMs + 48 * hourMs;
  const untilMs = sinceMs + hourMs;
  const range = ['--since', new Date(sinceMs).toISOString(), '--until', new Date(untilMs).toISOString()];
  const count = batches.filter(({ timeMs }) => timeMs >= sinceMs && timeMs < untilMs).length * batchRecords;
  return {
    bitacora: () =>
      checkedMs(
        () => commands.run(name, 'search', '--count', ...range),
        (lines) => deepStrictEqual(lines, [{ count }]),
      ),
    kcat: () =>
      checkedMs(
        () => kcat.piped(`-C -t ${name} -o s@${sinceMs} -o e@${untilMs}`, 'wc -l'),
        (lines) => deepStrictEqual(lines.map(Number), [count]),
      ),
  };
}
