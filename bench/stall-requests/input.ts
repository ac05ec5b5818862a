import { long } from '../../test/support/avro/avro-bytes.ts';
import { registered } from '../../test/support/fakes/scripted-registry.ts';
import type { Clients } from './clients.ts';

/** The settings of the nodes. Each node gets the inputs that name it. */
export const setups = {
  plain: {},
  json: { VALUE_FORMAT: 'json' },
  indexes: { VALUE_FORMAT: 'json', INDEXES: ['a', 'a.b', 'a+z', ...times(13, (i) => `f${i}`)].join() },
  'JSON keys': { KEY_FORMAT: 'json' },
  registry: { VALUE_FORMAT: 'registry', KEY_FORMAT: 'string' },
  shard: { SHARD: '0/1' },
  connect: { VALUE_FORMAT: 'connect' },
} as const satisfies Record<string, Record<string, string>>;

export type Setup = keyof typeof setups;

/** One request at or near a limit. `key` is a prefix that no other input uses. */
export interface Input {
  readonly name: string;
  readonly setup: Setup;
  /** Stores what the request needs. It is not measured. */
  readonly prepare?: Input['send'] | undefined;
  send(clients: Clients, key: string): Promise<unknown>;
}

export const keyBytesMax = 65_536;
/** A little less than VALUE_BYTES_MAX, so that a patch or a batch around the value fits too. */
export const valueBytes = 1_048_000;

export function times<T>(count: number, make: (i: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => make(i));
}

/** An object whose field `a` has the item as often as fits. */
function arrayOf(item: string, bytes: number): string {
  return `{"a":[${`${item},`.repeat(Math.floor((bytes - 9) / (item.length + 1)) - 1)}${item}]}`;
}

/** JSON of at most so many bytes, in the shapes that take most work. */
export const shapes = {
  numbers: (bytes) => arrayOf('0', bytes),
  exponents: (bytes) => arrayOf('1e1', bytes),
  objects: (bytes) => arrayOf('{"b":1}', bytes),
  members: (bytes) => `{${times(Math.floor((bytes - 2) / 9), (i) => `"${(i + 36 ** 3).toString(36)}":0`)}}`,
  deep: (bytes) => arrayOf('['.repeat(97) + ']'.repeat(97), bytes),
  escapes: (bytes) => `{"a":"${'\\n\\"'.repeat(Math.floor((bytes - 8) / 4))}"}`,
} satisfies Record<string, (bytes: number) => string>;

export type Shape = keyof typeof shapes;

/** Filters with the most conditions or constants. None of them matches a shape. */
export const filters = {
  '200 conditions': JSON.stringify({ $or: times(199, (i) => ({ [`a.f${i}`]: 7 })) }),
  '12,000 constants': JSON.stringify({ $or: times(12, (i) => ({ n: { $in: times(1_000, (j) => i * 1_000 + j) } })) }),
};

const item = { type: 'record', name: 'Item', fields: [{ name: 'b', type: 'int' }] };
const flag = { type: 'record', name: 'Flag', fields: [{ name: 'f'.repeat(200), type: 'boolean' }] };
const schema = {
  type: 'record',
  name: 'Value',
  fields: [
    { name: 'a', type: { type: 'array', items: item }, default: [] },
    { name: 'flags', type: { type: 'array', items: flag }, default: [] },
  ],
};
const proto = 'syntax = "proto3"; message Value { repeated Item a = 1; } message Item { int32 b = 1; }';

/** What the registry of the setup `registry` returns for a topic. */
export function schemasOf(topic: string): Record<string, object> {
  return {
    'schemas/ids/1': registered(schema),
    'schemas/ids/2': registered(proto, { schemaType: 'PROTOBUF' }),
    [`subjects/${topic}-value/versions/latest`]: registered(schema, { id: 1 }),
  };
}

/** 2,000 flags take 2 kB in Avro, and 420 kB in JSON. */
export const swellingValue = Buffer.concat([Buffer.from([0, 0, 0, 0, 1, 0]), long(2_000), Buffer.alloc(2_001)]);

/** A message with as many empty items as fit. */
export const protobufValue = Buffer.concat([
  Buffer.from([0, 0, 0, 0, 2, 0]),
  Buffer.alloc(valueBytes, Buffer.from([0x0a, 0])),
]);

export function writeOf(key: string | Buffer, value: string | Buffer | null): object {
  return { key: Buffer.from(key), value: value === null ? null : Buffer.from(value), ttlMs: null, contentType: null };
}

/** Stores up to 5,000 values under the prefix and their numbers. */
export function storeMany(count: number, value: (i: number) => string | Buffer): Input['send'] {
  return (clients, key) => clients.avro('multiPut', { writes: times(count, (i) => writeOf(key + i, value(i))) });
}
