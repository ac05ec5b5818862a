// The memory that parts of a node take outside of MEMORY_MAX. The parts enforce these limits, and the node adds them up
// to see whether its settings fit the machine. docs/PRODUCTION.md lists them.

const mebibyte = 2 ** 20;

/** The node's process needs this much memory by itself. */
export const nodeBytes = 192 * mebibyte;
/** Live results may take this much of working memory. */
export const liveResultBytesMax = 128 * mebibyte;

/** Returns the limit of working memory. It has room for all live results and the pools, or for the largest diff. */
export function workingBytes(memoryMax: number): number {
  return Math.max(liveResultBytesMax + 3 * queryPoolBytes(memoryMax), 192 * mebibyte);
}

/** Returns the memory that running requests of one kind share at a node with this MEMORY_MAX. */
export function queryPoolBytes(memoryMax: number): number {
  return Math.min(Math.max(memoryMax / 16, 4 * mebibyte), 128 * mebibyte);
}
