import { CodecError, decompress } from '../../../kafka/protocol/codecs.ts';
import { batchHeaderBytes, hasSoundCrc, readHeader } from '../../../kafka/protocol/record-batch.ts';
import { type Block, type BlockJob, columnsOf } from './block.ts';
import { BlockKernel, type KernelBatch } from './block-kernel.ts';

/** A search needs no decoder, and its thread starts sooner without one. */
let decoding: typeof import('./decode-ahead.ts') | undefined;

/**
 * Checks, unpacks and sieves batches in any thread, and decodes them if the job has a plan. Returns undefined if it
 * declines them, as it does with damaged ones. `StretchBatch.open` then reads each, and says what is wrong.
 */
export async function readBlock(job: BlockJob): Promise<Block | undefined> {
  const { kernel } = BlockKernel.shared();
  const batches = soundBatchesOf(job);
  if (kernel === undefined || batches === undefined) return undefined;
  let { omitsRecords = false, bytesMax: roomBytes } = job;
  for (const batch of batches) {
    const { codec, bytes: size } = batch.header;
    if (size > roomBytes) return undefined;
    if (codec !== undefined && codec !== 'lz4') {
      const bytes = await decompress(codec, batch.bytes, roomBytes).catch(declined);
      if (bytes === undefined) return undefined;
      batch.bytes = bytes;
      // `recordsOf` cannot wait for a library.
      omitsRecords = false;
    }
    roomBytes -= batch.bytes.length;
  }
  if (job.plan !== undefined) decoding ??= await import('./decode-ahead.ts');
  const block = kernel.read(batches, job, omitsRecords);
  if (block === undefined || job.plan === undefined) return block;
  return { ...block, decoded: decoding!.decodeAhead(block, kernel.lastRecords, job, job.plan) };
}

/** Unpacks the records again that a job's block lacks. */
export function recordsOf(job: BlockJob): Buffer {
  const again = { ...job, isSound: true, sieves: [], buffer: new ArrayBuffer(0) };
  return columnsOf(BlockKernel.shared().kernel!.read(soundBatchesOf(again)!, again, false)!).buffer;
}

function soundBatchesOf({ packed, isSound = false }: BlockJob): KernelBatch[] | undefined {
  const batches: KernelBatch[] = [];
  for (const { buffer, byteOffset, length } of packed) {
    const run = Buffer.from(buffer, byteOffset, length);
    for (let at = 0; at < length; ) {
      const header = readHeader(run, at);
      if (!isSound && !hasSoundCrc(run, at, header.bytes)) return undefined;
      batches.push({ header, bytes: run.subarray(at + batchHeaderBytes, at + header.bytes) });
      at += header.bytes;
    }
  }
  return batches;
}

function declined(error: unknown): undefined {
  if (!(error instanceof CodecError)) throw error;
}
