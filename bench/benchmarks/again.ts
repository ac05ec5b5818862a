import { deepStrictEqual } from 'node:assert/strict';
import { FarLink } from '../../test/support/kafka/far-link.ts';
import { Explored } from '../../test/support/nodes/explored.ts';
import { procFile } from '../../test/support/nodes/sql-processes.ts';
import { patiently, until } from '../../test/support/until.ts';
import type { Figure } from '../figures.ts';
import { checkedMs, inWords, type Stage } from '../stage.ts';
import { asJson } from '../support/encodings.ts';
import { batchRecords, hourMs, type OrderTopic, ordersOf, orderTopic, weekStartMs } from '../support/log-orders.ts';
import { Kcat, MeasuredCommands } from '../support/log-readers.ts';
import { linesOf } from '../support/nodes.ts';
import { startDuckDb } from '../support/peers.ts';
import { checkRows } from '../support/products.ts';
import { flushDisks } from '../support/topics.ts';

type Order = ReturnType<typeof ordersOf>[number];

/** A question, and the count, the groups' counts or the entries' totals that plain JavaScript gives. */
type Checked = readonly [question: object, expected: readonly number[]];

const isError = ({ customer }: Order): boolean => customer % 200 === 0;
const since = new Date(weekStartMs).toISOString();
const where = { level: 'error' };

/** Asks for the errors of a week, and then asks again: in the same process, and in a new one with `--cache`. */
export async function again(stage: Stage): Promise<Figure[]> {
  const records = stage.isQuick ? 30_000 : 30_000_000;
  const orders = await orderTopic(stage, records, (order) =>
    asJson({ level: isError(order as Order) ? 'error' : 'info', ...order }),
  );
  flushDisks();
  return [...(await inMemory(stage, orders)), ...(await onDisk(stage, orders))];
}

function questionsOf({ batches }: OrderTopic): { first: Checked; refinements: Record<string, Checked> } {
  const firstIds = [...new Set(batches.map(({ firstId }) => firstId))];
  const byFirstId = new Map(firstIds.map((id) => [id, ordersOf(0, id / batchRecords).filter(isError)]));
  const errorsSince = (sinceMs: number): Order[] =>
    batches.flatMap(({ timeMs, firstId }) => (timeMs >= sinceMs ? byFirstId.get(firstId)! : []));
  const errors = errorsSince(weekStartMs);
  const countOf = (test: (order: Order) => boolean): number => errors.filter(test).length;
  const statuses = [...new Set(errors.map(({ status }) => status))].sort();
  const laterMs = weekStartMs + 96 * hourMs;
  const totals = errors.map(({ total }) => total).sort((a, b) => b - a);
  return {
    first: [{ count: true }, [errors.length]],
    refinements: {
      'a further condition': [
        { where: { ...where, total: { $gt: 500 } }, count: true },
        [countOf(({ total }) => total > 500)],
      ],
      'a shorter range': [{ since: new Date(laterMs), count: true }, [errorsSince(laterMs).length]],
      'a word': [
        { where: { ...where, $search: 'web-17' }, count: true },
        [countOf(({ note }) => note.includes('web-17'))],
      ],
      'a group': [
        { group: { by: ['status'], values: { count: { $count: {} } } }, sort: ['status'] },
        statuses.map((each) => countOf(({ status }) => status === each)),
      ],
      'a sort': [{ sort: ['-total'], limit: 100 }, totals.slice(0, 100)],
    },
  };
}

async function inMemory(stage: Stage, orders: OrderTopic): Promise<Figure[]> {
  const { first, refinements } = questionsOf(orders);
  const explored = await Explored.start(['--broker-list', stage.kafka.brokerList, '--memory-max', '1GiB']);
  stage.defer(() => explored.stop());
  await explored.open(orders.name);
  await until(async () => (await explored.tables())[0]?.ready, patiently);
  // A scan is answered once the table has sorted its keys, which would take time from the questions.
  await until(
    async () => (await explored.ask('GET', `/rpc/scan?table=${orders.name}&limit=1`)).status === 200,
    patiently,
  );
  const numberIn = (file: string, name: string): number =>
    Number(new RegExp(`${name}:\\s+(\\d+)`).exec(procFile(explored.process.child.pid!, file))?.[1]);
  const ask = ([question, expected]: Checked): Promise<number> =>
    checkedMs(
      () => explored.ask('POST', '/rpc/log', { tables: [orders.name], where, since, ...question }),
      ({ text }) => deepStrictEqual(numbersOf(text), expected),
    );
  const readBytes = [numberIn('io', 'rchar')];
  const firstMs = await ask(first);
  readBytes.push(numberIn('io', 'rchar'));
  const figures: Figure[] = [];
  for (const [name, refinement] of Object.entries(refinements)) {
    const what = `The errors among ${inWords(orders.batches.length * batchRecords)} records, again with ${name}`;
    figures.push({ what, unit: 'ms', rounds: { bitacora: [await ask(refinement)], 'the first answer': [firstMs] } });
  }
  const [before, after] = readBytes as [number, number];
  const rounds = { bitacora: [numberIn('io', 'rchar') - after], 'the first answer': [after - before] };
  const peakMib = numberIn('status', 'VmHWM') / 1_024;
  await explored.stop();
  return [
    ...figures,
    { what: 'The bytes that those five questions read', unit: 'bytes', rounds },
    { what: 'The peak memory of `explore`, with its table', unit: 'MiB', rounds: { bitacora: [peakMib] } },
  ];
}

function numbersOf(response: string): number[] {
  const lines = linesOf(response).map((line) => JSON.parse(line));
  const { complete, count, groups } = lines.at(-1).result ?? {};
  if (!complete) throw new Error(`the result is not complete: ${response.slice(-1_000)}`);
  if (count !== undefined) return [count];
  return (
    groups?.map((group: { count: number }) => group.count) ?? lines.flatMap(({ entry }) => entry?.value.total ?? [])
  );
}

async function onDisk(stage: Stage, { name, group }: OrderTopic): Promise<Figure[]> {
  const link = await FarLink.start(stage.kafka, 0);
  stage.defer(() => link.stop());
  const commands = new MeasuredCommands(link);
  const query = (...words: string[]) => commands.run<object>(name, 'query', '--cache', stage.file('cache'), ...words);
  await query('--where', 'level=error', '--count');
  const firstBytes = link.bytes;
  const file = stage.file('topic.jsonl');
  await (await Kcat.find(stage, stage.kafka)).save(name, file);
  flushDisks();
  const duckDb = await startDuckDb(stage);
  const programs = {
    bitacora: () =>
      checkedMs(
        () => query('--group', 'status', '--count', '--sum', 'total', '--sort', 'status'),
        (groups) => checkRows(groups.map(Object.values), group),
      ),
    'DuckDB on a JSON file': () =>
      checkedMs(
        () => duckDb.runAndReadAll(group.sql.replace('TOPIC', `read_ndjson('${file}')`)),
        (result) => checkRows(result.getRowsJson(), group),
      ),
  };
  const rounds = await stage.alternate(programs);
  const bytes = { bitacora: [(link.bytes - firstBytes) / rounds.bitacora.length], 'the first answer': [firstBytes] };
  return [
    { what: 'A group of all records, in a new command with `--cache`', unit: 'ms', rounds },
    { what: 'The bytes that this command fetches', unit: 'bytes', rounds: bytes },
  ];
}
