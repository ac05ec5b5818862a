// These cases cover the snapshots of tables.
import { writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { avroVersion, glueFramed, scriptedGlue } from '../fakes/scripted-glue.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../fakes/scripted-registry.ts';
import { kafkajsClient } from '../kafka/client.ts';
import { batchEpochs } from '../kafka/epochs.ts';
import { createTopic, rawRecords } from '../kafka/topics.ts';
import { patientWithPeers, type RunningNode } from '../nodes/running-node.ts';
import { glueVariables } from '../registry/glue/login.ts';
import { until } from '../until.ts';
import {
  cheapKeysOf,
  entriesOf,
  expectConditionsHold,
  fill,
  put,
  putPrices,
  ready,
  type Settings,
  type Stage,
  type StoredCase,
  startOf,
  stored,
  withOwnSchemas,
  withSnapshots,
} from './stage.ts';

const indexed = { ...withSnapshots, VALUE_FORMAT: 'json', INDEXES: 'price' };
const keptJson = { VALUE_FORMAT: 'json', KEEP: 'rows' };
const keptRegistry = { VALUE_FORMAT: 'registry', KEEP: 'rows' };
const keptEvents = { VALUE_FORMAT: 'debezium', KEEP: 'rows', ...withOwnSchemas };
const headerKeys = ['first', 'second'];
const change = (after: object) => ({ before: null, after, source: { connector: 'postgresql' }, op: 'u' });
const oneRow = (value: object) => (stage: Stage) => stage.createWith([{ key: '1', value: JSON.stringify(value) }]);
const valuesOf = async (node: RunningNode) => (await entriesOf(node)).map(({ value }) => value);

interface Resumed extends Pick<StoredCase, 'name' | 'title' | 'since'> {
  /** Creates the topic. */
  create(stage: Stage): Promise<void>;
  readonly settings?: Settings | ((stage: Stage) => Settings);
  readonly table?: object;
  /** Starts the registry of the topic's schemas. */
  registry?(stage: Stage): Promise<[ScriptedRegistry, Settings]>;
  /** The snapshot has these texts. */
  readonly markers: readonly string[];
  /** The default returns the values of all rows. */
  ask?(node: RunningNode): Promise<unknown>;
  readonly answer: unknown;
}

/** This version must resume from the release's snapshot, give the same answers, and build nothing again. */
function resumed({
  create,
  settings,
  table,
  registry,
  markers,
  ask = valuesOf,
  answer,
  ...names
}: Resumed): StoredCase {
  async function run(stage: Stage) {
    const [server, address] = (await registry?.(stage)) ?? [];
    try {
      const own = typeof settings === 'function' ? settings(stage) : settings;
      const node = await stage.start({ ...withSnapshots, KAFKA_PARTITIONS: '1', ...address, ...own }, table);
      expect(await ask(node)).to.deep.equal(answer);
      const found = { entries: await entriesOf(node), start: await startOf(node) };
      await node.stop();
      return { ...found, output: node.output };
    } finally {
      await server?.stop();
    }
  }
  return stored({
    ...names,
    async write(stage) {
      await create(stage);
      return (await run(stage)).entries;
    },
    async open(stage, entriesBefore) {
      const snapshot = await stage.snapshot();
      expect(markers.filter((marker) => snapshot.includes(marker))).to.deep.equal(markers);
      const { entries, start, output } = await run(stage);
      expect(entries).to.deep.equal(entriesBefore);
      expect(start).to.include({ place: 'snapshot' });
      // A node that has built an index writes a snapshot when it stops, even if no row has changed.
      expect(output).not.to.contain('wrote a snapshot');
    },
  });
}

/** The topic has a record of an old schema, and one of a schema that adds `price` with the default 2. */
const twoSchemas = {
  create: (stage: Stage) =>
    stage.createWith([
      { key: 'old', value: Buffer.from([0, 0, 0, 0, 1, 84]) },
      { key: 'new', value: Buffer.from([0, 0, 0, 0, 2, 84, 2]) },
    ]),
  async registry({ topic }: Stage): Promise<[ScriptedRegistry, Settings]> {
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
    return [registry, { SCHEMA_REGISTRY_URL: registry.url }];
  },
};

/** Starts the three nodes of a divided table, each with its own folder, and returns when each reaches the others. */
async function startDivided(stage: Stage, settings: Settings = {}): Promise<RunningNode[]> {
  const shared = { ...stage.onKafka, KAFKA_PARTITIONS: '6', REPLICAS: '1', ...withSnapshots, ...patientWithPeers };
  const nodes: RunningNode[] = [];
  for (const i of [0, 1, 2]) {
    nodes.push(await stage.launch({ ...shared, SHARD: `${i}/3`, DATA_DIR: stage.path(`${i}`), ...settings }));
  }
  for (const node of nodes) {
    await ready(node);
    await node.until(async () => (await node.metric('bitacora_cluster_members', 'state="reachable"')) === 2);
  }
  return nodes;
}

const divided = (names: Pick<StoredCase, 'name' | 'title' | 'since' | 'upTo'>, settings: Settings, place?: string) =>
  stored({
    ...names,
    async write(stage) {
      await createTopic(stage.kafka, stage.topic, { partitions: 6, config: { 'cleanup.policy': 'compact' } });
      await stage.produce(Array.from({ length: 30 }, (_, i) => ({ key: `key-${i}`, value: `${i}` })));
      const nodes = await startDivided(stage, settings);
      const entries = await entriesOf(nodes[0]!);
      await Promise.all(nodes.map((node) => node.stop()));
      return entries;
    },
    async open(stage, entries) {
      expect(entries).to.have.length(30);
      for (const node of await startDivided(stage)) {
        expect(await entriesOf(node)).to.deep.equal(entries);
        if (place !== undefined) expect(await startOf(node)).to.include({ place });
      }
    },
  });

export const snapshotCases = [
  stored({
    name: 'snapshot',
    title: 'a snapshot, with the owners and the split keys of its topic',
    since: '0.1.0',
    isAlwaysOpened: true,
    async write(stage) {
      const node = await stage.start(withSnapshots);
      await fill(node);
      await stage.produce([0, 1, 2].map((partition) => ({ key: 'split', value: 'foreign', partition })));
      await entriesOf(node);
      await node.fetch('/rpc?key=split&value=ours', { method: 'PUT' });
      const entries = await entriesOf(node);
      await node.stop();
      return entries;
    },
    async open(stage, entries) {
      const node = await stage.start(withSnapshots);
      expect(await startOf(node)).to.include({ place: 'snapshot', keys: 24 });
      expect(await entriesOf(node)).to.deep.equal(entries);
      await expectConditionsHold(node);
    },
  }),

  stored({
    name: 'headers',
    title: 'a snapshot whose values have headers, which a new expiry keeps, also after the next snapshot',
    since: '0.1.0',
    async write(stage) {
      const node = await stage.start(withSnapshots);
      await stage.produce(headerKeys.map((key) => ({ key, value: 'v', headers: { traceparent: key } })));
      await entriesOf(node);
      await node.stop();
    },
    async open(stage) {
      for (const key of headerKeys) {
        const node = await stage.start(withSnapshots);
        expect(await startOf(node)).to.include({ place: 'snapshot', keys: 2 });
        expect((await node.fetch(`/rpc?key=${key}&ttlMs=3600000`, { method: 'PATCH' })).status).to.equal(200);
        await node.stop();
        expect(node.output).to.contain('wrote a snapshot');
      }
      const records = await rawRecords(stage.kafka, stage.topic);
      const changed = records.filter(({ headers }) => 'bitacora-expires-at' in headers);
      expect(changed.map(({ headers }) => String(headers.traceparent))).to.have.members(headerKeys);
    },
  }),

  stored({
    name: 'snapshot-load',
    title: 'a snapshot that "snapshot load" writes into a new topic',
    since: '0.1.0',
    async write(stage) {
      const node = await stage.start(withSnapshots);
      await fill(node);
      const entries = await entriesOf(node);
      await node.stop();
      return entries;
    },
    async open(stage, entries) {
      const KAFKA_TOPIC = `${stage.topic}-copy`;
      await stage.command('snapshot', 'load', await stage.snapshotPath(), '--topic', KAFKA_TOPIC);
      const node = await stage.start({ KAFKA_TOPIC, DATA_DIR: stage.path('copy') });
      const withoutOffsets = (all: object[]) => all.map((entry) => ({ ...entry, offset: undefined }));
      expect(withoutOffsets(await entriesOf(node))).to.deep.equal(withoutOffsets(entries));
    },
  }),

  stored({
    name: 'orders',
    title: 'a snapshot of version 2, with the orders of its keys and of an index',
    since: '0.1.1',
    async write(stage) {
      const node = await stage.start(indexed);
      await putPrices(node);
      expect(await cheapKeysOf(node)).to.deep.equal(['row-19', 'row-18', 'row-17']);
      const entries = await entriesOf(node);
      await node.stop();
      return entries;
    },
    async open(stage, entries) {
      const snapshot = await stage.snapshot();
      expect(snapshot.slice(0, 8)).to.equal('BITASNP\x02');
      expect(snapshot.includes('index [\\"price\\"]'), 'the snapshot has the index').to.equal(true);
      const node = await stage.start(indexed);
      expect(await startOf(node)).to.include({ place: 'snapshot', keys: 20 });
      expect(await entriesOf(node)).to.deep.equal(entries);
      await put(node, 'row-0', { price: 0.5 });
      expect(await cheapKeysOf(node)).to.deep.equal(['row-19', 'row-0', 'row-18', 'row-17']);
      expect(node.output).not.to.contain('cannot use');
    },
  }),

  stored({
    name: 'overrun',
    title: 'a snapshot with a record that an expiry has wrongly deleted',
    since: '0.3.0',
    async write(stage) {
      const { kafka, topic } = stage;
      const owner = await stage.start({ KAFKA_PARTITIONS: '1' });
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
      const reader = await stage.start({ ...withSnapshots, KAFKA_PARTITIONS: '1', READ_ONLY: 'true' });
      expect(await entriesOf(reader)).to.deep.equal([]);
      await reader.stop();
    },
    async open(stage) {
      const node = await stage.start({ ...withSnapshots, KAFKA_PARTITIONS: '1' });
      expect(await startOf(node)).to.include({ place: 'snapshot' });
      expect(await until(async () => (await entriesOf(node))[0])).to.include({ key: 'a', value: 'newer' });
    },
  }),

  stored({
    name: 'packed',
    title: 'a snapshot of version 4, with packed values',
    since: '0.6.0',
    async write(stage) {
      const node = await stage.start({ ...withSnapshots, TEST_PACKING: 'stress' });
      await putPrices(node);
      const entries = await entriesOf(node);
      await node.stop();
      return entries;
    },
    async open(stage, entries) {
      expect((await stage.snapshot()).slice(0, 8)).to.equal('BITASNP\x04');
      const node = await stage.start(withSnapshots);
      expect(await startOf(node)).to.include({ place: 'snapshot', keys: 20 });
      expect(await entriesOf(node)).to.deep.equal(entries);
    },
  }),

  divided(
    { name: 'modulo', title: 'the snapshots of a table that was divided by modulo', since: '0.1.0', upTo: '0.6.0' },
    {},
  ),
  divided(
    { name: 'stable', title: 'the snapshots of a divided table', since: '0.6.0' },
    { BITACORA_PLACEMENT: 'stable' },
    'snapshot',
  ),

  resumed({
    name: 'kept-rows',
    title: 'a snapshot of a table that keeps only rows',
    since: '0.2.0',
    create: oneRow({ price: 1, cost: 2 }),
    settings: { ...keptJson, KEEP_FIELDS: 'price' },
    markers: [],
    answer: [{ price: 1 }],
  }),

  resumed({
    name: 'index-3',
    title: 'an index of version 3',
    since: '0.3.0',
    create: (stage) => stage.createWith([5, 2, 1].map((price) => ({ key: `${price}`, value: `{"price":${price}}` }))),
    settings: indexed,
    markers: ['"version":3'],
    ask: cheapKeysOf,
    answer: ['1', '2'],
  }),

  resumed({
    name: 'index-4',
    title: 'an index of version 4, with a nested field',
    since: '0.4.0',
    create: (stage) =>
      stage.createWith([5, 2, 1].map((price) => ({ key: `${price}`, value: JSON.stringify({ item: { price } }) }))),
    settings: { VALUE_FORMAT: 'json', INDEXES: 'item.price' },
    markers: ['"version":4'],
    ask: (node) => cheapKeysOf(node, 'item.price'),
    answer: ['1', '2'],
  }),

  resumed({
    name: 'paths',
    title: 'a snapshot of rows that a path has cut',
    since: '0.3.0',
    create: oneRow({ items: ['secret', { price: 9, cost: 1 }] }),
    settings: { ...keptJson, KEEP_FIELDS: 'items.price' },
    markers: ['(paths 3)'],
    answer: [{ items: [null, { price: 9 }] }],
  }),

  resumed({
    name: 'columns',
    title: "a snapshot of kept rows with Debezium's placeholder",
    since: '0.3.0',
    create: oneRow(change({ price: 9, title: '__debezium_unavailable_value' })),
    settings: keptEvents,
    markers: ['(columns 2)'],
    answer: [{ price: 9, title: '__debezium_unavailable_value' }],
  }),

  resumed({
    name: 'forgotten',
    title: 'a snapshot of version 3, which lacks some tombstones',
    since: '0.4.0',
    create(stage) {
      const deletions = Array.from({ length: 1_000 }, (_, i) => ({ key: `${i}`.padEnd(18_000, 'x'), value: null }));
      return stage.createWith([{ key: 'kept', value: '1' }, { key: deletions[0]!.key, value: '2' }, ...deletions]);
    },
    settings: { MEMORY_MAX: '16MiB' },
    markers: ['"forgottenMs"'],
    answer: ['1'],
  }),

  resumed({
    name: 'bare-events',
    title: 'a snapshot of change events without "op"',
    since: '0.4.0',
    create: oneRow({ ...change({ price: 9, cost: 1 }), op: undefined }),
    settings: { ...keptEvents, KEEP_FIELDS: 'price' },
    markers: ['"readsBareEvents":true'],
    answer: [{ price: 9 }],
  }),

  resumed({
    name: 'protobuf',
    title: 'a snapshot of Protobuf with a Duration, an Any and the key without bytes',
    since: '0.4.0',
    async create(stage) {
      await writeFile(
        stage.path('job.proto'),
        `syntax = "proto3";
        import "google/protobuf/any.proto";
        import "google/protobuf/duration.proto";
        message Id { int32 id = 1; }
        message Job { google.protobuf.Duration took = 1; google.protobuf.Any detail = 2; }`,
      );
      await stage.createWith([{ key: Buffer.alloc(0), value: Buffer.from([10, 2, 8, 90]) }]);
    },
    settings: (stage) => ({
      BITACORA_SCHEMA_PATH: stage.path('job.proto'),
      KEY_FORMAT: 'protobuf/Id',
      VALUE_FORMAT: 'protobuf/Job',
      KEEP: 'rows',
    }),
    markers: [' (durations) any', '"hasEmptyKey":true'],
    ask: async (node) => (await entriesOf(node)).map(({ key, value }) => [key, (value as { took: string }).took]),
    answer: [['{}', '90s']],
  }),

  resumed({
    name: 'seen-schemas',
    title: 'the schemas that a table has seen',
    since: '0.4.0',
    ...twoSchemas,
    settings: { ...keptRegistry, ...withOwnSchemas },
    markers: ['"seenSchemas"'],
    async ask(node) {
      const init = { method: 'POST', body: '{"where":{"price":2}}' };
      return (await (await node.fetch('/rpc/query?consistency=linearizable', init)).text()).includes('field_unfilled');
    },
    answer: true,
  }),

  resumed({
    name: 'newest-schema',
    title: 'rows and an index that the newest schema has filled',
    since: '0.4.0',
    ...twoSchemas,
    settings: { ...keptRegistry, BITACORA_NEWEST_SCHEMA: 'true', INDEXES: 'price' },
    markers: ['under the newest schema 1'],
    ask: cheapKeysOf,
    answer: ['new', 'old'],
  }),

  stored({
    name: 'unfilled',
    title: 'rows and an index without the newest schema, which this version fills',
    since: '0.2.0',
    upTo: '0.6.0',
    async write(stage) {
      await twoSchemas.create(stage);
      expect(await cheapKeysUnderDefaults(stage)).to.deep.equal(['new']);
    },
    async open(stage) {
      expect(await cheapKeysUnderDefaults(stage)).to.deep.equal(['new', 'old']);
    },
  }),

  resumed({
    name: 'glue',
    title: 'a snapshot of rows whose schemas are from AWS Glue',
    since: '0.5.0',
    create: (stage) => stage.createWith([{ key: 'a', value: glueFramed(1, Buffer.of(84), false) }]),
    async registry() {
      const schema = { type: 'record', name: 'R', fields: [{ name: 'n', type: 'int' }] };
      const glue = await scriptedGlue([avroVersion('R', 1, schema)]);
      return [glue, glueVariables(glue.url)];
    },
    settings: { ...keptRegistry, ...withOwnSchemas },
    markers: ['isGlue'],
    answer: [{ n: 42 }],
  }),

  resumed({
    name: 'max-age',
    title: 'a snapshot of a table with maxAge',
    since: '0.6.0',
    create: (stage) =>
      stage.createWith([
        { key: 'aged', value: 'old', timestamp: String(Date.now() - 2 * 86_400_000) },
        { key: 'young', value: 'new' },
      ]),
    table: { maxAge: '24h' },
    markers: ['maxAge=86400000ms'],
    answer: ['new'],
  }),

  resumed({
    name: 'keep-where',
    title: 'a snapshot of a table with keepWhere',
    since: '0.6.0',
    create: (stage) => stage.createWith(['PT', 'ES'].map((key) => ({ key, value: JSON.stringify({ country: key }) }))),
    table: { valueFormat: 'json', keep: 'rows', keepWhere: { country: 'PT' } },
    markers: ['keepWhere='],
    answer: [{ country: 'PT' }],
  }),
];

async function cheapKeysUnderDefaults(stage: Stage): Promise<string[]> {
  const [registry, address] = await twoSchemas.registry(stage);
  try {
    const node = await stage.start({ ...indexed, ...keptRegistry, ...address, KAFKA_PARTITIONS: '1' });
    const keys = await cheapKeysOf(node);
    await node.stop();
    return keys;
  } finally {
    await registry.stop();
  }
}
