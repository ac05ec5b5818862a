import { createHash } from 'node:crypto';
import { expect } from 'chai';
import { commandGroups } from '../../src/doors/redis/commands.ts';
import { runCount, testCount } from '../support/generators/counts.ts';
import { fc } from '../support/generators/fast-check.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { findRedis, Redis } from '../support/judges/redis-server.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { Unavailable } from '../support/kafka/unavailable.ts';
import { commandOf, RedisClient, RedisRig } from '../support/redis/redis-rig.ts';

const numRuns = runCount(testCount(400));

const one = (...texts: string[]) => fc.constantFrom(...texts).map((text) => [text]);
const odd = one(
  '',
  ' 1',
  '01',
  '+1',
  '-0',
  'x',
  'constructor',
  '__proto__',
  '9223372036854775808',
  '\xff\0',
  'base64:',
);
const mostly = (usual: fc.Arbitrary<string[]>) => fc.oneof({ weight: 6, arbitrary: usual }, odd);
const joined = (...parts: fc.Arbitrary<string[]>[]) => fc.tuple(...parts).map((all) => all.flat());
const some = (part: fc.Arbitrary<string[]>, minLength = 0) =>
  fc.array(part, { minLength, maxLength: 3 }).map((all) => all.flat());

const nothing = fc.constant<string[]>([]);
const key = one('a', 'b', 'c');
const field = mostly(one('f', 'g', '2', '1', '\xc3\xbc'));
const value = mostly(one('0', '7', '-3', '1.5', 'text', '"\\\r\n'));
const integer = mostly(one('0', '1', '2', '-1', '-2', '9', '-9'));
const large = one('9223372036854775807', '-9223372036854775808');
// Binary fractions, which Redis adds exactly.
const decimal = mostly(one('0.5', '-2.25', '1e2', '.125', '3'));
// No value expires during a test, and no time to live is near another one.
const ttl = mostly(one('900000', '0', '-1', '-9999999999', '9223372036854775807'));
const time = mostly(one('4000000000', '4100000000', '1', '0', '-5'));
const timeMs = mostly(one('4000000000400', '4100000000600', '1', '0'));
const expiry = fc.oneof(
  joined(one('EX', 'px'), ttl),
  joined(one('EXAT'), time),
  joined(one('PXAT'), timeMs),
  mostly(one('NX', 'xx', 'GET', 'KEEPTTL', 'PERSIST', 'EX')),
);
const conditions = some(mostly(one('NX', 'XX', 'gt', 'LT')));
const scripts = [
  'return {KEYS[1], ARGV[1], 3.9, -3.9, true, false, {}, nil, 1}',
  'return redis.call("incrby", KEYS[1], ARGV[1])',
  'return redis.pcall("hgetall", KEYS[1])',
  'redis.call("set", KEYS[1], 10 / 2) return redis.call("hget", KEYS[1], "f")',
  'return {redis.call("type", KEYS[1]).ok, type(redis.call("get", KEYS[1])), redis.sha1hex(ARGV[1])}',
  'return {pcall(redis.call, "incr", KEYS[1])}',
  'return redis.status_reply("FINE")',
  'return redis.error_reply("MINE no")',
  'return cjson.encode({cjson.decode([[{"a":[1.5,null,"/\\u00fc"]}]]), ARGV[1], {}})',
  'return missing',
  'x = 1',
  'error("no")',
  'return (',
  '#!lua flags=no-writes,allow-stale\nreturn redis.pcall("set", KEYS[1], 1)',
  '#!lua flags=no-writes \r\nreturn missing',
  '#!lua flags=x\nreturn 1',
  '#!lua x\nreturn 1',
  '#!js\nreturn 1',
  '#!lua',
];
const script = one(...scripts);
const hash = one('ffff', ...scripts.slice(0, 3).map((each) => createHash('sha1').update(each).digest('hex')));
// Each matches one key at most, because Redis returns keys in any order.
const pattern = one('a', 'b*', '[c-e]', '[^abo]', '\\a', '??', '');

const forms: Readonly<Record<string, fc.Arbitrary<string[]>>> = {
  'get strlen getdel incr decr type persist hgetall hkeys hvals hlen': key,
  'mget exists touch del unlink watch': some(key, 1),
  'setnx getset append': joined(key, value),
  set: joined(key, value, some(expiry)),
  'setex psetex': joined(key, ttl, value),
  getex: joined(key, some(expiry)),
  'getrange substr': joined(key, integer, integer),
  setrange: joined(key, integer, value),
  'mset msetnx': some(joined(key, value), 1),
  'incrby decrby': joined(key, fc.oneof(integer, large)),
  incrbyfloat: joined(key, decimal),
  'rename renamenx': joined(key, key),
  copy: joined(key, key, some(mostly(one('REPLACE')))),
  'ttl pttl expiretime pexpiretime': key,
  'expire pexpire': joined(key, ttl, some(one('NX', 'XX'))),
  expireat: joined(key, time, conditions),
  pexpireat: joined(key, timeMs, conditions),
  'hget hexists hstrlen': joined(key, field),
  'hmget hdel': joined(key, some(field)),
  'hset hmset': joined(key, some(joined(field, value)), fc.oneof({ weight: 9, arbitrary: nothing }, field)),
  // The replies of these are not left to chance.
  hrandfield: fc.oneof(
    joined(key, fc.oneof(one('0'), odd), some(mostly(one('WITHVALUES')))),
    joined(
      one('one'),
      some(integer).map((all) => all.slice(0, 1)),
      some(mostly(one('withvalues'))),
    ),
  ),
  hsetnx: joined(key, field, value),
  hincrby: joined(key, field, fc.oneof(integer, large)),
  hincrbyfloat: joined(key, field, decimal),
  hscan: joined(key, one('0'), some(joined(one('MATCH', 'COUNT'), one('f*', '5', '0')))),
  'eval eval_ro': joined(script, one('1'), key, value),
  'evalsha evalsha_ro': joined(hash, one('1'), key, value),
  'multi exec discard unwatch': nothing,
  'ping echo': some(value),
};

/** Those that MULTI does not take, or runs after the others. */
const formsAlone: typeof forms = {
  keys: pattern,
  scan: joined(
    one('0'),
    one('MATCH'),
    pattern,
    fc.constant(['COUNT', '100']),
    some(joined(one('TYPE'), one('hash', 'string'))),
  ),
  dbsize: nothing,
  randomkey: fc.constant(['too many']),
  'flushdb flushall': some(mostly(one('SYNC', 'async'))),
  script: fc.oneof(
    joined(one('LOAD'), script),
    joined(one('exists'), some(hash)),
    joined(one('flush'), some(one('SYNC', 'x'))),
  ),
};

const anyOf = (all: typeof forms) =>
  fc.oneof(...Object.entries(all).flatMap(([names, args]) => names.split(' ').map((name) => joined(one(name), args))));
const command = anyOf(forms);
const step = fc.oneof(
  { weight: 8, arbitrary: command.map((words) => [words]) },
  fc.array(command, { maxLength: 5 }).map((commands) => [['multi'], ...commands, ['exec']]),
  // Redis counts a key that has expired until somebody asks for it.
  anyOf(formsAlone).map((words) => [['multi'], ['discard'], ['exists', 'a', 'b', 'c'], words]),
);

/** Redis rounds sums of fractions and very large numbers, so a run has either. */
function exact(commands: string[][]): string[][] {
  if (!commands.some(([name]) => name!.endsWith('float'))) return commands;
  return commands.filter((words) => !words.some((word) => /^-?\d{19}$/.test(word)));
}

/** The clocks differ, and how errors quote bytes that are no text. */
function comparable(replies: string): string {
  return replies.replace(/(?<=Unsupported option )[^ -~].*/g, '').replace(/^:\d{3,13}\r$/gm, ':time\r');
}

describe(`random commands, TEST_SEED=${seed}`, function () {
  this.timeout(2_000 * numRuns);
  let redis: Redis;
  let rig: RedisRig;
  let clients: RedisClient[] = [];

  before(async function () {
    const programs = await findRedis();
    redis = await orSkip(this, programs ? Redis.start(programs) : Promise.reject(new Unavailable('there is no Redis')));
    rig = await RedisRig.start({ allowsFlush: true });
    clients = [await RedisClient.open(redis.port), await rig.client()];
  });

  after(async () => {
    clients[0]?.socket.destroy();
    await rig?.stop();
    await redis?.stop();
  });

  it('cover all commands but those about the connection and the server', () => {
    const names = Object.keys({ ...forms, ...formsAlone }).flatMap((each) => each.split(' '));
    const { connections: _, ...groups } = commandGroups;
    expect(names).to.include.members(Object.values(groups).flatMap((group) => group.map(({ name }) => name)));
  });

  it('get the same results from the library `bit`', async () => {
    const number = fc.oneof(
      fc.integer(),
      fc.integer({ min: -40, max: 40 }),
      fc.double({ min: -1e15, max: 1e15, noNaN: true }),
    );
    const name = fc.constantFrom(...'tobit bnot bswap band bor bxor lshift rshift arshift rol ror tohex'.split(' '));
    const property = fc.asyncProperty(name, fc.array(number, { maxLength: 3 }), async (name, numbers) => {
      // Some releases of Redis crash if `tohex` gets the lowest number as its length.
      fc.pre(name !== 'tohex' || Math.abs(numbers[1] ?? 0) < 100);
      const source = `local ok, result = pcall(bit.${name}, unpack(ARGV)) return ok and result`;
      const [expected, actual] = await Promise.all(clients.map((client) => client.ask('EVAL', source, 0, ...numbers)));
      expect(actual).to.equal(expected);
    });
    await fc.assert(property, { seed, numRuns: 5 * numRuns, includeErrorInReport: true });
  });

  for (const version of ['2', '3']) {
    it(`get the same replies from a node as from Redis, in version ${version} of the protocol`, async () => {
      for (const client of clients) await client.ask('HELLO', version);
      const run = async (client: RedisClient, commands: readonly string[][]): Promise<string> => {
        const end = [['multi'], ['discard'], ['del', 'a', 'b', 'c'], ['randomkey'], ['script', 'flush']];
        const all = [['hset', 'one', 'only', 'field'], ...commands, ...end];
        for (const words of all) client.socket.write(commandOf(...words.map((word) => Buffer.from(word, 'latin1'))));
        return comparable(await client.ask('ping'));
      };
      const property = fc.asyncProperty(fc.array(step, { maxLength: 60, size: 'max' }), async (steps) => {
        const [expected, actual] = await Promise.all(clients.map((client) => run(client, exact(steps.flat()))));
        expect(actual, JSON.stringify({ actual, expected })).to.equal(expected);
      });
      await fc.assert(property, { seed, numRuns, includeErrorInReport: true });
    });
  }
});
