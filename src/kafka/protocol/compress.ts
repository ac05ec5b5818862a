import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { gzip, gzipSync } from 'node:zlib';
import type { Codec } from './codecs.ts';

export type WritableCodec = Exclude<Codec, 'zstd'>;

// Loads native libraries when a batch needs them.
const require = createRequire(import.meta.url);
const snappy = () => require('snappy') as typeof import('snappy');
const lz4 = () => require('lz4-napi') as typeof import('lz4-napi');

interface Compressor {
  here(plain: Buffer): Buffer;
  inThread(plain: Buffer): Promise<Buffer>;
}

const compressors: Readonly<Record<WritableCodec, Compressor>> = {
  gzip: { here: (plain) => gzipSync(plain), inThread: (plain) => promisify(gzip)(plain) },
  // Write one block without the framing of Java's library, as librdkafka does. All readers accept that.
  snappy: { here: (plain) => snappy().compressSync(plain), inThread: (plain) => snappy().compress(plain) },
  lz4: { here: (plain) => lz4().compressFrameSync(plain), inThread: (plain) => lz4().compressFrame(plain) },
};

/** Input above this size is compressed in another thread, so that reads do not wait for it. */
const syncBytesMax = 16 * 1024;

/** Compresses the records of a batch. They must not change until it resolves. */
export async function compress(codec: WritableCodec, plain: Buffer): Promise<Buffer> {
  const { here, inThread } = compressors[codec];
  return plain.length <= syncBytesMax ? here(plain) : inThread(plain);
}
