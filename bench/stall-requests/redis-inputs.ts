import type { Command } from './clients.ts';
import { type Input, type Setup, shapes, storeMany, times, valueBytes } from './input.ts';

type Commands = (key: string) => readonly Command[];

function commands(name: string, sent: Commands, before?: Commands, setup: Setup = 'plain'): Input {
  return {
    name,
    setup,
    prepare: before && ((clients, key) => clients.redis(before(key))),
    send: (clients, key) => clients.redis(sent(key)),
  };
}

function script(name: string, lua: string): Input {
  return commands(`script ${name}`, (key) => [['EVAL', lua, '1', key]]);
}

const keys = (key: string, count: number): string[] => times(count, (i) => key + i);
const pairs = (names: readonly string[], value: string): string[] => names.flatMap((name) => [name, value]);
const transaction = (all: readonly Command[]): Command[] => [['MULTI'], ...all, ['EXEC']];
const hash: Commands = (key) => times(4, (i) => ['HSET', key, ...pairs(keys(`f${i}-`, 4_999), 'v'.repeat(30))]);
const largeValue: Commands = (key) => [['SET', key, 'v'.repeat(valueBytes - 20_000)]];

export const redisInputs: readonly Input[] = [
  commands('MSET of 4,999 keys in 16 MiB', (key) => [['MSET', ...pairs(keys(key, 4_999), 'v'.repeat(3_300))]]),
  commands(
    'MSET of 32 long keys',
    (key) => [
      [
        'MSET',
        ...pairs(
          times(32, (i) => `["${key}${i}",${shapes.numbers(65_000)}]`),
          'v',
        ),
      ],
    ],
    undefined,
    'JSON keys',
  ),
  commands('MGET of 16 MiB', (key) => [['MGET', ...times(15, () => key)]], largeValue),
  commands('DEL of 9,999 keys', (key) => [['DEL', ...keys(key, 9_999)]]),
  commands('300 pipelined INCR', (key) => times(300, () => ['INCR', key])),
  commands(
    'HSET of 4,999 fields into a large hash',
    (key) => [['HSET', key, ...pairs(keys('n', 4_999), '\x01')]],
    hash,
  ),
  commands('HGETALL of a large hash', (key) => [['HGETALL', key]], hash),
  commands(
    'HGETALL of JSON with many members',
    (key) => [['HGETALL', key]],
    (key) => [['SET', key, shapes.members(valueBytes)]],
  ),
  commands('HRANDFIELD of 10,000 fields', (key) => [['HRANDFIELD', key, '-10000', 'WITHVALUES']], hash),
  commands('HSCAN with a glob', (key) => [['HSCAN', key, '0', 'MATCH', `*[${'a-b'.repeat(340)}]`]], hash),
  {
    name: 'KEYS with a glob on long keys',
    setup: 'plain',
    prepare: (clients, key) => storeMany(4, () => 'v')(clients, key + 'a'.repeat(60_000)),
    send: (clients, key) => clients.redis([['KEYS', `${key}*${'a'.repeat(1_000)}b`]]),
  },
  commands('transaction of 9,998 HSET', (key) => transaction(times(9_998, (i) => ['HSET', key, `f${i}`, 'v']))),
  commands(
    'transaction of 9,998 APPEND to a large value',
    (key) => transaction(times(9_998, () => ['APPEND', key, 'v'])),
    largeValue,
  ),
  commands('transaction of 1,000 hashes', (key) =>
    transaction(keys(key, 1_000).map((each) => ['HSET', each, 'f', 'v'.repeat(500)])),
  ),
  script('that never ends', 'while true do end'),
  script('that decodes 8 MB of JSON', `return #cjson.decode('[' .. string.rep('[],', 2700000) .. '[]]')`),
  script('of 1 MiB', `local a = 0 ${'a = a + 1 '.repeat(100_000)}`),
  script('that returns 500,000 items', 'local t = {} for i = 1, 500000 do t[i] = i end return t'),
  commands('8 pipelined scripts', () => times(8, () => ['EVAL', 'for i = 1, 3000000 do end', '0'])),
];
