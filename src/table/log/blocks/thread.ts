import { on } from 'node:events';
import { parentPort } from 'node:worker_threads';
import { type PackedRecords, unpackForMainThread } from '../../../kafka/protocol/unpack.ts';
import { type Block, type BlockJob, buffersOf } from './block.ts';
import { readBlock } from './read-block.ts';

/** This file runs in each thread of `logThreads`. `port` is its channel to the main thread. */
const port = parentPort!;
/** A search needs no decoder, and its thread starts sooner without one. */
let decoding: typeof import('./decode-ahead.ts') | undefined;

async function blockOf(job: BlockJob): Promise<Block | undefined> {
  const block = await readBlock(job);
  if (block === undefined || job.plan === undefined) return block;
  decoding ??= await import('./decode-ahead.ts');
  return { ...block, decoded: decoding.decodeAhead(block, job, job.plan) };
}

port.postMessage('ready');
for await (const [job] of on(port, 'message') as AsyncIterable<[BlockJob | PackedRecords]>) {
  if ('codec' in job) {
    const result = await unpackForMainThread(job);
    port.postMessage(result, 'records' in result ? [result.records.buffer] : []);
  } else {
    const block = await blockOf(job);
    port.postMessage({ block }, block && buffersOf(block));
  }
}
