import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  type BitacoraError,
  formatNamed,
  json,
  Kafka,
  type OpenTableOptions,
  openTable,
  registry,
  string,
  type TopicTable,
  UndecodableError,
} from '../../../src/embed/embed.ts';
import { registered, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { kafkaName, sharedKafka, type Kafka as TestKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../../support/kafka/topics.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { until } from '../../support/until.ts';

interface Profile {
  readonly name: string;
}

async function entriesOf<K>(table: TopicTable<string, K>): Promise<string[]> {
  const values: string[] = [];
  for await (const [, { value }] of table.entries()) values.push(value);
  return values;
}

describe(`openTable on ${kafkaName}`, () => {
  let kafka: TestKafka;
  let topic: string;
  const open: TopicTable<unknown>[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });
  beforeEach(async () => {
    topic = freshTopicName('embed');
    await createTopic(kafka, topic, { partitions: 3, config: { 'cleanup.policy': 'compact' } });
  });
  afterEach(() => Promise.all(open.splice(0).map((table) => table.close())));

  const openProfiles = async (options: Partial<OpenTableOptions<Profile, string>> = {}) => {
    const brokers = kafka.brokerList.split(',');
    const table = await openTable({ brokers, topic, value: json<Profile>(), ...options });
    open.push(table as TopicTable<unknown>);
    return table;
  };
  const refusal = (promise: Promise<unknown>): Promise<BitacoraError> =>
    promise.then(
      () => expect.fail('it did not reject'),
      (error: BitacoraError) => error,
    );

  it('finds keys in JSON by their values', async () => {
    const brokers = kafka.brokerList.split(',');
    const table = await openTable({ brokers, topic, key: json<object | number>(), value: string });
    open.push(table as unknown as TopicTable<unknown>);
    const raw = await openTable({ brokers, topic, value: string });
    open.push(raw as TopicTable<unknown>);
    await raw.put('{"shop":"north","item":2}', 'old');
    const oldMs = Date.now();
    await until(() => Date.now() > oldMs);
    await raw.put('{"item": 2, "shop": "north"}', 'new');
    await raw.put('{"id": 7}', 'seven');
    const key = { shop: 'north', item: 2 };
    await until(async () => (await entriesOf(table)).join() === 'seven,new');
    expect([table.get(key)?.value, table.get(7)?.value, table.get(8)]).to.deep.equal(['new', 'seven', undefined]);
    await table.put(key, 'mine');
    expect(table.get({ item: 2, shop: 'north' })?.value).to.equal('mine');
    await table.delete(key);
    await until(() => raw.size === 1);
    expect(table.has(key)).to.equal(false);
  });

  for (const [name, key] of [
    ['json', json<object>()],
    ['msgpack', formatNamed<unknown>('msgpack')],
  ] as const) {
    it(`finds a key in ${name} that was stored with a long number as a string`, async () => {
      const table = await openTable<string, unknown>({
        brokers: kafka.brokerList.split(','),
        topic,
        key,
        value: string,
      });
      open.push(table as unknown as TopicTable<unknown>);
      const id = '9007199254740993';
      const stored = name === 'json' ? `{"id":"${id}"}` : Buffer.from(`\x81\xa2id\xb0${id}`, 'latin1');
      await produceRaw(kafka, topic, [{ key: stored, value: 'old' }]);
      await until(() => table.size === 1);
      const [listed] = (await table.entries().next()).value!;
      expect([table.get({ id })?.value, table.get(listed)?.value]).to.deep.equal(['old', 'old']);
      await table.put({ id }, 'new');
      expect([table.get({ id })?.value, table.size]).to.deep.equal(['new', 1]);
    });
  }

  it('refuses a put that it cannot store as it was given', async () => {
    const table = await openTable({ brokers: kafka.brokerList.split(','), topic });
    open.push(table as TopicTable<unknown>);
    const value = Buffer.from('text');
    expect((await refusal(table.put('k', 'text' as never))).message).to.include('a Buffer or Uint8Array, not a string');
    expect((await refusal(table.put('k', value, { ttlMs: '5000' as never }))).code).to.equal('parameter_invalid');
    expect((await refusal(table.put('k', value, { onlyIf: 'present' } as never))).code).to.equal('parameter_unknown');
    expect((await refusal(table.put('k', value, { onlyIf: undefined } as never))).code).to.equal('parameter_unknown');
    const deleting = Reflect.apply(table.delete, table, ['k', { onlyIf: 'present' }]);
    expect((await refusal(deleting)).code).to.equal('parameter_unknown');
    expect(table.size).to.equal(0);
  });

  it('has what the topic held, its own writes at once, and those of others soon', async () => {
    await produceRaw(kafka, topic, [
      { key: '1', value: '{"name":"Ana"}' },
      { key: 'gone', value: '{}' },
      { key: 'gone', value: null },
    ]);
    const [here, there] = await Promise.all([openProfiles(), openProfiles()]);
    expect(here.get('1')?.value.name).to.equal('Ana');
    expect([here.get('gone'), here.get('none'), here.size]).to.deep.equal([undefined, undefined, 1]);
    const { partition, offset } = await here.put('1', { name: 'Eva' });
    expect(here.get('1')).to.deep.include({ value: { name: 'Eva' }, partition, offset });
    await until(() => there.get('1')?.value.name === 'Eva');
    await here.delete('1');
    expect(here.has('1')).to.equal(false);
  });

  it('lists entries in order, and tells of every change', async () => {
    const table = await openProfiles();
    for (const key of ['eu/b', 'eu/a', 'us/a']) await table.put(key, { name: key });
    const keys: string[] = [];
    for await (const [key, { value }] of table.entries({ prefix: 'eu/' })) {
      expect(value).to.deep.equal({ name: key });
      keys.push(key);
    }
    expect(keys).to.deep.equal(['eu/a', 'eu/b']);
    const seen: string[] = [];
    for await (const change of table.changes({ prefix: 'eu/' })) {
      seen.push('key' in change ? `${change.type} ${change.key}` : change.type);
      if (change.type === 'synced') void table.delete('us/a').then(() => table.delete('eu/a'));
      if (change.type === 'delete') break;
    }
    expect(seen).to.deep.equal(['put eu/a', 'put eu/b', 'synced', 'delete eu/a']);
  });

  it('tells of an expiry without a node, also if the key has a format', async () => {
    const brokers = kafka.brokerList.split(',');
    const table = await openTable({ brokers, topic, key: json<object>(), value: string });
    open.push(table as unknown as TopicTable<unknown>);
    const seen: unknown[] = [];
    for await (const change of table.changes()) {
      if (change.type === 'synced') await table.put({ id: 1 }, 'session', { ttlMs: 300 });
      if (change.type !== 'delete') continue;
      seen.push([change.key, change.reason]);
      if (change.reason === 'deleted') break;
      await table.delete({ id: 2 });
    }
    expect(seen).to.deep.equal([
      [{ id: 1 }, 'expired'],
      [{ id: 2 }, 'deleted'],
    ]);
  });

  it('shares one Kafka, and forgets what expires', async () => {
    const other = freshTopicName('embed');
    await using shared = new Kafka({ brokers: kafka.brokerList.split(',') });
    const [profiles, made] = await Promise.all([
      openTable({ kafka: shared, topic, value: json<Profile>() }),
      openTable({ kafka: shared, topic: other, createWithPartitions: 2 }),
    ]);
    open.push(profiles as TopicTable<unknown>, made as TopicTable<unknown>);
    await made.put('a', Buffer.from('bytes'));
    expect(String(made.get('a')?.value)).to.equal('bytes');
    await profiles.put('1', { name: 'Ana' }, { ttlMs: 3_600_000 });
    expect(profiles.has('1')).to.equal(true);
    await profiles.put('1', { name: 'Ana' }, { ttlMs: 50 });
    await until(() => !profiles.has('1'));
    await Promise.all([profiles.close(), made.close()]);
    expect(() => profiles.get('1')).to.throw('shutting_down');
  });

  it('names the record that is not in the format, or goes on as told', async () => {
    await produceRaw(kafka, topic, [{ key: 'odd', value: 'not JSON', partition: 2 }]);
    const table = await openProfiles();
    expect(() => table.get('odd'))
      .to.throw(UndecodableError, `offset 0 of partition 2 of topic "${topic}"`)
      .that.includes({ partition: 2, offset: 0 });
    const others = await openProfiles({ onUndecodable: ({ value }) => ({ name: String(value) }) });
    expect(others.get('odd')?.value.name).to.equal('not JSON');
  });

  it('explains why a topic cannot be used', async () => {
    const plain = freshTopicName('embed');
    await createTopic(kafka, plain, { config: { 'cleanup.policy': 'delete' } });
    const notCompacted = await refusal(openProfiles({ topic: plain }));
    expect(notCompacted.code).to.equal('topic_unusable');
    expect(notCompacted.detail).to.include('cleanup.policy=compact');
    const missing = await refusal(openProfiles({ topic: `${plain}-none` }));
    expect(missing.detail).to.include('does not exist');
  });

  it('resumes from its snapshot', async () => {
    const snapshotPath = join(await mkdtemp(join(tmpdir(), 'bitacora-embed-')), 'profiles');
    const lines: string[] = [];
    const keep = (line: string) => void lines.push(line);
    const logger = { error: keep, warn: keep, info: keep, debug: keep };
    const brokers = kafka.brokerList.split(',');
    const first = await openProfiles({ snapshotPath });
    await first.put('1', { name: 'Ana' });
    await first.close();
    const second = await openTable({ brokers, topic, value: json<Profile>(), snapshotPath, logger });
    open.push(second as TopicTable<unknown>);
    expect(second.get('1')?.value.name).to.equal('Ana');
    expect(lines.join('\n')).to.match(/snapshot/);
  });

  it('writes to a table that has owners, by the partitioner that nodes have agreed on', async () => {
    const environment = {
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: topic,
      KAFKA_PARTITIONS: '5',
      PARTITIONER: 'fnv1a',
    };
    const node = await InProcessNode.start(environment);
    try {
      await node.ready();
      const response = await node.fetch('/rpc?key=a&value={}', { method: 'PUT', headers: { 'if-none-match': '*' } });
      expect(response.status).to.equal(200);
      const table = await openProfiles();
      for (const key of ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']) {
        const { partition } = await table.put(key, { name: '' });
        const written = await node.fetch(`/rpc?key=${key}&value={}`, { method: 'PUT' });
        expect(await written.json(), key).to.include({ partition });
      }
    } finally {
      await node.stop();
    }
  });

  it('writes a value that it has read as the message that it was', async () => {
    const file = 'syntax = "proto3"; message Address { string name = 1; } message User { string name = 2; }';
    const schema = registered(file, { schemaType: 'PROTOBUF', id: 1 });
    const server = await scriptedRegistry({
      'schemas/ids/1': schema,
      [`subjects/${topic}-value/versions/latest`]: schema,
    });
    try {
      // Schema 1, its second message, and "Ana" in field 2.
      const user = Buffer.from('000000000102021203416e61', 'hex');
      await produceRaw(kafka, topic, [{ key: 'ana', value: user }]);
      const table = await openProfiles({ value: registry<Profile>({ url: server.url }) });
      await table.put('ana', table.get('ana')!.value);
      const raw = await openTable({ brokers: kafka.brokerList.split(','), topic });
      open.push(raw as TopicTable<unknown>);
      expect(raw.get('ana')).to.deep.include({ value: user, offset: 1 });
    } finally {
      await server.stop();
    }
  });
});
