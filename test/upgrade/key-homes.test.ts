import { expect } from 'chai';
import { Redis } from 'ioredis';
import { partitioners } from '../../src/kafka/partitioner.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName, rawRecords } from '../support/kafka/topics.ts';
import { type Build, current, released } from '../support/nodes/release.ts';

const partitions = 4;

describe('the partitions of new rows in another spelling', function () {
  this.timeout(120_000);
  const topic = freshTopicName('homes');
  let kafka: Kafka;
  let old: Build;
  let rows = 0;

  before(async function () {
    kafka = await sharedKafka(this);
    old = await released(this, '72cf484d');
  });

  /** Creates rows in two spellings, and returns how many of them lie outside the partition of their bytes. */
  async function straysOf(build: Build, KEY_FORMAT: string): Promise<number> {
    const port = await freePort();
    const onKafka = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, KAFKA_PARTITIONS: String(partitions) };
    const node = await build.start({ ...onKafka, KEY_FORMAT, REDIS_PORT: String(port) });
    const redis = new Redis({ port, host: '127.0.0.1', retryStrategy: null, lazyConnect: true });
    try {
      await node.ready();
      for (const { key } of await rawRecords(kafka, topic)) expect(await redis.get(key!), `${key}`).to.equal('v');
      const ids = Array.from({ length: 16 }, () => rows++);
      const keys = ids.map((id) => JSON.stringify(id % 2 === 0 ? { id, shop: 'a' } : { shop: 'a', id }));
      for (const key of keys) expect(await redis.set(key, 'v', 'NX')).to.equal('OK');
      const records = (await rawRecords(kafka, topic)).filter(({ key }) => keys.includes(`${key}`));
      expect(records).to.have.length(keys.length);
      return records.filter(({ key, partition }) => partition !== partitioners.murmur2(key!, partitions)).length;
    } finally {
      redis.disconnect();
      await node.stop();
    }
  }

  it('differ from those of release 0.3.0, unless the key format goes by bytes', async () => {
    expect(await straysOf(old, 'json')).to.equal(0);
    expect(await straysOf(current, 'json')).to.be.above(0);
    for (const format of ['string', 'bytes']) expect(await straysOf(current, format), format).to.equal(0);
  });
});
