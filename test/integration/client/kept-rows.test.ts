import { expect } from 'chai';
import { Redis } from 'ioredis';
import { type Client, connect } from '../../../src/client/client.ts';
import { kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw } from '../../support/kafka/topics.ts';
import { ConfiguredNodes } from '../../support/nodes/configured-nodes.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { recorded } from '../../support/nodes/schema-node.ts';

describe(`a table that keeps only rows, at the Avro and Redis ports, with ${kafkaName}`, function () {
  this.timeout(60_000);
  const ids = [1, 2, 11, 42, 50, 100];
  const row = { id: 42, name: 'after bigint', price: '19.99', attrs: { color: 'red' } };
  let nodes: ConfiguredNodes<InProcessNode>;
  let db: Client;
  let redis: Redis;
  /** The bytes of row 42's key. */
  let key: Buffer;

  before(async function () {
    const kafka = await sharedKafka(this);
    const topic = freshTopicName('kept');
    await createTopic(kafka, topic, { partitions: 1, config: { 'cleanup.policy': 'compact' } });
    const records = recorded('dflt.public.items').map(([key, value]) => ({ key, value }));
    await produceRaw(kafka, topic, records);
    key = Buffer.from(records.findLast((record) => String(record.key).endsWith('{"id":42}}'))!.key);
    nodes = new ConfiguredNodes(kafka, InProcessNode);
    const items = { topic, keyFormat: 'connect', valueFormat: 'debezium', keep: 'rows', keepFields: Object.keys(row) };
    const port = await freePort();
    const node = await (await nodes.start({ items }, { REDIS_PORT: String(port) })).ready();
    await node.until(async () => (await node.fetch('/rpc/scan')).ok);
    db = await connect({ nodes: [`127.0.0.1:${node.avroPort}`] });
    redis = new Redis({ host: '127.0.0.1', port });
  });
  after(async () => {
    redis?.disconnect();
    await db?.close();
    await nodes?.stop();
  });

  const parsed = (json: unknown) => JSON.parse(String(json));

  it('serves rows to clients of Redis', async () => {
    expect(parsed(await redis.get(key))).to.deep.equal(row);
    expect((await redis.mget(key, 'none')).map(parsed)).to.deep.equal([row, null]);
    expect(await redis.hgetall('42')).to.deep.equal({ ...row, id: '42', attrs: '{"color":"red"}' });
    const [, keys] = await redis.scan(0, 'COUNT', 100);
    expect((await redis.mget(keys)).map((json) => parsed(json).id)).to.include.members(ids);
    expect([await redis.dbsize(), (await redis.keys('*')).length]).to.deep.equal([keys.length, keys.length]);
  });

  it('serves rows to the client', async () => {
    expect(parsed((await db.get(key))?.value)).to.deep.equal(row);
    const [outcome] = await db.getMany([key]);
    expect(outcome!.status === 'fulfilled' && parsed(outcome!.value?.value)).to.deep.equal(row);
    const seen: unknown[] = [];
    for await (const entry of db.scan({ prefix: key })) seen.push(parsed(entry.value));
    for await (const { value } of db.query({ where: { id: 42, price: { $gt: 3 } } })) seen.push(value);
    for await (const change of db.watch({ key })) {
      if (change.type !== 'put') break;
      seen.push(parsed(change.value));
    }
    expect(seen).to.deep.equal([row, row, row]);
  });

  it('refuses writes', async () => {
    const writes = [
      db.put(key, '{}'),
      db.delete(key),
      db.expire(key, 1),
      db.putMany([{ key, value: null }], { atomic: true }),
    ];
    for (const outcome of await Promise.allSettled(writes)) {
      expect(outcome).to.nested.include({ 'reason.code': 'read_only' });
    }
    const commands = [
      ['SET', key, '{}'],
      ['DEL', key],
      ['HSET', 'new', 'a', '1'],
      ['INCR', 'n'],
      ['PEXPIRE', key, '1'],
    ] as const;
    for (const [name, ...rest] of commands) {
      expect(await redis.call(name, ...rest).catch(String), name).to.include('READONLY');
    }
    expect(parsed((await db.get(key, { consistency: 'linearizable' }))?.value)).to.deep.equal(row);
  });
});
