import { mock } from 'node:test';
import { expect } from 'chai';
import { type Client, connect } from '../../../src/client/client.ts';
import { AvroServer } from '../../../src/doors/avro/avro-server.ts';
import { partitioners } from '../../../src/kafka/partitioner.ts';
import { Tables } from '../../../src/node/tables.ts';
import { NamedView } from '../../../src/query/named-view.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { linearizable } from '../../../src/table/consistency.ts';
import { OwnWrites, WriteCheck } from '../../../src/web/own-writes.ts';
import { connect as connectWeb } from '../../../src/web/web.ts';
import { startReadyNode, type TestNode } from '../../support/nodes/http-node.ts';
import { CopiedTopic } from '../../support/rigs/copy-rig.ts';
import { keepingLogger } from '../../support/rigs/replica-rig.ts';
import { until } from '../../support/until.ts';

const cases = [
  { what: 'a table', name: 'test', writtenAs: 'test' },
  { what: 'the default table', name: 'test', writtenAs: undefined },
  { what: 'a table whose topic has another name', name: 'people', writtenAs: 'people' },
];

for (const { what, name, writtenAs } of cases) {
  describe(`a read at a lagging node, after a write to ${what}`, () => {
    const include = { person: { table: name, key: 'person' } };
    const cleanups: (() => unknown)[] = [];
    /** Takes the writes. */
    let ahead: TestNode;
    /** Takes the reads. It reads no record until a request has to wait for one. */
    let behind: TestNode;
    let orders: CopiedTopic;

    beforeEach(async () => {
      orders = new CopiedTopic('orders', {});
      await orders.table.run();
      await until(() => orders.table.isReadyHere);
      orders.write('o', '{"person":"k"}');
      await orders.table.scanHere(linearizable);
      ahead = await startReadyNode({ name, partitions: 3 });
      const views = [new NamedView({ name: 'all', where: '{}', fields: ['n'], relations: [] })];
      behind = await startReadyNode({ name, partitions: 3, views, otherTables: [orders.table] });
      cleanups.push(() => Promise.all([ahead.stop(), behind.stop(), orders.table.stop()]));
      // The nodes have a log each, so that only one of them lags. Both logs get each record.
      const append = ahead.log.append.bind(ahead.log);
      mock.method(ahead.log, 'append', async (...record: Parameters<typeof append>) => {
        behind.log.holdAfter(0);
        await behind.log.append(...record);
        return append(...record);
      });
      const { replica } = behind.table;
      const reaches = replica.reaches.bind(replica);
      mock.method(replica, 'reaches', (...wait: Parameters<typeof reaches>) => {
        behind.log.release();
        return reaches(...wait);
      });
    });
    afterEach(async () => {
      mock.restoreAll();
      for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
    });

    async function clientOf(node: TestNode, table: string | undefined): Promise<Client> {
      const server = new AvroServer({
        tables: new Tables([node.table, orders.table]),
        tls: undefined,
        access: undefined,
        host: '127.0.0.1',
        port: 0,
        http: node,
        clock: node.clock,
        logger: keepingLogger([]),
        metrics: new Metrics({ process: false }),
      });
      await server.run();
      const client = await connect({ nodes: [`127.0.0.1:${server.port}`], ...(table && { table }) });
      cleanups.push(() => client.close().then(() => server.stop()));
      return client;
    }

    it("includes the write in the TypeScript client's views and included rows", async () => {
      const [writer, view, parent] = await Promise.all([
        clientOf(ahead, writtenAs),
        clientOf(behind, 'all'),
        clientOf(behind, 'orders'),
      ]);
      await writer.put('k', '{"n":1}');
      expect(await view.count({ consistency: 'local' })).to.equal(0);
      expect(await view.count()).to.equal(1);
      await writer.putMany([{ key: 'k', value: '{"n":2}' }]);
      expect((await view.query().next()).value?.value).to.deep.equal({ n: 2 });
      await writer.put('k', '{"n":3}');
      expect((await parent.query({ include }).next()).value?.included).to.deep.equal({ person: { n: 3 } });
      await writer.delete('k');
      expect((await view.groups({ by: ['n'] }).next()).value).to.equal(undefined);
    });

    /** Returns a client that writes at `ahead` and reads at `behind`, and the consistency of each request. */
    function webClient() {
      const send = fetch;
      const levels: unknown[] = [];
      mock.method(globalThis, 'fetch', (address: string, options: RequestInit) => {
        const url = new URL(address);
        if (/GET|POST/.test(options.method!)) url.port = String(behind.port);
        levels.push(url.searchParams.get('consistency'));
        return send(url, options);
      });
      return { db: connectWeb({ url: `http://127.0.0.1:${ahead.port}` }), levels };
    }

    it("includes the write in the web client's views and included rows", async () => {
      const { db, levels } = webClient();
      const writer = db.table(writtenAs);
      const view = db.table('all');
      await writer.put('k', { n: 1 });
      expect(await view.get('k', { consistency: 'local' })).to.equal(undefined);
      expect((await view.get('k'))?.value).to.deep.equal({ n: 1 });
      await writer.put('k', { n: 2 });
      expect((await view.get('k'))?.value).to.deep.equal({ n: 2 });
      await writer.put('k', { n: 4 });
      expect((await view.query({})).entries[0]?.value).to.deep.equal({ n: 4 });
      // A view's reads need no answer from Kafka, because each write has told its topic.
      expect(levels).not.to.include('linearizable');
      await writer.put('k', { n: 3 });
      expect((await db.table('orders').get('o', { include }))?.included).to.deep.equal({ person: { n: 3 } });
      await writer.delete('k');
      expect(await view.get('k')).to.equal(undefined);
    });

    it("includes the write in the web client's look-up of a row that lay in another partition", async () => {
      const { db } = webClient();
      const key = Buffer.from('k');
      const partition = (partitioners.murmur2(key, 3) + 1) % 3;
      await ahead.log.append({ partition, key, value: Buffer.from('{"n":1}'), timestampMs: ahead.clock.nowMs() - 1 });
      expect((await db.table('all').get('k', { consistency: 'linearizable' }))?.partition).to.equal(partition);
      await db.table(writtenAs).put('k', { n: 2 });
      expect((await db.table('all').get('k'))?.value).to.deep.equal({ n: 2 });
    });
  });
}

describe('the check for missing writes', () => {
  const at = (position: number) => [{ topic: 'orders', positions: [position] }];

  it('repeats only one read for writes that turn out to be in another topic', () => {
    const writes = new OwnWrites();
    const check = new WriteCheck();
    writes.add('people', 0, 90, writes.count);
    expect(check.misses(writes.now(), at(5))).to.equal(false);
    writes.add(undefined, 0, 90, writes.count);
    expect(check.misses(writes.now(), at(5))).to.equal(true);
    check.learn(writes.now(), at(5));
    writes.add(undefined, 0, 91, writes.count);
    expect(check.misses(writes.now(), at(5))).to.equal(false);
  });

  it('keeps the higher of two concurrent writes, and follows a topic that begins again', () => {
    const writes = new OwnWrites();
    const check = new WriteCheck();
    for (const position of [90, 89]) writes.add('orders', 0, position, 0);
    expect(check.misses(writes.now(), at(89))).to.equal(true);
    check.learn(writes.now(), at(0));
    writes.add('orders', 0, 1, writes.count);
    expect([0, 1].map((position) => check.misses(writes.now(), at(position)))).to.deep.equal([true, false]);
  });
});
