import { deepStrictEqual } from 'node:assert/strict';
import { silentLogger } from '../test/support/rigs/kafka-log.ts';
import { PlainStore } from '../test/support/rigs/plain-store.ts';
import type { Bench, Measure } from './bench.ts';
import { built } from './built.ts';
import { alternate, ratio } from './rounds.ts';

const rounds = 9;
const queriesPerRound = 5;
const hourMs = 3_600_000;
const dayMs = 86_400_000;
/** These 30 days in Madrid have a change of the clocks. */
const startMs = Date.parse('2026-10-09T22:00:00Z');
const spanMs = 30 * dayMs + hourMs;
const changeMs = Date.parse('2026-10-25T01:00:00Z');
/** A prime above all numbers of rows. Its multiples come to each row once. */
const rowStep = 2_654_435_761;

type Ask = (by: unknown, where?: object) => Promise<number[]>;

export const times: Bench = {
  name: 'times',
  about: 'groups by time on columns, beside groups by a text with as many different values, without HTTP',
  async run({ quick }) {
    const rows = Number(process.env.BENCH_ROWS ?? (quick ? 100_000 : 1_000_000));
    const ask = await tableOf(rows);
    const measures: Measure[] = [];
    for (const order of ['rising', 'mixed']) {
      for (const [unit, every] of Object.entries({ hour: '1h', day: '1d' })) {
        const byTime = { field: `${order}_time`, every, zone: 'Europe/Madrid' };
        const byText = `${order}_${unit}`;
        deepStrictEqual(await ask(byTime), await ask(byText));
        const within = { [byTime.field]: { $gte: { $now: '-30d' }, $lt: { $now: '0s' } } };
        const { time, text, filtered } = await alternate(rounds, {
          time: () => processorMs(() => ask(byTime)),
          text: () => processorMs(() => ask(byText)),
          filtered: () => processorMs(() => ask(byTime, within)),
        });
        const what = `${order} times, by ${unit}`;
        measures.push(
          { what: `${what}: by time`, unit: 'ms', rounds: time },
          { what: `${what}: by time, with a range in the filter`, unit: 'ms', rounds: filtered },
          { what: `${what}: by text`, unit: 'ms', rounds: text },
          ratio(`${what}: cost by time / by text`, time, text, { atMost: 1.5 }),
        );
      }
    }
    return measures;
  },
};

async function processorMs(ask: () => Promise<unknown>): Promise<number> {
  const before = process.cpuUsage();
  for (let i = 0; i < queriesPerRound; i += 1) await ask();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000 / queriesPerRound;
}

/**
 * Each row has two times that no other row has, and the hour and the day of each as texts. Returns a function that
 * counts the rows of each group.
 */
async function tableOf(count: number): Promise<Ask> {
  const { plain } = await built<typeof import('../src/formats/format.ts')>('formats/format.js');
  const { parseQuery, queryAt } = await built<typeof import('../src/query/query.ts')>('query/query.js');
  const { systemClock: clock } = await built<typeof import('../src/runtime/clock.ts')>('runtime/clock.js');
  const { ArenaStore } = await built<typeof import('../src/store/arena-store.ts')>('store/arena-store.js');
  const { Columns } = await built<typeof import('../src/table/columns/columns.ts')>('table/columns/columns.js');
  const { Deadline } = await built<typeof import('../src/table/consistency.ts')>('table/consistency.js');
  const { FieldIndexes } =
    await built<typeof import('../src/table/index/field-indexes.ts')>('table/index/field-indexes.js');
  const { MemoryBudget } = await built<typeof import('../src/table/memory/memory-budget.ts')>(
    'table/memory/memory-budget.js',
  );
  const { runQuery } = await built<typeof import('../src/table/execute/run.ts')>('table/execute/run.js');
  const { View } = await built<typeof import('../src/table/view.ts')>('table/view.js');
  const { keyHash } = await built<typeof import('../src/store/key-hash.ts')>('store/key-hash.js');
  const store = new ArenaStore({ tombstoneRetentionMs: dayMs, ordered: true, hash: keyHash([1, 2]) });
  const writer = new PlainStore(store);
  const fieldsOf = (order: string, row: number): string => {
    const sinceMs = Math.floor((row * spanMs) / count);
    const day = Math.floor((sinceMs - (startMs + sinceMs < changeMs ? 0 : hourMs)) / dayMs);
    const time = new Date(startMs + sinceMs).toISOString();
    const hour = 1_000 + Math.floor(sinceMs / hourMs);
    return `"${order}_time":"${time}","${order}_hour":"h${hour}","${order}_day":"d${100 + day}"`;
  };
  for (let row = 0; row < count; row += 1) {
    const value = `{${fieldsOf('rising', row)},${fieldsOf('mixed', (row * (rowStep % count)) % count)}}`;
    writer.put(Buffer.from(String(row).padStart(9, '0')), Buffer.from(value), {
      partition: 0,
      offset: row,
      timestampMs: 0,
    });
  }
  while (!store.buildIndex());
  const shared = { rows: store.rows!, format: plain.value, clock, logger: silentLogger };
  const memory = new MemoryBudget(2 ** 32);
  const indexes = new FieldIndexes(shared);
  const columns = new Columns({ ...shared, indexes, memory, isOrdered: () => true });
  indexes.begin();
  const parts = {
    ...shared,
    indexes,
    columns,
    keys: undefined,
    paging: undefined,
    allowance: memory.queries.local,
    positions: () => [],
  };
  const ask = async (by: unknown[], where: object = {}): Promise<readonly string[]> => {
    const texts = {
      where: JSON.stringify(where),
      group: JSON.stringify({ by, values: { n: { $count: {} } } }),
      limit: 1_000,
    };
    const query = View.all.ask(queryAt(parseQuery(texts), startMs + spanMs));
    return (await runQuery(parts, query, new Deadline(clock, 600_000))).groups!;
  };
  // One pass over the rows builds all columns.
  await ask(
    ['rising', 'mixed'].flatMap((order) => [`${order}_hour`, `${order}_day`, { field: `${order}_time`, every: '1y' }]),
    { rising_day: 'd100' },
  );
  return async (by, where) => (await ask([by], where)).map((json) => (JSON.parse(json) as { n: number }).n);
}
