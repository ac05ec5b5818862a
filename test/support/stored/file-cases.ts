// These cases cover the files other than snapshots of tables.
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile, rename, stat, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { errorTable } from '../../../src/runtime/errors.ts';
import { TestIssuer } from '../fakes/issuer.ts';
import { registered, scriptedRegistry } from '../fakes/scripted-registry.ts';
import { freePort } from '../kafka/ports.ts';
import { quotasOf, setQuotas } from '../kafka/quotas.ts';
import { createTopic, rawRecords } from '../kafka/topics.ts';
import { runCli } from '../nodes/cli-process.ts';
import { NodeProcess } from '../nodes/node-process.ts';
import { isAtLeast } from '../nodes/release.ts';
import type { RunningNode } from '../nodes/running-node.ts';
import { filesUnder } from '../rigs/cache-rig.ts';
import {
  cheapKeysOf,
  entriesOf,
  expectConditionsHold,
  fill,
  type Stage,
  stored,
  withOwnSchemas,
  withSnapshots,
} from './stage.ts';

const quotas = { producer_byte_rate: 123_456 };
const dumpedValues = ['"42"', '42', 'null', '"=1+1"', '{"n":9007199254740993,"in":{"a":[]}}', '{"n":1.50}'];
const noteTypes = { text: 'text', user: 'text' };
const dumpFormats = ['csv', 'jsonl'];

/** Starts a node that hosts the broker, on the case's folder. */
async function withOwnBroker(stage: Stage, settings = {}) {
  const BROKER_PORT = String(await freePort());
  const node = await stage.startWithOnly({ BROKER_PORT, KAFKA_PARTITIONS: '3', ...settings });
  const broker = { brokerList: `127.0.0.1:${BROKER_PORT}` };
  const command = (...argv: string[]) => stage.build.command(argv, { BROKER_LIST: broker.brokerList });
  return { node, broker, command };
}

const brokerFolder = (end: 'stop' | 'kill') =>
  stored({
    name: `broker-${end}`,
    title: `a data folder of the embedded broker, after a ${end}`,
    since: '0.1.0',
    isAlwaysOpened: end === 'kill',
    async write(stage) {
      const { node, broker, command } = await withOwnBroker(stage);
      await fill(node);
      if (isAtLeast(stage.release, '0.1.1')) await setQuotas(broker, 'importer', quotas);
      await command('topics', 'create', 'other', '--config', 'retention.ms=123456789');
      await command('consume', 'bitacora', '--group', 'readers', '--from-beginning', '--exit');
      const entries = await entriesOf(node);
      const [group] = JSON.parse(await command('groups', 'describe', 'readers', '--json')) as object[];
      await (end === 'stop' ? node.stop() : node.end());
      return { entries, group };
    },
    async open(stage, { entries, group }) {
      const { node, broker, command } = await withOwnBroker(stage);
      expect(await entriesOf(node))
        .to.deep.equal(entries)
        .and.have.length(23);
      const groups = JSON.parse(await command('groups', 'describe', 'readers', '--json'));
      expect(groups).to.have.length(1);
      // The output may gain members.
      expect(groups[0]).to.deep.include(group);
      expect(await command('topics', 'describe', 'other')).to.contain('123456789');
      if (isAtLeast(stage.release, '0.1.1')) expect(await quotasOf(broker, 'importer')).to.deep.equal(quotas);
      await expectConditionsHold(node);
    },
  });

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

async function replicateSum(stage: Stage) {
  const { replicate } = await stage.build.library();
  const { kafka, topic } = stage;
  return replicate({ brokers: [kafka.brokerList], topic, machine: () => new Sum(), snapshotPath: stage.path('sum') });
}

const readRow = async (node: RunningNode) => (await node.fetch('/rpc?key=row&consistency=linearizable')).json();

/** Stands for the issuer's address in a saved configuration file, because each run has another port. */
const issuerMark = 'ISSUER_URL';

async function saveFiles(stage: Stage, settings: object, access: string): Promise<void> {
  const issuers = { acme: { url: issuerMark, audience: 'bitacora' } };
  await writeFile(stage.path('saved.json'), JSON.stringify({ clusterName: stage.topic, issuers, ...settings }));
  await writeFile(stage.path('access.txt'), access);
}

/** Starts a node with the files of `saveFiles`, and asks it as the user "ana". */
async function askAsUser<Answer>(stage: Stage, path: string, init: RequestInit): Promise<Answer> {
  const issuer = await TestIssuer.start();
  try {
    const files = { CONFIG_FILE: stage.path('bitacora.yaml'), ACCESS_FILE: stage.path('access.txt') };
    const saved = await readFile(stage.path('saved.json'), 'utf8');
    await writeFile(files.CONFIG_FILE, saved.replace(issuerMark, issuer.url));
    const node = await stage.startWithOnly({ BROKER_LIST: stage.kafka.brokerList, ...files });
    node.token = issuer.token();
    const response = await node.fetch(path, { method: 'POST', ...init });
    const text = await response.text();
    expect(response.status, text).to.equal(200);
    await node.stop();
    return JSON.parse(text);
  } finally {
    await issuer.stop();
  }
}

const queryView = (stage: Stage) =>
  askAsUser<{ entries: unknown[] }>(stage, '/rpc/query?table=mine&consistency=linearizable', {
    body: JSON.stringify({ where: { price: { $gt: 5 } } }),
  });

const insertNote = (stage: Stage) =>
  askAsUser<{ key: string }>(stage, '/rpc/insert?table=mine', {
    headers: { 'Content-Type': 'application/json', 'Idempotency-Key': 'note-1' },
    body: '{"text":"a"}',
  });

const countCached = (stage: Stage) =>
  stage.command('search', '--topics', stage.topic, '--count', '--cache', stage.path('cache'));

const cachedFiles = (stage: Stage) =>
  Promise.all(filesUnder(stage.path('cache')).map(async (path) => [path, (await stat(path)).mtimeMs]));

export const fileCases = [
  brokerFolder('stop'),
  brokerFolder('kill'),

  stored({
    name: 'years-later',
    title: 'a data folder with a snapshot, years later',
    since: '0.1.0',
    async write(stage) {
      const { node } = await withOwnBroker(stage, withSnapshots);
      await fill(node);
      const entries = await entriesOf(node);
      await node.stop();
      return entries;
    },
    async open(stage, entries) {
      // Unlike the stage's nodes, this process has the machine's clock.
      const settings = { DATA_DIR: stage.folder, BROKER_PORT: String(await freePort()), ...withSnapshots };
      const node = await NodeProcess.start({ ...settings, API_PORT: await stage.portForSnapshots() });
      try {
        expect(await entriesOf(await node.ready())).to.deep.equal(entries.filter(({ key }) => key !== 'expiring'));
        await expectConditionsHold(node);
      } finally {
        await node.end();
      }
    },
  }),

  stored({
    name: 'export',
    title: 'an export file',
    since: '0.1.0',
    async write(stage) {
      const node = await stage.start();
      await fill(node);
      await stage.command('export', '--topic', stage.topic, stage.path('export'));
      return entriesOf(node);
    },
    async open(stage, entries) {
      const KAFKA_TOPIC = `${stage.topic}-copy`;
      await stage.command('import', '--topic', KAFKA_TOPIC, '--verify', stage.path('export'));
      const node = await stage.start({ KAFKA_TOPIC });
      // An export has no owner records, so the offsets differ.
      const withoutOffsets = (all: object[]) => all.map((entry) => ({ ...entry, offset: undefined }));
      expect(withoutOffsets(await entriesOf(node))).to.deep.equal(withoutOffsets(entries));
      await expectConditionsHold(node);
    },
  }),

  stored({
    name: 'export-gaps',
    title: 'an export that accepts gaps',
    since: '0.5.0',
    async write(stage) {
      await stage.createWith([{ key: 'kept', value: '1' }]);
      await stage.command('export', '--topic', stage.topic, '--accept-gaps', stage.path('export'));
    },
    async open(stage) {
      const argv = ['import', '--topic', `${stage.topic}-copy`, '--verify', stage.path('export')];
      const { code, stderr } = await runCli(stage.kafka, argv);
      expect([code, stderr.includes('--accept-gaps')], stderr).to.deep.equal([0, true]);
      expect(await stage.keysIn('-copy')).to.deep.equal(['kept']);
    },
  }),

  stored({
    name: 'dumps',
    title: 'dumps in CSV and in JSON lines',
    since: '0.1.1',
    async write(stage) {
      const node = await stage.start({ VALUE_FORMAT: 'json' });
      for (const [i, body] of dumpedValues.entries()) await node.fetch(`/rpc?key=00${i}`, { method: 'PUT', body });
      await entriesOf(node);
      for (const format of dumpFormats) {
        await writeFile(stage.path(format), await stage.command('dump', '--format', format, '--node', node.url));
      }
    },
    async open(stage) {
      for (const format of dumpFormats) {
        const KAFKA_TOPIC = `${stage.topic}-${format}`;
        const DATA_DIR = stage.path(KAFKA_TOPIC);
        const node = await stage.start({ KAFKA_TOPIC, DATA_DIR, VALUE_FORMAT: 'json' });
        const dump = await readFile(stage.path(format));
        const { code, stderr } = await runCli(stage.kafka, ['load', '-', '--node', node.url], dump);
        expect(code, stderr).to.equal(0);
        const loaded = (await rawRecords(stage.kafka, KAFKA_TOPIC)).map(({ key, value }) => `${key} ${value}`);
        expect(loaded, format).to.have.members(dumpedValues.map((value, i) => `00${i} ${value}`));
      }
    },
  }),

  stored({
    name: 'access',
    title: 'an access file',
    since: '0.1.0',
    async write(stage) {
      const argv = ['access', 'add', 'shop', 'read', `write:${stage.topic}/eu:`];
      // This token opens nothing but the test's node.
      return (await stage.build.command(argv, { ACCESS_FILE: stage.path('access.txt') })).trim();
    },
    async open(stage, token) {
      const node = await stage.start({ ACCESS_FILE: stage.path('access.txt') });
      const put = async (key: string) => (await node.fetch(`/rpc?key=${key}&value=v`, { method: 'PUT' })).status;
      expect(await put('eu:1')).to.equal(401);
      node.token = token;
      expect([await put('eu:1'), await put('us:1')]).to.deep.equal([200, 403]);
    },
  }),

  stored({
    name: 'configuration',
    title: 'a configuration file, and a topic that a load has filled',
    since: '0.1.1',
    async write(stage) {
      const { topic } = stage;
      const [rows, file] = [stage.path('rows.csv'), stage.path('bitacora.yaml')];
      await writeFile(rows, 'sku,price\na,2\nb,1\nc,9\n');
      const products = `{ topic: ${topic}, valueFormat: json, readOnly: true, indexes: [price, [sku, price]] }`;
      const tables = `tables:\n  sessions: { topic: ${topic}-sessions }\n  products: ${products}\n`;
      await writeFile(file, `clusterName: ${topic}\ndefaultTable: products\nvalueBytesMax: 1000\n${tables}`);
      await stage.build.command(['config', 'check', file]);
      await stage.command('load', rows, '--key', 'sku', '--topic', topic);
    },
    async open(stage) {
      expect(await stage.keysIn('-members')).to.include('bitacora/load');
      const settings = { BROKER_LIST: stage.kafka.brokerList, CONFIG_FILE: stage.path('bitacora.yaml') };
      const node = await stage.startWithOnly(settings);
      expect(await cheapKeysOf(node)).to.deep.equal(['b', 'a']);
      const statusOf = async (table: string, body: string) =>
        (await node.fetch(`/rpc?table=${table}&key=k`, { method: 'PUT', body })).status;
      expect(await statusOf('products', '1')).to.equal(errorTable.read_only.status);
      expect(await statusOf('sessions', '1')).to.equal(200);
      expect(await statusOf('sessions', '1'.repeat(1_001))).to.equal(413);
    },
  }),

  stored({
    name: 'view',
    title: 'files with an issuer, a view, types, a limit and the rights sql and status',
    since: '0.3.0',
    async write(stage) {
      const tables = { orders: { topic: stage.topic, valueFormat: 'json', types: { price: 'number' } } };
      const views = { mine: { table: 'orders', where: { user: { $claim: 'sub' } }, fields: ['price'] } };
      await saveFiles(stage, { tables, views }, 'users jwt:acme/sub read:mine sql status limit:live=5\n');
      const rows = ['ana', 'ben'].map((user) => ({ key: user, value: JSON.stringify({ user, price: '7' }) }));
      await stage.createWith(rows);
      return (await queryView(stage)).entries;
    },
    async open(stage, entries) {
      expect(entries).to.have.length(1);
      expect(entries[0]).to.deep.include({ key: 'ana', value: { price: '7' } });
      expect((await queryView(stage)).entries).to.deep.equal(entries);
    },
  }),

  stored({
    name: 'view-writes',
    title: 'a file with rules for writes, and the key of an inserted row, which a retry finds',
    since: '0.4.0',
    async write(stage) {
      const own = { user: { $claim: 'sub' } };
      const fields = ['text'];
      const rules = { insert: { fields, set: own }, update: { fields }, delete: {}, rowsMax: 5, rowBytesMax: 100 };
      const types = isAtLeast(stage.release, '0.5.0') ? noteTypes : undefined;
      const notes = { topic: stage.topic, valueFormat: 'json', sizeMax: '1MiB', strictColumns: true, types };
      const views = { mine: { table: 'notes', where: own, fields, ...rules } };
      await saveFiles(stage, { tables: { notes }, views }, 'users jwt:acme/sub read:mine write:mine\n');
      await stage.createWith([]);
      return (await insertNote(stage)).key;
    },
    async open(stage, key) {
      // A view takes writes only to fields with types, which the changelog tells users to add.
      const saved = JSON.parse(await readFile(stage.path('saved.json'), 'utf8'));
      saved.tables.notes.types ??= noteTypes;
      await writeFile(stage.path('saved.json'), JSON.stringify(saved));
      expect(await insertNote(stage)).to.include({ key });
      expect(await stage.keysIn()).to.deep.equal([key]);
    },
  }),

  stored({
    name: 'schema-cache',
    title: 'cached schemas, while the registry is away',
    since: '0.1.0',
    async write(stage) {
      const schema = registered({ type: 'record', name: 'R', fields: [{ name: 'n', type: 'int' }] });
      const registry = await scriptedRegistry({ 'schemas/ids/7': schema });
      try {
        const node = await stage.start({ SCHEMA_REGISTRY_URL: registry.url, ...withOwnSchemas });
        await stage.produce([{ key: 'row', value: Buffer.from([0, 0, 0, 0, 7, 84]) }]);
        const row = await readRow(node);
        await node.stop();
        return { row, url: registry.url, paths: registry.asked };
      } finally {
        await registry.stop();
      }
    },
    async open(stage, { row, url, paths }) {
      const registry = await scriptedRegistry();
      registry.isDown = true;
      try {
        // A file's name depends on the registry's address, which has another port now.
        const fileOf = (base: string, path: string) =>
          stage.path(`schemas/${createHash('sha256').update(`${base}/${path}`).digest('hex').slice(0, 32)}.json`);
        for (const path of new Set(paths.flatMap((each) => [each, each.split('?')[0]!]))) {
          if (existsSync(fileOf(url, path))) await rename(fileOf(url, path), fileOf(registry.url, path));
        }
        expect(row).to.deep.include({ value: { n: 42 } });
        const node = await stage.launch({ ...stage.onKafka, SCHEMA_REGISTRY_URL: registry.url, ...withOwnSchemas });
        // The strict check of readiness also waits for schemas that the registry never had, such as one for keys.
        expect(await readRow(await node.ready())).to.deep.equal(row);
      } finally {
        await registry.stop();
      }
    },
  }),

  stored({
    name: 'batch-cache',
    title: 'a cache of batches, which is not fetched again',
    since: '0.5.0',
    async write(stage) {
      await createTopic(stage.kafka, stage.topic);
      await stage.produce(Array.from({ length: 100 }, (_, id) => ({ value: JSON.stringify({ id }).padEnd(1_000) })));
      await countCached(stage);
    },
    async open(stage) {
      const files = await cachedFiles(stage);
      expect(files).to.have.length(1);
      expect(await countCached(stage)).to.equal('100\n');
      expect(await cachedFiles(stage)).to.deep.equal(files);
    },
  }),

  stored({
    name: 'machine',
    title: 'the snapshot of a state machine',
    since: '0.1.0',
    async write(stage) {
      const sum = await replicateSum(stage);
      for (const amount of [1, 2, 3]) await sum.propose(amount);
      await sum.close();
    },
    async open(stage) {
      const sum = await replicateSum(stage);
      const total = await sum.propose(4).finally(() => sum.close());
      expect([total, sum.machine.applied]).to.deep.equal([10, 1]);
    },
  }),
];
