/**
 * The suffixes of a partition's files. As in Kafka, a file's name is an offset in 20 digits, followed by the suffix.
 */
export const logSuffix = '.log';
export const offsetIndexSuffix = '.index';
export const timeIndexSuffix = '.timeindex';
export const transactionIndexSuffix = '.txnindex';
export const snapshotSuffix = '.snapshot';
export const leaderEpochsFile = 'leader-epoch-checkpoint';
/**
 * The suffix of a file that a compaction is still writing. It follows the file's usual suffix, as in `.log.cleaned`.
 */
export const cleanedSuffix = '.cleaned';
/** Marks the complete output of a compaction that has yet to replace the old segments. */
export const swapSuffix = '.swap';
/** Marks a file that is about to be deleted. */
export const deletedSuffix = '.deleted';

export const indexSuffixes = [offsetIndexSuffix, timeIndexSuffix, transactionIndexSuffix] as const;

export function offsetFileName(offset: number, suffix: string): string {
  return `${String(offset).padStart(20, '0')}${suffix}`;
}

/** Returns the offset in a file's name, or undefined if the name is not an offset followed by this suffix. */
export function offsetInName(name: string, suffix: string): number | undefined {
  if (name.length !== 20 + suffix.length || !name.endsWith(suffix)) return undefined;
  const digits = name.slice(0, 20);
  const offset = Number(digits);
  return /^\d{20}$/.test(digits) && Number.isSafeInteger(offset) ? offset : undefined;
}

/** Returns the offsets in the file names that have this suffix, in ascending order. */
export function offsetsInNames(names: readonly string[], suffix: string): number[] {
  return names
    .map((name) => offsetInName(name, suffix))
    .filter((offset) => offset !== undefined)
    .sort((one, other) => one - other);
}
