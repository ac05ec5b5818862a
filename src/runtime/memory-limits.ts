// The memory that parts of a node take outside of MEMORY_MAX. The parts enforce these limits, and the node adds them up
// to see whether its settings fit the machine. docs/PRODUCTION.md lists them.

const mebibyte = 2 ** 20;

/** The node's process needs this much memory by itself. */
export const nodeBytes = 192 * mebibyte;
export const liveResultBytesMax = 128 * mebibyte;
/** The size of the cache of verified JWTs. About 18,000 tokens of 1 KiB fit. */
export const loginCacheBytesMax = 64 * mebibyte;

/** Returns the memory that running queries share at a node with this MEMORY_MAX. */
export function queryPoolBytes(memoryMax: number): number {
  return Math.min(Math.max(memoryMax / 16, 4 * mebibyte), 128 * mebibyte);
}
