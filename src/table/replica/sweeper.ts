import type { Lineage } from '../../kafka/follow/lineage.ts';
import type { Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import type { AgedValues, ExpiredValues } from '../../store/store.ts';
import type { Basics } from '../parts.ts';
import type { Overruns } from './overruns.ts';

/** The entries that one step examines. A step takes one or two milliseconds if it drops all of them. */
const sweepEntries = 500;
/** The greatest difference that is assumed between the clocks of nodes and producers. */
const clocksDifferMsMax = 60_000;
/**
 * A value that has been expired for this long is dropped from memory even if no tombstone was written for it. This
 * keeps memory from filling up while no node can write tombstones.
 */
const expiredKeptMs = 3_600_000;
/** A value stays in memory this long after it has passed `maxAge`, so that watchers' filters can still test it. */
const agedKeptMs = 1_000;
/** The most aged keys that are listed in one round. The sweep through the store finds any others. */
const agedKeysMax = 250_000;
/** The memory that a listed key takes besides its bytes. */
const agedKeyBytes = 100;

interface SweeperParts extends Pick<Basics, 'store' | 'clock'> {
  readonly overruns: Overruns;
  readonly account: WorkingMemory;
  readonly keepsKey: AgedValues['keepsKey'];
}

/** Drops expired values and old tombstones, in passes through the store. */
export class Sweeper {
  /** The number of values that will expire, and the sum of their times to live, as of the last whole pass. */
  expiring = { values: 0, ttlMs: 0 };
  readonly #parts: SweeperParts;
  /** The keys whose values have aged since the last round. */
  #aged: Buffer[] = [];
  /** The keys that aged in the previous round. Their values are now due to be dropped. */
  #due: Buffer[] = [];
  readonly #held: Holding;
  #startedMs: number | undefined;
  #expiringSoFar = { values: 0, ttlMs: 0 };

  constructor(parts: SweeperParts) {
    this.#parts = parts;
    this.#held = parts.account.open('caches', { giveWay: () => this.forgetAged() });
  }

  /**
   * Says which aged values may be dropped now. Only those that ended before `expiries.nextMs` qualify, because
   * listeners have been told of those.
   */
  get #agedValues(): AgedValues {
    const { store, clock, keepsKey } = this.#parts;
    return { agedMs: Math.min(clock.nowMs() - agedKeptMs, store.expiries.nextMs - 1), keepsKey };
  }

  /** Empties the lists of aged keys. The sweep through the store will find and drop their values instead. */
  forgetAged(): void {
    this.#aged = [];
    this.#due = [];
    this.#held.release();
  }

  noteAged(key: Buffer): void {
    if (this.#aged.length >= agedKeysMax) return;
    this.#aged.push(key);
    this.#held.add(agedKeyBytes + key.length);
  }

  /**
   * Drops some of the aged values that were noted in the previous round. They are dropped by key, because a pass
   * through a large store would take minutes. Returns true if none is left, and the next round then begins.
   */
  dropSomeAged(): boolean {
    const keys = this.#due.splice(-sweepEntries);
    if (keys.length === 0) {
      this.#due = this.#aged;
      this.#aged = [];
      return true;
    }
    this.#held.add(-keys.reduce((sum, { length }) => sum + agedKeyBytes + length, 0));
    this.#parts.store.dropAged(keys, this.#agedValues);
    return false;
  }

  /**
   * Checks the next `sweepEntries` entries of the store, and returns true if it has reached the store's end. It drops a
   * tombstone only after the node has read all partitions up to the time of the deletion, because unread records may
   * hold older values of the key.
   */
  step(lineage: Lineage | undefined, deleter: Pick<ExpiredValues, 'found'> | undefined): boolean {
    const { store, clock, overruns } = this.#parts;
    this.#startedMs ??= clock.monotonicMs();
    if (!lineage?.hasCaughtUp) return true;
    store.tombstoneRetentionMs = lineage.deleteRetentionMs;
    const nowMs = clock.nowMs();
    // An expired value that gets no tombstone is dropped `expiredKeptMs` after its expiry. During the first
    // `expiredKeptMs` after its start, the node drops none, so that it has time to write tombstones for values that
    // expired long ago.
    const isNew = clock.monotonicMs() - this.#startedMs < expiredKeptMs;
    let givenUpMs = isNew ? Number.NEGATIVE_INFINITY : nowMs - expiredKeptMs;
    if (deleter === undefined) givenUpMs = Number.POSITIVE_INFINITY;
    const found = deleter?.found ?? (() => {});
    const pending = (expiresAtMs: number): void => {
      this.#expiringSoFar.values += 1;
      this.#expiringSoFar.ttlMs += expiresAtMs - nowMs;
    };
    const expired = { nowMs, ...this.#agedValues, givenUpMs, found, pending, ended: overruns.restorer()?.ended };
    if (!store.sweep(lineage.caughtUpAtMs - clocksDifferMsMax, sweepEntries, expired)) return false;
    this.expiring = this.#expiringSoFar;
    this.#expiringSoFar = { values: 0, ttlMs: 0 };
    return true;
  }
}
