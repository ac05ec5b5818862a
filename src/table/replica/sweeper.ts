import type { Lineage } from '../../kafka/follow/lineage.ts';
import type { ExpiredValues } from '../../store/store.ts';
import type { Basics } from '../parts.ts';
import type { Changes } from '../watch/changes.ts';
import type { Overruns } from './overruns.ts';

/** Entries looked at without a turn of the event loop: one or two milliseconds if all of them are dropped. */
const sweepEntries = 500;
/** The clocks of nodes and producers may differ by so much. */
const clocksDifferMsMax = 60_000;
/** After this time, expired values are dropped without a tombstone. If no node could write tombstones, memory would fill up otherwise. */
const expiredKeptMs = 3_600_000;

interface SweeperParts extends Pick<Basics, 'store' | 'clock'> {
  readonly changes: Changes;
  readonly overruns: Overruns;
}

/** Drops expired values and old tombstones, in passes through the store. */
export class Sweeper {
  /** The values that will expire, and the sum of their times to live, as of the last whole pass. */
  expiring = { values: 0, ttlMs: 0 };
  readonly #parts: SweeperParts;
  #startedMs: number | undefined;
  /** When this pass began, and the one before. */
  #passMs: number;
  #formerPassMs = Number.NEGATIVE_INFINITY;
  #expiringSoFar = { values: 0, ttlMs: 0 };

  constructor(parts: SweeperParts) {
    this.#parts = parts;
    this.#passMs = parts.clock.nowMs();
  }

  /**
   * Takes one step, and returns true at the end of a pass. What this node has yet to read may hold older records of the keys in other
   * partitions, so it first has to catch up with the time at which they went.
   */
  step(lineage: Lineage | undefined, deleter: Pick<ExpiredValues, 'found'> | undefined): boolean {
    const { store, clock, changes, overruns } = this.#parts;
    this.#startedMs ??= clock.monotonicMs();
    if (!lineage?.hasCaughtUp) return true;
    const nowMs = clock.nowMs();
    // Count from the start at the earliest, so that nodes can also delete values that expired long ago.
    const isNew = clock.monotonicMs() - this.#startedMs < expiredKeptMs;
    let givenUpMs = isNew ? Number.NEGATIVE_INFINITY : nowMs - expiredKeptMs;
    if (deleter === undefined) givenUpMs = Number.POSITIVE_INFINITY;
    const found: ExpiredValues['found'] = (key, value, id) => {
      // Until somebody deletes it, each pass finds the value again.
      if (value.expiresAtMs >= this.#formerPassMs) changes.expired(key, id);
      deleter?.found(key, value, id);
    };
    const pending = (expiresAtMs: number): void => {
      this.#expiringSoFar.values += 1;
      this.#expiringSoFar.ttlMs += expiresAtMs - nowMs;
    };
    const expired = { nowMs, givenUpMs, found, pending, ended: overruns.restorer?.ended };
    if (!store.sweep(lineage.caughtUpAtMs - clocksDifferMsMax, sweepEntries, expired)) return false;
    [this.#passMs, this.#formerPassMs] = [nowMs, this.#passMs];
    [this.expiring, this.#expiringSoFar] = [this.#expiringSoFar, { values: 0, ttlMs: 0 }];
    return true;
  }
}
