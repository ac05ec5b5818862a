import { join } from 'node:path';
import { expect } from 'chai';
import { Cluster } from '../support/model/cluster.ts';
import type { Query } from '../support/model/doors.ts';
import { historyAt } from '../support/model/histories.ts';
import { Stage } from '../support/model/stage.ts';
import { Topic } from '../support/model/topic.ts';
import { outputOf } from '../support/nodes/cli-process.ts';
import { sampleSchemas } from '../support/samples/encoded-samples.ts';

interface Page {
  readonly entries: readonly { readonly value: unknown }[];
  readonly after?: string;
  readonly afterEncoding?: BufferEncoding;
}

describe('the Protobuf key without bytes, in a table that two nodes share with SHARD', () => {
  const empty = Buffer.alloc(0);
  let stage: Stage;
  let topic: Topic;
  let cluster: Cluster;

  before(async () => {
    stage = await Stage.start();
    topic = await Topic.create(stage, 'empty-key', 2);
    await topic.produce([
      { key: empty, value: '0', partition: 0 },
      { key: Buffer.of(8, 1), value: '1', partition: 0 },
      { key: Buffer.of(8, 2), value: '2', partition: 1 },
    ]);
    const formats = { KEY_FORMAT: 'protobuf/shop.OrderKey', VALUE_FORMAT: 'json', BITACORA_SCHEMA_PATH: sampleSchemas };
    const environment = { BROKER_LIST: stage.broker.brokerList, KAFKA_TOPIC: topic.name, ...formats };
    cluster = new Cluster({ size: 2, shard: true, environment });
    await cluster.start([0, 1]);
  });
  after(async () => {
    await cluster.remove();
    await topic.remove();
    await stage.stop();
  });

  /** Returns the values of all pages, each of which has one row. */
  async function scan(node: number, given: Query): Promise<unknown[]> {
    const values: unknown[] = [];
    let after: Buffer | undefined;
    do {
      const page = await cluster.doors(node).ok<Page>('GET', '/rpc/scan', { query: { ...given, limit: 1, after } });
      values.push(...page.entries.map(({ value }) => value));
      after = page.after === undefined ? undefined : Buffer.from(page.after, page.afterEncoding);
    } while (after !== undefined && values.length < 5);
    return values;
  }

  for (const node of [0, 1]) {
    it(`is listed once by the scans of node ${node}`, async () => {
      for (const query of [{ order: 'bytes' }, { order: 'key' }, { where: '{}' }]) {
        expect(await scan(node, query), JSON.stringify(query)).to.deep.equal([0, 1, 2]);
      }
      const keys: Buffer[] = [];
      for await (const { key } of (await cluster.doors(node).avro()).scan({ limit: 1 })) keys.push(key);
      expect(keys).to.deep.equal([empty]);
    });

    it(`is read and written at each door of node ${node}`, async () => {
      const doors = cluster.doors(node);
      const avro = await doors.avro();
      const query = { key: 0, consistency: 'linearizable' };
      const shown = async () => (await doors.ok<{ value: number }>('GET', '/rpc', { query })).value;
      expect(await shown()).to.equal(0);
      expect(await doors.redis.set('', '5', 'NX')).to.equal(null);
      expect([await doors.redis.incr(''), await doors.redis.get(''), await shown()]).to.deep.equal([1, '1', 1]);
      await avro.put(empty, '2');
      expect([String((await avro.get(empty))?.value), await shown()]).to.deep.equal(['2', 2]);
      await doors.ok('DELETE', '/rpc', { query: { key: 0 } });
      await doors.ok('PUT', '/rpc', { query: { key: 0, value: 0 }, headers: { 'If-None-Match': '*' } });
      const { versions } = await historyAt(doors, { key: 0 });
      expect(versions.map(({ value }) => value)).to.include.members([0, 1, 2]);
    });
  }

  it('names its row, also if another spelling is the latest', async () => {
    // These bytes state the id 0, which Protobuf may leave out.
    await topic.produce([{ key: Buffer.of(8, 0), value: '7', partition: 0 }]);
    await cluster.catchUp();
    for (const node of [0, 1]) {
      const { redis } = cluster.doors(node);
      expect([await redis.get(''), ...(await redis.mget('', ''))]).to.deep.equal(['7', '7', '7']);
    }
    await cluster.doors(0).ok('PUT', '/rpc', { query: { key: 0, value: 0 } });
  });

  it('is copied by export and import', async () => {
    const file = join(cluster.folder, 'export');
    await outputOf(stage.broker, ['export', '--topic', topic.name, file]);
    await outputOf(stage.broker, ['import', '--topic', 'empty-key-copy', file]);
    await cluster.stop();
    cluster.set({ KAFKA_TOPIC: 'empty-key-copy' });
    await cluster.start([0, 1]);
    expect(await scan(0, {})).to.deep.equal([0, 1, 2]);
  });
});
