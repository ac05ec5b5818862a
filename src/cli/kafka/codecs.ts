import kafkajs from 'kafkajs';
import { type Codec, decompress } from '../../kafka/protocol/codecs.ts';
import { compress } from '../../kafka/protocol/compress.ts';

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
 * The size limit of a decompressed batch. It keeps a small batch that expands enormously from exhausting the memory. A
 * batch that exceeds the limit is treated as invalid.
 */
const decompressedBytesMax = 128 * 1024 * 1024;

/**
 * Registers bitacora's compression codecs with kafkajs. kafkajs has only gzip, and that one is replaced too, because it
 * decompresses without a size limit.
 */
export function registerCodecs(): void {
  for (const name of ['gzip', 'snappy', 'lz4', 'zstd'] as const) {
    CompressionCodecs[compressionTypes[name]] = () => ({
      compress: ({ buffer }: { buffer: Buffer }) =>
        name === 'zstd' ? Promise.reject(new Error(`bitacora does not write ${name}`)) : compress(name, buffer),
      decompress: (compressed: Buffer) => unpack(name, compressed),
    });
  }
}

/** Decompresses a batch. Its errors are marked as not retriable, because kafkajs would otherwise retry silently. */
async function unpack(name: Codec, compressed: Buffer): Promise<Buffer> {
  try {
    return await decompress(name, compressed, decompressedBytesMax);
  } catch (error) {
    throw Object.assign(error as Error, { retriable: false });
  }
}
