import kafkajs from 'kafkajs';
import { unpackedBytesRange } from '../../kafka/options.ts';
import { type Codec, decompress } from '../../kafka/protocol/codecs.ts';
import { compress } from '../../kafka/protocol/compress.ts';
import { withAdvice } from '../../kafka/read/unreadable-batch.ts';

const { CompressionCodecs, CompressionTypes } = kafkajs;

/** Numbers of the codecs in Kafka's protocol. */
export const compressionTypes = {
  none: CompressionTypes.None,
  gzip: CompressionTypes.GZIP,
  snappy: CompressionTypes.Snappy,
  lz4: CompressionTypes.LZ4,
  zstd: CompressionTypes.ZSTD,
} as const;

/**
 * Registers bitacora's compression codecs with kafkajs. kafkajs has only gzip, and that one is replaced too, because it
 * decompresses without a size limit.
 */
export function registerCodecs(unpackedBytesMax: number = unpackedBytesRange.default): void {
  for (const name of ['gzip', 'snappy', 'lz4', 'zstd'] as const) {
    CompressionCodecs[compressionTypes[name]] = () => ({
      compress: ({ buffer }: { buffer: Buffer }) =>
        name === 'zstd' ? Promise.reject(new Error(`bitacora does not write ${name}`)) : compress(name, buffer),
      decompress: (compressed: Buffer) => unpack(name, compressed, unpackedBytesMax),
    });
  }
}

/** Decompresses a batch. Its errors are marked as not retriable, because kafkajs would otherwise retry silently. */
async function unpack(name: Codec, compressed: Buffer, bytesMax: number): Promise<Buffer> {
  try {
    return await decompress(name, compressed, bytesMax);
  } catch (error) {
    throw Object.assign(withAdvice(error as Error), { retriable: false });
  }
}
