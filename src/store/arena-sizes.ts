export interface ArenaSizes {
  /** The size of a full chunk of the arena. It is a power of two. */
  readonly chunkBytes: number;
  /** The number of slots at which a segment of the hash table is split. It is a power of two. */
  readonly segmentSlots: number;
  readonly leafIds: number;
  /** The store does not reclaim the memory of overwritten and dropped entries until they take this many bytes. */
  readonly deadBytesMin?: number;
}

export const nodeSizes: ArenaSizes = {
  chunkBytes: 64 * 1024 * 1024,
  segmentSlots: 4_096,
  leafIds: 1_024,
  deadBytesMin: 4 * 1024 * 1024,
};

/**
 * Returns the sizes for a store, given the memory limit. A chunk of memory gets the largest of three sizes: 1/64 of the
 * limit, eight times the largest value, and 8 MiB. That size is rounded down to a power of two, and capped at 64 MiB.
 * Chunks must be small compared to the limit, because reclaiming the memory of overwritten entries needs two extra
 * chunks.
 */
export function sizesFor(memoryBytes: number, valueBytesMax: number): ArenaSizes {
  const bytes = Math.max(memoryBytes / 64, 8 * Math.max(valueBytesMax, 1024 * 1024));
  return { ...nodeSizes, chunkBytes: Math.min(nodeSizes.chunkBytes, 2 ** Math.floor(Math.log2(bytes))) };
}
