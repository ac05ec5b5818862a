import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { BasicClientSideCache, createClient } from 'redis';
import { run, runWell } from '../support/conformance/program.ts';
import { pythonWith } from '../support/conformance/python.ts';
import { redisPy } from '../support/conformance/redis-py.ts';
import { briefJvmFlags, javaProgram } from '../support/kafka/java.ts';
import { type Kafka, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { patientWithPeers } from '../support/nodes/running-node.ts';
import { until } from '../support/until.ts';

const lettuceFolder = new URL('../support/redis/lettuce/', import.meta.url);
const lettuce = {
  name: 'Lettuce',
  version: '6.5.5',
  megabytes: 8,
  pomPath: fileURLToPath(new URL('pom.xml', lettuceFolder)),
};

const keys = Array.from({ length: 40 }, (_, i) => `key:${i}`).sort();

describe('clients of Redis, on nodes that keep half of a table each', function () {
  this.timeout(120_000);
  let kafka: Kafka;
  const nodes: NodeProcess[] = [];
  const ports: number[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
    const topic = freshTopicName('redis');
    for (const shard of ['0/2', '1/2']) {
      const port = await freePort();
      ports.push(port);
      const table = {
        BROKER_LIST: kafka.brokerList,
        KAFKA_TOPIC: topic,
        KAFKA_PARTITIONS: '4',
        PARTITIONER: 'murmur2',
        ...patientWithPeers,
        REDIS_ATOMIC_MSET: 'false',
        REDIS_TRANSACTION_MAX_MS: '60000',
      };
      nodes.push(await NodeProcess.start({ ...table, SHARD: shard, REPLICAS: '1', REDIS_PORT: String(port) }));
    }
    await Promise.all(nodes.map((node) => node.ready()));
  });

  after(() => Promise.all(nodes.map((node) => node.kill())));

  it('ioredis', async () => {
    const client = new Redis({ host: '127.0.0.1', port: ports[0]! });
    try {
      expect(await client.mset(Object.fromEntries(keys.map((key, i) => [key, i])))).to.equal('OK');
      expect(await client.mget(keys)).to.deep.equal(keys.map((_, i) => `${i}`));
      const found: string[] = [];
      for await (const page of client.scanStream({ match: 'key:*', count: 7 })) found.push(...(page as string[]));
      expect(found.sort()).to.deep.equal(keys);
      const replies = await client.pipeline().set('p', 'ü', 'EX', 6_000).get('p').ttl('p').hget('p', 'field').exec();
      expect(replies!.slice(0, 2).map(([, reply]) => reply)).to.deep.equal(['OK', 'ü']);
      expect(replies![2]![1]).to.be.within(5_940, 6_000);
      expect(replies![3]![0]?.message).to.match(/^WRONGTYPE/);
      const counted = await client.multi().hset('h', 'n', 1).hincrby('h', 'n', 2).exec();
      expect(counted!.map(([, reply]) => reply)).to.deep.equal([1, 3]);
      expect(await client.hgetall('h')).to.deep.equal({ n: '3' });
      const refusal = await keys
        .reduce((all, key) => all.set(key, 'x'), client.multi())
        .exec()
        .catch(({ message }: Error) => message);
      expect(refusal).to.match(/^CROSSSLOT/);
      // Half of these keys are at the other node.
      for (const [i, key] of keys.slice(0, 8).entries()) {
        expect(await client.eval('return redis.call("incr", KEYS[1])', 1, key)).to.equal(i + 1);
        await client.watch(key);
        expect(await client.multi().getdel(key).hset(key, 'a', 'b').exec()).to.have.length(2);
        expect(await client.hget(key, 'a')).to.equal('b');
      }
      await client.watch('p');
      await client.set('p', 'changed');
      expect(await client.multi().set('p', 1).exec()).to.equal(null);
    } finally {
      client.disconnect();
    }
  });

  it('node-redis, which lose no increment at two nodes', async () => {
    const clients = ports.map((port) => createClient({ url: `redis://127.0.0.1:${port}` }));
    try {
      await Promise.all(clients.map((client) => client.connect()));
      const [first, second] = clients as [(typeof clients)[0], (typeof clients)[0]];
      const count = 50;
      const sums = await Promise.all(
        clients.flatMap((client) => Array.from({ length: count }, () => client.incr('count'))),
      );
      expect(sums.sort((a, b) => a - b)).to.deep.equal(Array.from({ length: 2 * count }, (_, i) => i + 1));
      expect(await first.set('lock', 'a', { condition: 'NX', expiration: { type: 'EX', value: 60 } })).to.equal('OK');
      expect(await second.set('lock', 'b', { condition: 'NX' })).to.equal(null);
      expect(await second.get('lock')).to.equal('a');
      expect(await second.del(['lock', 'none'])).to.equal(1);
      expect(await first.exists('lock')).to.equal(0);
    } finally {
      for (const client of clients) client.destroy();
    }
  });

  it('redis-cli', async () => {
    for (const version of ['-2', '-3']) {
      const stdin = 'SET cli "a b"\nGET cli\nINCR cli\nGET none\n';
      const { stdout } = await run('redis-cli', [version, '-p', String(ports[1])], { stdin });
      expect(stdout).to.match(/^OK\na b\nERR value is not an integer or out of range\n/);
    }
    const piped = await run('redis-cli', ['--pipe', '-p', String(ports[1])], { stdin: 'SET a 1\r\nINCR a\r\n' });
    expect(piped.stdout).to.include('errors: 0, replies: 2');
  });
});

describe('client-side caches that follow CLIENT TRACKING, with writes at another node', function () {
  this.timeout(120_000);
  const nodes: NodeProcess[] = [];
  const ports: number[] = [];
  let writer: Redis;

  before(async function () {
    const { brokerList } = await sharedKafka(this);
    const topic = freshTopicName('redis-cache');
    for (let i = 0; i < 2; i += 1) {
      const port = await freePort();
      ports.push(port);
      const table = { BROKER_LIST: brokerList, KAFKA_TOPIC: topic };
      nodes.push(await NodeProcess.start({ ...table, REDIS_PORT: String(port) }));
    }
    await Promise.all(nodes.map((node) => node.ready()));
    writer = new Redis({ host: '127.0.0.1', port: ports[1]! });
  });

  after(async () => {
    writer.disconnect();
    await Promise.all(nodes.map((node) => node.kill()));
  });

  it('node-redis', async () => {
    const cache = new BasicClientSideCache();
    const client = createClient({ url: `redis://127.0.0.1:${ports[0]}`, RESP: 3, clientSideCache: cache });
    await client.connect();
    try {
      for (let i = 0; i < 50; i += 1) {
        await writer.set('city', i);
        // The first node hears of the write some milliseconds later.
        await until(async () => (await client.get('city')) === `${i}`);
      }
      const { missCount } = cache.stats();
      for (let i = 0; i < 100; i += 1) expect(await client.get('city')).to.equal('49');
      expect(cache.stats().missCount).to.be.at.most(missCount + 1);
      await writer.set('city', 'soon gone', 'PX', 300);
      await until(async () => (await client.get('city')) === null);
    } finally {
      client.destroy();
    }
  });

  it('redis-py', async function () {
    const python = await orSkip(this, pythonWith(redisPy));
    const { stdout } = await runWell(python, ['-c', cachedReads, ...ports.map(String)]);
    expect(stdout).to.equal('50 values, then 100 reads from the cache\n');
  });

  it('Lettuce', async function () {
    const { java, classPath } = await orSkip(this, javaProgram(lettuce));
    const program = fileURLToPath(new URL('LettuceClient.java', lettuceFolder));
    const { stdout } = await runWell(java, [...briefJvmFlags, '-cp', classPath, program, ...ports.map(String)]);
    expect(stdout).to.equal('sum 10\ncached 19\n');
  });
});

const cachedReads = `
import sys, time, redis
from redis.cache import CacheConfig
cached = redis.Redis(port=int(sys.argv[1]), protocol=3, cache_config=CacheConfig())
writer = redis.Redis(port=int(sys.argv[2]))
for i in range(50):
    writer.set("town", i)
    while cached.get("town") != b"%d" % i:
        time.sleep(0.001)
writer.close()
assert cached.get_cache().size == 1
reads = sum(cached.get("town") == b"49" for _ in range(100))
print(f"50 values, then {reads} reads from the cache")
`;
