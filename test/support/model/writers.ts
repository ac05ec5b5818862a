import type { Row } from './key-kinds.ts';
import type { Value } from './value-kinds.ts';
import { shownKey, type World } from './world.ts';

export interface Write {
  readonly row: Row;
  /** undefined deletes the row. */
  readonly value: Value | undefined;
  readonly ttlMs?: number | undefined;
}

/** One way to set or delete a row without a condition. Each writer is used alone, and in races with the others. */
export interface Writer {
  readonly name: string;
  /** Whether it writes to Kafka by itself, so that the partition's owner cannot order its writes. */
  readonly bypassesNodes?: boolean;
  appliesTo?(world: World, verb: string): boolean;
  /** Resolves when the write is acknowledged, with the key as it was sent. */
  send(world: World, write: Write): Promise<string>;
}

/** The body of a `PUT`. */
export function bodyOf({ values }: World, value: Value): object {
  return values.isReadOnly ? values.encode(value) : value;
}

/** The members of a write in `/rpc/batch`. */
export function batchWrite({ values }: World, key: string, { value, ttlMs }: Write): object {
  if (value === undefined) return { key, delete: true };
  return {
    key,
    value,
    ttlMs,
    ...(values.isReadOnly && { value: values.encode(value).toString('base64'), encoding: 'base64' }),
  };
}

/**
 * Sends a batch, and throws unless each write has succeeded. Returns false if the keys of an atomic one are in several
 * partitions.
 */
export async function sendBatch(world: World, body: object, atomic: boolean): Promise<boolean> {
  const { status, text } = await world.anyNode().http('POST', '/rpc/batch', { query: { atomic }, body });
  if (atomic && world.scenario.partitions > 1 && text.includes('"partitions_differ"')) return false;
  if (status !== 200 || text.includes('"code"')) throw new Error(`${JSON.stringify(body)} got ${status}: ${text}`);
  return true;
}

/** Returns the key with the name of its table, if the nodes take that. */
export function prefixed({ redisPrefix }: World, key: Buffer): Buffer {
  return Buffer.concat([Buffer.from(redisPrefix), key]);
}

export function redisCommand(world: World, bytes: Buffer, { value, ttlMs }: Write): [string, ...(string | Buffer)[]] {
  // Only some writes have the prefix, so that pipelines name a row in both ways.
  const key = (value?.n ?? 0) % 2 === 0 ? prefixed(world, bytes) : bytes;
  if (value === undefined) return ['del', key];
  return ['set', key, world.values.encode(value), ...(ttlMs === undefined ? [] : ['PX', String(ttlMs)])];
}

function byText(name: string, send: (world: World, text: string, write: Write) => Promise<unknown>): Writer {
  return {
    name,
    async send(world, write) {
      const text = world.random.pick(write.row.texts);
      await send(world, text, write);
      return text;
    },
  };
}

function byBytes(name: string, send: (world: World, key: Buffer, write: Write) => Promise<unknown>): Writer {
  return {
    name,
    async send(world, write) {
      const key = world.random.pick(write.row.spellings);
      await send(world, key, write);
      return shownKey(key);
    },
  };
}

export const writers: readonly Writer[] = [
  byText('HTTP', (world, key, { value, ttlMs }) =>
    world
      .anyNode()
      .ok(value ? 'PUT' : 'DELETE', '/rpc', { query: { key, ttlMs }, ...(value && { body: bodyOf(world, value) }) }),
  ),
  byText('batch', (world, key, write) => sendBatch(world, { writes: [batchWrite(world, key, write)] }, false)),
  byBytes('batch in base64', (world, key, write) =>
    sendBatch(world, { keyEncoding: 'base64', writes: [batchWrite(world, key.toString('base64'), write)] }, false),
  ),
  byBytes('Avro', async (world, key, { value, ttlMs }) => {
    const client = await world.anyNode().avro();
    await (value ? client.put(key, world.values.encode(value), ttlMs ? { ttlMs } : {}) : client.delete(key));
  }),
  byBytes('Redis', (world, key, write) => {
    const [name, ...args] = redisCommand(world, key, write);
    return world.anyNode().redis.call(name, ...args);
  }),
  {
    ...byText('library', ({ library, keys }, text, { value, ttlMs }) => {
      const key = keys.library!.keyOf(text);
      return value ? library!.put(key, value, ttlMs ? { ttlMs } : {}) : library!.delete(key);
    }),
    bypassesNodes: true,
    appliesTo: ({ library, values }, verb) => library !== undefined && !(values.isReadOnly && verb === 'put'),
  },
];
