import type { Message } from 'kafkajs';
import { encodeBytes } from '../clients/http-client.ts';
import type { Random } from '../protocol/mutations.ts';
import { glueVariables } from '../registry/glue/login.ts';
import { until } from '../until.ts';
import { Cluster } from './cluster.ts';
import { type PackingName, packings } from './packings.ts';
import { hasIndexes } from './readers.ts';
import type { KeySpace, RightsCase } from './rights-cases.ts';
import { shuffled } from './seeds.ts';
import type { Stage } from './stage.ts';
import { Topic } from './topic.ts';

/** The items of the token's keys, by their part in a run. */
export const items = {
  /** Both tables have these rows. One table also has older spellings of them outside the prefix. */
  stored: [1, 2, 3, 4, 5, 6],
  /** One table lacks these rows, and the other has them outside the prefix. */
  taken: [11, 12, 13, 14],
  /** Neither table has these rows. With `maxAge` or `keepWhere`, one table has records of them that it leaves out. */
  unused: [21, 22, 23, 24, 25, 26],
} as const;

/** Some of these foreign keys exist in each table. */
export const foreignItems = [1, 2, 3, 4, 5, 6, 7, 8];
export const cities = ['Cadiz', 'Jerez', 'Sevilla'];

/** Each value has this text in a field that `keepFields` drops, or in place of JSON. */
export const unkept = 'unkept';
const keptFields = ['email', 'city', 'age', 'seen', 'salary', 'bonus', 'tags'];

/** Only the first claim grants something. Each of the others would give the token foreign rows if it counted. */
const prefixClaims = { org: { shop: 'north' }, list: ['south'], empty: '', escaped: '%73outh' };
const claimedPrefixes = ['{org.shop}/', '4', '{list}/', 'south{empty}/', '{escaped}/', 'east{missing}/'];

/** The token's prefix in the tables `links`, `visits` and `strict`. */
const ownLinks = 'own/';
/** More rows than the includes of one entry may have. */
const crowdedLinks = 10_100;
const crowdPerBatch = 2_000;

export function person(
  random: Random,
  domain: string,
): { email: string; city: string; age: number; seen: string; pin: string } {
  const email = `${random.pick([...'abcd'])}@${domain}`;
  const city = random.pick(cities);
  const age = random.below(5);
  return { email, city, age, seen: `2001-10-2${age}T23:30:00Z`, pin: unkept };
}

/** It has fields and a kind of value that the token's rows lack, so a hint that rests on it would differ. */
function foreignPerson(random: Random): object {
  const own = person(random, 'secret.com');
  return { ...own, salary: own.age, '$record.key.posed': 1, ...(own.age < 2 && { age: 'secret', seen: 1 }) };
}

/** A row that is in more groups by `tags` than a query allows. */
const crowdedRow = JSON.stringify({ city: cities[0], tags: Array.from({ length: 10_001 }, (_, i) => i) });

/**
 * The records of two tables that differ only outside the prefixes. The first has few foreign rows or none, and the
 * second many.
 */
export function recordsOfTwins(random: Random, keys: KeySpace, crowd: number): [Message[], Message[]] {
  // The last row is damaged JSON, so that `notJson` and SQL's notice have something to count.
  const own = items.stored.map((item) => ({
    key: keys.own(item).bytes,
    value: item === items.stored.at(-1) ? ` {${unkept}, and no JSON` : JSON.stringify(person(random, 'north.org')),
  }));
  const foreignRecord = (key: Buffer): Message => ({
    key,
    value: random.below(4) === 0 ? ` {a secret, ${unkept}, and no JSON` : JSON.stringify(foreignPerson(random)),
  });
  const foreign = (count: number): Buffer[] =>
    shuffled(random, foreignItems)
      .slice(0, count)
      .map((item) => random.pick(keys.foreign(item)).bytes);
  const respelled = (all: readonly number[]): Buffer[] =>
    all.flatMap((item) => shuffled(random, keys.respelled(item)).slice(0, 1));
  const older = respelled(items.stored.slice(0, 3)).map(foreignRecord);
  const many = [...foreign(6), ...respelled(items.taken), ...keys.collisions.map(({ bytes }) => bytes)];
  const model = keys.foreign(100)[0]!.bytes.toString();
  const crowded = Array.from({ length: crowd }, (_, i) => ({
    key: model.replace('100', String(100 + i)),
    value: '{}',
  }));
  const tagged = { key: keys.foreign(50)[0]!.bytes, value: crowdedRow };
  const dated = (records: readonly Message[]): Message[] =>
    records.map((record, i) => ({ ...record, timestamp: String(Date.now() - records.length + i) }));
  return [
    dated([...foreign(random.below(3)).map(foreignRecord), ...own]),
    [...crowded, ...dated([tagged, ...older, ...own, ...shuffled(random, many).map(foreignRecord)])],
  ];
}

/**
 * Returns records within the token's prefix that have aged, or else do not match `keepWhere`. Each follows a record
 * that counts, which must not be uncovered. They aged a day ago, so that no response depends on when a node sweeps.
 */
export function leftOutRecords(keys: KeySpace, { maxAge }: RightsCase): Message[] {
  const row = { email: 'a@secret.com', city: cities[0], age: 4 };
  const leftOut = maxAge
    ? { value: JSON.stringify(row), timestamp: String(Date.now() - 2 * 86_400_000) }
    : { value: JSON.stringify({ ...row, email: unkept, pin: 'unmatched' }) };
  return items.unused.map(keys.own).flatMap(({ bytes: key }) => [
    { key, value: JSON.stringify(row) },
    { key, ...leftOut },
  ]);
}

/** Returns how many rows the token has at the start. `keepWhere` leaves out the row that is no JSON. */
export const storedCount = ({ keepWhere }: RightsCase): number => items.stored.length - (keepWhere ? 1 : 0);

/**
 * The foreign keys of the token's links: its own rows first, and then rows that at most one table has, outside the
 * prefixes.
 */
export function linkedKeys(keys: KeySpace): (string | number)[] {
  return [
    ...[...items.stored, ...items.taken, items.unused[0]].map((item) => keys.own(item).text),
    ...foreignItems.map((item) => keys.foreign(item)[0]!.text),
    ...keys.collisions.flatMap(({ short, bytes }) => [Number(short), bytes.toString()]),
  ];
}

/**
 * The records of the table `links` beside each of the two tables. Only the second has foreign links, and these sort
 * before the token's.
 */
export function linksOfTwins(keys: KeySpace, crowd: number): [Message[], Message[]] {
  const refOf = (key: string | number): unknown => (String(key).startsWith('{') ? JSON.parse(String(key)) : key);
  const own = linkedKeys(keys).map((ref, i) => {
    const parts = String(ref).startsWith('{') ? JSON.parse(String(ref)) : {};
    const value = { ref: refOf(ref), ...parts, city: cities[i % cities.length], next: `a/${i}` };
    return { key: `${ownLinks}${String(i).padStart(2, '0')}`, value: JSON.stringify(value) };
  });
  const foreign = Array.from({ length: crowd === 0 ? 12 : crowdedLinks }, (_, i) => ({
    key: `a/${i}`,
    value:
      i === 1
        ? 'a secret'
        : JSON.stringify({ ref: refOf(keys.own(1).text), city: cities[i < 9 ? i % 3 : 0], secret: i }),
  }));
  return [own, [...foreign, ...own]];
}

/** The token has enough rows in the table `visits` for most of them to reach SQL as vectors. */
export const ownVisits = 600;

/** In the second table, a foreign row with other types or a further field follows each of the token's. */
export function visitsOfTwins(): [Message[], Message[]] {
  const own = Array.from({ length: ownVisits }, (_, n) => ({
    key: `${ownLinks}${n}`,
    value: `{"n":${n},"m":${-n},"came":"2026-03-01","went":"","paid":"${n === 0 ? '' : '2026-03-01T10:00:00Z'}"}`,
  }));
  return [
    own,
    own.flatMap((record, n) => [
      record,
      {
        key: `a/${n}`,
        value:
          n === 0
            ? '{"n":7,"came":"2026-03-01T10:00:00Z"}'
            : '{"n":1.50,"m":2.50,"came":"","went":"","paid":"2026-03-01 10:00:00.123456789+01:00","secret":1}',
      },
    ]),
  ];
}

/** One of the two tables, with its nodes and their tables `links` and `visits`. */
export class Twin {
  readonly topic: Topic;
  readonly links: Topic;
  readonly cluster: Cluster;
  readonly #visits: readonly Topic[];
  readonly #values: PackingName | undefined;

  private constructor(topic: Topic, links: Topic, visits: Topic[], cluster: Cluster, values: PackingName | undefined) {
    this.#values = values;
    this.topic = topic;
    this.links = links;
    this.#visits = visits;
    this.cluster = cluster;
  }

  /**
   * The token `part` has the prefixes, `links` may read only some links, `reader` lacks the right `sql`, and `none` has
   * no rights. `undoer` has the prefixes without the right `read`.
   */
  static async create(
    stage: Stage,
    name: string,
    keys: KeySpace,
    { values, shard, crowd, keep, maxAge, keepWhere, claims, noPrefixes }: RightsCase,
  ): Promise<Twin> {
    stage.register(`${name}-key`, keys.subject);
    const prefixes = claims ? claimedPrefixes : keys.prefixes.map(encodeBytes);
    const part = prefixes.flatMap((prefix) => ['read', 'write', 'history'].map((may) => `${may}:*/${prefix}`));
    const topic = await Topic.create(stage, name, shard ? 4 : 1);
    const links = await Topic.create(stage, `${name}-links`, shard ? 2 : 1);
    const visits = await Topic.create(stage, `${name}-visits`, shard ? 2 : 1);
    const strict = await Topic.create(stage, `${name}-strict`, shard ? 2 : 1);
    const environment = {
      BROKER_LIST: stage.broker.brokerList,
      ...(!keep && { SNAPSHOT_INTERVAL_MS: '0' }),
      BITACORA_REDIS_PREFIXES: String(!noPrefixes),
      ...(keys.subject && { SCHEMA_REGISTRY_URL: stage.registry.url }),
      ...(keys.isOfGlue && glueVariables(stage.registry.url)),
    };
    const toLinks = `read:links/${ownLinks}`;
    const partRights = [...part, toLinks, `read:visits/${ownLinks}`, `read:strict/${ownLinks}`, 'sql'];
    const rights = {
      app: ['admin'],
      ...(!claims && { part: partRights }),
      links: [toLinks, 'sql'],
      undoer: keys.prefixes.flatMap((prefix) => ['write', 'history'].map((may) => `${may}:*/${encodeBytes(prefix)}`)),
      reader: ['read'],
      none: [],
    };
    const users = { part: { claims: prefixClaims, rights: partRights } };
    const logins = claims ? { issuer: stage.issuer, users } : undefined;
    const cluster = new Cluster({ size: shard ? 2 : 1, shard, environment, rights, logins });
    const people = {
      topic: name,
      keyFormat: keys.format,
      valueFormat: values,
      // Only foreign rows have a salary or an age that does not fit, so `timeFields` and hints must not rest on them.
      types: { age: 'number', salary: 'epoch_s', email: 'text' },
      ...(crowd === 0 && { indexes: ['email', 'city', ['city', 'age']] }),
      ...(keep && { keep: 'rows', keepFields: keptFields }),
      ...(maxAge && { maxAge: '24h' }),
      ...(keepWhere && { keepWhere: { $or: [{ pin: null }, { pin: { $ne: 'unmatched' } }] } }),
    };
    const tables = {
      people,
      links: { topic: links.name, indexes: ['city'] },
      visits: { topic: visits.name, types: { came: 'time', went: 'time', paid: 'time' } },
      strict: {
        topic: strict.name,
        types: { n: 'integer', came: 'time', paid: 'timestamp' },
        indexes: ['n'],
      },
    };
    cluster.set(cluster.configFile({ tables }));
    return new Twin(topic, links, [visits, strict], cluster, values);
  }

  /**
   * Writes records to the table. With a format, JSON gets that format, and other text gets a byte that makes it
   * undecodable.
   */
  produce(records: readonly Message[]): Promise<void> {
    const format = this.#values;
    const packed = ({ value }: Message): Message['value'] => {
      if (format === undefined || typeof value !== 'string') return value;
      return value.startsWith('{')
        ? packings[format].spell(JSON.parse(value))[0]!
        : Buffer.from(`\xff${value}`, 'latin1');
    };
    return this.topic.produce(records.map((record) => ({ ...record, value: packed(record) })));
  }

  async start(records: readonly Message[], links: Message[], visits: Message[], shard: boolean): Promise<void> {
    const { cluster } = this;
    for (let i = 0; i < records.length; i += crowdPerBatch) await this.produce(records.slice(i, i + crowdPerBatch));
    await this.links.produce(links);
    await Promise.all(this.#visits.map((topic) => topic.produce(visits)));
    await cluster.start(shard ? [0, 1] : [0]);
    for (const number of cluster.numbers) {
      await until(() => hasIndexes(cluster.doors(number)), { what: 'the indexes' });
    }
  }

  async remove(): Promise<void> {
    await this.cluster.remove();
    await Promise.all([this.topic, this.links, ...this.#visits].map((topic) => topic.remove()));
  }
}
