import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import type { Clients } from './clients.ts';
import {
  filters,
  type Input,
  keyBytesMax,
  protobufValue,
  type Setup,
  type Shape,
  shapes,
  storeMany,
  swellingValue,
  times,
  valueBytes,
} from './input.ts';

const asJson = { 'Content-Type': 'application/json' };
const asPatch = { 'Content-Type': 'application/merge-patch+json' };
const allShapes = Object.keys(shapes) as Shape[];
const large = (shape: Shape): string => shapes[shape](valueBytes);
const stored =
  (value: () => string | Buffer): Input['prepare'] =>
  (clients, key) =>
    clients.store(key, value());
const everyByte = (text: string): string => Buffer.from(text).toString('hex').replace(/../g, '%$&');

function batch(clients: Clients, body: object, query = ''): Promise<string> {
  return clients.http('POST', `/rpc/batch${query}`, JSON.stringify(body), asJson);
}

function query(clients: Clients, prefix: string, members: string): Promise<string> {
  return clients.http('POST', '/rpc/query', `{"prefix":"${prefix}",${members}}`);
}

function fromPeer(clients: Clients, path: string, fields: object): Promise<string> {
  const body = JSON.stringify(fields);
  return clients.http('POST', `${path}?sha256=${createHash('sha256').update(body).digest('hex')}`, body);
}

/** Nodes name a topic with its cluster. The refusal of another name tells that. */
async function topicOf(clients: Clients): Promise<string> {
  const call = { topic: 'other', partition: 0, timeoutMs: 1_000, groups: [] };
  const refusal = await fromPeer(clients, '/rpc/cluster', call).catch(({ cause }: Error) => String(cause));
  return /serves (\S+), not/.exec(refusal)![1]!;
}

/** The id of the first event of a watch, in its parts. */
export async function watchPosition(clients: Clients): Promise<string[]> {
  const events = await clients.exchange(
    clients.ports.http,
    'GET /rpc/watch?key=none HTTP/1.1\r\nHost: localhost\r\n\r\n',
    '}\n',
  );
  return /"id":"(.+?)"/.exec(events)![1]!.split('~');
}

function raw(name: string, text: () => string, end = 'HTTP/1.1 '): Input {
  return { name, setup: 'plain', send: (clients) => clients.exchange(clients.ports.http, text(), end) };
}

const heads: Input[] = [
  {
    name: 'a header of 8 KiB of spaces',
    setup: 'plain',
    send: async ({ ports }) => {
      const socket = connect({ host: '127.0.0.1', port: ports.http }).on('error', () => {});
      // The first request of a connection is never a plain read.
      for (const value of ['a', `${' '.repeat(8_000)}\xe9`]) {
        socket.write(`GET /rpc?key=k HTTP/1.1\r\nHost: localhost\r\nX-A:${value}\r\n\r\n`, 'latin1');
        await once(socket, 'data');
      }
      socket.destroy();
    },
  },
  raw(
    '1,000 headers',
    () => `GET /rpc?key=k HTTP/1.1\r\nHost: localhost\r\n${`X-A: ${'a'.repeat(200)}\r\n`.repeat(999)}\r\n`,
  ),
  raw(
    'a target of 208 KiB',
    () => `GET /rpc?key=${'%6b'.repeat(keyBytesMax)}${'&'.repeat(16_000)} HTTP/1.1\r\nHost: localhost\r\n\r\n`,
  ),
  raw(
    'a value in chunks of one byte',
    () =>
      `PUT /rpc?key=k HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n${'1\r\nv\r\n'.repeat(valueBytes)}0\r\n\r\n`,
  ),
  raw(
    '5,000 pipelined requests',
    () =>
      `${'GET /rpc?key=none HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(5_000)}GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n`,
    'HTTP/1.1 200',
  ),
  {
    name: 'a session with 4,096 positions',
    setup: 'plain',
    send: (clients) =>
      clients.http('POST', '/rpc/batch?consistency=session', JSON.stringify({ keys: times(1_000, String) }), {
        'Bitacora-Position': times(4_096, (i) => `${i}:0`).join(),
      }),
  },
];

function put(setup: Setup, shape: Shape, bytes = valueBytes): Input {
  return {
    name: `put of ${shape}`,
    setup,
    send: (clients, key) => clients.http('PUT', `/rpc?key=${key}`, shapes[shape](bytes), asJson),
  };
}

function get(setup: Setup, what: string, value: () => string | Buffer): Input {
  return {
    name: `get of ${what}`,
    setup,
    prepare: stored(value),
    send: (clients, key) => clients.http('GET', `/rpc?key=${key}`),
  };
}

function patch(setup: Setup, what: string, value: () => string, change: () => string): Input {
  return {
    name: `patch of ${what}`,
    setup,
    prepare: stored(value),
    send: (clients, key) => clients.http('PATCH', `/rpc?key=${key}`, change(), asPatch),
  };
}

const nested = (inner: string): string => `${'{"a":'.repeat(97)}${inner}${'}'.repeat(97)}`;
const envelope = (): string => {
  const items = { type: 'struct', fields: [{ field: 'b', type: 'int32' }] };
  const schema = { type: 'struct', fields: [{ field: 'a', type: 'array', items }] };
  return `{"schema":${JSON.stringify(schema)},"payload":${shapes.objects(valueBytes - 200)}}`;
};

const values: Input[] = [
  put('plain', 'escapes'),
  get('plain', 'control characters', () => Buffer.alloc(valueBytes, 1)),
  ...allShapes.map((shape) => put('json', shape)),
  ...(['members', 'deep'] as const).map((shape) => get('json', shape, () => large(shape))),
  ...(['numbers', 'objects', 'members', 'deep'] as const).map((shape) => put('indexes', shape)),
  // An Avro value has at most 100,000 parts.
  put('registry', 'objects', 390_000),
  get('registry', 'Protobuf', () => protobufValue),
  get('connect', 'an envelope', envelope),
  put('connect', 'objects'),
  patch(
    'json',
    'members',
    () => large('members'),
    () => large('members'),
  ),
  patch(
    'json',
    'nested objects',
    () => nested(shapes.numbers(valueBytes - 600)),
    () => nested(shapes.numbers(valueBytes - 600)),
  ),
  patch('connect', 'an envelope', envelope, () => '{"a":[]}'),
  {
    name: 'put with a key of 64 KiB',
    setup: 'JSON keys',
    send: (clients) => clients.http('PUT', `/rpc?key=${everyByte(shapes.numbers(keyBytesMax))}`, 'v'),
  },
];

/** Keys in JSON that together fill a batch. */
const jsonKeys = (key: string, count: number): string[] =>
  times(count, (i) => `["${key}${i}",${shapes.numbers(Math.floor(880_000 / count))}]`);

const batches: Input[] = [
  ...(['', '?atomic=true'] as const).flatMap((atomic): Input[] => {
    const name = atomic === '' ? 'batch' : 'atomic batch';
    const send = (value: string) => (clients: Clients, key: string) =>
      batch(clients, { writes: times(1_000, (i) => ({ key: key + i, value })) }, atomic);
    return [
      { name: `${name} of 1,000 writes`, setup: 'plain', send: send('\n'.repeat(400)) },
      { name: `${name} of 1,000 writes`, setup: 'indexes', send: send(shapes.objects(700)) },
      { name: `${name} of 1,000 writes`, setup: 'registry', send: send(shapes.objects(700)) },
      {
        name: `${name} of 1,000 long keys`,
        setup: 'JSON keys',
        // New keys are spelled like the newest one, which must not be that of another input.
        prepare: (clients, key) => clients.store(`%22${key}%22`, 'v'),
        send: (clients, key) =>
          batch(clients, { writes: jsonKeys(key, 1_000).map((each) => ({ key: each, value: 'v' })) }, atomic),
      },
    ];
  }),
  {
    name: 'batch of 20 short keys after a key of 64 KiB',
    setup: 'JSON keys',
    prepare: (clients) => clients.store(everyByte(shapes.numbers(keyBytesMax - 2)), 'v'),
    send: (clients, key) => batch(clients, { writes: times(20, (i) => ({ key: `"${key}${i}"`, value: 'v' })) }),
  },
  {
    name: 'batch with one value of escapes',
    setup: 'json',
    send: (clients, key) =>
      clients.http('POST', '/rpc/batch', `{"writes":[{"key":"${key}","value":${large('escapes')}}]}`),
  },
  {
    name: 'batch that reads 14 long keys',
    setup: 'JSON keys',
    send: (clients, key) => batch(clients, { keys: jsonKeys(key, 14) }),
  },
  {
    name: 'forwarded writes, 2,000',
    setup: 'plain',
    send: async (clients, key) => {
      const groups = times(2_000, (i) => [{ key: btoa(key + i), value: btoa('v'.repeat(1_400)) }]);
      return fromPeer(clients, '/rpc/cluster', {
        topic: await topicOf(clients),
        partition: 0,
        timeoutMs: 10_000,
        groups,
      });
    },
  },
  {
    name: 'keys for a peer, 99,000',
    setup: 'shard',
    send: async (clients, key) => {
      const keys = times(99_000, (i) => btoa(key + i));
      const question = { topic: await topicOf(clients), partitions: [0], level: 'local', keys, withValues: true };
      return fromPeer(clients, '/rpc/cluster/keys', question);
    },
  },
];

/** Every way to read many values at once. */
function pages(setup: Setup, what: string, count: number, value: () => string | Buffer): Input[] {
  const sends: Record<string, Input['send']> = {
    batch: (clients, key) => batch(clients, { keys: times(Math.min(count, 1_000), (i) => key + i) }),
    scan: (clients, key) => clients.http('GET', `/rpc/scan?prefix=${key}&limit=10000`),
    query: (clients, key) => query(clients, key, '"limit":10000'),
    watch: async (clients, key) => (await clients.watch(`prefix=${key}&initial=true`))('"synced"'),
    'live query': async (clients, key) => (await clients.watch(`prefix=${key}&initial=true&where=%7B%7D`))('"synced"'),
  };
  const prepare = storeMany(count, value);
  return Object.entries(sends).map(([name, send]) => ({ name: `${name} of ${what}`, setup, prepare, send }));
}

const queries: Input[] = [
  ...Object.entries({
    '200 conditions': `"where":${filters['200 conditions']}`,
    '8 sort fields': `"sort":${JSON.stringify(times(8, (i) => `a.${'bcdefghi'[i]}`))}`,
    '200 fields': `"fields":${JSON.stringify(times(200, (i) => `a.f${i}`))}`,
  }).map(
    ([what, members]): Input => ({
      name: `query with ${what} on a large value`,
      setup: 'json',
      prepare: stored(() => large('objects')),
      send: (clients, key) => query(clients, key, members),
    }),
  ),
  {
    name: 'query with 12,000 constants',
    setup: 'json',
    prepare: storeMany(5_000, (n) => `{"n":${n}}`),
    send: (clients, key) => query(clients, key, `"limit":10000,"sort":["-n"],"where":${filters['12,000 constants']}`),
  },
  {
    name: 'query with 1,000 constants on two fields',
    setup: 'indexes',
    prepare: storeMany(1_000, (n) => `{"a":${n},"z":${n}}`),
    send: (clients, key) => {
      const list = { $in: times(1_000, Number) };
      return query(clients, key, `"where":${JSON.stringify({ a: list, z: list })}`);
    },
  },
  {
    name: 'scan of 500 long keys',
    setup: 'JSON keys',
    prepare: (clients, key) =>
      batch(clients, { writes: jsonKeys(key, 500).map((each) => ({ key: each, value: 'v' })) }),
    send: (clients) => clients.http('GET', '/rpc/scan?order=key&limit=10000'),
  },
];

const watches: Input[] = [
  {
    name: 'watch from a position with 100,000 partitions',
    setup: 'plain',
    prepare: storeMany(500, () => 'v'),
    send: async (clients, key) => {
      const id = [...(await watchPosition(clients)), '', times(100_000, () => 0).join('.')].join('~');
      return (await clients.watch(`prefix=${key}`, { 'Last-Event-ID': id }))('"synced"');
    },
  },
  {
    name: 'put of a large value under a live query with 200 conditions',
    setup: 'json',
    send: async (clients, key) => {
      const until = await clients.watch(`prefix=${key}&where=${encodeURIComponent(filters['200 conditions'])}`);
      await clients.store(key, large('objects'));
      await clients.store(key, '{"a":{"f0":7}}');
      return until('"put"');
    },
  },
  {
    name: '5,000 writes beside a live query with 12,000 constants',
    setup: 'json',
    send: async (clients, key) => {
      const until = await clients.watch(`prefix=${key}own&where=${encodeURIComponent(filters['12,000 constants'])}`);
      await storeMany(5_000, (n) => `{"n":${n}}`)(clients, key);
      await clients.store(`${key}own`, '{"n":1}');
      return until('"put"');
    },
  },
];

export const httpInputs: readonly Input[] = [
  ...heads,
  ...values,
  ...batches,
  ...pages('plain', 'values with escapes', 4, () => large('escapes')),
  ...pages('json', 'deep values', 4, () => large('deep')),
  ...pages('registry', 'values that swell', 100, () => swellingValue),
  ...queries,
  ...watches,
];
