import { writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { type Kafka, sharedKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import {
  createTopic,
  freshTopicName,
  keepsOldRecords,
  produceRaw,
  rawRecords,
  withAdmin,
} from '../../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../../support/nodes/access-file.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { WireClient, wire } from '../../support/postgres-clients/wire-client.ts';
import { until } from '../../support/until.ts';

describe('complete statements of a REPEATABLE READ transaction over a compacted log', function () {
  this.timeout(120_000);
  const topic = freshTopicName('pinned');
  const firstMs = Date.now() - 3_600_000;
  const clients: WireClient[] = [];
  let kafka: Kafka;
  let access: AccessFile;
  let node: InProcessNode;
  let port: number;

  /** Overwrites one of the first records, and waits until Kafka has removed it. */
  async function compactAway(id: number): Promise<void> {
    await produceRaw(kafka, topic, [{ key: `${id}`, value: '{}' }]);
    await until(async () => {
      await produceRaw(kafka, topic, [{ key: freshTopicName('filler'), value: '{}' }]);
      return (await rawRecords(kafka, topic)).filter(({ key }) => `${key}` === `${id}`).length === 1;
    });
  }

  /** Begins a transaction. Returns a function that counts the first records from one id up to another. */
  async function begin(): Promise<(from: number, to: number) => Promise<string>> {
    const client = await WireClient.start(port, { user: 'ana' });
    const at = (id: number): string => new Date(firstMs + id).toISOString();
    clients.push(client);
    await client.ask(wire.password(tokenOf('ana')));
    await client.query(`set bitacora.records = 'complete'; set bitacora.consistency = 'linearizable'`);
    await client.query('begin isolation level repeatable read');
    return async (from, to) =>
      `${await client.query(`select count(*) from prices where _timestamp >= '${at(from)}' and _timestamp < '${at(to)}'`)}`;
  }

  before(async function () {
    kafka = await sharedKafka(this);
    const soon = { 'cleanup.policy': 'compact,delete', 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0' };
    await createTopic(kafka, topic, { partitions: 1, config: { ...keepsOldRecords, ...soon } });
    const value = JSON.stringify({ pad: 'x'.repeat(15_000) });
    for (const first of [0, 50, 100]) {
      const ids = Array.from({ length: 50 }, (_, i) => first + i);
      await produceRaw(
        kafka,
        topic,
        ids.map((id) => ({ key: `${id}`, value, timestamp: `${firstMs + id}` })),
      );
    }
    await compactAway(10);
    access = new AccessFile({ ana: ['admin'] });
    const path = `${access.path}.json`;
    writeFileSync(path, JSON.stringify({ tables: { prices: { topic, rows: 'records', memoryMax: '1MiB' } } }));
    port = await freePort();
    node = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      CONFIG_FILE: path,
      ACCESS_FILE: access.path,
      BITACORA_SQL_PORT: `${port}`,
    });
    node.token = tokenOf('ana');
    await node.ready();
  });
  after(async () => {
    for (const client of clients) client.socket.destroy();
    await node?.end();
    access?.remove();
  });

  it('succeed if the holes are older than the pin, although the topic has grown', async () => {
    const count = await begin();
    const first = await count(2, 20);
    expect(first).to.include('D 17');
    await produceRaw(kafka, topic, [{ key: 'new', value: '{}' }]);
    expect(await count(2, 20)).to.equal(first);
    expect(await count(5, 15)).to.include('D 9');
    expect(await count(0, 25)).to.include('D 24');
  });

  it('fail if Kafka has removed a record that the transaction has read, unless they read another time', async () => {
    const [same, narrower, wider, apart] = await Promise.all([begin(), begin(), begin(), begin()]);
    for (const count of [same, narrower, wider, apart]) expect(await count(5, 50)).to.include('D 44');
    await compactAway(30);
    expect(await same(5, 50)).to.include('40001');
    expect(await narrower(8, 40)).to.include('40001');
    expect(await wider(0, 60)).to.include('40001');
    expect(await apart(0, 2)).to.include('D 2');
    expect(await (await begin())(5, 50)).to.include('D 43');
  });

  it('fail if retention has removed such a record, which leaves no hole', async () => {
    const [narrower, wider, later] = await Promise.all([begin(), begin(), begin()]);
    // Only the first batch of 50 records has holes.
    for (const count of [narrower, wider]) expect(await count(51, 70)).to.include('D 19');
    expect(await later(53, 70)).to.include('D 17');
    await withAdmin(kafka, async (admin) => {
      await admin.fetchTopicOffsets(topic);
      await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '52' }] });
    });
    expect(await narrower(51, 60)).to.include('40001');
    expect(await wider(51, 80)).to.include('40001');
    expect(await later(53, 60)).to.include('D 7');
  });
});
