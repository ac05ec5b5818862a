// Another producer writes rows of all ages, of which some match a filter. One table has `maxAge`, and one `keepWhere`.
// Each reader must see just the rows that a plain model has, within its token's prefix, also after restarts.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { EventStream } from '../support/clients/event-stream.ts';
import { LiveStream } from '../support/clients/live-stream.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords } from '../support/kafka/topics.ts';
import { linesOf, tokenOf } from '../support/nodes/access-file.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { Random } from '../support/protocol/mutations.ts';
import { eventually } from '../support/until.ts';

const hourMs = 3_600_000;
const partitions = 3;
const keys = Array.from({ length: 40 }, (_, id) => `${id % 3 === 0 ? 'a' : 'b'}:${id}`);
const rights = { admin: ['admin'], part: ['read:aged/a:', 'read:kept/a:', 'sql'] };
const tables = ['aged', 'kept'] as const;
type User = keyof typeof rights;
type Name = (typeof tables)[number];
type Rows = Record<string, number>;
interface Written {
  readonly key: string;
  readonly partition: number | undefined;
  readonly timestampMs: number;
  readonly row: { n: number; country: string } | null;
}

const forms = [
  { name: 'a whole node with PARTITIONER', nodeCount: 1, isScattered: false },
  { name: 'a whole node whose keys lie in any partition', nodeCount: 1, isScattered: true },
  { name: 'three divided nodes', nodeCount: 3, isScattered: false },
];

for (const { name, nodeCount, isScattered } of forms) {
  describe(`maxAge and keepWhere with packed values on ${name}, TEST_SEED=${seed}`, function () {
    this.timeout(300_000);
    const random = new Random(seed);
    const topics = { aged: freshTopicName('aged'), kept: freshTopicName('kept'), spelled: freshTopicName('spelled') };
    const log: Written[] = [];
    const nodes: NodeProcess[] = [];
    const settings: Record<string, string>[] = [];
    let kafka: Kafka;
    let folder: string;

    const headersOf = (user: User) => ({ Authorization: `Bearer ${tokenOf(user)}` });
    const send = async (user: User, method: string, target: string, body?: object, more = {}) => {
      const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
      const headers = { ...headersOf(user), ...(body && { 'Content-Type': type }), ...more };
      const response = await nodes[0]!.fetch(target, { method, headers, ...(body && { body: JSON.stringify(body) }) });
      const text = await response.text();
      return { status: response.status, text, json: JSON.parse(text) };
    };

    function withRedis<T>(work: (redis: Redis) => Promise<T>): Promise<T> {
      const redis = new Redis({ port: Number(settings[0]!.REDIS_PORT), host: '127.0.0.1', password: tokenOf('admin') });
      return work(redis).finally(() => redis.disconnect());
    }

    function expected(table: Name, user: User): Rows {
      const lasts = new Map(log.map((each) => [`${each.key} ${each.partition}`, each]));
      const inOrder = [...lasts.values()].sort(
        (a, b) => a.timestampMs - b.timestampMs || Number(!b.row) - Number(!a.row) || a.partition! - b.partition!,
      );
      const winners = [...new Map(inOrder.map((each) => [each.key, each])).values()];
      const isKept = ({ key, row, timestampMs }: Written) =>
        (user === 'admin' || key.startsWith('a:')) &&
        (table === 'aged' ? row !== null && timestampMs + hourMs > Date.now() : row?.country === 'PT');
      return Object.fromEntries(winners.filter(isKept).map(({ key, row }) => [key, row!.n]));
    }

    /** Writes rows that are old, fresh, or about to age. Returns the time by which those have aged. */
    async function produce(): Promise<number> {
      const nowMs = Date.now();
      const written = Array.from({ length: 60 }, (_, i): Written => {
        const ageMs = random.pick([72 * hourMs, hourMs + 5_000, hourMs - 2_000, hourMs - 2_000, 0]);
        const row = random.below(8) === 0 ? null : { n: log.length + i, country: random.pick(['PT', 'FR', 'FR']) };
        const partition = isScattered ? random.below(partitions) : undefined;
        return { key: random.pick(keys), partition, timestampMs: nowMs - ageMs, row };
      });
      const records = written.map(({ key, partition, timestampMs, row }) => ({
        key,
        ...(partition !== undefined && { partition }),
        timestamp: `${timestampMs}`,
        value: row && JSON.stringify(row),
      }));
      await Promise.all(tables.map((table) => produceRaw(kafka, topics[table], records)));
      log.push(...written);
      return nowMs + 2_000;
    }

    async function compare(table: Name, user: User): Promise<void> {
      const rows = expected(table, user);
      const at = `table=${table}&consistency=linearizable`;
      const rowsOf = (entries: { key: string; value?: { n: number } }[]) =>
        Object.fromEntries(entries.flatMap(({ key, value }) => (value ? [[key, value.n]] : [])));
      const own = keys.filter((key) => user === 'admin' || key.startsWith('a:'));
      const prefix = user === 'part' ? 'a:' : '';
      const sql = { sql: `SELECT _key, n FROM ${table}` };
      const seen = {
        scan: rowsOf((await send(user, 'GET', `/rpc/scan?${at}&prefix=${prefix}`)).json.entries),
        query: rowsOf((await send(user, 'POST', `/rpc/query?${at}`, { sort: ['n'], limit: 100 })).json.entries),
        batch: rowsOf((await send(user, 'POST', `/rpc/batch?${at}`, { keys: own })).json.values),
        get: rowsOf(
          await Promise.all(own.map(async (key) => (await send(user, 'GET', `/rpc?table=${table}&key=${key}`)).json)),
        ),
        sql: Object.fromEntries((await send(user, 'POST', '/rpc/sql?consistency=linearizable', sql)).json.rows),
      };
      for (const [door, found] of Object.entries(seen)) expect(found, `${door} ${table} ${user}`).to.deep.equal(rows);
      const { json } = await send(user, 'POST', `/rpc/query?${at}`, { group: { values: { all: { $count: {} } } } });
      expect(json.groups?.[0]?.all ?? 0, JSON.stringify(json)).to.equal(Object.keys(rows).length);
    }

    /** Follows a table by a watch, by a watch with a filter, and by a live result. */
    async function follow(table: Name, user: User) {
      const headers = headersOf(user);
      const query = `table=${table}&parts=all&initial=true${user === 'part' ? '&prefix=a:' : ''}`;
      const queries = [query, `${query}&where=${encodeURIComponent('{"n":{"$gte":0}}')}`];
      const streams = await Promise.all(queries.map((each) => EventStream.open(nodes[0]!, each, headers)));
      const watched = streams.map((stream) => {
        const rows: Record<string, unknown> = {};
        const read = async () => {
          for (;;) {
            const { event, key, value } = await stream.next();
            if (event === 'put') rows[key!] = (value as unknown as { n: number }).n;
            else if (key !== undefined) delete rows[key];
            else if (event === 'error') rows.error = true;
          }
        };
        read().catch(() => {});
        return rows;
      });
      const parameters = `table=${table}`;
      const live = await LiveStream.open(nodes[0]!.port, { all: { limit: 100 } }, { parameters, headers });
      return async () => {
        await eventually(() => {
          const entries = live.latest('all')!.entries.map(({ key, value }) => [key, (value as { n: number }).n]);
          for (const [i, rows] of [...watched, Object.fromEntries(entries)].entries()) {
            expect(rows, `follower ${i} ${table} ${user}`).to.deep.equal(expected(table, user));
          }
        });
        live.close();
        await Promise.all(streams.map((stream) => stream.close()));
      };
    }

    const inAllWays = <T>(work: (table: Name, user: User) => Promise<T>) =>
      Promise.all(tables.flatMap((table) => (['admin', 'part'] as const).map((user) => work(table, user))));

    async function round(): Promise<void> {
      const ends = await inAllWays(follow);
      await sleep((await produce()) - Date.now() + 1);
      await inAllWays(compare);
      await Promise.all(ends.map((end) => end()));
    }

    async function restart(maxAge = '1h', country = 'PT'): Promise<void> {
      await Promise.all(nodes.map((node) => node.stop()));
      const kept = { keep: 'rows', keepFields: ['n'], keepWhere: { country } };
      const own = {
        aged: { topic: topics.aged, valueFormat: 'json', maxAge, indexes: ['n'] },
        kept: { topic: topics.kept, valueFormat: 'json', ...kept },
        spelled: { topic: topics.spelled, keyFormat: 'json', maxAge, keepAgedKeys: true },
      };
      writeFileSync(join(folder, 'config.json'), JSON.stringify({ clusterName: topics.aged, tables: own }));
      nodes.splice(0, nodeCount, ...(await Promise.all(settings.map((each) => NodeProcess.start(each)))));
      await Promise.all(nodes.map((node) => node.ready()));
    }

    /** The number of keys that a table has at all nodes together. */
    async function keyCount(table: number): Promise<number> {
      const answers = await Promise.all(nodes.map((node) => node.fetch('/tables', { headers: headersOf('admin') })));
      const texts = await Promise.all(answers.map((each) => each.text()));
      return texts.reduce((sum, text) => sum + JSON.parse(text).tables[table].keys, 0);
    }

    const startedFrom = async () =>
      (await send('admin', 'GET', '/tables')).json.tables.map(
        (each: { startedFrom: { place: string } }) => each.startedFrom.place,
      );

    before(async function () {
      kafka = await sharedKafka(this);
      folder = mkdtempSync(join(tmpdir(), 'bitacora-left-out-'));
      writeFileSync(join(folder, 'access.txt'), linesOf(rights));
      const config = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': `${100 * hourMs}` };
      for (const topic of Object.values(topics)) await createTopic(kafka, topic, { partitions, config });
      for (let index = 0; index < nodeCount; index += 1) {
        settings.push({
          BROKER_LIST: kafka.brokerList,
          CONFIG_FILE: join(folder, 'config.json'),
          ACCESS_FILE: join(folder, 'access.txt'),
          CLUSTER_SECRET: 'the secret of this test',
          SNAPSHOT_INTERVAL_MS: '600000',
          TEST_PACKING: 'stress',
          API_PORT: `${await freePort()}`,
          REDIS_PORT: `${await freePort()}`,
          BITACORA_REDIS_PREFIXES: 'true',
          DATA_DIR: mkdtempSync(join(folder, 'data-')),
          ...(!isScattered && { PARTITIONER: 'murmur2' }),
          ...(nodeCount > 1 && { SHARD: `${index}/${nodeCount}` }),
        });
      }
      await produce();
      await restart();
    });

    after(async () => {
      await Promise.all(nodes.map((node) => node.kill()));
      if (folder !== undefined) rmSync(folder, { recursive: true });
    });

    it('show each reader the rows of the model, also after a start from snapshots', async () => {
      await round();
      await round();
      await restart();
      expect(await startedFrom()).to.deep.equal(Array(3).fill('snapshot'));
      await round();
    });

    it('use no snapshot of other settings', async () => {
      await restart('1s', 'FR');
      await restart();
      expect(await startedFrom()).to.deep.equal(Array(3).fill('beginning'));
      await inAllWays(compare);
    });

    it('have written nothing', async () => {
      for (const table of tables) expect(await rawRecords(kafka, topics[table])).to.have.length(log.length);
    });

    it('refuse what would show or revive a row that is left out', async () => {
      const since = new Date(0).toISOString();
      for (const [method, target, body, setting] of [
        ['GET', '/rpc/history?table=kept&key=a:0', undefined, 'keepWhere'],
        ['GET', `/rpc/past?table=kept&key=a:0&asOf=${since}`, undefined, 'keepWhere'],
        ['POST', '/rpc/diff?table=kept', { since }, 'keepWhere'],
        ['POST', '/rpc/undo?table=aged', { since }, 'maxAge'],
      ] as const) {
        expect((await send('admin', method, target, body)).json.detail, target).to.include(setting);
      }
    });

    it('take an aged row for absent in conditions, and still write its tombstone', async () => {
      const timestamp = `${Date.now() - hourMs - 1_000}`;
      const old = ['created', 'patched', 'deleted', 'removed'].map((key) => ({ key, value: '{"n":1}', timestamp }));
      await produceRaw(kafka, topics.aged, old);
      await send('admin', 'GET', '/rpc/scan?consistency=linearizable');
      expect((await send('admin', 'PUT', '/rpc?key=created', { n: 2 }, { 'If-None-Match': '*' })).status).to.equal(200);
      expect((await send('admin', 'PATCH', '/rpc?key=patched', { n: 2 })).status).to.equal(404);
      await send('admin', 'PATCH', '/rpc?key=created', { n: 3 });
      await send('admin', 'DELETE', '/rpc?key=deleted');
      expect(await withRedis(async (redis) => [await redis.del('removed'), await redis.ttl('created')])).to.eql([
        0, -1,
      ]);
      const records = await rawRecords(kafka, topics.aged);
      const deleted = records.filter(({ key, value }) => value === null && /^[a-z]{7}$/.test(`${key}`));
      // Among scattered keys, the node may choose another partitioner than the producer. A deletion then writes a
      // second tombstone, into the partition of the value.
      for (const name of ['deleted', 'removed']) {
        const own = deleted.filter(({ key }) => `${key}` === name);
        expect(own.length).to.be.within(1, isScattered ? 2 : 1);
        expect(new Set(own.map(({ partition }) => partition)).size).to.equal(own.length);
      }
      expect([...new Set(deleted.map(({ key }) => `${key}`))]).to.have.members(['deleted', 'removed']);
    });

    it('free the memory of aged rows', async () => {
      const count = Object.keys(expected('aged', 'admin')).length + 1;
      await eventually(async () => expect(await keyCount(0)).to.equal(count * Math.min(nodeCount, 2)));
    });

    it('delete an aged row under its own spelling and in its own partition, after its value has left memory', async () => {
      const records = [72 * hourMs, hourMs + 1_000].flatMap((ageMs, a) =>
        [0, 1, 2].map((b) => {
          const key = `{"b": ${b}, "a": ${a}}`;
          return { key, value: '1', timestamp: `${Date.now() - ageMs}`, ...(isScattered && { partition: b }) };
        }),
      );
      await produceRaw(kafka, topics.spelled, records);
      await produceRaw(kafka, topics.spelled, [{ key: '{"a":9,"b":9}', value: '1' }]);
      await send('admin', 'GET', '/rpc/scan?table=spelled&consistency=linearizable');
      await eventually(async () => expect(await keyCount(2)).to.equal(Math.min(nodeCount, 2)));
      await restart();
      expect((await send('admin', 'PATCH', '/rpc?table=spelled&key={"a":0,"b":0}', {})).status).to.equal(404);
      const unchanging = (redis: Redis, key: string) => [redis.set(key, '2', 'XX'), redis.expire(key, 60)];
      for (const key of ['spelled:{"a":0,"b":0}', 'spelled:{"a":1,"b":1}']) {
        expect(await withRedis((redis) => Promise.all(unchanging(redis, key)))).to.deep.equal([null, 0]);
      }
      expect(await rawRecords(kafka, topics.spelled)).to.have.length(records.length + 1);
      for (const a of [0, 1]) {
        for (const b of [0, 1]) await send('admin', 'DELETE', `/rpc?table=spelled&key={"a":${a},"b":${b}}`);
        await withRedis((redis) => redis.eval("return redis.call('del', KEYS[1])", 1, `spelled:{"a":${a},"b":2}`));
      }
      const lasts = new Map(
        (await rawRecords(kafka, topics.spelled)).map((each) => [`${each.partition} ${each.key}`, each]),
      );
      const left = [...lasts.values()].filter(({ value }) => value !== null);
      expect(left.map(({ key }) => `${key}`)).to.deep.equal(['{"a":9,"b":9}']);
    });

    if (nodeCount > 1) {
      it('take no rows from a holder with another maxAge', async () => {
        await nodes[0]!.stop();
        const path = join(folder, 'other.json');
        writeFileSync(path, readFileSync(settings[0]!.CONFIG_FILE!, 'utf8').replaceAll('"1h"', '"1m"'));
        nodes[0] = await NodeProcess.start({ ...settings[0], CONFIG_FILE: path });
        await eventually(async () => expect((await send('admin', 'GET', '/rpc/scan')).text).to.include('in maxAge'));
      });
    }
  });
}
