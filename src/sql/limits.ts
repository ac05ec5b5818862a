/** A SQL process needs this much memory. It takes about 500 MiB before the first row, and 730 MiB to start without the cache of PGlite's files. */
export const processBytesMin = 768 * 2 ** 20;
