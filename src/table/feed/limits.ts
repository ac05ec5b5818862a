// Limits the work and the batches of a feed that reads a store.

/** The feed reads the clock after this many bytes of rows that travel as vectors. */
export const stepWork = 32 * 1024;
/** A batch ends at the first of these limits. */
export const batchBytesMax = 1024 * 1024;
export const batchIdsMax = 8_192;
export const batchWorkMsMax = 256;
