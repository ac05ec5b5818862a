import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { parentPort, workerData } from 'node:worker_threads';
import type { Credentials } from '../../node/access.ts';
import { AccessList, prefixesOf } from '../../runtime/access.ts';
import { systemClock } from '../../runtime/clock.ts';
import { limitConnections } from '../../runtime/descriptors.ts';
import { collectGarbageSoon } from '../../runtime/garbage.ts';
import { loggerTo } from '../../runtime/logger.ts';
import { listen } from '../../runtime/port.ts';
import { tuneThread } from '../../runtime/tune-thread.ts';
import { limitOf } from '../../runtime/user-limits.ts';
import { type KeyRun, keyStates } from '../../store/key-run.ts';
import { SharedReader } from '../../store/shared-reader.ts';
import { ResponseWriter } from '../http/transport/response-writer.ts';
import { WebGuard } from '../http/web-guard.ts';
import { nameLengthIn } from '../redis/prefixes.ts';
import { ThreadReads } from '../redis/thread-reads.ts';
import { ServerTls } from '../tls.ts';
import { ThreadClient } from './client.ts';
import { ReaderSteps, type ThreadTable } from './reader-steps.ts';
import {
  type FromReaderThread,
  getsAt,
  manyGetsAt,
  type ReaderTask,
  redisClientsAt,
  type ThreadTables,
  type ToReaderThread,
} from './reader-task.ts';
import type { Greeting } from './tunnel.ts';

const redisIdleTimeoutMs = 600_000;
/**
 * A thread cannot reach working memory. While it has more output than this that clients have not read, it leaves all
 * requests to the main thread, which can.
 */
const unsentBytesMax = 16 * 1024 * 1024;

tuneThread();
const task = workerData as ReaderTask;
const { thread, threads, path, host, counts, accessFile } = task;
const clock = systemClock;
// This logger discards its lines, because the main thread watches the same files and logs the same events.
const logger = loggerTo();
let tables = new Map<string, ThreadTable>();
let firstName = '';
const accessList = accessFile === undefined ? undefined : new AccessList({ path: accessFile, clock, logger });
const tls = task.tls && new ServerTls({ ...task.tls, clock, logger });
const clients = new Map<number, ThreadClient>();
let accepted = 0;
let unsentBytes = 0;
let isDraining = false;
let keepsAlive = true;

function takeTables(list: ThreadTables): void {
  const before = tables;
  firstName = list[0]!.name;
  tables = new Map(
    list.map(({ store, ...table }) => {
      const reader = store === undefined ? before.get(table.name)!.reader : new SharedReader(store);
      return [table.name, { ...table, reader }];
    }),
  );
  for (const { name, reader } of before.values()) {
    if (tables.get(name)?.reader === reader) continue;
    reader.close();
    collectGarbageSoon(clock);
  }
}

// `splice` empties the list in `task`. That object lives as long as the thread, and would otherwise keep the stores of
// closed tables in memory.
takeTables((task.tables as ThreadTables[number][]).splice(0));

const nowMs = () => clock.nowMs();

/** Looks up those keys of `run` that the client may read. The other keys are left to the main thread. */
function find(run: KeyRun, { name, reader }: ThreadTable, credentials: Credentials | undefined): void {
  try {
    if (accessList !== undefined) {
      const entry =
        credentials && 'key' in credentials ? accessList.find(credentials.key, credentials.name) : undefined;
      // A user with a request limit is left to the main thread, because only that thread counts requests.
      if (entry === undefined || limitOf(entry, 'requests') !== undefined) {
        run.giveUp();
        return;
      }
      run.keepWithin(prefixesOf(entry, 'read', name).map((prefix) => Buffer.from(prefix, 'latin1')));
    }
    reader.find(run, nowMs);
  } catch {
    // The main thread will meet the same error, and report it.
    run.giveUp();
  }
}

const steps = new ReaderSteps({
  guard: new WebGuard(task.guard),
  responses: new ResponseWriter({ clock, keepAliveTimeoutMs: task.httpIdleTimeoutMs }),
  clock,
  durations: counts,
  tableNamed: (name) => tables.get(name ?? firstName),
  find,
});

type Respond = ConstructorParameters<typeof ThreadClient>[0]['respond'];

/** Makes `respond` count its unsent output, and pass requests on while the thread has too much. */
function withinUnsentLimit(socket: Socket, respond: Respond): Respond {
  let ownBytes = 0;
  const count = (): void => {
    const bytes = socket.writableNeedDrain ? socket.writableLength : 0;
    unsentBytes += bytes - ownBytes;
    ownBytes = bytes;
  };
  socket.on('drain', count).on('close', count);
  return (bytes, mayRespond) => {
    const rest = respond(bytes, mayRespond && unsentBytes <= unsentBytesMax);
    count();
    return rest;
  };
}

function serve(
  protocol: Greeting['protocol'],
  idleTimeoutMs: number,
  responder: (socket: Socket, client: () => ThreadClient) => Respond,
) {
  const accept = (socket: Socket): void => {
    accepted += 1;
    const number = accepted;
    const respond = withinUnsentLimit(
      socket,
      responder(socket, () => client),
    );
    const client = new ThreadClient({ socket, path, protocol, thread, client: number, idleTimeoutMs, respond });
    clients.set(number, client);
    socket.once('close', () => {
      clients.delete(number);
      endWhenDrained();
    });
  };
  const options = { allowHalfOpen: true, noDelay: true, keepAlive: true };
  const server: Server =
    tls === undefined
      ? createServer(options, accept)
      : tls.serve((more) => createTlsServer({ ...options, ...more }, accept));
  // Give this thread its share of the file descriptors. A client can take three: its own socket, and both ends of its
  // tunnel to the main thread.
  limitConnections(server, 1 / (3 * threads));
  return server;
}

const httpServer = serve('http', task.httpIdleTimeoutMs, (socket) => {
  const respond = steps.responder(socket);
  return (bytes, mayRespond) => (mayRespond && keepsAlive && respond(bytes) ? undefined : bytes);
});

const redisServer = serve('redis', redisIdleTimeoutMs, (socket, client) => {
  counts[redisClientsAt]! += 1;
  socket.once('close', () => {
    counts[redisClientsAt]! -= 1;
  });
  const reads = new ThreadReads({
    socket,
    find: (run) => {
      const table = tables.get(firstName)!;
      // Leave each key that may name a table or view to the main thread, which alone knows which of them exist now.
      for (let i = 0; task.hasPrefixes && i < run.count; i += 1) {
        if (nameLengthIn(run.bytes, run.starts[i]!, run.ends[i]!) > 0) run.states[i] = keyStates.unusual;
      }
      if (table.hasSpellings) run.giveUp();
      else find(run, table, client().credentials);
    },
    count: (isMany) => {
      counts[isMany ? manyGetsAt : getsAt]! += 1;
    },
  });
  return (bytes, mayRespond) => reads.respond(bytes, mayRespond);
});

const port = parentPort!;
port.on('message', (message: ToReaderThread) => {
  if (message === 'stop') {
    for (const client of clients.values()) client.cut();
    process.exit();
  }
  if (message === 'end keep-alive') {
    keepsAlive = false;
    return;
  }
  if (message !== 'drain' && 'tables' in message) return takeTables(message.tables);
  if (message !== 'drain') return void clients.get(message.client)?.hear(message);
  httpServer.close();
  redisServer.close();
  isDraining = true;
  for (const client of clients.values()) client.drain();
  endWhenDrained();
});

function endWhenDrained(): void {
  if (isDraining && clients.size === 0) process.exit();
}

const place = { host, reusePort: threads > 1, logger };
try {
  await accessList?.run();
  await tls?.run();
  await listen(httpServer, { ...place, port: task.httpPort, portOption: 'API_PORT', name: 'HTTP server' });
  if (task.redisPort !== undefined) {
    await listen(redisServer, { ...place, port: task.redisPort, portOption: 'REDIS_PORT', name: 'Redis server' });
  }
  port.postMessage(undefined satisfies FromReaderThread);
} catch (error) {
  port.postMessage((error as Error).message satisfies FromReaderThread);
}
