import { ClientProtocol, md5 } from '../../test/support/avro/avro-bytes.ts';
import { AvroSocket } from '../../test/support/avro/avro-socket.ts';
import { watchPosition } from './http-inputs.ts';
import {
  filters,
  type Input,
  type Setup,
  shapes,
  storeMany,
  swellingValue,
  times,
  valueBytes,
  writeOf,
} from './input.ts';

/** A little less than the largest message. */
const messageBytes = 16_700_000;

function call(
  name: string,
  setup: Setup,
  parameters: (key: string) => object,
  prepare?: Input['prepare'],
  count = 1,
): Input {
  const [message] = name.split(/[ ,]/);
  return { name, setup, prepare, send: (clients, key) => clients.avro(message!, parameters(key), count) };
}

const longKeys = (key: string, count: number): Buffer[] =>
  times(count, (i) => Buffer.from(`["${key}${i}",${shapes.numbers(65_000)}]`));
const small = storeMany(5_000, (n) => `{"n":${n}}`);
const swelling = storeMany(100, () => swellingValue);
const all = (key: string): object => ({ prefix: Buffer.from(key), limit: 10_000 });

export const avroInputs: readonly Input[] = [
  {
    name: 'handshake with the largest protocol',
    setup: 'plain',
    send: async ({ ports }) => {
      const fields = times(9, (i) => ({ name: `f${i}`, type: 'long' }));
      const types = times(90, (i) => ({ type: 'record', name: `T${i}`, fields }));
      const protocol = new ClientProtocol({ protocol: 'Database', namespace: 'bitacora.rpc', types, messages: {} });
      const socket = await AvroSocket.open({ port: ports.avro });
      socket.ask(0, protocol.opening({ withText: true, knowing: md5('') }), Buffer.from([0, 0]));
      await socket.answer().finally(() => socket.destroy());
    },
  },
  call('multiPut of 5,000 values in 16 MiB', 'plain', (key) => ({
    writes: times(5_000, (i) => writeOf(key + i, Buffer.alloc(3_300))),
  })),
  call('multiPut of 5,000 conditional writes', 'plain', (key) => ({
    writes: times(5_000, (i) => ({
      ...writeOf(key + i, 'v'),
      onlyIf: { exists: false, partition: 0, offset: -1, topic: null },
    })),
  })),
  call('multiPut of 5,000 empty keys', 'plain', () => ({ writes: times(5_000, () => writeOf('', 'v')) })),
  call('multiPut of 4 large values', 'indexes', (key) => ({
    writes: times(4, (i) => writeOf(key + i, shapes.objects(valueBytes))),
  })),
  call('multiPut of 32 long keys', 'JSON keys', (key) => ({
    writes: longKeys(key, 32).map((each) => writeOf(each, 'v')),
  })),
  call('multiPut, atomic, of 14 long keys', 'JSON keys', (key) => ({
    writes: longKeys(key, 14).map((each) => writeOf(each, 'v')),
    atomic: true,
  })),
  call('multiPut, atomic, of 1,000 values', 'plain', (key) => ({
    writes: times(1_000, (i) => writeOf(key + i, Buffer.alloc(850))),
    atomic: true,
  })),
  call(
    'multiGet of 5,000 values in 16 MiB',
    'plain',
    (key) => ({ keys: times(5_000, (i) => Buffer.from(key + i)) }),
    storeMany(5_000, () => Buffer.alloc(3_300)),
  ),
  call('multiGet of 5,000 missing keys in 16 MiB', 'plain', (key) => ({
    keys: times(5_000, (i) => Buffer.from((key + i).padEnd(3_300))),
  })),
  call('multiGet of 5,000 keys with 4,096 positions', 'plain', (key) => ({
    keys: times(5_000, (i) => Buffer.from(key + i)),
    consistency: 'SESSION',
    positions: times(4_096, (partition) => ({ partition, position: 0, topic: null })),
  })),
  call('multiGet of 99,000 keys', 'plain', () => ({ keys: times(99_000, () => Buffer.from('k')) })),
  call(
    'get of a large value, 64 at once',
    'plain',
    (key) => ({ key: Buffer.from(`${key}0`) }),
    storeMany(1, () => Buffer.alloc(valueBytes)),
    64,
  ),
  call('scan, 500 at once', 'plain', all, small, 500),
  call('scan with a prefix of 16 MiB', 'plain', () => ({ prefix: Buffer.alloc(messageBytes) })),
  call('query of 5,000 values', 'json', (key) => ({ ...all(key), sort: ['-n'] }), small),
  call('count, 128 at once', 'json', (key) => ({ prefix: Buffer.from(key), where: '{"n":-1}' }), small, 128),
  call('query with a filter of 16 MiB', 'json', () => ({ where: shapes.numbers(messageBytes) })),
  call('query with a field of 16 MiB', 'json', () => ({ fields: ['.'.repeat(messageBytes)] })),
  call('query with an after of 16 MiB', 'json', () => ({
    after: Buffer.from(`[${'0,'.repeat(6_000_000)}0]`).toString('base64url'),
  })),
  call('query of values that swell', 'registry', all, swelling),
  call('watch of 5,000 values', 'plain', (key) => ({ ...all(key), initial: true }), small),
  call(
    'watchMatches with 12,000 constants',
    'json',
    (key) => ({ ...all(key), initial: true, where: filters['12,000 constants'] }),
    small,
  ),
  call(
    'watchMatches of values that swell',
    'registry',
    (key) => ({ ...all(key), initial: true, where: '{"b":1}', waitMs: 0 }),
    swelling,
  ),
  {
    name: 'watch from a position that is ahead in 100,000 partitions',
    setup: 'plain',
    send: async (clients) => {
      const [topic, time] = await watchPosition(clients);
      return clients.avro('watch', { position: [topic, time, times(100_000, () => 1).join('.')].join('~') });
    },
  },
];
