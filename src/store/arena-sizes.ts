export interface ArenaSizes {
  /** A power of two. */
  readonly chunkBytes: number;
  /** A power of two. */
  readonly segmentSlots: number;
  readonly leafIds: number;
  /** See `Compactor`. */
  readonly deadBytesMin?: number;
}

export const nodeSizes: ArenaSizes = {
  chunkBytes: 64 * 1024 * 1024,
  segmentSlots: 4_096,
  leafIds: 1_024,
  deadBytesMin: 4 * 1024 * 1024,
};

/** Compaction needs two chunks beside the entries, so a chunk is a small part of the memory. It still holds eight of the largest values. */
export function sizesFor(memoryBytes: number, valueBytesMax: number): ArenaSizes {
  const bytes = Math.max(memoryBytes / 64, 8 * Math.max(valueBytesMax, 1024 * 1024));
  return { ...nodeSizes, chunkBytes: Math.min(nodeSizes.chunkBytes, 2 ** Math.floor(Math.log2(bytes))) };
}
