import type { Lineage } from '../../kafka/follow/lineage.ts';
import type { ExpiredValues } from '../../store/store.ts';
import type { Basics } from '../parts.ts';
import type { Changes } from '../watch/changes.ts';
import type { Overruns } from './overruns.ts';

/** The entries that one step examines. A step takes one or two milliseconds if it drops all of them. */
const sweepEntries = 500;
/** The greatest difference that is assumed between the clocks of nodes and producers. */
const clocksDifferMsMax = 60_000;
/** After this time, expired values are dropped without a tombstone. If no node could write tombstones, memory would fill up otherwise. */
const expiredKeptMs = 3_600_000;

interface SweeperParts extends Pick<Basics, 'store' | 'clock'> {
  readonly changes: Changes;
  readonly overruns: Overruns;
}

/** Drops expired values and old tombstones, in passes through the store. */
export class Sweeper {
  /** The number of values that will expire, and the sum of their times to live, as of the last whole pass. */
  expiring = { values: 0, ttlMs: 0 };
  readonly #parts: SweeperParts;
  #startedMs: number | undefined;
  /** `#passMs` is the time at which this pass began, and `#formerPassMs` the time at which the previous pass began. */
  #passMs: number;
  #formerPassMs = Number.NEGATIVE_INFINITY;
  #expiringSoFar = { values: 0, ttlMs: 0 };

  constructor(parts: SweeperParts) {
    this.#parts = parts;
    this.#passMs = parts.clock.nowMs();
  }

  /**
   * Takes one step, and returns true at the end of a pass. A deleted key is dropped only once the node has caught up with the
   * time of its deletion, because unread records of other partitions may hold older values of the key.
   */
  step(lineage: Lineage | undefined, deleter: Pick<ExpiredValues, 'found'> | undefined): boolean {
    const { store, clock, changes, overruns } = this.#parts;
    this.#startedMs ??= clock.monotonicMs();
    if (!lineage?.hasCaughtUp) return true;
    const nowMs = clock.nowMs();
    // A value that gets no tombstone is normally dropped after `expiredKeptMs`. A node that has run for less time drops none, so that values that
    // expired long ago still get their tombstones.
    const isNew = clock.monotonicMs() - this.#startedMs < expiredKeptMs;
    let givenUpMs = isNew ? Number.NEGATIVE_INFINITY : nowMs - expiredKeptMs;
    if (deleter === undefined) givenUpMs = Number.POSITIVE_INFINITY;
    const found: ExpiredValues['found'] = (key, value, id) => {
      // Each pass finds the value again until it is deleted, so only recent expiries are reported.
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
