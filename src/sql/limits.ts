/** A SQL process needs this much memory. It takes about 500 MiB before the first row, and 730 MiB to start without the cache of PGlite's files. */
export const processBytesMin = 768 * 2 ** 20;

/** Returns at most this many notices. If there are more, the last one says so. */
export function firstNotices(notices: readonly string[], countMax: number): readonly string[] {
  if (notices.length <= countMax) return notices;
  return [...notices.slice(0, countMax - 1), 'Further notices are left out.'];
}
