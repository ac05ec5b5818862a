import { parentPort } from 'node:worker_threads';
import { CodecError, decompress } from './codecs.ts';
import type { PackedRecords, UnpackedRecords } from './unpack.ts';

/**
 * This file runs in the worker thread that decompresses large record batches. `port` is its channel to the main thread.
 */
const port = parentPort!;

port.on('message', async ({ codec, packed, bytesMax }: PackedRecords) => {
  try {
    // Copy the result, because the memory of native libraries cannot be transferred to another thread.
    const records = new Uint8Array(await decompress(codec, Buffer.from(packed.buffer), bytesMax));
    port.postMessage({ records } satisfies UnpackedRecords, [records.buffer]);
  } catch (error) {
    if (!(error instanceof CodecError)) throw error;
    const { reason, message } = error;
    port.postMessage({ reason, message } satisfies UnpackedRecords);
  }
});
