import { beats } from '../../store/copies.ts';
import type { KeyCopy } from '../../store/store.ts';

/** One spelling of a key, with the winning record among its copies. */
export interface Spelled {
  readonly key: Buffer;
  readonly copy: KeyCopy;
  /** Whether the record is a tombstone that hides an older value in another partition. */
  readonly hidesValue?: boolean;
  /** The record in each partition. It is set only for keys that were gathered from the holders of a divided table. */
  readonly copies?: readonly KeyCopy[];
}

/**
 * Combines a key's bytes with its winning copy, and notes whether that copy is a tombstone that hides a value in
 * another partition. The winning copy must be first in `copies`.
 */
export function spelledOf(key: Buffer, copies: readonly KeyCopy[]): Spelled {
  const copy = copies[0]!;
  return copy.isTombstone && copies.some(({ isLive }) => isLive) ? { key, copy, hidesValue: true } : { key, copy };
}

/**
 * Whether any partition still has a value under these key bytes. That includes a value that is hidden by a later
 * tombstone in another partition. Compaction never removes such a value, so it comes back when Kafka removes the
 * tombstone.
 */
export function holdsValue({ copy, hidesValue }: Spelled): boolean {
  return !copy.isTombstone || copy.isLeftOut === true || hidesValue === true;
}

/**
 * Puts the current spelling first. As with the copies of a key, the offset decides within a partition, and the time
 * decides between partitions.
 */
export function ranked<T extends Spelled>(spellings: T[]): T[] {
  if (spellings.length < 2) return spellings;
  const first = lastsOf(spellings).reduce((a, b) => (beats(b.copy, a.copy) ? b : a));
  return [first, ...spellings.filter((each) => each !== first)];
}

/** Returns one of the given spellings for each partition: the one whose record has the highest offset there. */
export function lastsOf<T extends Spelled>(spellings: readonly T[]): T[] {
  const lasts = new Map<number, T>();
  for (const each of spellings) {
    const { partition, offset } = each.copy;
    if (offset > (lasts.get(partition)?.copy.offset ?? -1)) lasts.set(partition, each);
  }
  return [...lasts.values()];
}
