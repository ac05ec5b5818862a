import { expect } from 'chai';
import type { Redis } from 'ioredis';
import { Cluster, type Environment } from '../support/model/cluster.ts';
import { redisPages } from '../support/model/rights-responses.ts';
import { Stage } from '../support/model/stage.ts';
import { Topic } from '../support/model/topic.ts';
import { tokenOf } from '../support/nodes/access-file.ts';
import { RedisClient } from '../support/redis/redis-rig.ts';
import { until } from '../support/until.ts';

type Command = [string, ...(string | number)[]];

const rights = { app: ['admin'], users: ['read:users', 'write:users'], items: ['read:items/i', 'write:items/i'] };
const setups: Readonly<Record<string, { shard: boolean; environment: Environment }>> = {
  'reader threads': { shard: false, environment: { READ_THREADS: '1' } },
  SHARD: { shard: true, environment: {} },
};

/** Sends the commands as a pipeline. An error is shown by its first word. */
async function send(redis: Redis, ...commands: Command[]): Promise<unknown[]> {
  const replies = commands.map(([name, ...args]) => redis.call(name, ...args));
  return Promise.all(replies.map((reply) => reply.catch(({ message }: Error) => message.split(' ')[0])));
}

for (const [setup, { shard, environment }] of Object.entries(setups)) {
  describe(`Redis keys that name their table, with ${setup}`, () => {
    let stage: Stage;
    let topics: Topic[];
    let cluster: Cluster;
    const at = (node: number, token: keyof typeof rights = 'app'): Redis => cluster.doors(node, token).redis;

    before(async () => {
      stage = await Stage.start();
      const create = (name: string): Promise<Topic> => Topic.create(stage, `prefixes-${name}-${shard}`, 2);
      topics = await Promise.all(['users', 'items', 'fixed', 'clicks'].map(create));
      const [users, items, fixed, clicks] = topics as [Topic, Topic, Topic, Topic];
      const rows = (...pairs: [string, string][]) => pairs.map(([key, value]) => ({ key, value }));
      await users.produce(rows(['u1', 'Ana'], ['i1', 'decoy'], ['items:i1', 'hidden'], ['other:1', 'colon']));
      await items.produce(rows(['i1', 'cup'], ['secret', 'price']));
      await fixed.produce(rows(['f1', '{"name":"pen"}']));
      const settings = {
        BITACORA_REDIS_PREFIXES: 'true',
        REDIS_SPLIT_TRANSACTIONS: 'true',
        REDIS_ATOMIC_MSET: 'false',
        ...environment,
      };
      cluster = new Cluster({
        size: 2,
        shard,
        environment: { BROKER_LIST: stage.broker.brokerList, ...settings },
        rights,
      });
      const tables = {
        users: { topic: users.name },
        items: { topic: items.name },
        fixed: { topic: fixed.name, valueFormat: 'json', readOnly: true },
        clicks: shard ? undefined : { topic: clicks.name, rows: 'records' },
      };
      cluster.set(cluster.configFile({ tables, views: { names: { table: 'fixed', fields: ['name'] } } }));
      await cluster.start([0, 1]);
    });

    after(async () => {
      await cluster.remove();
      await Promise.all(topics.map((topic) => topic.remove()));
      await stage.stop();
    });

    it('reads each key from its table, and never from the default table instead', async () => {
      const keys = ['items:i1', 'u1', 'users:u1', 'users:items:i1', 'other:1', 'items:u1', 'i1'];
      const values = ['cup', 'Ana', 'Ana', 'hidden', 'colon', null, 'decoy'];
      for (const redis of [at(0), at(1)]) {
        for (const [i, key] of keys.entries()) expect(await redis.get(key), key).to.equal(values[i]);
        expect(await send(redis, ...keys.map((key): Command => ['GET', key]))).to.deep.equal(values);
        expect(await redis.mget(keys)).to.deep.equal(values);
        expect(await redis.mget('u1', 'items:i1')).to.deep.equal(['Ana', 'cup']);
        expect(await redis.hget('fixed:f1', 'name')).to.equal('pen');
      }
    });

    it('lists keys as a client must send them', async () => {
      const own = ['i1', 'other:1', 'u1', 'users:items:i1'];
      const scan = async (...options: string[]) => (await redisPages(cluster.doors(0), ...options)).flat().map(String);
      expect(await at(0).keys('*')).to.have.members(own);
      expect(await scan('COUNT', '1')).to.have.members(own);
      expect(await scan('MATCH', 'items:*', 'COUNT', '1')).to.have.members(['items:i1', 'items:secret']);
      expect(await at(0).keys('item\\s:s*t')).to.deep.equal(['items:secret']);
      expect(await at(0).keys('users:i*')).to.have.members(['users:i1', 'users:items:i1']);
      await until(async () => (await at(0).randomkey()) === 'users:items:i1', { what: 'RANDOMKEY to draw the key' });
    });

    it('applies the rights of the named table', async () => {
      const commands: Command[] = [
        ['GET', 'items:i1'],
        ['MGET', 'u1', 'items:i1'],
        ['SET', 'items:i1', 'mug'],
        ['SETEX', 'items:i1', 100, 'mug'],
        ['KEYS', 'items:*'],
        ['SCAN', 0, 'MATCH', 'items:*'],
        ['EVAL', 'return 1', 1, 'items:i1'],
      ];
      expect(await send(at(0, 'users'), ...commands)).to.deep.equal(commands.map(() => 'NOPERM'));
      expect(
        await send(at(0, 'items'), ['GET', 'items:i1'], ['GET', 'items:secret'], ['GET', 'i1'], ['KEYS', 'items:i*']),
      ).to.deep.equal(['cup', 'NOPERM', 'NOPERM', ['items:i1']]);
      const stranger = await RedisClient.open(cluster.doors(0).ports.redis);
      expect(await stranger.ask('DEL', 'u1', 'items:i1')).to.match(/^-NOAUTH/);
      stranger.socket.destroy();
    });

    it('keeps the order of pipelined writes, and reads them back', async () => {
      const keys = ['items:k', 'k', 'users:k'];
      const writes = Array.from({ length: 30 }, (_, i): Command => [i % 4 ? 'SET' : 'GETSET', keys[i % 3]!, i]);
      const last: Command[] = [
        ['SETEX', 'items:k', 100, 'last'],
        ['INCR', 'k'],
        ['MGET', ...keys],
      ];
      expect((await send(at(0), ...writes, ...last)).at(-1)).to.deep.equal(['last', '30', '30']);
      expect(await send(at(0), ['MSET', 'items:a', 'items:b', 'items:c', 1], ['GET', 'items:a'])).to.deep.equal([
        'OK',
        'items:b',
      ]);
      expect(await send(at(0), ['DEL', 'items:a', 'items:c', 'items:k'], ['DEL', 'k'])).to.deep.equal([3, 1]);
    });

    it('refuses writes, transactions and scripts across tables', async () => {
      const commands: Command[] = [
        ['MSET', 'u1', 1, 'items:i1', 1],
        ['DEL', 'u1', 'items:i1'],
        ['RENAME', 'items:i1', 'u1'],
        ['EVAL', 'return 1', 2, 'u1', 'items:i1'],
      ];
      expect(await send(at(0), ...commands)).to.deep.equal(commands.map(() => 'CROSSSLOT'));
      const rest: Command[] = [['MULTI'], ['DEL', 'u1'], ['EXEC']];
      const spoiled = await send(at(0), ...rest.toSpliced(2, 0, ['DEL', 'items:i1']));
      expect(spoiled).to.deep.equal(['OK', 'QUEUED', 'CROSSSLOT', 'EXECABORT']);
      expect(await send(at(0), ['WATCH', 'items:i1'], ...rest)).to.deep.equal(['OK', 'OK', 'CROSSSLOT', 'EXECABORT']);
      const twice = await send(at(0), ['WATCH', 'u1'], ['WATCH', 'items:i1'], ...rest);
      expect(twice).to.deep.equal(['OK', 'CROSSSLOT', 'OK', 'QUEUED', null]);
      expect(await send(at(0, 'users'), ['WATCH', 'items:i1'], ...rest)).to.deep.equal([
        'NOPERM',
        'OK',
        'QUEUED',
        null,
      ]);
      expect(await at(0).mget('u1', 'items:i1')).to.deep.equal(['Ana', 'cup']);
    });

    it('runs a transaction in the named table, and aborts it if a watched key has changed', async () => {
      const redis = at(0, 'items');
      const transaction: Command[] = [['MULTI'], ['INCR', 'items:in'], ['PING'], ['EXEC']];
      expect((await send(redis, ['WATCH', 'items:in'], ...transaction)).at(-1)).to.deep.equal([1, 'PONG']);
      await redis.watch('items:in');
      await at(1).incr('items:in');
      expect((await send(redis, ...transaction)).at(-1)).to.equal(null);
      const scattered = [...'abcdefgh'].map((letter) => `items:i${letter}`);
      const mset: Command = ['MSET', ...scattered.flatMap((key) => [key, 'v'])];
      const split = await send(redis, ['MULTI'], mset, ['DEL', ...scattered, 'items:in'], ['EXEC']);
      expect(split.at(-1)).to.deep.equal(['OK', 9]);
    });

    it('shows a script its keys as they were sent, at the owner and at another node', async () => {
      const script = 'redis.call("SET", KEYS[1], ARGV[1]) return {KEYS[1], #ARGV, redis.call("GETDEL", "items:s")}';
      const result = ['items:s', 1, 'v'];
      for (const redis of [at(0), at(1)]) {
        const hash = (await redis.script('LOAD', script)) as string;
        expect(await redis.eval(script, 1, 'items:s', 'v')).to.deep.equal(result);
        expect((await send(redis, ['MULTI'], ['EVALSHA', hash, 1, 'items:s', 'v'], ['EXEC']))[2]).to.deep.equal([
          result,
        ]);
        const read = (key: string): Command => ['EVAL_RO', `return redis.call("GET", ${key})`, 1, 'items:i1'];
        expect(await send(redis, read('KEYS[1]'), read('"i1"'))).to.deep.equal(['cup', 'ERR']);
      }
    });

    it('refuses views, and writes to a read-only table', async () => {
      expect(await send(at(0), ['GET', 'names:f1'], ['SET', 'names:f1', 1], ['SET', 'fixed:f1', '{}'])).to.deep.equal([
        'ERR',
        'ERR',
        'READONLY',
      ]);
    });

    if (!shard) {
      it('refuses a table of records', async () => {
        expect(await send(at(0), ['GET', 'clicks:0:0'], ['KEYS', 'clicks:*'])).to.deep.equal(['ERR', 'ERR']);
      });

      it('refuses prefixes with CLIENT TRACKING, and names invalidated keys as a client must send them', async () => {
        const client = await RedisClient.open(cluster.doors(0).ports.redis);
        await client.ask('HELLO', 3, 'AUTH', 'default', tokenOf('app'));
        const refusal = /^-ERR CLIENT TRACKING does not cover/;
        expect(await client.ask('CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', 'items:')).to.match(refusal);
        await client.ask('CLIENT', 'TRACKING', 'ON', 'BCAST');
        expect(await client.ask('GET', 'items:i1')).to.match(refusal);
        expect(await client.ask('MGET', 'u1', 'items:i1')).to.match(refusal);
        await at(0).set('users:items:i1', 'hidden');
        await until(() => client.received.includes('\nusers:items:i1\r'), { what: 'the invalidation' });
        client.socket.destroy();
      });
    }

    it('takes all keys for those of the default table without the setting', async () => {
      await cluster.stop();
      cluster.set({ BITACORA_REDIS_PREFIXES: 'false' });
      await cluster.start([0, 1]);
      expect(await at(0).mget('items:i1', 'users:u1')).to.deep.equal(['hidden', null]);
    });
  });
}
