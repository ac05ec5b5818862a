import { on } from 'node:events';
import { parentPort } from 'node:worker_threads';
import { type PackedRecords, unpackForMainThread } from '../../../kafka/protocol/unpack.ts';
import { type BlockJob, buffersOf } from './block.ts';
import { readBlock } from './read-block.ts';

/** This file runs in each thread of `logThreads`. `port` is its channel to the main thread. */
const port = parentPort!;

port.postMessage('ready');
for await (const [job] of on(port, 'message') as AsyncIterable<[BlockJob | PackedRecords]>) {
  if ('codec' in job) {
    const result = await unpackForMainThread(job);
    port.postMessage(result, 'records' in result ? [result.records.buffer] : []);
  } else {
    const block = await readBlock(job);
    port.postMessage({ block }, block && buffersOf(block));
  }
}
