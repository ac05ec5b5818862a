// Uses each library as its documentation does, and prints what it returns. The argument is the port of the server.
import KeyvRedis from '@keyv/redis';
import { init } from '@launchdarkly/node-server-sdk';
import { RedisFeatureStore } from '@launchdarkly/node-server-sdk-redis';
import { createCache } from 'cache-manager';
import { RedisStore as SessionStore } from 'connect-redis';
import Redis from 'ioredis';
import Keyv from 'keyv';
import { RedisStore as LimitStore } from 'rate-limit-redis';
import { RateLimiterRedis } from 'rate-limiter-flexible';
import { createClient } from 'redis';
import Redlock from 'redlock';

const port = Number(process.argv[2]);
const url = `redis://127.0.0.1:${port}`;
const io = new Redis(url);
const client = await createClient({ url }).connect();
const many = (count, work) => Promise.allSettled(Array.from({ length: count }, work));
const successes = (outcomes) => outcomes.filter(({ status }) => status === 'fulfilled').length;

const uses = {
  async keyv() {
    const keyv = new Keyv(new KeyvRedis(url), { namespace: 'keyv' });
    await keyv.setMany(['a', 'b', 'c'].map((key) => ({ key, value: { key }, ttl: 60_000 })));
    await keyv.deleteMany(['b']);
    const found = await keyv.getMany(['a', 'b', 'c']);
    await keyv.clear();
    return [found, await keyv.has('a')];
  },
  async 'cache-manager'() {
    const cache = createCache({ stores: [new Keyv(new KeyvRedis(url), { namespace: 'cache' })] });
    await cache.mset([{ key: 'a', value: 1, ttl: 60_000 }]);
    await cache.wrap('b', () => 2, 60_000);
    return [await cache.wrap('b', () => 3), await cache.mget(['a', 'b'])];
  },
  async 'connect-redis'() {
    const store = new SessionStore({ client });
    const session = { cookie: {}, user: 'ana' };
    await store.set('id', session);
    await store.touch('id', session);
    const found = [await store.get('id'), await store.length()];
    await store.destroy('id');
    return [...found, await store.get('id')];
  },
  async 'rate-limiter-flexible'() {
    const limiter = new RateLimiterRedis({ storeClient: io, points: 5, duration: 600 });
    const allowed = successes(await many(20, () => limiter.consume('user')));
    return [allowed, (await limiter.get('user')).consumedPoints];
  },
  async 'rate-limit-redis'() {
    const store = new LimitStore({ sendCommand: (...args) => client.sendCommand(args) });
    await store.init({ windowMs: 600_000 });
    await many(10, () => store.increment('user'));
    await store.decrement('user');
    return (await store.get('user')).totalHits;
  },
  async redlock() {
    const redlock = new Redlock([io], { retryCount: 0 });
    const lock = await (await redlock.lock('lock', 60_000)).extend(90_000);
    const others = successes(await many(3, () => redlock.lock('lock', 60_000)));
    await lock.unlock();
    return [others, successes(await many(1, () => redlock.lock('lock', 60_000)))];
  },
  async LaunchDarkly() {
    const logger = { error: console.error, warn() {}, info() {}, debug() {} };
    const factory = RedisFeatureStore({ client: io, cacheTTL: 0 });
    const store = factory({ basicConfiguration: { logger } });
    const flag = (version, offVariation) => ({ key: 'new', version, on: false, offVariation, variations: ['a', 'b'] });
    await new Promise((done) => store.init({ features: { new: flag(1, 0) }, segments: {} }, done));
    await new Promise((done) => store.upsert({ namespace: 'features' }, flag(2, 1), done));
    // In this mode, it talks to nothing but the store.
    const flags = init('unused', {
      featureStore: factory,
      useLdd: true,
      sendEvents: false,
      diagnosticOptOut: true,
      logger,
    });
    await flags.waitForInitialization({ timeout: 10 });
    return flags.variation('new', { key: 'ana' }, 'none');
  },
};

const results = {};
for (const [name, use] of Object.entries(uses)) results[name] = await use();
process.stdout.write(JSON.stringify(results), () => process.exit(0));
