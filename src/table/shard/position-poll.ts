import { type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { local } from '../consistency.ts';
import type { HolderAnswer } from '../peers.ts';
import type { Holders } from '../read/holders.ts';

const everyMsMin = 50;
/** Each woken watcher asks the holders itself, so many watchers are woken less often. */
const msForEachWaiter = 1;

interface Waiter {
  readonly seen: readonly number[];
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

  /** Resolves when a holder has read beyond `seen` or fails, when `waitMs` is over, or when `signal` aborts. */
  beyond(seen: readonly number[], waitMs: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#waiters.delete(waiter);
        signal?.removeEventListener('abort', wake);
        cancel();
        resolve();
      };
      const waiter = { seen, wake };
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
      const positions = await this.#positions().catch(() => undefined);
      for (const { seen, wake } of [...this.#waiters]) {
        if (positions === undefined || positions.some((position, at) => position > (seen[at] ?? 0))) wake();
      }
    }
    this.#isPolling = false;
  }

  /** Returns undefined if a partition has no answer. */
  async #positions(): Promise<number[] | undefined> {
    const holders = this.#holders;
    const positions: number[] = [];
    const shares = await holders.ask<HolderAnswer>(holders.all, { consistency: local }, (send) => send({}));
    for (const { partitions, answer } of shares) {
      if (answer instanceof BitacoraError) return undefined;
      for (const [i, partition] of partitions.entries()) positions[partition] = answer.positions[i]!;
    }
    return positions;
  }
}
