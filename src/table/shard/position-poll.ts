import { type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { local } from '../consistency.ts';
import type { HolderAnswer } from '../peers.ts';
import type { Holders } from '../read/holders.ts';
import type { WatchPosition } from '../watch/watch-position.ts';

const everyMsMin = 50;
/** Each woken watcher asks the holders itself, so many watchers are woken less often. */
const msForEachWaiter = 1;

interface Waiter {
  readonly seen: readonly number[];
  /** The sum of the offsets below which the watcher knows that Kafka has deleted records. */
  readonly dropped: number;
  wake(): void;
}

/** Asks the holders of all partitions how far they have read, in one loop for all watchers of a table. */
export class PositionPoll {
  readonly #holders: Holders;
  readonly #clock: Clock;
  readonly #waiters = new Set<Waiter>();
  #isPolling = false;

  constructor(holders: Holders, clock: Clock) {
    this.#holders = holders;
    this.#clock = clock;
  }

  /** Resolves when a holder is beyond the position or fails, when `waitMs` is over, or when `signal` aborts. */
  beyond({ seen, starts = [] }: WatchPosition, waitMs: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#waiters.delete(waiter);
        signal?.removeEventListener('abort', wake);
        cancel();
        resolve();
      };
      const waiter = { seen, dropped: starts.reduce((sum, start) => sum + start, 0), wake };
      const cancel = this.#clock.after(waitMs, wake);
      signal?.addEventListener('abort', wake);
      this.#waiters.add(waiter);
      if (!this.#isPolling) void this.#poll();
    });
  }

  async #poll(): Promise<void> {
    this.#isPolling = true;
    while (this.#waiters.size > 0) {
      await pause(this.#clock, Math.max(everyMsMin, this.#waiters.size * msForEachWaiter));
      if (this.#waiters.size === 0) break;
      const now = await this.#reached().catch(() => undefined);
      for (const { seen, dropped, wake } of [...this.#waiters]) {
        if (now === undefined || now.dropped > dropped || now.seen.some((to, at) => to > (seen[at] ?? 0))) wake();
      }
    }
    this.#isPolling = false;
  }

  /** Returns undefined if a partition has no answer. */
  async #reached(): Promise<Omit<Waiter, 'wake'> | undefined> {
    const holders = this.#holders;
    const seen: number[] = [];
    let dropped = 0;
    const shares = await holders.ask<HolderAnswer>(holders.all, { consistency: local }, (send) => send({}));
    for (const { partitions, answer } of shares) {
      if (answer instanceof BitacoraError) return undefined;
      for (const [i, partition] of partitions.entries()) seen[partition] = answer.positions[i]!;
      dropped += answer.dropped ?? 0;
    }
    return { seen, dropped };
  }
}
