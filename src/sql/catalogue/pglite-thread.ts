// The entry point of the thread that runs PGlite. PGlite has its own thread so that it can be ended in the middle of
// any function, while the SQL process goes on.
import { parentPort, workerData } from 'node:worker_threads';
import { openDatabase } from './database.ts';
import {
  cancelName,
  type Request,
  type Result,
  replyBytesMax,
  reserveBytes,
  type ThreadData,
} from './pglite-messages.ts';

/** PGlite's memory, and the addresses of some of PostgreSQL's variables in it. */
interface Variables {
  readonly HEAPU8: Uint8Array;
  readonly _InterruptPending: number;
  readonly _QueryCancelPending: number;
  /** Points to a struct whose first member is the next OID. */
  readonly _TransamVariables: number;
}

declare const WebAssembly: { readonly Memory: { readonly prototype: { grow(pages: number): number } } };

const pageBytes = 65_536;
const { port, replies, isShared, bytesMax } = workerData as ThreadData;

function reply(result: Result): void {
  port.postMessage(result, typeof result === 'string' ? [] : [result]);
  Atomics.add(replies, 0, 1);
  Atomics.notify(replies, 0);
}

process.on('exit', () => reply('lost'));

const { database, isCached } = await openDatabase();
const variables = database.Module as unknown as Variables;
let runningId = -1;
let isLost = false;

// PGlite ignores a crash, such as a stack overflow in V8, and continues with the next message. So we wrap its main
// loop to detect crashes.
const step = database.Module._PostgresMainLoopOnce;
database.Module._PostgresMainLoopOnce = () => {
  try {
    step();
  } catch (error) {
    // An ordinary PostgreSQL error is not an instance of `Error`, so an `Error` means a crash.
    isLost ||= error instanceof Error;
    throw error;
  }
};

// Refuse to grow PGlite's memory beyond the process's limit. PostgreSQL then fails only the statement, whereas the
// watchdog would kill the whole process.
const { grow } = WebAssembly.Memory.prototype;
WebAssembly.Memory.prototype.grow = function (pages: number): number {
  const keptFreeBytes = Atomics.load(isShared, 0) * reserveBytes;
  const neededBytes = process.memoryUsage.rss() + pages * pageBytes + keptFreeBytes;
  if (neededBytes > bytesMax) throw new RangeError('The process has no room.');
  return grow.call(this, pages);
};

/**
 * Cancels the request `id` if it is running, by setting the flags that PostgreSQL's own signal handler would set. This
 * function is called in the middle of any code, so it must do nothing else.
 */
function cancel(id: number): void {
  if (id !== runningId) return;
  variables.HEAPU8[variables._QueryCancelPending] = 1;
  variables.HEAPU8[variables._InterruptPending] = 1;
}
Object.assign(globalThis, { [cancelName]: cancel });

/** Sets the OID that PostgreSQL gives out next, and returns the one that it would have given. */
function swapNextOid(oid: number): number {
  const memory = new DataView(variables.HEAPU8.buffer);
  const at = memory.getUint32(variables._TransamVariables, true);
  const before = memory.getUint32(at, true);
  memory.setUint32(at, oid, true);
  return before;
}

async function resultOf({ id, messages, firstOid }: Request): Promise<Result> {
  const ownOid = firstOid === undefined ? undefined : swapNextOid(firstOid);
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  const onRawData = (piece: Uint8Array): void => {
    bytes += piece.length;
    if (bytes <= replyBytesMax) pieces.push(piece.slice());
    else cancel(id);
  };
  try {
    runningId = id;
    await database.execProtocolRawStream(messages, { syncToFs: false, onRawData });
  } catch {
    isLost = true;
  }
  runningId = -1;
  variables.HEAPU8[variables._QueryCancelPending] = 0;
  if (ownOid !== undefined) swapNextOid(ownOid);
  if (isLost) return 'lost';
  if (bytes > replyBytesMax) return 'too large';
  const whole = new Uint8Array(bytes);
  let at = 0;
  for (const piece of pieces) {
    whole.set(piece, at);
    at += piece.length;
  }
  return whole.buffer;
}

port.on('message', (request: Request) => void resultOf(request).then(reply));
parentPort!.postMessage(isCached);
