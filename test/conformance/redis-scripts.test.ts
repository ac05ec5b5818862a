import { expect } from 'chai';
import { runCount, testCount } from '../support/generators/counts.ts';
import { fc } from '../support/generators/fast-check.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { findRedis, Redis } from '../support/judges/redis-server.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { Unavailable } from '../support/kafka/unavailable.ts';
import { RedisClient, RedisRig } from '../support/redis/redis-rig.ts';

const numRuns = runCount(testCount(400));

const one = (...texts: string[]) => fc.constantFrom(...texts);
const joined = (...parts: (string | fc.Arbitrary<string>)[]) =>
  fc.tuple(...parts.map((part) => (typeof part === 'string' ? one(part) : part))).map((all) => all.join(''));
const some = (part: fc.Arbitrary<string>, maxLength: number, separator = '') =>
  fc.array(part, { maxLength }).map((all) => all.join(separator));
/** Any bytes as a string of Lua. */
const quoted = (bytes: fc.Arbitrary<string>) =>
  bytes.map(
    (text) => `"${text.replace(/[^ !#-[\]-~]/g, (byte) => `\\${String(byte.charCodeAt(0)).padStart(3, '0')}`)}"`,
  );

const small = fc.integer({ min: -9, max: 9 }).map(String);
const whole = fc.oneof(
  small,
  joined(one('', '-'), '2^', one('31', '32', '40', '53', '55'), one('', '-1', '+8')),
  fc.integer({ min: -2e12, max: 2e12 }).map(String),
);
const number = fc.oneof(
  whole,
  one('0.5', '-0.5', '-2.75', '1e15+0.5', '2^62', '-2^63', '1e-7', '"12"', '"0x1ffffffff"'),
);
const text = quoted(some(one('a', 'bc', ' ', '1', '\xff', '\n', '"', '/', '\x7f', '%'), 5));
const value = fc.letrec<{ value: string }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(number, text, one('true', 'nil', 'cjson.null', 'type', '1/0')),
    joined('{', some(tie('value'), 3, ','), '}'),
    joined('{[', fc.oneof(text, small, one('true', '20', '1.5')), ']=', tie('value'), '}'),
  ),
})).value;

const conversion = joined('%', some(one(...'-+ #0'), 2), one('', '3', '24'), one('', '', '.', '.0', '.15'));
const jsonString = joined(
  '"',
  some(one('a', '\xff', '\xc3\xbc', '\t', '\\n', '\\"', '\\/', '\\u00fC', '\\u0000', '\\ud83d\\ude00'), 3),
  '"',
);
const jsonNumber = one(...'0 -0 12 1.5e3 1700000000123 01 +1 1. -.5 0x1F -0x.8p1 1e999 -inf Infinity'.split(' '));
const json = fc.letrec<{ json: string }>((tie) => ({
  json: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(jsonString, jsonNumber, one('true', 'false', ' null\n')),
    joined('[', some(tie('json'), 3, ','), ']'),
    joined('{', some(joined(jsonString, one(':', ' : '), tie('json')), 3, ','), '}'),
  ),
})).json;
const flaw = one('', ...',:[]{}"\\-xe\0\v', '\\ud800', '\\udc00', '\\u12', 'nan', 'nul');
const flawedJson = fc.tuple(json, fc.nat(), fc.nat(1), flaw).map(([all, place, cut, put]) => {
  const at = place % (all.length + 1);
  return all.slice(0, at) + put + all.slice(at + cut);
});
const nested = joined('("["):rep(', one('999', '1000', '1001'), ') .. ("]"):rep(1000)');

/** Expressions of Lua. */
const kinds: Readonly<Record<string, fc.Arbitrary<string>>> = {
  'format numbers': fc.oneof(
    joined('string.format("', conversion, one(...'diuoxXeEfgG'), '", ', number, ')'),
    joined(
      '("',
      some(one('%d', '%x', '%s', '%%', '%5', '%q', '%123d', '-'), 4),
      '"):format(',
      some(number, 4, ','),
      ')',
    ),
    joined('string.format("%d %s", ', number, ', ', fc.oneof(text, one('nil', '{}')), ')'),
  ),
  'read numbers': joined(
    'tonumber("',
    joined(
      one('', '', ' ', '-', '+', '0x'),
      one('1', '0', 'f'),
      some(one('0', '1', '10101010', 'ffffffff', 'Z'), 4),
      one('', ' '),
    ),
    '"',
    one('', ', 2', ', 10', ', 16', ', 16', ', 36', ', 37'),
    ')',
  ),
  'take positions in strings': fc.oneof(
    joined('string.', one('sub', 'byte'), '(', text, ', ', number, ', ', fc.oneof(number, one('nil')), ')'),
    joined('string.', one('find', 'match'), '(', text, ', ', one('"a"', '"()"', '"%w+"'), ', ', number, ')'),
  ),
  // Redis overflows if two bounds are far apart.
  'draw numbers after a seed': joined(
    'math.randomseed(',
    number,
    '), math.random(',
    fc.oneof(whole, some(small, 3, ',')),
    ')',
  ),
  'pass whole numbers to commands': joined('redis.call("echo", ', fc.oneof(whole, one('1/0', '-1/0', '-2.75')), ')'),
  'encode JSON': joined('cjson.encode(', value, ')'),
  'decode JSON': joined('cjson.decode(', fc.oneof(quoted(json), quoted(flawedJson), quoted(flawedJson)), ')'),
  'locate a misplaced string in JSON': joined('cjson.decode(', quoted(joined('[1 ', jsonString, ']')), ')'),
  'check arguments': fc.oneof(
    joined(one('cjson.decode', 'redis.sha1hex', 'tonumber'), '(', some(one('false', 'nil', '12', '"[]"'), 2, ','), ')'),
    joined('#cjson.encode(cjson.decode(', nested, '))'),
  ),
};

/**
 * Shows all results, with all digits and the members of tables in order. Errors of cjson.encode lack the place in the
 * script.
 */
const scriptOf = (expression: string) => `
  local function show(value)
    if type(value) == 'number' then return value ~= value and 'nan' or ('%.17g'):format(value) end
    if type(value) == 'string' then return '"' .. value:gsub('^user_script:%d+: Cannot', 'Cannot') .. '"' end
    if type(value) ~= 'table' then return value == cjson.null and 'null' or tostring(value) end
    local members = {}
    for name, member in pairs(value) do members[#members + 1] = show(name) .. '=' .. show(member) end
    table.sort(members)
    return '{' .. table.concat(members, ',') .. '}'
  end
  return show({ pcall(function() return { ${expression} } end) })`;

describe(`random scripts, TEST_SEED=${seed}`, function () {
  this.timeout(2_000 * numRuns);
  let redis: Redis;
  let rig: RedisRig;
  let clients: RedisClient[] = [];

  before(async function () {
    const programs = await findRedis();
    redis = await orSkip(this, programs ? Redis.start(programs) : Promise.reject(new Unavailable('there is no Redis')));
    rig = await RedisRig.start();
    clients = [await RedisClient.open(redis.port), await rig.client()];
  });

  after(async () => {
    clients[0]?.socket.destroy();
    await rig?.stop();
    await redis?.stop();
  });

  for (const [title, expressions] of Object.entries(kinds)) {
    it(`${title} as Redis does`, async () => {
      const property = fc.asyncProperty(
        fc.array(expressions, { minLength: 1, size: 'max', maxLength: 40 }),
        async (all) => {
          const run = (client: RedisClient): Promise<string> => {
            for (const expression of all) client.send('EVAL', scriptOf(expression), 0);
            return client.ask('PING');
          };
          const [expected, actual] = await Promise.all(clients.map(run));
          expect(expected).not.to.include('Error compiling');
          expect(actual, JSON.stringify({ actual, expected })).to.equal(expected);
        },
      );
      await fc.assert(property, { seed, numRuns: Math.ceil(numRuns / 8), includeErrorInReport: true });
    });
  }
});
