// These cases cover what a release leaves in topics, and the ids that its clients keep.
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { EventStream } from '../clients/event-stream.ts';
import { freePort } from '../kafka/ports.ts';
import { createTopic, rawRecords, withAdmin } from '../kafka/topics.ts';
import { createKey, oldKeysOf } from '../nodes/owners.ts';
import type { RunningNode } from '../nodes/running-node.ts';
import { until } from '../until.ts';
import { type Entry, entriesOf, expectConditionsHold, fill, type Stage, stored } from './stage.ts';

const jsonKeys = { KEY_FORMAT: 'json', VALUE_FORMAT: 'json' };
const photo = Buffer.from([0, 255]);

/** Fills the topic by another partitioner than the default, at a node that is then killed. */
async function fillByCrc32(stage: Stage): Promise<Entry[]> {
  const node = await stage.start({ PARTITIONER: 'crc32' });
  await fill(node);
  return entriesOf(node);
}

async function expectKeysStay(node: RunningNode, entries: readonly Entry[]): Promise<void> {
  await expectConditionsHold(node);
  for (const { key, partition } of entries.filter(({ key }) => key?.startsWith('plain'))) {
    const response = await node.fetch(`/rpc?key=${key}&value=new`, { method: 'PUT' });
    expect(await response.json(), key).to.include({ partition });
  }
}

/** Returns the ids of a watch, from its walk and after it, each by the key of the event that follows. */
async function watchIdsOf(node: RunningNode): Promise<Record<string, string>> {
  for (const key of ['a', 'b']) await node.fetch(`/rpc?key=${key}&value=old`, { method: 'PUT' });
  await entriesOf(node);
  const watch = await EventStream.open(node, 'prefix=&initial=true');
  const [first, , synced] = [await watch.next(), await watch.next(), await watch.next()];
  await watch.close();
  await node.fetch('/rpc?key=c&value=new', { method: 'PUT' });
  await node.stop();
  return { b: first.id!, c: synced.id! };
}

async function withRedis(stage: Stage, use: (redis: Redis) => Promise<unknown>): Promise<void> {
  const port = await freePort();
  const node = await stage.start({ REDIS_PORT: String(port) });
  const redis = new Redis({ port, host: '127.0.0.1', retryStrategy: null });
  await use(redis).finally(() => redis.disconnect());
  await node.stop();
}

/** Adds a record, runs a stream until it has copied that, and deletes the stream's group. */
export async function copyAndLoseGroup(stage: Stage, key: string): Promise<void> {
  const { stream, string } = await stage.build.library();
  await stage.produce([{ key, value: 'v' }]);
  const running = await stream(stage.topic, string)
    .to(`${stage.topic}-copy`)
    .run({ brokers: [stage.kafka.brokerList] });
  await until(async () => (await stage.keysIn('-copy')).includes(key)).finally(() => running.close());
  await withAdmin(stage.kafka, (admin) => admin.deleteGroups([running.name]));
}

/** Adds a record, and runs a stream until its table ends with that value. Returns the values, joined by `+`. */
async function appendInTable(stage: Stage, value: string, options = {}): Promise<string> {
  const { stream, string } = await stage.build.library();
  const table = `${stage.topic}-table`;
  await stage.produce([{ key: 'k', value }]);
  const running = await stream(stage.topic, string)
    .groupBy(() => 'all')
    .reduce((text, each) => `${text}+${each}`, '')
    .toTable(table)
    .run({ brokers: [stage.kafka.brokerList], ...options });
  return until(async () => {
    const text: string = JSON.parse(String((await rawRecords(stage.kafka, table)).at(-1)?.value ?? '""'));
    return text.endsWith(value) && text;
  }).finally(() => running.close());
}

export const recordCases = [
  stored({
    name: 'owners',
    title: 'a topic with owner records, whose partitioner stays',
    since: '0.1.0',
    isAlwaysOpened: true,
    write: fillByCrc32,
    async open(stage, entries) {
      if (stage.release === '0.1.0') {
        expect(await stage.keysIn()).to.include('\0bitacora/homes');
      } else {
        expect((await stage.keysIn('-members')).join())
          .to.include('bitacora/agreement/')
          .and.include('bitacora/owner/');
      }
      const node = await stage.start({ PARTITIONER: 'murmur2' });
      expect(await entriesOf(node)).to.deep.equal(entries);
      await expectKeysStay(node, entries);
    },
  }),

  stored({
    name: 'old-records',
    title: 'old records, which rehome removes',
    since: '0.1.0',
    upTo: '0.1.0',
    write: fillByCrc32,
    async open(stage, entries) {
      expect(await oldKeysOf(stage.kafka, stage.topic)).to.include('homes');
      const node = await stage.start();
      await stage.command('rehome', '--remove-old-records', '--node', node.url);
      expect(await oldKeysOf(stage.kafka, stage.topic)).to.deep.equal([]);
      await node.stop();

      const next = await stage.start();
      expect(await entriesOf(next)).to.deep.equal(entries);
      await expectKeysStay(next, entries);
      expect(await oldKeysOf(stage.kafka, stage.topic)).to.deep.equal([]);
    },
  }),

  stored({
    name: 'sample-key',
    title: 'the sample key in the side topic, by which new keys are encoded',
    since: '0.1.1',
    async write(stage) {
      await createKey(await stage.start(jsonKeys), encodeURIComponent('{"shop":1,"id":1}'));
    },
    async open(stage) {
      expect((await stage.keysIn('-members')).join()).to.include('bitacora/spelling/');
      // Without the sample, a node follows the newest key.
      await stage.produce([{ key: '{ "id": 3, "shop": 1 }', value: '3', partition: 2 }]);
      await createKey(await stage.start(jsonKeys), encodeURIComponent('{"id":2,"shop":1}'));
      expect(await stage.keysIn()).to.include('{"shop":1,"id":2}');
    },
  }),

  stored({
    name: 'redis-hash',
    title: 'a Redis hash',
    since: '0.1.1',
    write: (stage) =>
      withRedis(stage, (redis) => redis.hset('user', 'visits', '41', 'photo', photo, 'text', 'base64:plain')),
    open: (stage) =>
      withRedis(stage, async (redis) => {
        expect([await redis.type('user'), await redis.hincrby('user', 'visits', 1)]).to.deep.equal(['hash', 42]);
        const fields = { visits: Buffer.from('42'), photo, text: Buffer.from('base64:plain') };
        expect(await redis.hgetallBuffer('user')).to.deep.equal(fields);
      }),
  }),

  stored({
    name: 'watch',
    title: 'the ids of a watch, from its walk and after it',
    since: '0.1.0',
    write: async (stage) => watchIdsOf(await stage.start()),
    async open(stage, ids) {
      const node = await stage.start();
      await entriesOf(node);
      for (const [key, id] of Object.entries(ids)) {
        const resumed = await EventStream.open(node, 'prefix=', { 'last-event-id': id });
        expect(await resumed.next()).to.include({ event: 'put', key });
        await resumed.close();
      }
    },
  }),

  stored({
    name: 'watch-max-age',
    title: 'the id of a watch of a table with maxAge, which a node that has started since tells to begin again',
    since: '0.6.0',
    write: async (stage) => watchIdsOf(await stage.start({}, { maxAge: '24h' })),
    async open(stage, { c: id }) {
      expect(id).to.include('*');
      const node = await stage.start({}, { maxAge: '24h' });
      await entriesOf(node);
      const response = await node.fetch('/rpc/watch?prefix=', { headers: { 'last-event-id': id! } });
      expect(await response.text()).to.match(/position_gone.*rows have aged since then/);
    },
  }),

  stored({
    name: 'stream-offsets',
    title: 'the offsets of a stream with a table',
    since: '0.1.0',
    async write(stage) {
      await createTopic(stage.kafka, stage.topic);
      await appendInTable(stage, 'first');
    },
    async open(stage) {
      expect(await appendInTable(stage, 'second')).to.equal('+first+second');
    },
  }),

  stored({
    name: 'stream-positions',
    title: 'the positions of a stream whose group is gone',
    since: '0.4.0',
    async write(stage) {
      for (const name of [stage.topic, `${stage.topic}-copy`]) await createTopic(stage.kafka, name);
      await copyAndLoseGroup(stage, 'first');
    },
    async open(stage) {
      await copyAndLoseGroup(stage, 'second');
      expect(await stage.keysIn('-copy')).to.deep.equal(['first', 'second']);
    },
  }),

  stored({
    name: 'stream-trail',
    title: 'the positions of a stream with a table, whose group is gone',
    since: '0.5.0',
    async write(stage) {
      const { kafka, topic } = stage;
      await createTopic(kafka, topic);
      await appendInTable(stage, 'first', { resumeAfterPause: true });
      await withAdmin(kafka, (admin) => admin.deleteGroups([`${topic}-to-${topic}-table`]));
    },
    async open(stage) {
      expect(await appendInTable(stage, 'second')).to.equal('+first+second');
    },
  }),
];
