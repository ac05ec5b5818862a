import { MessageChannel, Worker } from 'node:worker_threads';
import { onDemand } from '../../runtime/on-demand.ts';
import { packageFile } from '../../runtime/package-file.ts';
import { type Codec, CodecError, decompress } from './codecs.ts';

export interface PackedRecords {
  readonly codec: Codec;
  readonly packed: Uint8Array;
  readonly bytesMax: number;
}

export type UnpackedRecords =
  | { readonly records: Uint8Array<ArrayBuffer> }
  | { readonly reason: CodecError['reason']; readonly message: string };

/**
 * A batch is decompressed on the main thread if both its compressed and its decompressed size are within these two
 * limits. That takes only a few milliseconds, so handing it to a worker thread would gain nothing.
 */
const packedSyncBytesMax = 128 * 1024;
const unpackedSyncBytesMax = 1024 * 1024;

const fromThread = new WeakSet<ArrayBufferLike>();
/** A closed port discards each message, together with the buffers that were transferred with it. */
const closedPort = onDemand(() => {
  const { port1 } = new MessageChannel();
  port1.close();
  return port1;
});

let thread: Worker | undefined;
/** The latest request to the thread. Requests run one at a time, so that results do not pile up. */
let turn: Promise<unknown> = Promise.resolve();

/**
 * Decompresses a batch's records to at most `bytesMax` bytes. Large batches go to another thread, so that they do not
 * block the event loop. For gzip, Node.js provides that thread.
 */
export async function unpack(codec: Codec, packed: Buffer, bytesMax: number): Promise<Buffer> {
  if (codec === 'gzip') return decompress(codec, packed, bytesMax);
  if (packed.length <= packedSyncBytesMax) {
    try {
      return await decompress(codec, packed, Math.min(bytesMax, unpackedSyncBytesMax));
    } catch (error) {
      const isLarge = error instanceof CodecError && error.reason === 'too-large' && bytesMax > unpackedSyncBytesMax;
      if (!isLarge) throw error;
    }
  }
  const unpacked = turn.then(() => unpackInThread({ codec, packed: new Uint8Array(packed), bytesMax }));
  turn = unpacked.catch(() => {});
  const answer = await unpacked.catch(() => undefined);
  // Unpack here if the thread cannot run, as in a program that was bundled into one file.
  if (answer === undefined) return decompress(codec, packed, bytesMax);
  if (!('records' in answer)) throw new CodecError(answer.reason, answer.message);
  fromThread.add(answer.records.buffer);
  return Buffer.from(answer.records.buffer);
}

/**
 * Frees the memory of records at once, if the thread has unpacked them. Their buffer is empty afterwards. V8 would free
 * it only by a full collection, and a reader that keeps nothing would cause one for every few batches.
 */
export function freeUnpacked({ buffer }: Buffer): void {
  if (fromThread.delete(buffer)) closedPort().postMessage(undefined, [buffer as ArrayBuffer]);
}

/**
 * Decompresses records in the worker thread. Rejects if the thread fails, in which case the next call starts a new one.
 */
async function unpackInThread(request: PackedRecords): Promise<UnpackedRecords> {
  // Start the thread if it is not running. Give it an empty `execArgv`, because it needs neither the loader nor the
  // debugger of this process.
  const hasEnded = thread === undefined || thread.threadId < 0;
  if (hasEnded) thread = new Worker(packageFile('dist/kafka/protocol/unpacking-thread.js'), { execArgv: [] });
  const worker = thread!;
  worker.ref();
  try {
    return await new Promise((resolve, reject) => {
      worker.once('message', resolve).once('error', reject).once('exit', reject);
      worker.postMessage(request, [request.packed.buffer as ArrayBuffer]);
    });
  } catch (error) {
    thread = undefined;
    throw error;
  } finally {
    for (const event of ['message', 'error', 'exit']) worker.removeAllListeners(event);
    // An idle thread must not keep the process running, and its errors can be ignored.
    worker.on('error', () => {}).unref();
  }
}
