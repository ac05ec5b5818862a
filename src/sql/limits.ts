import { type Notice, notice } from './notice.ts';

/** The minimum memory of a SQL process. It needs most of this to start if PGlite's files are not cached. */
export const processBytesMin = 768 * 2 ** 20;

/** Returns the default memory of each SQL process, if the machine or container has room for it. */
export function usualProcessBytes(machineBytes: number, processes: number): number {
  return Math.max(2 ** 30, machineBytes / 4 / processes);
}

/** A statement on the catalogue waits this long for samples of the topics that are not open. */
export const sampleWithinMs = 10_000;

/** Limits a list to `countMax` notices. If it cuts any, the last notice says that some were left out. */
export function firstNotices(notices: readonly Notice[], countMax: number): readonly Notice[] {
  if (notices.length <= countMax) return notices;
  return [...notices.slice(0, countMax - 1), notice('more_notices', 'Further notices are left out.')];
}
