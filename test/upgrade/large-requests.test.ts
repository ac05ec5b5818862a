import { expect } from 'chai';
import { Redis } from 'ioredis';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../support/fakes/scripted-registry.ts';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../support/nodes/access-file.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';

/** A row of 600 small numbers takes 608 bytes in Avro, and 35 kB as JSON. */
const sample = { type: 'record', name: 'Sample', fields: [{ name: 'n'.repeat(50), type: 'int' }] };
const schema = { type: 'record', name: 'Day', fields: [{ name: 'samples', type: { type: 'array', items: sample } }] };
const wideRow = Buffer.concat([Buffer.from([0, 0, 0, 0, 1, 0xb0, 0x09]), Buffer.alloc(600, 40), Buffer.from([0])]);

describe('requests that release 825b14c0 has served', function () {
  this.timeout(120_000);
  const keys = Array.from({ length: 1_000 }, (_, i) => `row${String(i).padStart(3, '0')}`);
  let brokerList: string;
  let access: AccessFile;
  let registry: ScriptedRegistry;
  let node: InProcessNode;
  let redis: Redis;

  before(async function () {
    ({ brokerList } = await sharedKafka(this));
    access = new AccessFile({ app: ['read', 'write'] });
    registry = await scriptedRegistry({ 'schemas/ids/1': registered(schema) });
    const port = await freePort();
    node = await InProcessNode.start({
      BROKER_LIST: brokerList,
      KAFKA_TOPIC: freshTopicName('upgrade'),
      KAFKA_PARTITIONS: '1',
      SCHEMA_REGISTRY_URL: registry.url,
      KEY_FORMAT: 'string',
      VALUE_FORMAT: 'registry',
      ACCESS_FILE: access.path,
      REDIS_PORT: String(port),
      REDIS_TRANSACTION_MAX_MS: '60000',
      WRITE_TIMEOUT_MS: '60000',
    });
    node.token = tokenOf('app');
    await node.ready();
    redis = new Redis({ host: '127.0.0.1', port, password: node.token });
    await redis.mset(new Map(keys.map((key) => [key, wideRow])));
  });

  after(async () => {
    redis?.disconnect();
    await node?.end();
    await registry?.stop();
    access?.remove();
  });

  type Entries = readonly { readonly value?: { readonly samples: readonly unknown[] } }[];
  const wholeIn = (entries: Entries): number => entries.filter(({ value }) => value?.samples.length === 600).length;

  it('a batch of 1,000 wide rows', async () => {
    const headers = { 'Content-Type': 'application/json' };
    const response = await node.fetch('/rpc/batch', { method: 'POST', headers, body: JSON.stringify({ keys }) });
    expect(wholeIn(((await response.json()) as { values: Entries }).values)).to.equal(1_000);
  });

  it('a scan of 500 wide rows in one response', async () => {
    const response = await node.fetch('/rpc/scan?prefix=row&limit=500');
    expect(wholeIn(((await response.json()) as { entries: Entries }).entries)).to.equal(500);
  });

  it('a transaction that measures more than 64 MiB of values', async () => {
    await redis.set('page', 'x'.repeat(900_000));
    const pages = keys.slice(0, 80).map((key) => `page:${key}`);
    for (const page of pages) await redis.copy('page', page);
    const replies = await redis.multi([...pages.map((page) => ['strlen', page]), ['set', 'measured', '1']]).exec();
    expect(replies).to.deep.equal([...pages.map(() => [null, 900_000]), [null, 'OK']]);
  });

  it('a transaction that takes as long as REDIS_TRANSACTION_MAX_MS allows', async () => {
    // A shorter limit shows as well as a longer one that the option counts, and costs less.
    const port = await freePort();
    const strict = await InProcessNode.start({
      BROKER_LIST: brokerList,
      KAFKA_TOPIC: freshTopicName('upgrade'),
      KAFKA_PARTITIONS: '1',
      REDIS_PORT: String(port),
      REDIS_TRANSACTION_MAX_MS: '100',
      WRITE_TIMEOUT_MS: '60000',
    });
    await strict.ready();
    const client = new Redis({ host: '127.0.0.1', port });
    try {
      for (const declared of [[], ['k']]) {
        const error = await client.eval('while true do end', declared.length, ...declared).catch(String);
        expect(error).to.match(/more than 100 ms.*REDIS_TRANSACTION_MAX_MS/);
      }
    } finally {
      client.disconnect();
      await strict.end();
    }
  });

  it('SCRIPT FLUSH by a client that is no administrator', async () => {
    const hash = (await redis.script('LOAD', 'return 1')) as string;
    await redis.script('FLUSH');
    expect(await redis.script('EXISTS', hash)).to.deep.equal([0]);
  });
});
