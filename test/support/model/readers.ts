import type { Where } from '../../../src/client/client.ts';
import { Comparison, type Selection } from './comparison.ts';
import type { Doors, Query } from './doors.ts';
import { colorGroups, rangeGroups, rowSearches, searches } from './groups.ts';
import { compareHistories } from './histories.ts';
import { includeReaders } from './includes.ts';
import type { Row } from './key-kinds.ts';
import { compareLog } from './logs.ts';
import { comparePast } from './pasts.ts';
import { rowNodeReaders } from './row-nodes.ts';
import { note, type Value } from './value-kinds.ts';
import { readViews } from './view-readers.ts';
import { colors, type Library, type World } from './world.ts';
import { prefixed } from './writers.ts';

interface Reading {
  readonly world: World;
  readonly compare: Comparison;
}

/** One way to read the table at a node. */
export type NodeReader = (reading: Reading & { readonly doors: Doors; readonly number: number }) => Promise<void>;
type LibraryReader = (reading: Reading & { readonly library: Library }) => Promise<void>;

interface EntryJson {
  readonly key: string;
  readonly value: Value;
  readonly expiresAt?: number;
  readonly code?: string;
}

export interface TableJson {
  readonly table: string;
  readonly topic?: string;
  readonly keys: number;
  readonly ready: boolean;
  readonly swap?: object;
  readonly startedFrom?: { readonly place: string };
  readonly indexes?: readonly { readonly fields: readonly string[]; readonly state: string }[];
  readonly columns?: readonly { readonly field: string }[];
}

const pageEntries = 3;
const pagesMax = 100;

export async function tablesAt(doors: Doors): Promise<TableJson[]> {
  return (await doors.ok<{ tables: TableJson[] }>('GET', '/tables')).tables;
}

export async function tableAt(doors: Doors): Promise<TableJson> {
  return (await tablesAt(doors))[0]!;
}

/** Whether all tables but `except` are ready, with their indexes. */
export async function hasIndexes(doors: Doors, except?: string): Promise<boolean> {
  const tables = (await tablesAt(doors)).filter(({ table }) => table !== except);
  return tables.every(({ ready, indexes = [] }) => ready && indexes.every(({ state }) => state === 'ready'));
}

export async function collected<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

/** The text of a key that the library has decoded. */
export function textOf(key: unknown): string {
  return typeof key === 'string' ? key : JSON.stringify(key);
}

/** Reads all pages of a scan or a query. */
async function listed(doors: Doors, path: string, query: Query): Promise<[string, Value][]> {
  const all: [string, Value][] = [];
  for (let pages = 0, after: Buffer | undefined; pages < pagesMax; pages += 1) {
    type Page = { entries: EntryJson[]; after?: string; afterEncoding?: 'base64' };
    const page = await doors.ok<Page>('GET', path, { query: { ...query, limit: pageEntries, after } });
    all.push(...page.entries.map(({ key, value }): [string, Value] => [key, value]));
    if (page.after === undefined) return all;
    after = Buffer.from(page.after, page.afterEncoding);
  }
  throw new Error(`${path} has more than ${pagesMax} pages`);
}

function compareEntry(compare: Comparison, row: Row, entry: EntryJson): void {
  if (entry.code !== undefined && entry.code !== 'key_not_found') {
    throw new Error(`${row.name}: ${JSON.stringify(entry)}`);
  }
  compare.byText(row, entry.value, { ms: entry.expiresAt });
}

/** Reads the rows by each of their texts, one request for each. */
async function getEach({ world, compare }: Reading, doors: Doors): Promise<void> {
  for (const row of world.keys.rows) {
    for (const key of new Set([...row.texts, ...compare.textsOf(row)])) {
      const entry: EntryJson = JSON.parse((await doors.http('GET', '/rpc', { query: { key } })).text);
      if (entry.code !== 'parameter_invalid' || !world.mayLackSchemaOf(row)) compareEntry(compare, row, entry);
    }
  }
}

/** Reads the rows by each of their texts, in one request. */
export async function getInBatch(compare: Comparison, doors: Doors, rows: readonly Row[]): Promise<void> {
  const asked = rows.flatMap((row) => compare.textsOf(row).map((text) => ({ row, text })));
  // A bound of a millisecond gives the same answer, because no write is that recent.
  const query = asked.length % 2 === 0 ? { consistency: 'linearizable' } : { maxStaleMs: 1 };
  const request = { query, body: { keys: asked.map(({ text }) => text) } };
  const { values } = await doors.ok<{ values: EntryJson[] }>('POST', '/rpc/batch', request);
  for (const [i, { row }] of asked.entries()) compareEntry(compare, row, values[i]!);
}

function byBytes(read: (doors: Doors, keys: Buffer[]) => Promise<(Buffer | null | undefined)[]>): NodeReader {
  return async ({ world, compare, doors, number }) => {
    const asked = world.keys.rows.flatMap((row) =>
      [...compare.spellingsOf(row), ...row.spellings].map((key) => ({ row, key })),
    );
    const keys = asked.map(({ key }) => key);
    const values = await read(doors, keys);
    for (const [i, { row }] of asked.entries()) {
      compare.byBytes(row, values[i] ? world.decodeAt(number, values[i]) : undefined);
    }
  };
}

function scan(order: 'bytes' | 'key', hasPrefix: boolean): NodeReader {
  return async ({ world, compare, doors }) => {
    const prefix = hasPrefix ? world.keys.prefix : undefined;
    compare.rows(await listed(doors, '/rpc/scan', { order, prefix }), { prefix });
  };
}

/** A selection with the filter that asks for it, if that is not `where`. */
type Asked = Selection & { readonly filter?: object };

function parametersOf({ prefix, where, filter = where }: Asked): Query {
  return { prefix, where: filter && JSON.stringify(filter) };
}

/** Reads all pages of `colorGroups`. */
export async function groupsAt(doors: Doors, query: Query): Promise<object[]> {
  const grouping = { ...query, group: JSON.stringify(colorGroups.group), sort: colorGroups.sort.join() };
  const all: object[] = [];
  for (let pages = 0, after: string | undefined; pages < pagesMax; pages += 1) {
    type Page = { groups: object[]; after?: string };
    const page = await doors.ok<Page>('GET', '/rpc/query', { query: { ...grouping, after } });
    all.push(...page.groups);
    after = page.after;
    if (after === undefined) return all;
  }
  throw new Error(`the groups have more than ${pagesMax} pages`);
}

/** Asks for rows, for their count and for their groups. `implied` is what the token limits them to. */
async function queryInEachWay(compare: Comparison, doors: Doors, asked: Asked, implied: Selection = {}) {
  const query = parametersOf(asked);
  const selection = { ...asked, ...implied };
  compare.rows(await listed(doors, '/rpc/query', { ...query, sort: '-n' }), selection);
  const { count } = await doors.ok<{ count: number }>('GET', '/rpc/query', { query: { ...query, count: true } });
  compare.count(count, selection);
  compare.groups(await groupsAt(doors, { ...query, limit: 2 }), selection);
}

async function rangeGroupsAt(doors: Doors): Promise<object[]> {
  const { where, ...group } = rangeGroups;
  const query = { where: JSON.stringify(where), group: JSON.stringify(group) };
  return (await doors.ok<{ groups: object[] }>('GET', '/rpc/query', { query })).groups;
}

const groupOptions = (where: Where) => ({ ...colorGroups.group, sort: colorGroups.sort, where });

function anySearch({ random }: World): { readonly part: string; readonly filter: Where } {
  const isOfRow = random.below(2) === 0;
  const { text, part } = random.pick<{ text: string; part: string }>(isOfRow ? rowSearches : searches);
  return { part, filter: isOfRow ? { $search: text } : { color: { $contains: text } } };
}

const anyColor = ({ random }: World) => ({ color: random.pick(colors) });

/** With `newestSchema`, every row has the field `note` of the later schema, for each way of reading it. */
const readLaterField: NodeReader = async ({ world, compare, doors, number }) => {
  if (!world.scenario.newestSchema || world.strayFieldsAt(number, { note }).length > 0) return;
  const rows = await listed(doors, '/rpc/scan', {});
  const having = rows.filter(([, value]) => 'note' in value).length;
  // Connect's later schema exists only once a record has it.
  const isExpected = world.values.subject === 'valueWithNote' || having > 0;
  compare.equal('the rows with "note"', having, isExpected ? rows.length : 0);
  if (isExpected) await queryInEachWay(compare, doors, { filter: { note: { $exists: true } } });
};

const nodeReaders: Readonly<Record<string, NodeReader>> = {
  GET: (reading) => getEach(reading, reading.doors),
  batch: ({ world, compare, doors }) => getInBatch(compare, doors, world.keys.rows),
  history: ({ world, number }) => compareHistories(world, number),
  past: ({ world, number }) => comparePast(world, number),
  log: ({ world, number }) => compareLog(world, number),
  scan: scan('bytes', false),
  'scan with prefix': scan('bytes', true),
  'scan by key': scan('key', false),
  'scan by key with prefix': scan('key', true),
  query: ({ compare, doors }) => queryInEachWay(compare, doors, {}),
  'query with where': ({ world, compare, doors }) => queryInEachWay(compare, doors, { where: anyColor(world) }),
  'query on the key': ({ world, compare, doors }) => {
    const where = anyColor(world);
    const filter = { ...where, '$record.key': { $ne: null, $isKey: true } };
    return queryInEachWay(compare, doors, { where, filter });
  },
  'query with $elemMatch': ({ world, compare, doors }) => {
    // A color is no array, so it has no item that matches.
    const where = anyColor(world);
    const filter = { $and: [where, { color: { $not: { $elemMatch: { $in: colors } } } }] };
    return queryInEachWay(compare, doors, { where, filter });
  },
  search: ({ world, compare, doors }) => queryInEachWay(compare, doors, anySearch(world)),
  'groups by ranges': async ({ compare, doors }) => compare.rangeGroups(await rangeGroupsAt(doors)),
  'query with prefix': ({ world, compare, doors }) => queryInEachWay(compare, doors, { prefix: world.keys.prefix }),
  '/tables': async ({ compare, doors, number }) => compare.count((await tableAt(doors)).keys, { keptBy: number }),
  'token for a prefix': async ({ world, compare, number }) => {
    if (!world.scenario.tokens) return;
    const doors = world.cluster.doors(number, 'part');
    const { prefix } = world.keys;
    compare.rows(await listed(doors, '/rpc/scan', { prefix }), { prefix });
    await queryInEachWay(compare, doors, { where: anyColor(world) }, { prefix });
    await queryInEachWay(compare, doors, anySearch(world), { prefix });
    compare.rangeGroups(await rangeGroupsAt(doors), { prefix });
  },
  'the field of the later schema': readLaterField,
  views: readViews,
  'Avro get': byBytes(async (doors, keys) => {
    const client = await doors.avro();
    return Promise.all(keys.map(async (key) => (await client.get(key))?.value));
  }),
  'Avro scan': async ({ world, compare, doors, number }) => {
    const entries = await collected((await doors.avro()).scan());
    compare.spellings(entries.map(({ key, value }) => [key, world.decodeAt(number, value)]));
  },
  'Avro query': async ({ world, compare, doors }) => {
    const where = anyColor(world);
    const entries = await collected((await doors.avro()).query<Value>({ where }));
    const listing = entries.map(({ key, value }) => [key, value] as const);
    compare.spellings(listing, { where });
  },
  'Avro groups': async ({ world, compare, doors }) => {
    const { filter, part } = anySearch(world);
    compare.groups(await collected((await doors.avro()).groups(groupOptions(filter))), { part });
    compare.rangeGroups(await collected((await doors.avro()).groups(rangeGroups)));
  },
  'Redis GET': byBytes((doors, keys) => Promise.all(keys.map((key) => doors.redis.getBuffer(key)))),
  'Redis MGET': byBytes((doors, keys) => doors.redis.mgetBuffer(keys)),
  'Redis with prefixes': async (reading) => {
    const { world, compare, doors, number } = reading;
    if (world.redisPrefix === '') return;
    const link = world.scenario.include ? 'links:red' : 'absent';
    await byBytes(async ({ redis }, keys) => {
      const [first, ...values] = await redis.mgetBuffer(link, ...keys.map((key) => prefixed(world, key)));
      if ((first !== null) !== world.scenario.include) throw new Error(`MGET gives ${first} for ${link}`);
      return values;
    })(reading);
    const entryOf = async (key: Buffer) =>
      [key.subarray(world.redisPrefix.length), world.decodeAt(number, (await doors.redis.getBuffer(key))!)] as const;
    compare.spellings(await Promise.all((await doors.redis.keysBuffer(`${world.redisPrefix}*`)).map(entryOf)));
  },
  'Redis KEYS': async ({ world, compare, doors: { redis }, number }) => {
    const entryOf = async (key: Buffer) => [key, world.decodeAt(number, (await redis.getBuffer(key))!)] as const;
    compare.spellings(await Promise.all((await redis.keysBuffer('*')).map(entryOf)));
  },
};

async function libraryRows(entries: AsyncIterable<[unknown, { value: Value }]>): Promise<[string, Value][]> {
  return (await collected(entries)).map(([key, { value }]) => [textOf(key), value]);
}

const libraryReaders: Readonly<Record<string, LibraryReader>> = {
  get: async ({ world: { keys }, compare, library }) => {
    for (const row of keys.rows) {
      for (const text of compare.textsOf(row)) {
        const entry = library.get(keys.library!.keyOf(text));
        compare.byText(row, entry?.value, { ms: entry?.expiresAtMs });
      }
    }
  },
  entries: async ({ compare, library }) => compare.rows(await libraryRows(library.entries())),
  'entries with prefix': async ({ world: { keys }, compare, library }) =>
    compare.rows(await libraryRows(library.entries({ prefix: keys.prefix })), { prefix: keys.prefix }),
  find: async ({ world, compare, library }) => {
    const where = anyColor(world);
    compare.rows(await libraryRows(library.find({ where })), { where });
    compare.count(await library.count({ where }), { where });
  },
  groups: async ({ world, compare, library }) => {
    const { filter, part } = anySearch(world);
    compare.groups(await collected(library.groups(groupOptions(filter))), { part });
    compare.rangeGroups(await collected(library.groups(rangeGroups)));
  },
  size: async ({ compare, library }) => compare.count(library.size),
};

/**
 * Reads the table in every way, at the nodes with these numbers and in the library. A reader that fails does not stop
 * the others.
 */
export async function readEverything(world: World, numbers: readonly number[]): Promise<void> {
  const { cluster, library, model } = world;
  const attempt = (name: string, read: (reading: Reading) => Promise<void>, number?: number): Promise<void> =>
    read({ world, compare: Comparison.of(world, name, number) }).catch((error) =>
      model.disagree('a read', name, `${error}`),
    );
  for (const number of numbers) {
    const doors = cluster.doors(number);
    const all = { ...nodeReaders, ...includeReaders, ...(world.rowNodes.includes(number) && rowNodeReaders) };
    const readers = world.scenario.viewsOnly ? { views: readViews } : all;
    for (const [name, read] of Object.entries(readers)) {
      await attempt(`${name} at ${number}`, (reading) => read({ ...reading, doors, number }), number);
    }
  }
  if (library === undefined) return;
  for (const [name, read] of Object.entries(libraryReaders)) {
    await attempt(`library ${name}`, (reading) => read({ ...reading, library }));
  }
}
