import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { built } from './built.ts';
import { type LoadResult, percentilesOf } from './closed-loop.ts';
import { taskOf, tell } from './contender.ts';
import { connectEtcd, putAllToEtcd, watchEtcd } from './peers/etcd.ts';
import { NatsConnection } from './peers/nats.ts';

/** Many who watch the same keys, and one who writes them, in a process of their own. */
export interface WatchLoadTask {
  readonly via: 'http' | 'client' | 'etcd' | 'nats';
  readonly port: number;
  /** Of a node, where it takes writes. */
  readonly avroPort?: number;
  readonly watchers: number;
}

export interface WatchLoadRequest {
  /** Written at once, to measure the speed. */
  readonly burst: number;
  /** Written one by one, to measure the delay. */
  readonly singles: number;
}

/** `perSecond`: events, of all watchers together. The delay is that from the response to a write to its event. */
export type WatchLoadResult = LoadResult;

/** Each returns how to write these keys. */
type Watching = (
  watchers: number,
  onEvents: (events: number) => void,
) => Promise<(keys: readonly string[]) => Promise<unknown>>;

const longestUs = 10_000_000;
const value = Buffer.alloc(100, 'v');
const lineFeed = 10;
const putStart = '{"event":"p';
/** Connections that are opened at once. */
const opensAtOnce = 100;
/** etcd's default limit of a transaction is 128. */
const etcdPutsAtOnce = 100;

const { via, port, avroPort, watchers } = taskOf<WatchLoadTask>();
/** Two of these processes may watch the same node. */
const prefix = `watched-${via}`;

/** A node's own client, for writes. */
async function database() {
  const { connect: connectClient } = await built<typeof import('../src/client/client.ts')>('client/client.js');
  const db = await connectClient({ nodes: [`127.0.0.1:${avroPort}`] });
  const write = async (keys: readonly string[]): Promise<void> => {
    const [first] = keys;
    if (keys.length === 1) {
      await db.put(first!, value);
    } else {
      for (const { status } of await db.putMany(keys.map((key) => ({ key, value })))) {
        if (status === 'rejected') throw new Error('a write failed');
      }
    }
  };
  return { db, write };
}

/** A connection for each watcher, as web pages have it. Each line is an event; the first one is `synced`. */
const http: Watching = async (count, onEvents) => {
  let open = 0;
  const watch = async (): Promise<Socket> => {
    const socket = connect({ host: '127.0.0.1', port, noDelay: true });
    await once(socket, 'connect');
    // To a client of HTTP/1.0 the lines come without chunks around them.
    socket.write(`GET /rpc/watch?prefix=${prefix}. HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n`);
    let head = '';
    while (!head.includes('"synced"')) head += String((await once(socket, 'data'))[0]);
    if (!head.endsWith('\n')) throw new Error(`an event was cut off: ${head}`);
    let rest: Buffer = Buffer.alloc(0);
    socket.on('data', (chunk: Buffer) => {
      const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      let at = 0;
      let events = 0;
      for (let end = bytes.indexOf(lineFeed); end >= 0; end = bytes.indexOf(lineFeed, at)) {
        // After a while without events a node sends a bookmark.
        if (bytes[at + putStart.length - 1] === putStart.charCodeAt(putStart.length - 1)) events += 1;
        at = end + 1;
      }
      rest = bytes.subarray(at);
      if (events > 0) onEvents(events);
    });
    socket.once('close', () => {
      throw new Error('the node has ended a watch');
    });
    return socket;
  };
  const openAll = async (): Promise<void> => {
    while (open < count) {
      open += 1;
      await watch();
    }
  };
  await Promise.all(Array.from({ length: opensAtOnce }, openAll));
  return (await database()).write;
};

/** As programs watch with the TypeScript client. */
const client: Watching = async (count, onEvents) => {
  const { db, write } = await database();
  const begun = Array.from({ length: count }, async () => {
    const watch = db.watch({ prefix: `${prefix}.`, initial: false });
    await watch.next();
    void (async () => {
      for await (const change of watch) if (change.type === 'put') onEvents(1);
    })();
  });
  await Promise.all(begun);
  return write;
};

const etcd: Watching = async (count, onEvents) => {
  const session = await connectEtcd(port);
  const writer = await connectEtcd(port);
  await watchEtcd(session, `${prefix}.`, count, onEvents);
  return async (keys) => {
    const batches = Array.from({ length: Math.ceil(keys.length / etcdPutsAtOnce) }, (_, i) =>
      keys.slice(i * etcdPutsAtOnce, (i + 1) * etcdPutsAtOnce),
    );
    await Promise.all(batches.map((batch) => putAllToEtcd(writer, batch, value)));
  };
};

const nats: Watching = async (count, onEvents) => {
  const connection = await NatsConnection.open(port);
  const writer = await NatsConnection.open(port);
  await connection.watch(prefix, count, onEvents);
  return (keys) => Promise.all(keys.map((key) => writer.put(key, value)));
};

let missing = 0;
let arrivals: { readonly atMs: number; readonly events: number }[] = [];
let finish: () => void = () => {};

function onEvents(events: number): void {
  missing -= events;
  arrivals.push({ atMs: performance.now(), events });
  if (missing === 0) finish();
  if (missing < 0) throw new Error('there were more events than writes');
}

const write = await { http, client, etcd, nats }[via](watchers, onEvents);

/** Resolves when each watcher has an event of each key. Answers when the writes were acknowledged. */
async function writeAndWatch(keys: readonly string[]): Promise<number> {
  missing = watchers * keys.length;
  arrivals = [];
  const finished = new Promise<void>((resolve) => {
    finish = resolve;
  });
  await write(keys);
  const acknowledgedMs = performance.now();
  await finished;
  return acknowledgedMs;
}

async function measure({ burst, singles }: WatchLoadRequest): Promise<WatchLoadResult> {
  const keys = Array.from({ length: burst }, (_, i) => `${prefix}.${i}`);
  const startedMs = performance.now();
  await writeAndWatch(keys);
  const elapsedMs = performance.now() - startedMs;
  const countsByUs = new Uint32Array(longestUs + 1);
  for (let i = 0; i < singles; i += 1) {
    const acknowledgedMs = await writeAndWatch([keys[i % burst]!]);
    // An event can come before the response.
    for (const { atMs, events } of arrivals) {
      countsByUs[Math.min(longestUs, Math.max(1, Math.round((atMs - acknowledgedMs) * 1_000)))]! += events;
    }
  }
  const percentile = percentilesOf(countsByUs);
  return { perSecond: (watchers * burst * 1_000) / elapsedMs, p50Us: percentile(0.5), p99Us: percentile(0.99) };
}

process.on('message', (request: WatchLoadRequest) => {
  void measure(request).then(tell);
});
tell({});
