import { CodecError, decompress } from '../../../kafka/protocol/codecs.ts';
import { batchHeaderBytes, hasSoundCrc, readHeader } from '../../../kafka/protocol/record-batch.ts';
import type { Block, BlockJob } from './block.ts';
import { BlockKernel, type KernelBatch } from './block-kernel.ts';

/**
 * Checks, unpacks and sieves batches, in any thread. Returns undefined if it declines them, as it does with damaged
 * ones. `StretchBatch.open` then reads each, and says what is wrong.
 */
export async function readBlock(job: BlockJob): Promise<Block | undefined> {
  const batches: KernelBatch[] = [];
  let roomBytes = job.bytesMax;
  for (const { buffer, byteOffset, length } of job.packed) {
    const run = Buffer.from(buffer, byteOffset, length);
    for (let at = 0; at < length; ) {
      const header = readHeader(run, at);
      if (header.bytes > roomBytes || !(job.isSound || hasSoundCrc(run, at, header.bytes))) return undefined;
      const { codec } = header;
      const packed = run.subarray(at + batchHeaderBytes, at + header.bytes);
      const needsLibrary = codec !== undefined && codec !== 'lz4';
      const bytes = needsLibrary ? await decompress(codec, packed, roomBytes).catch(declined) : packed;
      if (bytes === undefined) return undefined;
      batches.push({ header, bytes });
      roomBytes -= bytes.length;
      at += header.bytes;
    }
  }
  return BlockKernel.shared().kernel?.read(batches, job);
}

function declined(error: unknown): undefined {
  if (!(error instanceof CodecError)) throw error;
}
