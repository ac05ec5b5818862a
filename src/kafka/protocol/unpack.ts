import { MessageChannel } from 'node:worker_threads';
import { onDemand } from '../../runtime/on-demand.ts';
import { logThreads } from '../../runtime/thread-pool.ts';
import { type Codec, CodecError, decompress } from './codecs.ts';

export interface PackedRecords {
  readonly codec: Codec;
  readonly packed: Uint8Array;
  readonly bytesMax: number;
}

type UnpackedRecords =
  | { readonly records: Uint8Array<ArrayBuffer> }
  | { readonly reason: CodecError['reason']; readonly message: string };

/**
 * A batch is decompressed on the main thread if both its compressed and its decompressed size are within these two
 * limits. That takes only a few milliseconds, so handing it to a worker thread would gain nothing.
 */
const packedSyncBytesMax = 128 * 1024;
const unpackedSyncBytesMax = 1024 * 1024;
/** The first limit applies only after this many batches have exceeded it, so that a small read starts no thread. */
let exemptionsLeft = 32;

const fromThread = new WeakSet<ArrayBufferLike>();
/** A closed port discards each message, together with the buffers that were transferred with it. */
const closedPort = onDemand(() => {
  const { port1 } = new MessageChannel();
  port1.close();
  return port1;
});

/** The latest request to a thread. Requests run one at a time, so that results do not pile up. */
let turn: Promise<unknown> = Promise.resolve();

/**
 * Decompresses a batch's records to at most `bytesMax` bytes. Large batches go to another thread, so that they do not
 * block the event loop. For gzip, Node.js provides that thread.
 */
export async function unpack(codec: Codec, packed: Buffer, bytesMax: number): Promise<Buffer> {
  if (codec === 'gzip' || logThreads.size === 0) return decompress(codec, packed, bytesMax);
  if (packed.length > packedSyncBytesMax) exemptionsLeft -= 1;
  if (packed.length <= (exemptionsLeft < 0 ? packedSyncBytesMax : unpackedSyncBytesMax)) {
    try {
      return await decompress(codec, packed, Math.min(bytesMax, unpackedSyncBytesMax));
    } catch (error) {
      const isLarge = error instanceof CodecError && error.reason === 'too-large' && bytesMax > unpackedSyncBytesMax;
      if (!isLarge) throw error;
    }
  }
  const unpacked = turn.then(() => {
    const job = { codec, packed: new Uint8Array(packed), bytesMax } satisfies PackedRecords;
    return logThreads.run<UnpackedRecords>(job, [job.packed.buffer]);
  });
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

/** Does the job that `unpack` has given to a thread. */
export async function unpackForMainThread({ codec, packed, bytesMax }: PackedRecords): Promise<UnpackedRecords> {
  try {
    // Copy the result, because the memory of native libraries cannot be transferred to another thread.
    return { records: new Uint8Array(await decompress(codec, Buffer.from(packed.buffer), bytesMax)) };
  } catch (error) {
    if (!(error instanceof CodecError)) throw error;
    return { reason: error.reason, message: error.message };
  }
}
