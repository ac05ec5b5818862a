import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { errorTable } from '../../src/runtime/errors.ts';
import { EventStream } from '../support/clients/event-stream.ts';
import { TestIssuer } from '../support/fakes/issuer.ts';
import { avroVersion, glueFramed, scriptedGlue } from '../support/fakes/scripted-glue.ts';
import { registered, scriptedRegistry } from '../support/fakes/scripted-registry.ts';
import { isShortForm } from '../support/generators/counts.ts';
import { kafkajsClient } from '../support/kafka/client.ts';
import { batchEpochs } from '../support/kafka/epochs.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { quotasOf, setQuotas } from '../support/kafka/quotas.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords, withAdmin } from '../support/kafka/topics.ts';
import { outputOf, runCli } from '../support/nodes/cli-process.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { createKey } from '../support/nodes/owners.ts';
import { type Build, current, released, releases } from '../support/nodes/release.ts';
import type { RunningNode } from '../support/nodes/running-node.ts';
import { glueVariables } from '../support/registry/glue/login.ts';
import { until } from '../support/until.ts';

for (const commit of releases) {
  describe(`what release ${commit} has stored`, function () {
    this.timeout(120_000);
    const isFirst = commit === releases[0];
    let old: Build;
    let kafka: Kafka;
    let folder: string;
    let topic: string;
    const nodes: RunningNode[] = [];

    before(async function () {
      kafka = await sharedKafka(this);
      old = await released(this, commit);
    });

    beforeEach(async () => {
      folder = await mkdtemp(join(tmpdir(), 'bitacora-upgrade-'));
      topic = freshTopicName('upgrade');
    });

    afterEach(async () => {
      await Promise.all(nodes.splice(0).map((node) => node.end()));
      await rm(folder, { recursive: true });
    });

    async function start(build: Build, environment: Record<string, string>): Promise<RunningNode> {
      const node = await build.start({ DATA_DIR: folder, ...environment });
      nodes.push(node);
      return node.ready();
    }

    /**
     * Tests a format that `since` has brought. The short form leaves it to that release, which is the furthest from
     * this version.
     */
    function itSince(since: (typeof releases)[number], title: string, test: () => Promise<void>): void {
      if (isShortForm ? commit === since : releases.indexOf(commit) >= releases.indexOf(since)) it(title, test);
    }

    const onKafka = () => ({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, KAFKA_PARTITIONS: '3' });

    const keysIn = async (name: string) => (await rawRecords(kafka, name)).map(({ key }) => String(key));

    /** Makes every kind of write. The condition gives the topic owners. */
    async function fill(node: RunningNode): Promise<void> {
      const write = async (method: string, query: string, init: RequestInit = {}) =>
        expect((await node.fetch(`/rpc?${query}`, { method, ...init })).status, query).to.equal(200);
      for (let i = 0; i < 20; i += 1) await write('PUT', `key=plain-${i}&value=${i}`);
      await write('PUT', 'key=typed', { body: '{"a":1}', headers: { 'content-type': 'application/json' } });
      await write('PUT', 'key=%FF%00', { body: Buffer.from([0, 255]) });
      await write('PUT', 'key=expiring&value=v&ttlMs=3600000');
      await write('PUT', 'key=lock&value=mine', { headers: { 'if-none-match': '*' } });
      await write('DELETE', 'key=plain-3');
    }

    async function entriesOf(node: RunningNode): Promise<unknown[]> {
      let entries: unknown[] | undefined;
      await node.until(async () => {
        ({ entries } = (await (await node.fetch('/rpc/scan?consistency=linearizable')).json()) as { entries: [] });
        return entries !== undefined;
      });
      return entries!;
    }

    async function expectConditionsHold(node: RunningNode): Promise<void> {
      const etag = (await node.fetch('/rpc?key=lock')).headers.get('etag')!;
      const put = async (headers: Record<string, string>) =>
        (await node.fetch('/rpc?key=lock&value=next', { method: 'PUT', headers })).status;
      const statuses = [await put({ 'if-none-match': '*' }), await put({ 'if-match': etag })];
      expect([...statuses, await put({ 'if-match': etag })]).to.deep.equal([412, 200, 412]);
    }

    for (const end of isShortForm ? (['kill'] as const) : (['stop', 'kill'] as const)) {
      it(`a data folder of the embedded broker, after a ${end}`, async () => {
        const environment = { BROKER_PORT: String(await freePort()), KAFKA_PARTITIONS: '3' };
        const tools = { BROKER_LIST: `127.0.0.1:${environment.BROKER_PORT}` };
        const before = await start(old, environment);
        const broker = { brokerList: tools.BROKER_LIST };
        const quotas = { producer_byte_rate: 123_456 };
        await fill(before);
        if (!isFirst) await setQuotas(broker, 'importer', quotas);
        await old.command(['topics', 'create', 'other', '--config', 'retention.ms=123456789'], tools);
        await old.command(['consume', 'bitacora', '--group', 'readers', '--from-beginning', '--exit'], tools);
        const entries = await entriesOf(before);
        const groups = await old.command(['groups', 'describe', 'readers', '--json'], tools);
        expect(entries).to.have.length(23);
        await (end === 'stop' ? before.stop() : before.end());

        const after = await start(current, environment);
        expect(await entriesOf(after)).to.deep.equal(entries);
        const now = JSON.parse(await current.command(['groups', 'describe', 'readers', '--json'], tools));
        // The output may gain members.
        expect(now).to.have.length(1);
        expect(now[0]).to.deep.include(JSON.parse(groups)[0]);
        expect(await current.command(['topics', 'describe', 'other'], tools)).to.contain('123456789');
        if (!isFirst) expect(await quotasOf(broker, 'importer')).to.deep.equal(quotas);
        await expectConditionsHold(after);
      });
    }

    it('a snapshot, with the owners and the split keys of its topic', async () => {
      const environment = { ...onKafka(), API_PORT: String(await freePort()), SNAPSHOT_INTERVAL_MS: '600000' };
      const before = await start(old, environment);
      await fill(before);
      await produceRaw(
        kafka,
        topic,
        [0, 1, 2].map((partition) => ({ key: 'split', value: 'foreign', partition })),
      );
      await entriesOf(before);
      await before.fetch('/rpc?key=split&value=ours', { method: 'PUT' });
      const entries = await entriesOf(before);
      await before.stop();

      const after = await start(current, environment);
      expect((await after.tables())[0]!.startedFrom).to.include({ place: 'snapshot', keys: 24 });
      expect(await entriesOf(after)).to.deep.equal(entries);
      await expectConditionsHold(after);
    });

    itSince(
      '42f3d97',
      'a snapshot whose values have headers, which a new expiry keeps, also after the next snapshot',
      async () => {
        const environment = { ...onKafka(), API_PORT: String(await freePort()), SNAPSHOT_INTERVAL_MS: '600000' };
        const before = await start(old, environment);
        const keys = ['first', 'second'];
        await produceRaw(
          kafka,
          topic,
          keys.map((key) => ({ key, value: 'v', headers: { traceparent: key } })),
        );
        await entriesOf(before);
        await before.stop();

        for (const key of keys) {
          const after = await start(current, environment);
          expect((await after.tables())[0]!.startedFrom).to.include({ place: 'snapshot', keys: 2 });
          expect((await after.fetch(`/rpc?key=${key}&ttlMs=3600000`, { method: 'PATCH' })).status).to.equal(200);
          await after.stop();
          expect(after.output).to.contain('wrote a snapshot');
        }
        const changed = (await rawRecords(kafka, topic)).filter(({ headers }) => 'bitacora-expires-at' in headers);
        expect(changed.map(({ headers }) => String(headers.traceparent))).to.have.members(keys);
      },
    );

    itSince('42f3d97', 'a topic with owner records, whose partitioner stays', async () => {
      const before = await start(old, { ...onKafka(), PARTITIONER: 'crc32' });
      await fill(before);
      const entries = (await entriesOf(before)) as { key: string; partition: number }[];
      await before.end();
      if (isFirst) {
        expect(await keysIn(topic)).to.include('\0bitacora/homes');
      } else {
        expect((await keysIn(`${topic}-members`)).join())
          .to.include('bitacora/agreement/')
          .and.include('bitacora/owner/');
      }

      const after = await start(current, { ...onKafka(), PARTITIONER: 'murmur2' });
      expect(await entriesOf(after)).to.deep.equal(entries);
      await expectConditionsHold(after);
      for (const { key, partition } of entries.filter(({ key }) => key?.startsWith('plain'))) {
        const response = await after.fetch(`/rpc?key=${key}&value=new`, { method: 'PUT' });
        expect(await response.json(), key).to.include({ partition });
      }
    });

    itSince('42f3d97', 'an export file', async () => {
      const before = await start(old, onKafka());
      await fill(before);
      const file = join(folder, 'export');
      const copy = `${topic}-copy`;
      const tools = { BROKER_LIST: kafka.brokerList };
      await old.command(['export', '--topic', topic, file], tools);
      await current.command(['import', '--topic', copy, '--verify', file], tools);
      const after = await start(current, { ...onKafka(), KAFKA_TOPIC: copy });
      // An export has no owner records, so the offsets differ.
      const valuesOf = async (node: RunningNode) =>
        (await entriesOf(node)).map((entry) => ({ ...(entry as object), offset: undefined }));
      expect(await valuesOf(after)).to.deep.equal(await valuesOf(before));
      await expectConditionsHold(after);
    });

    itSince('f43fe1c7', 'an export that accepts gaps', async () => {
      await createWith([{ key: 'kept', value: '1' }]);
      const file = join(folder, 'export');
      await old.command(['export', '--topic', topic, '--accept-gaps', file], { BROKER_LIST: kafka.brokerList });
      const { code, stderr } = await runCli(kafka, ['import', '--topic', `${topic}-copy`, '--verify', file]);
      expect([code, stderr.includes('--accept-gaps')]).to.deep.equal([0, true]);
      expect(await keysIn(`${topic}-copy`)).to.deep.equal(['kept']);
    });

    itSince('42f3d97', 'an access file', async () => {
      const environment = { ACCESS_FILE: join(folder, 'access.txt') };
      const token = (await old.command(['access', 'add', 'shop', 'read', `write:${topic}/eu:`], environment)).trim();
      const node = await start(current, { ...onKafka(), ...environment });
      const put = async (key: string) => (await node.fetch(`/rpc?key=${key}&value=v`, { method: 'PUT' })).status;
      expect(await put('eu:1')).to.equal(401);
      node.token = token;
      expect([await put('eu:1'), await put('us:1')]).to.deep.equal([200, 403]);
    });

    itSince('42f3d97', 'the ids of a watch, from its walk and after it', async () => {
      const before = await start(old, onKafka());
      for (const key of ['a', 'b']) await before.fetch(`/rpc?key=${key}&value=old`, { method: 'PUT' });
      await entriesOf(before);
      const watch = await EventStream.open(before, 'prefix=&initial=true');
      const [first, , synced] = [await watch.next(), await watch.next(), await watch.next()];
      await watch.close();
      await before.fetch('/rpc?key=c&value=new', { method: 'PUT' });
      await before.stop();

      const after = await start(current, onKafka());
      await entriesOf(after);
      for (const [{ id }, key] of [
        [first, 'b'],
        [synced, 'c'],
      ] as const) {
        const resumed = await EventStream.open(after, 'prefix=', { 'last-event-id': id! });
        expect(await resumed.next()).to.include({ event: 'put', key });
        await resumed.close();
      }
    });

    itSince('42f3d97', 'cached schemas, while the registry is away', async () => {
      const schema = registered({ type: 'record', name: 'R', fields: [{ name: 'n', type: 'int' }] });
      const registry = await scriptedRegistry({ 'schemas/ids/7': schema });
      const environment = { ...onKafka(), SCHEMA_REGISTRY_URL: registry.url };
      const before = await start(old, environment);
      await produceRaw(kafka, topic, [{ key: 'row', value: Buffer.from([0, 0, 0, 0, 7, 84]) }]);
      const read = async (node: RunningNode) => (await node.fetch('/rpc?key=row&consistency=linearizable')).json();
      const row = await read(before);
      expect(row).to.deep.include({ value: { n: 42 } });
      await before.stop();
      await registry.stop();
      expect(await read(await start(current, environment))).to.deep.equal(row);
    });

    itSince('42f3d97', 'the snapshot of a state machine', async () => {
      class Sum {
        total = 0;
        applied = 0;
        apply(amount: number): number {
          this.applied += 1;
          this.total += amount;
          return this.total;
        }
        snapshot = () => Buffer.from(String(this.total));
        restore(bytes: Buffer): void {
          this.total = Number(bytes);
        }
      }
      const options = { brokers: [kafka.brokerList], topic, machine: () => new Sum(), snapshotPath: join(folder, 's') };
      const before = await (await old.library()).replicate(options);
      for (const amount of [1, 2, 3]) await before.propose(amount);
      await before.close();
      const after = await (await current.library()).replicate(options);
      const total = await after.propose(4).finally(() => after.close());
      expect([total, after.machine.applied]).to.deep.equal([10, 1]);
    });

    async function put(node: RunningNode, key: string, value: unknown): Promise<void> {
      const init = { method: 'PUT', body: JSON.stringify(value) };
      const response = await node.fetch(`/rpc?key=${encodeURIComponent(key)}`, init);
      expect(response.status, await response.text()).to.equal(200);
    }

    /** Returns the keys of the cheap rows by price, once the index on that field finds them. */
    async function cheapKeysOf(node: RunningNode, field = 'price'): Promise<string[]> {
      const init = { method: 'POST', body: JSON.stringify({ where: { [field]: { $lt: 3 } }, sort: [field] }) };
      const { entries } = await until(async () => {
        const response = await node.fetch('/rpc/query?consistency=linearizable', init);
        const page = (await response.json()) as { index?: unknown; entries: { key: string }[] };
        return page.index ? page : undefined;
      });
      return entries.map(({ key }) => key);
    }

    itSince('825b14c0', 'a snapshot of version 2, with the orders of its keys and of an index', async () => {
      const own = { API_PORT: String(await freePort()), SNAPSHOT_INTERVAL_MS: '600000' };
      const environment = { ...onKafka(), ...own, VALUE_FORMAT: 'json', INDEXES: 'price' };
      const before = await start(old, environment);
      for (let i = 0; i < 20; i += 1) await put(before, `row-${i}`, { price: 19 - i });
      expect(await cheapKeysOf(before)).to.deep.equal(['row-19', 'row-18', 'row-17']);
      const entries = await entriesOf(before);
      await before.stop();
      const [name] = await readdir(join(folder, 'snapshots'));
      const snapshot = await readFile(join(folder, 'snapshots', name!), 'latin1');
      expect(snapshot.slice(0, 8)).to.equal('BITASNP\x02');
      expect(snapshot.includes('index [\\"price\\"]'), 'the snapshot has the index').to.equal(true);

      const after = await start(current, environment);
      expect((await after.tables())[0]!.startedFrom).to.include({ place: 'snapshot', keys: 20 });
      expect(await entriesOf(after)).to.deep.equal(entries);
      await put(after, 'row-0', { price: 0.5 });
      expect(await cheapKeysOf(after)).to.deep.equal(['row-19', 'row-0', 'row-18', 'row-17']);
      expect(after.output).not.to.contain('cannot use');
    });

    itSince('825b14c0', 'the sample key in the side topic, by which new keys are encoded', async () => {
      const environment = { ...onKafka(), KEY_FORMAT: 'json', VALUE_FORMAT: 'json' };
      const before = await start(old, environment);
      await createKey(before, encodeURIComponent('{"shop":1,"id":1}'));
      await before.end();
      expect((await keysIn(`${topic}-members`)).join()).to.include('bitacora/spelling/');

      // Without the sample, a node follows the newest key.
      await produceRaw(kafka, topic, [{ key: '{ "id": 3, "shop": 1 }', value: '3', partition: 2 }]);

      await createKey(await start(current, environment), encodeURIComponent('{"id":2,"shop":1}'));
      expect(await keysIn(topic)).to.include('{"shop":1,"id":2}');
    });

    itSince('825b14c0', 'a configuration file, and a topic that a load has filled', async () => {
      const rows = join(folder, 'rows.csv');
      const CONFIG_FILE = join(folder, 'bitacora.yaml');
      await writeFile(rows, 'sku,price\na,2\nb,1\nc,9\n');
      const products = `{ topic: ${topic}, valueFormat: json, readOnly: true, indexes: [price, [sku, price]] }`;
      const tables = `tables:\n  sessions: { topic: ${topic}-sessions }\n  products: ${products}\n`;
      await writeFile(CONFIG_FILE, `clusterName: ${topic}\ndefaultTable: products\nvalueBytesMax: 1000\n${tables}`);
      const environment = { BROKER_LIST: kafka.brokerList, CONFIG_FILE };
      await old.command(['config', 'check', CONFIG_FILE]);
      await old.command(['load', rows, '--key', 'sku', '--topic', topic], { BROKER_LIST: kafka.brokerList });
      expect(await keysIn(`${topic}-members`)).to.include('bitacora/load');

      const node = await start(current, environment);
      expect(await cheapKeysOf(node)).to.deep.equal(['b', 'a']);
      const statusOf = async (table: string, body: string) =>
        (await node.fetch(`/rpc?table=${table}&key=k`, { method: 'PUT', body })).status;
      expect(await statusOf('products', '1')).to.equal(errorTable.read_only.status);
      expect([await statusOf('sessions', '1'), await statusOf('sessions', '1'.repeat(1_001))]).to.deep.equal([
        200, 413,
      ]);
    });

    itSince('825b14c0', 'a Redis hash', async () => {
      const withRedis = async <T>(build: Build, use: (redis: Redis) => Promise<T>): Promise<T> => {
        const port = await freePort();
        const node = await start(build, { ...onKafka(), REDIS_PORT: String(port) });
        const redis = new Redis({ port, host: '127.0.0.1', retryStrategy: null });
        const result = await use(redis).finally(() => redis.disconnect());
        await node.stop();
        return result;
      };
      const bytes = Buffer.from([0, 255]);
      await withRedis(old, (redis) => redis.hset('user', 'visits', '41', 'photo', bytes, 'text', 'base64:plain'));
      await withRedis(current, async (redis) => {
        expect([await redis.type('user'), await redis.hincrby('user', 'visits', 1)]).to.deep.equal(['hash', 42]);
        const fields = { visits: Buffer.from('42'), photo: bytes, text: Buffer.from('base64:plain') };
        expect(await redis.hgetallBuffer('user')).to.deep.equal(fields);
      });
    });

    itSince('825b14c0', 'dumps in CSV and in JSON lines', async () => {
      const values = ['"42"', '42', 'null', '"=1+1"', '{"n":9007199254740993,"in":{"a":[]}}', '{"n":1.50}'];
      const before = await start(old, { ...onKafka(), VALUE_FORMAT: 'json' });
      for (const [i, body] of values.entries()) await before.fetch(`/rpc?key=00${i}`, { method: 'PUT', body });
      await entriesOf(before);
      for (const format of ['csv', 'jsonl']) {
        const dump = await old.command(['dump', '--format', format, '--node', before.url]);
        const copy = `${topic}-${format}`;
        const after = await start(current, { ...onKafka(), KAFKA_TOPIC: copy, VALUE_FORMAT: 'json' });
        await outputOf(kafka, ['load', '-', '--node', after.url], dump);
        const stored = (await rawRecords(kafka, copy)).map(({ key, value }) => `${key} ${value}`);
        expect(stored, format).to.have.members(values.map((value, i) => `00${i} ${value}`));
      }
    });

    if (releases.indexOf(commit) >= releases.indexOf('5d5a4538')) {
      it('the way back: the broker, the snapshot and the owners of this version', async () => {
        const ports = { API_PORT: String(await freePort()), BROKER_PORT: String(await freePort()) };
        const environment = { ...ports, SNAPSHOT_INTERVAL_MS: '600000', VALUE_FORMAT: 'json', INDEXES: 'price' };
        const newer = await start(current, environment);
        for (let i = 0; i < 20; i += 1) await put(newer, `row-${i}`, { price: 19 - i });
        await createKey(newer, 'first');
        const cheapKeys = await cheapKeysOf(newer);
        const entries = await entriesOf(newer);
        await newer.stop();

        const older = await start(old, environment);
        expect((await older.tables())[0]!.startedFrom).to.include({ place: 'snapshot', keys: 21 });
        expect(await entriesOf(older)).to.deep.equal(entries);
        expect(await cheapKeysOf(older)).to.deep.equal(cheapKeys);
        await createKey(older, 'second');
      });

      it('the way back from a snapshot with packed values, which is to read the topic', async () => {
        const environment = { ...onKafka(), API_PORT: String(await freePort()), SNAPSHOT_INTERVAL_MS: '600000' };
        const newer = await NodeProcess.start({ DATA_DIR: folder, ...environment, TEST_PACKING: 'stress' });
        nodes.push(newer);
        await newer.ready();
        for (let i = 0; i < 20; i += 1) await put(newer, `row-${i}`, { price: 19 - i });
        const entries = await entriesOf(newer);
        await newer.stop();
        const [name] = await readdir(join(folder, 'snapshots'));
        expect((await readFile(join(folder, 'snapshots', name!), 'latin1')).slice(0, 8)).to.equal('BITASNP\x04');

        const older = await start(old, environment);
        expect((await older.tables())[0]!.startedFrom).to.include({ place: 'beginning' });
        expect(await entriesOf(older)).to.deep.equal(entries);
      });
    }

    itSince('5d5a4538', 'a snapshot of a table that keeps only rows', async () => {
      const own = { API_PORT: String(await freePort()), SNAPSHOT_INTERVAL_MS: '600000' };
      const environment = { ...onKafka(), ...own, VALUE_FORMAT: 'json', KEEP: 'rows', KEEP_FIELDS: 'price' };
      await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
      await produceRaw(kafka, topic, [{ key: 'a', value: '{"price":1,"cost":2}' }]);
      const before = await start(old, environment);
      const entries = await entriesOf(before);
      expect(entries[0]).to.deep.include({ value: { price: 1 } });
      await before.stop();

      const after = await start(current, environment);
      expect((await after.tables())[0]!.startedFrom).to.include({ place: 'snapshot', keys: 1 });
      expect(await entriesOf(after)).to.deep.equal(entries);
    });

    itSince('72cf484d', 'an index of version 3, which is not built again', async () => {
      const own = { API_PORT: String(await freePort()), SNAPSHOT_INTERVAL_MS: '600000' };
      const environment = { ...onKafka(), ...own, VALUE_FORMAT: 'json', INDEXES: 'price' };
      const before = await start(old, environment);
      for (let i = 0; i < 20; i += 1) await put(before, `row-${i}`, { price: 19 - i });
      const cheapKeys = await cheapKeysOf(before);
      await before.stop();

      const after = await start(current, environment);
      expect(await cheapKeysOf(after)).to.deep.equal(cheapKeys);
      await after.stop();
      // A node that has built an index writes a snapshot when it stops, even if no row has changed.
      expect(after.output).to.contain('resumed from the snapshot').and.not.to.contain('wrote a snapshot');
    });

    const change = (after: object) => ({ before: null, after, source: { connector: 'postgresql' }, op: 'u' });
    for (const { marker, settings, written, kept } of [
      {
        marker: '(paths 3)',
        settings: { VALUE_FORMAT: 'json', KEEP_FIELDS: 'items.price' },
        written: { items: ['secret', { price: 9, cost: 1 }] },
        kept: { items: [null, { price: 9 }] },
      },
      {
        marker: '(columns 2)',
        settings: { VALUE_FORMAT: 'debezium' },
        written: change({ price: 9, title: '__debezium_unavailable_value' }),
        kept: { price: 9, title: '__debezium_unavailable_value' },
      },
    ]) {
      itSince('72cf484d', `a snapshot of kept rows with the marker ${marker}`, async () => {
        const own = { API_PORT: String(await freePort()), SNAPSHOT_INTERVAL_MS: '600000' };
        const environment = { ...onKafka(), ...own, KEEP: 'rows', ...settings };
        await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
        await produceRaw(kafka, topic, [{ key: '1', value: JSON.stringify(written) }]);
        const before = await start(old, environment);
        const entries = await entriesOf(before);
        expect(entries[0]).to.deep.include({ value: kept });
        await before.stop();
        const [name] = await readdir(join(folder, 'snapshots'));
        expect(await readFile(join(folder, 'snapshots', name!), 'latin1')).to.include(marker);

        const after = await start(current, environment);
        expect((await after.tables())[0]!.startedFrom).to.include({ place: 'snapshot', keys: 1 });
        expect(await entriesOf(after)).to.deep.equal(entries);
      });
    }

    itSince('72cf484d', 'a snapshot with a record that an expiry has wrongly deleted', async () => {
      const environment = { ...onKafka(), KAFKA_PARTITIONS: '1', API_PORT: String(await freePort()) };
      const owner = await start(old, environment);
      await owner.fetch('/rpc?key=a&value=brief&ttlMs=1', { method: 'PUT' });
      const { headers } = await until(async () =>
        (await rawRecords(kafka, topic)).find((record) => 'bitacora-ends' in record.headers),
      );
      await owner.end();
      // The copy stands for a tombstone that arrives just after another producer's record.
      const producer = kafkajsClient(kafka).producer({ idempotent: true, createPartitioner: () => () => 0 });
      await producer.connect();
      try {
        await producer.send({ topic, messages: [{ key: 'a', value: 'newer' }] });
        // Nodes heed the header only if its third word is the id of the tombstone's producer.
        const words = String(headers['bitacora-ends']).split(' ');
        words[2] = String((await batchEpochs(kafka, topic)).at(-1)!.producerId);
        const copy = { key: 'a', value: null, headers: { ...headers, 'bitacora-ends': words.join(' ') } };
        await producer.send({ topic, messages: [copy] });
      } finally {
        await producer.disconnect();
      }
      const withSnapshots = { ...environment, SNAPSHOT_INTERVAL_MS: '600000' };
      const reader = await start(old, { ...withSnapshots, READ_ONLY: 'true' });
      expect(await entriesOf(reader)).to.deep.equal([]);
      await reader.stop();

      const after = await start(current, withSnapshots);
      expect((await after.tables())[0]!.startedFrom).to.include({ place: 'snapshot' });
      const restored = await until(async () => (await entriesOf(after))[0]);
      expect(restored).to.include({ key: 'a', value: 'newer' });
    });

    itSince('72cf484d', 'files with an issuer, a view, types, a limit and the rights sql and status', async () => {
      const issuer = await TestIssuer.start();
      try {
        const files = { CONFIG_FILE: join(folder, 'bitacora.yaml'), ACCESS_FILE: join(folder, 'access.txt') };
        const tables = `tables: { orders: { topic: ${topic}, valueFormat: json, types: { price: number } } }\n`;
        const views = 'views: { mine: { table: orders, where: { user: { $claim: sub } }, fields: [price] } }\n';
        await writeFile(files.CONFIG_FILE, `clusterName: ${topic}\n${issuer.yaml()}${tables}${views}`);
        await writeFile(files.ACCESS_FILE, 'users jwt:acme/sub read:mine sql status limit:live=5\n');
        await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
        const rows = ['ana', 'ben'].map((user) => ({ key: user, value: JSON.stringify({ user, price: '7' }) }));
        await produceRaw(kafka, topic, rows);
        const foundBy = async (build: Build) => {
          const node = await start(build, { BROKER_LIST: kafka.brokerList, ...files });
          node.token = issuer.token();
          const init = { method: 'POST', body: JSON.stringify({ where: { price: { $gt: 5 } } }) };
          const response = await node.fetch('/rpc/query?table=mine&consistency=linearizable', init);
          const { entries } = (await response.json()) as { entries: unknown[] };
          await node.stop();
          return entries;
        };
        const entries = await foundBy(old);
        expect(entries).to.have.length(1);
        expect(entries[0]).to.deep.include({ key: 'ana', value: { price: '7' } });
        expect(await foundBy(current)).to.deep.equal(entries);
      } finally {
        await issuer.stop();
      }
    });

    /**
     * Lets the release write a snapshot with these markers. This version must resume from it, give the same answer, and
     * build nothing again. Returns that answer.
     */
    async function answerAcrossSnapshot<Answer>(
      settings: Record<string, string>,
      markers: readonly string[],
      ask: (node: RunningNode) => Promise<Answer>,
    ): Promise<Answer> {
      const own = { API_PORT: String(await freePort()), SNAPSHOT_INTERVAL_MS: '600000', KAFKA_PARTITIONS: '1' };
      const environment = { ...onKafka(), ...own, ...settings };
      const before = await start(old, environment);
      const answer = await ask(before);
      await before.stop();
      const [name] = await readdir(join(folder, 'snapshots'));
      const snapshot = await readFile(join(folder, 'snapshots', name!), 'latin1');
      expect(markers.filter((marker) => snapshot.includes(marker))).to.deep.equal(markers);

      const after = await start(current, environment);
      expect(await ask(after)).to.deep.equal(answer);
      expect((await after.tables())[0]!.startedFrom).to.include({ place: 'snapshot' });
      await after.stop();
      expect(after.output).not.to.contain('wrote a snapshot');
      return answer;
    }

    async function createWith(records: Parameters<typeof produceRaw>[2]): Promise<void> {
      await createTopic(kafka, topic, { partitions: 1, config: { 'cleanup.policy': 'compact' } });
      // Without a partition, kafkajs would spend seconds on hashing long keys.
      const placed = records.map((record) => ({ ...record, partition: 0 }));
      for (let at = 0; at < placed.length; at += 500) await produceRaw(kafka, topic, placed.slice(at, at + 500));
    }

    itSince('0a158ad7', 'a snapshot of version 3, which lacks some tombstones', async () => {
      const deletions = Array.from({ length: 20_000 }, (_, i) => ({ key: `${i}`.padEnd(900, 'x'), value: null }));
      await createWith([{ key: 'kept', value: '1' }, { key: deletions[0]!.key, value: '2' }, ...deletions]);
      const entries = await answerAcrossSnapshot({ MEMORY_MAX: '16MiB' }, ['"forgottenMs"'], entriesOf);
      expect(entries).to.have.length(1);
      expect(entries[0]).to.include({ key: 'kept', value: '1' });
    });

    itSince('0a158ad7', 'an index of version 4, with a nested field', async () => {
      await createWith([5, 2, 1].map((price) => ({ key: `${price}`, value: JSON.stringify({ item: { price } }) })));
      const settings = { VALUE_FORMAT: 'json', INDEXES: 'item.price' };
      const keys = await answerAcrossSnapshot(settings, ['"version":4'], (node) => cheapKeysOf(node, 'item.price'));
      expect(keys).to.deep.equal(['1', '2']);
    });

    itSince('0a158ad7', 'a snapshot of change events without "op"', async () => {
      await createWith([{ key: '1', value: JSON.stringify({ ...change({ price: 9, cost: 1 }), op: undefined }) }]);
      const settings = { VALUE_FORMAT: 'debezium', KEEP: 'rows', KEEP_FIELDS: 'price' };
      const [entry] = await answerAcrossSnapshot(settings, ['"readsBareEvents":true'], entriesOf);
      expect(entry).to.deep.include({ value: { price: 9 } });
    });

    itSince('0a158ad7', 'a snapshot of Protobuf with a Duration, an Any and the key without bytes', async () => {
      const BITACORA_SCHEMA_PATH = join(folder, 'job.proto');
      await writeFile(
        BITACORA_SCHEMA_PATH,
        `syntax = "proto3";
        import "google/protobuf/any.proto";
        import "google/protobuf/duration.proto";
        message Id { int32 id = 1; }
        message Job { google.protobuf.Duration took = 1; google.protobuf.Any detail = 2; }`,
      );
      await createWith([{ key: Buffer.alloc(0), value: Buffer.from([10, 2, 8, 90]) }]);
      const settings = { BITACORA_SCHEMA_PATH, KEY_FORMAT: 'protobuf/Id', VALUE_FORMAT: 'protobuf/Job', KEEP: 'rows' };
      const [entry] = await answerAcrossSnapshot(settings, [' (durations) any', '"hasEmptyKey":true'], entriesOf);
      expect(entry).to.nested.include({ key: '{}', 'value.took': '90s' });
    });

    /** Fills the topic with a record of an old schema, and one of a schema that adds `price` with the default 2. */
    async function withTwoSchemas(test: (settings: Record<string, string>) => Promise<void>): Promise<void> {
      const fields = [
        { name: 'n', type: 'int' },
        { name: 'price', type: 'int', default: 2 },
      ];
      const schemaOf = (count: number) => registered({ type: 'record', name: 'R', fields: fields.slice(0, count) });
      const registry = await scriptedRegistry({
        'schemas/ids/1': schemaOf(1),
        'schemas/ids/2': schemaOf(2),
        [`subjects/${topic}-value/versions/latest`]: { ...schemaOf(2), id: 2, version: 2 },
      });
      try {
        await createWith([
          { key: 'old', value: Buffer.from([0, 0, 0, 0, 1, 84]) },
          { key: 'new', value: Buffer.from([0, 0, 0, 0, 2, 84, 2]) },
        ]);
        await test({ SCHEMA_REGISTRY_URL: registry.url, VALUE_FORMAT: 'registry', KEEP: 'rows' });
      } finally {
        await registry.stop();
      }
    }

    itSince('f43fe1c7', 'a snapshot of rows whose schemas are from AWS Glue', async () => {
      const schema = { type: 'record', name: 'R', fields: [{ name: 'n', type: 'int' }] };
      const glue = await scriptedGlue([avroVersion('R', 1, schema)]);
      try {
        await createWith([{ key: 'a', value: glueFramed(1, Buffer.of(84), false) }]);
        const settings = { ...glueVariables(glue.url), VALUE_FORMAT: 'registry', KEEP: 'rows' };
        const [entry] = await answerAcrossSnapshot(settings, ['isGlue'], entriesOf);
        expect(entry).to.deep.include({ value: { n: 42 } });
      } finally {
        await glue.stop();
      }
    });

    itSince('0a158ad7', 'the schemas that a table has seen', () =>
      withTwoSchemas(async (settings) => {
        const hints = await answerAcrossSnapshot(settings, ['"seenSchemas"'], async (node) => {
          const response = await node.fetch('/rpc/query?consistency=linearizable', {
            method: 'POST',
            body: '{"where":{"price":2}}',
          });
          return ((await response.json()) as { hints: { code: string }[] }).hints.map(({ code }) => code);
        });
        expect(hints).to.include('field_unfilled');
      }),
    );

    itSince('0a158ad7', 'rows and an index that the newest schema has filled', () =>
      withTwoSchemas(async (settings) => {
        const filling = { ...settings, BITACORA_NEWEST_SCHEMA: 'true', INDEXES: 'price' };
        const keys = await answerAcrossSnapshot(filling, ['under the newest schema 1'], cheapKeysOf);
        expect(keys).to.deep.equal(['new', 'old']);
      }),
    );

    itSince('0a158ad7', 'the positions of a stream whose group is gone', async () => {
      const target = freshTopicName('copy');
      for (const name of [topic, target]) await createTopic(kafka, name, { partitions: 1 });
      for (const [key, build] of Object.entries({ first: old, second: current, third: old })) {
        const { stream, string } = await build.library();
        await produceRaw(kafka, topic, [{ key, value: 'v' }]);
        const running = await stream(topic, string)
          .to(target)
          .run({ brokers: [kafka.brokerList] });
        await until(async () => (await keysIn(target)).includes(key)).finally(() => running.close());
        await withAdmin(kafka, (admin) => admin.deleteGroups([running.name]));
      }
      expect(await keysIn(target)).to.deep.equal(['first', 'second', 'third']);
    });

    itSince(
      '0a158ad7',
      'a file with rules for writes, and the key of an inserted row, which a retry finds',
      async () => {
        const issuer = await TestIssuer.start();
        try {
          const files = { CONFIG_FILE: join(folder, 'bitacora.yaml'), ACCESS_FILE: join(folder, 'access.txt') };
          const own = { user: { $claim: 'sub' } };
          const fields = ['text'];
          const rules = { insert: { fields, set: own }, update: { fields }, delete: {}, rowsMax: 5, rowBytesMax: 100 };
          const tables = JSON.stringify({
            notes: { topic, valueFormat: 'json', sizeMax: '1MiB', strictColumns: true },
          });
          const views = JSON.stringify({ mine: { table: 'notes', where: own, fields, ...rules } });
          await writeFile(
            files.CONFIG_FILE,
            `clusterName: ${topic}\n${issuer.yaml()}tables: ${tables}\nviews: ${views}\n`,
          );
          await writeFile(files.ACCESS_FILE, 'users jwt:acme/sub read:mine write:mine\n');
          await createWith([]);
          for (const build of [old, current]) {
            const node = await start(build, { BROKER_LIST: kafka.brokerList, ...files });
            node.token = issuer.token();
            const headers = { 'Content-Type': 'application/json', 'Idempotency-Key': 'note-1' };
            const response = await node.fetch('/rpc/insert?table=mine', {
              method: 'POST',
              headers,
              body: '{"text":"a"}',
            });
            expect(response.status).to.equal(200);
            expect(await keysIn(topic)).to.deep.equal([((await response.json()) as { key: string }).key]);
            await node.stop();
          }
        } finally {
          await issuer.stop();
        }
      },
    );
  });
}
