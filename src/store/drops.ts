/**
 * A store records which entries it has dropped, and when its tombstones are due to be dropped. Snapshots save these
 * facts.
 */
export interface Drops {
  /** For each partition, the offset after the highest one that the store has dropped. */
  readonly to: number[];
  /**
   * The retention that the `droppableAtMs` of every tombstone includes. It is the topic's retention at the store's
   * first tombstone, and never changes, so that the time of each deletion can be computed under any later retention.
   */
  retentionMs?: number;
  /** The latest timestamp of a tombstone that was dropped before its time. It is absent if there was none. */
  forgottenMs?: number;
}

/** Selects the tombstones that a store drops before their time. */
export interface Forgetting {
  /** For each partition, the offset below which tombstones may go. */
  readonly before: readonly number[];
  /** A tombstone with a later timestamp stays. */
  readonly nowMs: number;
  /** The most entries to examine. */
  readonly entriesMax: number;
  /** The most tombstones to drop. */
  readonly countMax: number;
  /** Returns whether the key's tombstone has to stay. The buffer is only valid during the call. */
  isNeeded(key: Buffer): boolean;
}

/** Returns a copy whose list of offsets has no holes. */
export function copyOfDrops(drops: Drops = { to: [] }): Drops {
  return { ...drops, to: Array.from(drops.to, (offset) => offset ?? 0) };
}
