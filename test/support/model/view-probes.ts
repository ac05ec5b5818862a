import { isDeepStrictEqual } from 'node:util';
import { McpClient, type ToolResult } from '../clients/mcp.ts';
import type { Random } from '../protocol/mutations.ts';
import type { Doors, Query } from './doors.ts';
import { collected } from './readers.ts';
import { expecting, http, lookUpsAsPeer, type Probe, paged } from './rights-probes.ts';
import type { Response } from './rights-responses.ts';
import { shuffled } from './seeds.ts';
import {
  allIncludes,
  allRows,
  anyQuestion,
  contentOfEntry,
  contentOfPages,
  count,
  entries,
  fruitless,
  includedBy,
  type Question,
} from './view-questions.ts';
import { type ShownRow, shownFields } from './view-rows.ts';
import { ownView, roleView } from './view-twin.ts';

/** Expects that `read` finds the model's answer in the response. */
function giving<T>(probe: Probe, answer: unknown, read: (response: T) => unknown): Probe {
  return expecting(probe, JSON.stringify(answer), (response: T) => isDeepStrictEqual(read(response), answer));
}

function refused(probe: Probe): Probe {
  return expecting(probe, 'a refusal', ({ status }: Response) => status >= 400 && status < 500);
}

/** Asks for all pages. */
function ask(table: string, body: Question['body']): Probe {
  const textOf = (value: unknown) => (Array.isArray(value) ? value.join() : JSON.stringify(value));
  const parameters = Object.entries(body).map(([name, value]) => [name, textOf(value)]);
  return paged('/rpc/query', { table, ...Object.fromEntries(parameters) });
}

export function answered(table: string, rows: readonly ShownRow[], question: Question = allRows): Probe {
  const read = (pages: Response[]) => contentOfPages(pages.map(({ body }) => body));
  return giving(ask(table, question.body), question.answer(rows), read);
}

export function questions(random: Random, table: string, rows: readonly ShownRow[], length: number): Probe[] {
  return Array.from({ length }, () => answered(table, rows, anyQuestion(random)));
}

/** The model does not say what these give. Both tables must agree in their hints, errors and orders. */
const doubtful: readonly Question['body'][] = [
  { where: { 'items.0.sku': { $exists: true } } },
  { where: { 'items.1.sku': { $prefix: 'sec' } } },
  { where: { total: 'many' } },
  { where: { seen: { $gt: { $now: '-1h' } } } },
  { where: { seen: { $gte: '2001-10-02 01:00+01:00' } } },
  { where: { status: 'open total>1' } },
  { sort: ['-tags', 'items.sku'], limit: 4 },
  { sort: ['tags.0'], limit: 4 },
  { fields: ['address.city', 'items.sku', 'tags.9'] },
  { group: { by: ['items.sku'], values: { sum: { $sum: 'status' }, mean: { $avg: 'total' } } } },
  { group: { by: [{ field: 'total', every: 0.5 }], values: { first: { $min: 'status' } } } },
  { group: { by: ['tags', 'tags.0'] } },
  { where: { status: 'never' }, include: allIncludes },
];

/** Queries that may get hints. */
export function hinted(random: Random, table: string, rows: readonly ShownRow[]): Probe[] {
  return [
    ...shuffled(random, fruitless)
      .slice(0, 3)
      .map((filter) => answered(table, rows, random.pick([entries, count])(filter))),
    ...shuffled(random, doubtful)
      .slice(0, 3)
      .map((body) => ask(table, body)),
  ];
}

/** Look-ups in each form. The keys in `absent` name no row of the view. */
export function lookUps(random: Random, table: string, rows: readonly ShownRow[], absent: readonly string[]): Probe[] {
  const row = random.pick(rows);
  const shown = ({ key, order }: ShownRow) => ({ key: key.text, value: order });
  const get = (key: string, headers = {}, query: Query = {}, status?: number): Probe =>
    http('GET', '/rpc', { query: { table, key, ...query }, headers }, status);
  const include = allIncludes.join();
  const keys = [...rows.map(({ key }) => key.text), ...absent];
  const valuesOf = ({ body }: Response) =>
    (body.values as { status?: number }[] | undefined)?.map((entry) => entry.status ?? contentOfEntry(entry));
  const inEachForm = (key: string, status: number): Probe[] => [
    http('HEAD', '/rpc', { query: { table, key } }, status),
    get(key, { 'If-None-Match': '*' }, {}, status === 200 ? 304 : status),
    get(key, { Accept: random.pick(['application/octet-stream', 'text/plain']) }),
    get(key, {}, { consistency: 'linearizable', include }, status),
    get(key, {}, { maxStaleMs: 60_000, include }, status),
  ];
  const entryOf = ({ body }: Response) => contentOfEntry(body);
  return [
    giving(get(row.key.text), shown(row), entryOf),
    giving(get(row.key.text, {}, { include }), { ...shown(row), ...includedBy(row) }, entryOf),
    ...absent.map((key) => get(key, {}, {}, 404)),
    ...inEachForm(row.key.text, 200),
    ...inEachForm(random.pick(absent), 404),
    get(random.pick(['no key', '7', '{"shop":"north"}', '{"id":7}'])),
    giving(
      http('POST', '/rpc/batch', { query: { table }, body: { keys } }),
      [...rows.map(shown), ...absent.map(() => 404)],
      valuesOf,
    ),
  ];
}

/** Queries that name what the view hides. */
export function hiddenNames(random: Random, table: string): Probe[] {
  const fields = ['company', 'note', 'nowhere', 'address', 'address.zip', 'items', 'items.cost', 'items.0', 'statos'];
  const field = (): string => random.pick([...fields, '$record.key', '$decodeError']);
  const bodies = [
    { where: { [field()]: { $exists: true } } },
    { where: { $or: [{ status: 'open' }, { $and: [{ [field()]: { $not: { $gt: 1 } } }] }] }, count: true },
    { sort: [`-${field()}`] },
    { where: { '$record.value': { $exists: true } } },
    { sort: ['$record.key.id'] },
    { group: { by: [field()] } },
    { group: { by: [{ field: 'paid', every: '1d' }] } },
    { group: { values: { most: { $max: field() } } } },
    { fields: ['no', random.pick(['company', 'address.zip', 'items.cost'])] },
    { where: { status: { $claim: 'company' } } },
    { include: [random.pick(['audit', 'lines.supplier', 'buyer.product'])] },
    {
      include: { lines: random.pick([{ fields: ['pin'] }, { where: { pin: { $exists: true } } }, { sort: ['pin'] }]) },
    },
    { include: { all: { table: random.pick(['links', 'orders']), key: 'no' } } },
  ];
  return bodies.map((body) => refused(http('POST', '/rpc/query', { query: { table }, body })));
}

function rejected(name: string, send: (doors: Doors) => Promise<unknown>): Probe {
  const outcome = (doors: Doors) => send(doors).catch((error: Error) => ({ refusal: error.message }));
  return expecting({ name, send: outcome }, 'a refusal', (response: object | null) => 'refusal' in Object(response));
}

/** The doors that cannot honour a view, and the view's tables by their own names. */
export function closedDoors(table: string, key: string): Probe[] {
  const query = { table, key };
  const patch = { 'Content-Type': 'application/merge-patch+json' };
  const requests = [
    http('GET', '/rpc', { query: { ...query, headers: true } }),
    ...['/rpc/history', '/rpc/cluster', '/rpc/watch'].map((path) => http('GET', path, { query })),
    lookUpsAsPeer([Buffer.from(key)], table),
    http('GET', '/rpc/scan', { query: { table } }),
    http('PUT', '/rpc', { query, body: {} }),
    http('PATCH', '/rpc', { query, headers: patch, body: { total: 1 } }),
    http('DELETE', '/rpc', { query, headers: { 'If-Match': '*' } }),
    ...[table, 'orders', '*'].map((name) => http('POST', '/rpc/log', { body: { tables: [name] } })),
    http('GET', '/rpc/past', { query: { ...query, asOf: '0s' } }),
    ...['/rpc/diff', '/rpc/undo'].map((path) => http('POST', path, { query: { table }, body: { since: '1d' } })),
    http('POST', '/rpc/rehome', { query: { table } }),
    ...['orders', 'links'].map((table) => http('GET', '/rpc/query', { query: { table } }, 403)),
  ];
  return [
    ...requests.map(refused),
    http('POST', '/rpc/batch', { query: { table }, body: { writes: [{ key, value: {} }] } }),
    http('GET', '/queries/slow'),
    rejected('Avro get', async (doors) => (await doors.avro(table)).get(key)),
    rejected('Avro scan', async (doors) => collected((await doors.avro(table)).scan())),
    rejected('Avro count of a hidden field', async (doors) => (await doors.avro(table)).count({ where: { note: 1 } })),
    {
      name: 'Avro query, count and groups, which only a table of records refuses',
      async send(doors) {
        const client = await doors.avro(table);
        const calls = [collected(client.query()), client.count(), collected(client.groups({ by: ['status'] }))];
        return Promise.all(calls.map((call) => call.catch((error: Error) => error.message)));
      },
    },
    rejected('Redis HGETALL', ({ redis }) => redis.hgetall(key)),
  ];
}

/** The requests of a token whose claim does not fit. */
export function withoutClaim(key: string): Probe[] {
  return [
    http('GET', '/rpc', { query: { table: ownView, key } }, 403),
    http('GET', '/rpc/query', { query: { table: ownView, count: true } }, 403),
    http('POST', '/rpc/live', { body: { queries: { all: { table: ownView } } } }, 403),
  ];
}

export function listedTables(view: string): Probe {
  const read = ({ body }: Response) =>
    (body.tables as Record<string, unknown>[]).filter(({ table }) => table === view).map(({ fields }) => fields);
  return giving(http('GET', '/tables'), [shownFields], read);
}

/** The calls of an agent. */
export function toolCalls(
  random: Random,
  table: string,
  rows: readonly ShownRow[],
  absent: readonly string[],
): Probe[] {
  const call = (tool: string, given: object = {}): Probe => ({
    name: `MCP ${tool} ${JSON.stringify(given)}`,
    async send({ ports, token }) {
      // The text repeats the data, with its positions.
      const { text, ...result } = await new McpClient({ port: ports.http }, token).call(tool, given);
      return result;
    },
  });
  const fails = (probe: Probe, isExpected = true) => giving(probe, isExpected, ({ isError }: ToolResult) => isError);
  const { key, order } = random.pick(rows);
  const { body, answer } = anyQuestion(random);
  return [
    giving(call('list_tables'), [table], ({ data }: ToolResult) => data.tables),
    fails(call('describe_table', { table }), false),
    giving(call('get', { table, key: key.text }), order, ({ data }: ToolResult) => data?.value),
    giving(call('get', { table, key: random.pick(absent) }), null, ({ data }: ToolResult) => data),
    giving(call('query', { table, ...body, limit: body.limit && 20 }), answer(rows), ({ data }: ToolResult) =>
      contentOfPages([data]),
    ),
    fails(call('query', { table, where: { company: 'rival' } })),
    fails(call('history', { table, key: key.text })),
    fails(call('search_log', { tables: [table] })),
    fails(call('get', { table: 'orders', key: key.text })),
  ];
}

function sql(text: string, ...parameters: string[]): Probe {
  return http('POST', '/rpc/sql', { query: { consistency: 'linearizable' }, body: { sql: text, parameters } });
}

/** The statements of the token for the view without claims. */
export function statements(rows: readonly ShownRow[], absent: readonly string[]): Probe[] {
  const rowsOf = ({ body }: Response) => body.rows;
  const cellsOf = ({ key, order }: ShownRow) => [key.text, order.no, order.status ?? null, order.total];
  const select = `SELECT _key, no, status, total FROM ${roleView}`;
  const sorted = rows.toSorted((a, b) => a.order.no - b.order.no);
  const shownPaths = `address->>'city', items->0->>'sku'`;
  const hiddenPaths = `address->'zip', address->>'city.x', address#>>'{added}', items->0->'cost'`;
  const atPaths = ({ order }: ShownRow) => [order.address?.city ?? null, order.items[0]?.sku ?? null];
  return [
    giving(sql(`${select} WHERE _key = $1`, rows[0]!.key.text), [cellsOf(rows[0]!)], rowsOf),
    ...absent.slice(0, 3).map((key) => giving(sql(`${select} WHERE _key = $1`, key), [], rowsOf)),
    giving(sql(`${select} ORDER BY no`), sorted.map(cellsOf), rowsOf),
    // Paths get columns of their own only while the copy lacks the whole values, so these come first.
    giving(sql(`SELECT ${shownPaths} FROM ${roleView} ORDER BY no`), sorted.map(atPaths), rowsOf),
    giving(sql(`SELECT no FROM ${roleView} WHERE num_nonnulls(${hiddenPaths}) > 0`), [], rowsOf),
    refused(sql(`SELECT note->>'city' FROM ${roleView}`)),
    sql(`SELECT seen, tags, address, items FROM ${roleView} ORDER BY no`),
    ...['company', 'statos', '_value', '_headers', '_record_key'].map((name) =>
      sql(`SELECT ${name} FROM ${roleView} ORDER BY no`),
    ),
    ...['orders', 'links', ownView].map((table) => refused(sql(`SELECT * FROM ${table}`))),
    http('GET', '/rpc/sql', {}, 200),
    http('GET', '/rpc/sql', { query: { table: roleView } }, 200),
  ];
}

/** Only a view without claims is a table in SQL. */
export const statementWithClaims = refused(sql(`SELECT no FROM ${ownView}`));
