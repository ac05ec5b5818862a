import { expect } from 'chai';
import { Redis } from 'ioredis';
import { connect } from '../../src/client/client.ts';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName, withAdmin } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

describe(`the memory of a node, on ${kafkaName}`, () => {
  let kafka: Kafka;
  let topic: string;
  const nodes: NodeProcess[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });

  beforeEach(() => {
    topic = freshTopicName('memory');
  });

  afterEach(() => Promise.all(nodes.splice(0).map((node) => node.kill())));

  async function start(own: Record<string, string> = {}): Promise<NodeProcess> {
    nodes.push(await NodeProcess.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, ...own }));
    return nodes.at(-1)!.ready();
  }

  it('loses the keys whose records were deleted', async () => {
    const node = await start();
    for (const key of ['a', 'b']) await node.fetch(`/rpc?key=${key}&value=v`, { method: 'PUT' });
    await withAdmin(kafka, async (admin) => {
      // Kafka deletes no records of a topic that is only compacted.
      const setPolicy = (value: string) =>
        admin.alterConfigs({
          validateOnly: false,
          resources: [{ type: 2, name: topic, configEntries: [{ name: 'cleanup.policy', value }] }],
        });
      node.pause();
      await setPolicy('compact,delete');
      const remove = () => admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '2' }] });
      await node.until(() => remove().then(() => true));
      await setPolicy('compact');
      node.resume();
    });
    await node.until(async () => (await node.fetch('/rpc?key=c&value=v', { method: 'PUT' })).ok);
    let keys: string[] = [];
    await node.until(async () => {
      const { entries } = (await (await node.fetch('/rpc/scan')).json()) as { entries: { key: string }[] };
      keys = entries.map(({ key }) => key);
      return !keys.includes('a');
    });
    expect(keys).to.deep.equal(['c']);
  });

  it('shows an atomic batch whole or not at all to a request for many keys', async () => {
    const redisPort = await freePort();
    const node = await start({ REDIS_PORT: String(redisPort) });
    const keys = Array.from({ length: 600 }, (_, i) => `key-${i}`);
    const post = (query: string, body: object) =>
      node.fetch(`/rpc/batch${query}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      });
    const redis = new Redis(redisPort, '127.0.0.1');
    const db = await connect({ nodes: [`127.0.0.1:${node.avroPort}`] });
    const readers: Record<string, () => Promise<unknown[]>> = {
      redis: () => redis.mget(keys),
      http: async () => {
        const { values } = (await (await post('', { keys })).json()) as { values: { value?: string }[] };
        return values.map(({ value }) => value);
      },
      avro: async () =>
        (await db.getMany(keys)).map((each) => each.status === 'fulfilled' && each.value?.value.toString()),
    };
    let isWriting = true;
    const torn = new Set<string>();
    const reading = Object.entries(readers).map(async ([door, read]) => {
      while (isWriting) if (new Set(await read()).size > 1) torn.add(door);
    });
    try {
      for (let round = 0; round < 60; round += 1) {
        const writes = keys.map((key) => ({ key, value: String(round) }));
        expect((await post('?atomic=true', { writes })).status).to.equal(200);
      }
    } finally {
      isWriting = false;
      await Promise.all(reading);
      redis.disconnect();
      await db.close();
    }
    expect([...torn]).to.deep.equal([]);
  });
});
