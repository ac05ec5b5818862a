/** The minimum memory of a SQL process. It needs most of this to start if PGlite's files are not cached. */
export const processBytesMin = 768 * 2 ** 20;

/** A statement on the catalogue waits this long for samples of the topics that are not open. */
export const sampleWithinMs = 10_000;

/** Limits a list to `countMax` notices. If it cuts any, the last notice says that some were left out. */
export function firstNotices(notices: readonly string[], countMax: number): readonly string[] {
  if (notices.length <= countMax) return notices;
  return [...notices.slice(0, countMax - 1), 'Further notices are left out.'];
}
