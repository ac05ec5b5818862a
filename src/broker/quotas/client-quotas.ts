import type { Clock } from '../../runtime/clock.ts';
import {
  type EntityQuotas,
  type QuotaChange,
  type QuotaClient,
  type QuotaKey,
  QuotaTable,
  quotaKeys,
  withChanges,
} from './quota-table.ts';
import { burstOf, RateWindow, throttleTimeMs, windowLifetimeMs } from './rate-window.ts';

export interface QuotaStore {
  readonly quotas: readonly EntityQuotas[];
  /** Replaces the quotas with the result of `change`. Resolves once the new quotas would survive a crash. */
  changeQuotas(change: (quotas: readonly EntityQuotas[]) => readonly EntityQuotas[]): Promise<void>;
}

/**
 * The longest delay for a client that exceeds its quota. Kafka has no such limit, so a wrong quota there can block
 * clients for days after it is corrected. The delay must be shorter than the timeout of idle connections.
 */
const throttleMaxMs = 5 * 60_000;

/** Measures what clients read and write, and limits it to their quotas (KIP-13, KIP-55). */
export class ClientQuotas {
  readonly #store: QuotaStore;
  readonly #clock: Clock;
  readonly #windows: Readonly<Record<QuotaKey, Map<string, RateWindow>>>;
  #table: QuotaTable;
  #sweptAtMs: number;

  constructor(store: QuotaStore, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
    this.#windows = { producer_byte_rate: new Map(), consumer_byte_rate: new Map() };
    this.#table = new QuotaTable(store.quotas);
    this.#sweptAtMs = clock.monotonicMs();
  }

  /** Whether there are no quotas, so that nothing needs to be measured. */
  get isEmpty(): boolean {
    return this.#table.isEmpty;
  }

  list(): readonly EntityQuotas[] {
    return this.#store.quotas;
  }

  /** Throws the `KafkaError` with which `alter` would reject these changes, if any. */
  check(changes: readonly QuotaChange[]): void {
    withChanges(this.#store.quotas, changes);
  }

  /**
   * Applies the changes atomically. Traffic that was already measured counts toward the new quotas. Rejects with a
   * `KafkaError` POLICY_VIOLATION if too many users and clients would have quotas.
   */
  async alter(changes: readonly QuotaChange[]): Promise<void> {
    await this.#store.changeQuotas((quotas) => withChanges(quotas, changes));
    this.#table = new QuotaTable(this.#store.quotas);
    if (this.#table.isEmpty) for (const key of quotaKeys) this.#windows[key].clear();
  }

  /**
   * Returns the most bytes that the client's quota allows in one burst after an idle period, or undefined if the client
   * has no quota.
   */
  burstBytes(key: QuotaKey, client: QuotaClient): number | undefined {
    const applied = this.#table.appliedTo(client, key);
    return applied === undefined ? undefined : burstOf(applied.perSecond);
  }

  /**
   * Counts bytes toward the client's quota. Returns how many milliseconds the client must wait, or 0 if it is within
   * its quota.
   */
  charge(key: QuotaKey, client: QuotaClient, bytes: number): number {
    const applied = this.#table.appliedTo(client, key);
    if (applied === undefined) return 0;
    const nowMs = this.#clock.monotonicMs();
    this.#sweep(nowMs);
    const windows = this.#windows[key];
    let window = windows.get(applied.sharedBy);
    if (window === undefined) {
      window = new RateWindow();
      windows.set(applied.sharedBy, window);
    }
    window.add(bytes, nowMs);
    return Math.min(throttleTimeMs(window, applied.perSecond, nowMs), throttleMaxMs);
  }

  /** Undoes a `charge` for bytes that the broker did not send after all. */
  refund(key: QuotaKey, client: QuotaClient, bytes: number): void {
    const applied = this.#table.appliedTo(client, key);
    if (applied !== undefined) this.#windows[key].get(applied.sharedBy)?.add(-bytes, this.#clock.monotonicMs());
  }

  /**
   * Deletes the rate windows of idle clients. Otherwise the maps would grow forever if clients keep using new client
   * ids.
   */
  #sweep(nowMs: number): void {
    if (nowMs - this.#sweptAtMs < windowLifetimeMs) return;
    this.#sweptAtMs = nowMs;
    for (const key of quotaKeys) {
      for (const [sharedBy, window] of this.#windows[key]) {
        if (window.isIdle(nowMs)) this.#windows[key].delete(sharedBy);
      }
    }
  }
}
