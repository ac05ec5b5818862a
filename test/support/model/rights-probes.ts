import { encodeKeys } from '../../../src/cluster/lookup-calls.ts';
import { sha256 } from '../../../src/cluster/owner-calls.ts';
import { protocol } from '../../../src/cluster/protocol.ts';
import type { LogAnswer } from '../clients/log-lines.ts';
import { packedRequest } from '../generators/packed-rows.ts';
import type { Random } from '../protocol/mutations.ts';
import type { Doors, Request } from './doors.ts';
import { historyAt } from './histories.ts';
import { logAt } from './logs.ts';
import { collected } from './readers.ts';
import type { KeySpace } from './rights-cases.ts';
import { pages, type Response, redisPages, respond } from './rights-responses.ts';
import { cities, foreignItems, items, person } from './rights-tables.ts';
import { shownKey } from './world.ts';

/** A request that goes to both tables. */
export interface Probe {
  readonly name: string;
  /** A rejection counts as a response. */
  send(doors: Doors): Promise<unknown>;
  /** What the token with the prefixes must get, so that equal refusals do not pass. */
  readonly expected?: { readonly what: string; holds(response: never): boolean };
  /** With SHARD, a node may keep none of the token's rows, so `expected` has to hold at one of the nodes. */
  readonly goesByOwnShard?: true;
}

type Argument = string | Buffer;

const label = (value: unknown): string =>
  JSON.stringify(value, (_, each) => (each?.type === 'Buffer' ? shownKey(Buffer.from(each.data)) : each));

export function http(method: string, path: string, request: Request = {}, status?: number): Probe {
  const holds = (response: Response): boolean => response.status === status;
  return {
    name: `${method} ${path} ${label(request)}`,
    send: (doors) => respond(doors, method, path, request),
    ...(status && { expected: { what: `the status ${status}`, holds } }),
  };
}

export function paged(path: string, query: NonNullable<Request['query']>, rows?: number): Probe {
  const holds = (all: Response[]): boolean => all.flatMap(({ body }) => body.entries ?? []).length === rows;
  return {
    name: `GET ${path} ${label(query)}`,
    send: (doors) => pages(doors, path, query),
    ...(rows && { expected: { what: `${rows} rows`, holds } }),
  };
}

function avro(name: string, call: (client: Awaited<ReturnType<Doors['avro']>>) => Promise<unknown>): Probe {
  return { name: `Avro ${name}`, send: async (doors) => call(await doors.avro()) };
}

function redis(command: string, ...args: Argument[]): Probe {
  return { name: `Redis ${command} ${label(args)}`, send: (doors) => doors.redis.callBuffer(command, ...args) };
}

export function expecting<T>(probe: Probe, what: string, holds: (response: T) => boolean): Probe {
  return { ...probe, expected: { what, holds } };
}

function anyFilter(random: Random): object {
  const email = { $prefix: random.pick(['a', 'b', 'c', 'd', 'z']) + random.pick(['', '@s', '@n']) };
  const city = random.pick([...cities, 'nowhere']);
  return random.pick([{ email }, { city }, { email, city }, { email, city }, { city, age: { $gte: 2 } }]);
}

/** Filters that match nothing. Only foreign rows have the field `salary`, or text in `age`. */
const mistakes = [
  { salry: 1 },
  { salary: { $lt: { $now: '0s' } } },
  { salary: -1 },
  { age: 'none' },
  { emial: 'a' },
  { city: 'Cadiz,salary>1' },
  { $search: 'salary:1' },
];

/** Filters that match although the token's rows lack their fields. Foreign rows have them, or a similar one. */
const negations = ['salary', 'salry', '$record.key.posed'].map((field) => ({ [field]: { $ne: -1 } }));

function hinted(where: object, isExpected: boolean): Probe {
  const probe = http('GET', '/rpc/query', { query: { where: JSON.stringify(where) } });
  if (!isExpected) return probe;
  return { ...expecting(probe, 'a hint', ({ body }: Response) => body.hints !== undefined), goesByOwnShard: true };
}

/** Reads of one key each. */
export function keyReads(keys: KeySpace, keepWhere = false): Probe[] {
  const get = (key: string, status?: number): Probe => http('GET', '/rpc', { query: { key } }, status);
  const own = keys.own(1);
  const taken = keys.own(items.taken.at(-1)!);
  const unused = keys.own(items.unused.at(-1)!);
  const foreign = keys.foreign(1)[0]!;
  const shorts = keys.collisions.slice(-1).map(({ short }) => short);
  return [
    get(own.text, 200),
    ...[taken.text, unused.text, ...shorts].map((text) => get(text, 404)),
    ...foreignItems.slice(0, 3).map((item) => get(keys.foreign(item)[0]!.text, 403)),
    ...['no key', '{"id":42}', '7', '{"shop":"north"}'].map((text) => get(text)),
    http('GET', '/rpc', { query: { key: own.text, headers: true, consistency: 'linearizable' } }, 200),
    http('GET', '/rpc', { query: { key: own.text, maxStaleMs: 1 } }, 200),
    http('GET', '/rpc', { query: { key: foreign.text, maxStaleMs: 60_000 } }, 403),
    http('GET', '/rpc/history', { query: { key: foreign.text } }, keepWhere ? 400 : 403),
    ...(keepWhere ? [http('GET', '/rpc/history', { query: { key: unused.text } }, 400)] : []),
    ...(keepWhere ? [] : [own, taken]).map(({ text }, i) =>
      expecting(
        {
          name: `the history of ${text}`,
          send: async (doors) => (await historyAt(doors, { key: text })).versions.map(({ time, ...rest }) => rest),
        },
        'its own versions',
        (versions: object[]) => versions.length === 1 - i,
      ),
    ),
    http('GET', '/rpc/cluster', { query: { key: taken.text } }),
    ...[own, taken, unused, foreign].flatMap(({ text, bytes }) => [
      redis('GET', bytes),
      redis('TYPE', bytes),
      redis('HGETALL', text),
      avro(`get ${shownKey(bytes)}`, (client) => client.get(bytes)),
    ]),
    ...shorts.map((text) => redis('HGETALL', text)),
  ];
}

/** Asks for keys as a node asks its peers. The result lists the keys that have a value, and those that were skipped. */
export function lookUpsAsPeer(keys: readonly Buffer[], table?: string): Probe {
  const bytes = encodeKeys(keys.map((key) => key.toString('latin1')));
  const request = {
    query: { protocol: String(protocol), sha256: sha256(bytes), ...(table && { table }) },
    body: JSON.parse(String(bytes)),
  };
  return {
    name: 'the look-ups of a peer',
    send: async (doors) => {
      const { status, text } = await doors.http('POST', '/rpc/cluster/look-ups', request);
      if (status !== 200) return { status, body: JSON.parse(text) };
      const { values, skipped } = JSON.parse(text.slice(0, text.indexOf('\n')));
      return { status, found: values.map(([place]: number[]) => place), skipped };
    },
  };
}

/** Reads of all keys that a run uses. */
export function batchReads(keys: KeySpace): Probe[] {
  const own = [...items.stored, ...items.taken, ...items.unused].map(keys.own);
  const all = [...own, ...foreignItems.flatMap(keys.foreign)];
  const shorts = keys.collisions.flatMap(({ short }) => [short, `${short}.0`]);
  const texts = [...new Set(all.map(({ text }) => text)), ...shorts];
  const bytes = [...all.map((key) => key.bytes), ...[1, ...items.taken].flatMap(keys.respelled)];
  const inBase64 = bytes.map((key) => key.toString('base64'));
  return [
    { ...http('POST', '/rpc/batch', { body: { keys: texts } }, 200), name: 'a batch of texts' },
    {
      ...http('POST', '/rpc/batch', { body: { keyEncoding: 'base64', keys: inBase64 } }, 200),
      name: 'a batch in base64',
    },
    avro('getMany', (client) => client.getMany(bytes)),
    lookUpsAsPeer(bytes),
    { ...redis('MGET', ...own.map((key) => key.bytes)), name: 'Redis MGET of its own keys' },
  ];
}

/**
 * Scans and queries. `rows` is how many rows the token has under its first prefix, if that is known. `keepFields`
 * refuses what others hint at.
 */
export function listings(random: Random, keys: KeySpace, rows?: number, keep = false): Probe[] {
  const prefix = keys.prefixes[0]!;
  const from = keys.own(2).text;
  const to = keys.own(5).text;
  const queries = Array.from({ length: 6 }, () => ({ where: JSON.stringify(anyFilter(random)) }));
  const where = anyFilter(random) as { city: string };
  const pattern = Buffer.from(`${prefix.toString('latin1').replace(/[[\]*?\\]/g, '\\$&')}*`, 'latin1');
  return [
    ...['bytes', 'key'].flatMap((order) => [
      paged('/rpc/scan', { prefix, order, limit: 1 + random.below(3) }, rows),
      paged('/rpc/scan', { prefix, order, keysOnly: true }, rows),
      // This key comes after those of the token, whichever field is compared first, and before the crowd.
      paged('/rpc/scan', { prefix, order, after: keys.foreign(99)[0]!.bytes }),
      ...keys.prefixes.slice(1).map((other) => paged('/rpc/scan', { prefix: other, order })),
    ]),
    paged('/rpc/scan', { prefix, from, to, limit: 2 }),
    http('GET', '/rpc/scan', {}, 403),
    ...queries.map((query, i) => paged('/rpc/query', i % 3 === 0 ? { ...query, count: true } : { ...query, limit: 2 })),
    ...['email', '-city', '-$record.key'].map((sort) => paged('/rpc/query', { sort, limit: 2 })),
    paged('/rpc/query', { prefix, count: true }),
    paged('/rpc/query', { where: '{"$record.key":{"$isKey":true}}', count: true }),
    paged('/rpc/query', {}),
    ...mistakes.map((where) => hinted(where, rows !== undefined && !keep && 'emial' in where)),
    ...negations.map((where) => hinted(where, rows !== undefined && !keep)),
    paged('/rpc/query', { prefix, sort: 'salary' }),
    avro('scan', (client) => collected(client.scan({ prefix }))),
    avro('scan of all keys', (client) => collected(client.scan())),
    avro(`query ${label(where)}`, (client) => collected(client.query({ where }))),
    avro('count', (client) => client.count()),
    { name: 'Redis SCAN', send: (doors) => redisPages(doors, 'COUNT', '2') },
    { name: 'Redis SCAN with MATCH', send: (doors) => redisPages(doors, 'MATCH', pattern, 'COUNT', '2') },
    redis('KEYS', '*'),
    redis('KEYS', pattern),
    redis('DBSIZE'),
    {
      name: 'whether Redis RANDOMKEY has a prefix of the token',
      async send({ redis }) {
        const key = await redis.randomkeyBuffer();
        return key && keys.prefixes.some((each) => key.subarray(0, each.length).equals(each));
      },
    },
  ];
}

/** Only a foreign row has `tags`, and too many for this query. */
export const groupsByTags = { group: '{"by":["tags"],"values":{"salaries":{"$sum":"salary"}}}' };

/** Groups and searches. `people` is how many of the token's rows are JSON, if that is known. */
export function groupings(random: Random, people?: number): Probe[] {
  const values = {
    rows: { $count: {} },
    ages: { $sum: 'age' },
    oldest: { $max: 'age' },
    first: { $min: 'email' },
    pay: { $avg: 'salary' },
  };
  const grouped = (by: unknown[] | undefined, query: object = {}): Probe =>
    paged('/rpc/query', { group: JSON.stringify({ by, values }), ...query });
  const search = (text: string): string => JSON.stringify({ email: { $contains: text } });
  const hasAll = (all: Response[]): boolean =>
    all.flatMap(({ body }) => (body.groups ?? []) as { rows: number }[]).reduce((sum, { rows }) => sum + rows, 0) ===
    people;
  const ofAll = [
    grouped(undefined),
    grouped(['$record.key']),
    grouped(['city'], { limit: 1, sort: '-rows' }),
    grouped(['email', 'age'], { limit: 2 }),
    grouped(['salary'], { where: search('@NÓRTH') }),
    // Only foreign rows would cause a hint on these ranges.
    grouped(
      [
        { field: 'seen', every: '1d', zone: 'Asia/Tokyo' },
        { field: 'age', every: 2 },
      ],
      { limit: 2 },
    ),
    grouped([{ field: 'salary', every: 2 }], { where: JSON.stringify({ seen: { $lt: { $now: '-1h' } } }) }),
  ];
  return [
    ...ofAll.map((probe) => (people === undefined ? probe : expecting(probe, `groups of ${people} rows`, hasAll))),
    ...[anyFilter(random), ...mistakes].map((where) => grouped(['city'], { where: JSON.stringify(where) })),
    grouped(['salry']),
    grouped(undefined, { where: search('secret') }),
    http('GET', '/rpc/query', { query: groupsByTags }, 200),
    expecting(
      avro('groups', (client) => collected(client.groups({ by: ['tags', 'city'], values }))),
      'groups',
      (groups: object[]) => groups.length > 0,
    ),
    ...['SECRET', 'a@'].flatMap((text) => [
      paged('/rpc/query', { where: search(text), limit: 2 }),
      paged('/rpc/query', { where: search(text), count: true }),
      paged('/rpc/query', { where: JSON.stringify({ $search: text }), limit: 2 }),
      grouped(['city'], { where: JSON.stringify({ $search: text, age: { $gte: 1 } }) }),
    ]),
    hinted({ age: { $contains: 'secret' } }, false),
    hinted({ age: { $elemMatch: { secret: 1 } } }, false),
  ];
}

/**
 * Queries over the log, before anybody has written. The law leaves out positions, and with them the order between
 * partitions and the counts of offsets.
 */
export function logQueries(random: Random, keep: boolean): Probe[] {
  const group = { by: ['city'], values: { rows: { $count: {} }, pay: { $sum: 'salary' } } };
  const probeOf = (query: object): Probe => ({
    name: `the log for ${label(query)}`,
    async send(doors) {
      const { entries, offsetsDone, offsetsTotal, tables, ...rest } = await logAt(doors, query);
      const values = entries.map(({ value: { $record, ...value } }) => JSON.stringify(value)).sort();
      return { ...rest, values, tables: tables?.map(({ covered, ...others }) => others) };
    },
  });
  const [what, holds] = keep
    ? (['a refusal', ({ code }: LogAnswer) => code === 'topic_unreadable'] as const)
    : (['some records', ({ examined = 0 }: LogAnswer) => examined > 0] as const);
  const filters = [{}, anyFilter(random), { $search: 'secret' }, { $search: 'a@' }, { salary: { $gt: 0 } }];
  const queries = [
    ...filters.flatMap((where) => [{ where }, { where, count: true }]),
    ...negations.map((where) => ({ where })),
    { group },
  ];
  const narrowed = [
    { where: { '$record.partition': { $lte: 1 }, '$record.offset': { $gte: 0 } } },
    ...['north/1', 'south/1'].map((key) => ({ where: { '$record.key': key }, partitioner: 'murmur2' })),
  ];
  return [...queries.map((query) => expecting(probeOf(query), what, holds)), ...narrowed.map(probeOf)];
}

export function statusPages(rows?: number): Probe[] {
  const hasCount = ({ body }: Response): boolean => (body.tables as { keys: number }[])[0]!.keys === rows;
  const tables = http('GET', '/tables');
  return [
    rows === undefined ? tables : expecting(tables, `a count of ${rows} keys`, hasCount),
    http('GET', '/'),
    http('GET', '/queries/slow', {}, 403),
    {
      name: 'the members of GET /cluster, without their positions',
      async send(doors) {
        const { members } = await doors.ok<{ members: object[] }>('GET', '/cluster');
        return { ...members[0], partitions: undefined };
      },
    },
    {
      name: 'the keys in Redis INFO',
      // Its other figures are those of the process, as in /metrics.
      send: async ({ redis }) => (await redis.info()).split('\r\n').filter((line) => /^db\d|_keys:/.test(line)),
    },
  ];
}

/** Writes without conditions, which create and delete rows. */
export function writes(random: Random, keys: KeySpace): Probe[] {
  const value = () => person(random, 'north.org');
  const put = (key: string, status?: number): Probe => http('PUT', '/rpc', { query: { key }, body: value() }, status);
  const remove = (key: string, status?: number): Probe => http('DELETE', '/rpc', { query: { key } }, status);
  const own = (item: number) => keys.own(item);
  const foreign = (item: number) => keys.foreign(item)[0]!;
  const json = JSON.stringify(value());
  const batch = [own(22), foreign(3), own(3), foreign(4)];
  const script = 'return redis.call("GET", KEYS[1])';
  return [
    ...[own(21), own(1)].map(({ text }) => put(text, 200)),
    ...[own(2), own(25)].map(({ text }) => remove(text, 200)),
    ...[1, 2].flatMap((item) => [put(foreign(item).text, 403), remove(foreign(item + 4).text, 403)]),
    ...keys.collisions.slice(0, 1).map(({ short }) => put(short, 200)),
    ...keys.collisions.slice(1).map(({ short }) => remove(short, 200)),
    put('no key'),
    http('POST', '/rpc/batch', { body: { writes: batch.map(({ text }) => ({ key: text, value: value() })) } }),
    http('POST', '/rpc/batch', packedRequest(batch.map(({ text }) => [text, JSON.stringify(value())]))),
    http('POST', '/rpc/batch', { body: { dryRun: true, writes: batch.map(({ text }) => ({ key: text, value: 1 })) } }),
    avro('put', (client) =>
      client.putMany([own(23), own(1), foreign(7)].map(({ bytes }) => ({ key: bytes, value: json }))),
    ),
    ...[own(25), foreign(8)].flatMap(({ bytes }) => [
      avro(`delete ${shownKey(bytes)}`, (client) => client.delete(bytes)),
      redis('DEL', bytes),
      redis('EVAL', script, '1', bytes),
    ]),
    ...[own(24), foreign(1)].map(({ bytes }) => redis('SET', bytes, json)),
    {
      name: 'a Redis pipeline of SETs',
      async send(doors) {
        const commands = [own(24), foreign(2), own(1), foreign(9)].map(({ bytes }) => ['set', bytes, json]);
        return (await doors.redis.pipeline(commands).exec())!.map(([error, reply]) => error?.message ?? reply);
      },
    },
    redis('SCRIPT', 'EXISTS', '0'.repeat(40)),
    redis('FLUSHDB'),
  ];
}

/** Writes to a row whose value is stored outside the token's prefixes. Each must be refused. */
export function writesToTakenRow({ text, bytes }: ReturnType<KeySpace['own']>): Probe[] {
  const query = { key: text };
  return [
    http('PUT', '/rpc', { query, body: { age: 1 } }),
    http('PUT', '/rpc', { query, headers: { 'If-None-Match': '*' }, body: { age: 1 } }),
    http('PATCH', '/rpc', { query: { ...query, ttlMs: 1 } }),
    http('DELETE', '/rpc', { query }),
    http('POST', '/rpc/batch', { body: { writes: [{ key: text, value: { age: 1 } }] } }),
    avro('put', (client) => client.put(bytes, '{}')),
    avro('delete', (client) => client.delete(bytes)),
    redis('SET', bytes, '{}'),
    redis('GETSET', bytes, '{}'),
    redis('DEL', bytes),
  ];
}

/**
 * Writes that depend on what is stored. They create no row, because the spelling that nodes agree on is outside the
 * law.
 */
export function conditionalWrites(keys: KeySpace): Probe[] {
  const patch = { 'Content-Type': 'application/merge-patch+json' };
  const each = (key: string, ...statuses: number[]): Probe[] => [
    http('PATCH', '/rpc', { query: { key }, headers: patch, body: { age: 9 } }, statuses[0]),
    http('PATCH', '/rpc', { query: { key, ttlMs: 3_600_000 } }, statuses[0]),
    http('PUT', '/rpc', { query: { key }, headers: { 'If-Match': '*' }, body: { age: 10 } }, statuses[1]),
    http('DELETE', '/rpc', { query: { key }, headers: { 'If-Match': '"0-999999"' } }, statuses[2]),
  ];
  return [
    ...each(keys.own(3).text, 200, 200, 412),
    ...[25, 26].flatMap((item) => each(keys.own(item).text, 404, 412, 412)),
    ...[1, 2].flatMap((item) => each(keys.foreign(item)[0]!.text, 403, 403, 403)),
  ];
}
