// The model tests judge a whole table. This test gives one whole node and three divided ones the same writes, and asks
// both the same questions with three tokens, while one of the three is killed, frozen or replaced.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { EventStream } from '../support/clients/event-stream.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../support/kafka/topics.ts';
import { linesOf, tokenOf } from '../support/nodes/access-file.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { Random } from '../support/protocol/mutations.ts';

const rights = {
  admin: ['admin'],
  part: ['read:orders/a:', 'read:lines', 'sql'],
  viewer: ['read:open_orders', 'write:open_orders', 'sql'],
};
type User = keyof typeof rights;
type Request = readonly [user: User, method: string, target: string, body?: object];

const rowCount = 60;
const keyOf = (id: number) => `${id % 3 === 0 ? 'a' : 'b'}:${id}`;
/** These members tell where and when a row was written, or how a node has found it. */
const incidental =
  /^(partition|offset|timestamp|version|positions?|after|examined|applied|topic|topicId|source|index)$/;

describe(`three divided nodes beside a whole one, TEST_SEED=${seed}`, function () {
  this.timeout(300_000);
  const random = new Random(seed);
  let kafka: Kafka;
  let folder: string;
  let whole: NodeProcess;
  const parts: NodeProcess[] = [];
  let away: number | undefined;
  /** What a watcher of all parts has seen, and the id with which it continues. */
  const watcher = { rows: new Map<string, string>(), id: undefined as string | undefined };

  const settingsOf = (name: string): Record<string, string> => ({
    BROKER_LIST: kafka.brokerList,
    CONFIG_FILE: join(folder, `${name}.json`),
    ACCESS_FILE: join(folder, 'access.txt'),
    CLUSTER_SECRET: 'the secret of the twin test',
    PARTITIONER: 'murmur2',
    SNAPSHOT_INTERVAL_MS: '600000',
    DATA_DIR: mkdtempSync(join(folder, 'data-')),
  });
  const startPart = async (index: number, more: Record<string, string> = {}) => {
    parts[index] = await NodeProcess.start({ ...settingsOf('parts'), SHARD: `${index}/3`, ...more });
    await parts[index].ready();
  };
  const anyPart = () => random.pick(parts.filter((_, index) => index !== away));

  async function send(node: NodeProcess, [user, method, target, body]: Request) {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const headers = { Authorization: `Bearer ${tokenOf(user)}`, ...(body && { 'Content-Type': type }) };
    const response = await node.fetch(target, { method, headers, ...(body && { body: JSON.stringify(body) }) });
    const text = await response.text();
    const shown = /^\/rpc\/(diff|undo)/.test(target) ? text.trim().split('\n').at(-1)! : text;
    const json = JSON.parse(shown, (name, value) => (incidental.test(name) ? undefined : value));
    return { status: response.status, json, text: shown };
  }

  /** Only a write to an owner that has just gone may have an unknown outcome. It is then sent again. */
  async function write(node: NodeProcess, request: Request): Promise<void> {
    const expected = await send(whole, request);
    const first = await send(node, request);
    const isRepeated = away !== undefined && first.json.code === 'write_outcome_unknown';
    const { status, text } = isRepeated ? await send(node, request) : first;
    expect(status, `${request.slice(0, 3)}: ${text}`).to.equal(expected.status);
  }

  function anyWrite(isPlain: boolean): Request {
    const id = random.below(rowCount);
    const row = { id, shop: random.below(5), total: random.below(50), isOpen: random.below(2) === 0, secret: 'hidden' };
    const plain: Request[] = [
      ['admin', 'PUT', `/rpc?key=${keyOf(id)}`, row],
      ['admin', 'PUT', `/rpc?key=${keyOf(id)}`, row],
      ['admin', 'DELETE', `/rpc?key=${keyOf(id)}`],
      ['admin', 'PUT', `/rpc?table=lines&key=${random.below(rowCount)}`, { order: id }],
    ];
    const judged: Request[] = [
      ['admin', 'PATCH', `/rpc?key=${keyOf(id)}`, { total: row.total }],
      ['viewer', 'PATCH', `/rpc?table=open_orders&key=${keyOf(id)}`, { total: row.total }],
      ['admin', 'PUT', `/rpc?table=notes&key=${id}`, row],
    ];
    return random.pick(isPlain ? plain : [...plain, ...judged]);
  }

  function questions(): Request[] {
    const [key, shop] = [keyOf(random.below(rowCount)), random.below(5)];
    return (Object.keys(rights) as User[]).flatMap((user): Request[] => {
      const table = user === 'viewer' ? 'open_orders' : 'orders';
      const query = (body: object): Request => [user, 'POST', `/rpc/query?table=${table}`, body];
      const sql = (text: string): Request => [user, 'POST', '/rpc/sql', { sql: text }];
      return [
        [user, 'GET', `/rpc?table=${table}&key=${key}`],
        [user, 'POST', `/rpc/batch?table=${table}`, { keys: [0, 3, 6, 9, 12].map(keyOf) }],
        query({ where: { shop }, sort: ['-total'], limit: 4, include: ['lines'] }),
        query({ where: { $search: 'hidden' }, count: true }),
        query({ group: { by: ['shop'], values: { sum: { $sum: 'total' } } } }),
        sql(`SELECT id, total FROM ${table} WHERE _key = '${key}'`),
        sql(`SELECT id, total FROM ${table} WHERE shop = ${shop} ORDER BY total DESC, id LIMIT 4`),
        sql(`SELECT shop, count(*), sum(total) FROM ${table} GROUP BY 1 ORDER BY 1`),
      ];
    });
  }

  /** Continues the watch at any node, and compares what it has seen with the whole table. */
  async function compareWatcher(): Promise<void> {
    const node = anyPart();
    await send(node, ['admin', 'GET', '/rpc/scan?consistency=linearizable&limit=1']);
    const headers = { Authorization: `Bearer ${tokenOf('admin')}`, ...(watcher.id && { 'Last-Event-ID': watcher.id }) };
    const stream = await EventStream.open(node, 'parts=all&initial=true', headers);
    for (let event = ''; event !== 'synced'; ) {
      const next = await stream.next();
      event = next.event;
      watcher.id = next.id ?? watcher.id;
      if (event === 'put') watcher.rows.set(next.key!, next.value!);
      if (event === 'delete') watcher.rows.delete(next.key!);
    }
    await stream.close();
    const { entries } = (await send(whole, ['admin', 'GET', '/rpc/scan?limit=1000'])).json;
    const all = entries.map(({ key, value }: { key: string; value: unknown }) => [key, value]);
    expect(Object.fromEntries(watcher.rows)).to.deep.equal(Object.fromEntries(all));
  }

  /** Reads are local, at the node that has taken the writes, once it has seen all earlier ones. */
  async function rounds(count: number): Promise<void> {
    for (let round = 0; round < count; round += 1) {
      const node = anyPart();
      for (const table of ['orders', 'lines']) {
        await send(node, ['admin', 'POST', '/rpc/sql?consistency=linearizable', { sql: `TABLE ${table} LIMIT 0` }]);
      }
      for (let i = 0; i < 8; i += 1) await write(node, anyWrite(false));
      for (const request of questions()) {
        const [expected, { status, json, text }] = await Promise.all([send(whole, request), send(node, request)]);
        expect(request[1] === 'GET' || expected.status === 200, expected.text).to.equal(true);
        expect([status, json], `${JSON.stringify(request)}: ${text}`).to.deep.equal([expected.status, expected.json]);
      }
      await compareWatcher();
    }
  }

  /** Makes some writes, compares their diff, and undoes them. */
  async function undoSome(): Promise<void> {
    const node = anyPart();
    const since = new Date().toISOString();
    for (let i = 0; i < 6; i += 1) await write(node, anyWrite(true));
    const counts = [];
    for (const each of [whole, node]) {
      const { result } = JSON.parse((await send(each, ['admin', 'POST', '/rpc/undo', { since }])).text);
      const undo = { since: result.since.position, until: result.until.position, write: true };
      const done = await send(each, ['admin', 'POST', '/rpc/undo', undo]);
      expect(done.json, done.text).to.have.property('result');
      counts.push([result.counts, done.json.result.actions]);
    }
    expect(counts[1]).to.deep.equal(counts[0]);
  }

  before(async function () {
    kafka = await sharedKafka(this);
    folder = mkdtempSync(join(tmpdir(), 'bitacora-twin-'));
    writeFileSync(join(folder, 'access.txt'), linesOf(rights));
    for (const name of ['whole', 'parts']) {
      const [orders, lines, notes] = ['orders', 'lines', 'notes'].map(freshTopicName) as [string, string, string];
      for (const topic of [orders, lines, notes]) {
        await createTopic(kafka, topic, { partitions: 6, config: { 'cleanup.policy': 'compact' } });
      }
      const relations = { lines: { table: 'lines', on: { order: 'id' }, fields: ['order'] } };
      const tables = {
        orders: { topic: orders, valueFormat: 'json', indexes: [['shop', 'total']], relations },
        lines: { topic: lines, valueFormat: 'json', indexes: ['order'] },
        notes: { topic: notes, sizeMax: '1MiB' },
      };
      const shown = {
        fields: ['id', 'shop', 'total'],
        relations: ['lines'],
        update: { fields: ['total'], nested: ['total'] },
      };
      const views = { open_orders: { table: 'orders', where: { isOpen: true }, ...shown } };
      writeFileSync(join(folder, `${name}.json`), JSON.stringify({ clusterName: orders, tables, views }));
    }
    whole = await NodeProcess.start(settingsOf('whole'));
    await Promise.all([whole.ready(), ...[0, 1, 2].map((index) => startPart(index))]);
    for (let i = 0; i < 2 * rowCount; i += 1) await write(parts[0]!, anyWrite(true));
  });

  after(async () => {
    await Promise.all([whole, ...parts].map((node) => node?.kill()));
    if (folder !== undefined) rmSync(folder, { recursive: true });
  });

  const faults: Record<string, (index: number) => Promise<() => Promise<void>>> = {
    async frozen(index) {
      parts[index]!.pause();
      return async () => parts[index]!.resume();
    },
    async 'killed, and replaced by one with an empty disk'(index) {
      await parts[index]!.kill();
      return () => startPart(index);
    },
  };

  for (const [name, begin] of Object.entries(faults)) {
    it(`give the same answers while a node is ${name}`, async () => {
      await rounds(2);
      away = random.below(3);
      const end = await begin(away);
      try {
        await rounds(3);
        await undoSome();
      } finally {
        await Promise.all([end(), rounds(1)]);
        away = undefined;
      }
      await rounds(1);
    });
  }
});
