export interface ArenaSizes {
  /** The size of a full chunk of the arena. It is a power of two. */
  readonly chunkBytes: number;
  /** The number of slots at which a segment of the hash table is split. It is a power of two. */
  readonly segmentSlots: number;
  readonly leafIds: number;
  /** `Compactor` does nothing while fewer bytes than this are dead. */
  readonly deadBytesMin?: number;
}

export const nodeSizes: ArenaSizes = {
  chunkBytes: 64 * 1024 * 1024,
  segmentSlots: 4_096,
  leafIds: 1_024,
  deadBytesMin: 4 * 1024 * 1024,
};

/**
 * Returns the arena's sizes for a memory limit. A chunk is a small part of the memory, because compaction needs two extra chunks. The chunk size is
 * at least eight times the largest value, before it is rounded down to a power of two and capped at 64 MiB.
 */
export function sizesFor(memoryBytes: number, valueBytesMax: number): ArenaSizes {
  const bytes = Math.max(memoryBytes / 64, 8 * Math.max(valueBytesMax, 1024 * 1024));
  return { ...nodeSizes, chunkBytes: Math.min(nodeSizes.chunkBytes, 2 ** Math.floor(Math.log2(bytes))) };
}
