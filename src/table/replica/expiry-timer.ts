import { nextTurn } from '../../runtime/turns.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import type { ExpiredValues } from '../../store/store.ts';
import type { Basics } from '../parts.ts';
import type { Changes } from '../watch/changes.ts';

/** The shortest pause between two searches, so that values which expire one after the other are handled in batches. */
const pauseMsMin = 100;
/** The timer is set only for an expiry within this time. `report` is called more often, and sets it for a later one. */
const waitMsMax = 10_000;

interface ExpiryTimerParts extends Pick<Basics, 'store' | 'clock'> {
  readonly changes: Changes;
  onAged(key: Buffer): void;
  /** Whether memory has the whole topic, and the table has not been stopped. */
  isServing(): boolean;
  /** Returns the part that writes tombstones for expired values, if this node does so. */
  deleter(): Pick<ExpiredValues, 'found'> | undefined;
  fail(error: unknown): void;
}

/** Tells a table's listeners when a value has expired, and has its tombstone written. See docs/adr/0040-expiry.md. */
export class ExpiryTimer {
  readonly #parts: ExpiryTimerParts;
  #search: Promise<void> | undefined;
  /** The time on the monotonic clock at which the last search ended. */
  #searchedMs = Number.NEGATIVE_INFINITY;
  /** The time of the expiry for which the timer is set. */
  #plannedMs = Number.POSITIVE_INFINITY;
  #cancel: (() => void) | undefined;

  constructor(parts: ExpiryTimerParts) {
    this.#parts = parts;
    parts.store.listeners.add({ batchEnded: () => this.#plan(), cleared: () => this.#unplan() });
  }

  /**
   * Reports the values that have expired by now. Call it every few seconds, because a timer does not notice that the
   * system's clock has been set. Never rejects.
   */
  report(): Promise<void> {
    this.#search ??= this.#reportAll()
      .catch(this.#parts.fail)
      .finally(() => {
        this.#search = undefined;
        this.#unplan();
        this.#plan();
      });
    return this.#search;
  }

  async #reportAll(): Promise<void> {
    const { store, clock, changes, isServing } = this.#parts;
    if (!isServing()) return;
    const nowMs = clock.nowMs();
    if (store.expiries.nextMs <= nowMs) {
      for (const _ of store.expiries.report(nowMs, this.#tell)) await nextTurn();
      this.#searchedMs = clock.monotonicMs();
    }
    changes.publishAgings(nowMs);
  }

  readonly #tell = (entry: EntryCursor): void => {
    const { changes, deleter, isServing } = this.#parts;
    const { partition, offset, droppableAtMs: expiresAtMs, id, endsByAge } = entry;
    const key = entry.copyKey();
    if (endsByAge) changes.agings!.add(key.toString('latin1'), entry.copy(false), expiresAtMs);
    if (!isServing()) return;
    changes.expired(key, id);
    if (endsByAge) this.#parts.onAged(key);
    else deleter()?.found(key, { partition, offset, expiresAtMs }, id);
  };

  #plan(): void {
    const { store, clock, isServing } = this.#parts;
    const { nextMs } = store.expiries;
    if (nextMs >= this.#plannedMs || this.#search !== undefined || !isServing()) return;
    const waitMs = Math.max(0, nextMs - clock.nowMs(), this.#searchedMs + pauseMsMin - clock.monotonicMs());
    if (waitMs > waitMsMax) return;
    this.#cancel?.();
    this.#plannedMs = nextMs;
    this.#cancel = clock.after(waitMs, () => void this.report());
  }

  #unplan(): void {
    this.#cancel?.();
    this.#plannedMs = Number.POSITIVE_INFINITY;
  }
}
