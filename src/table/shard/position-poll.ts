import { type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError, orError } from '../../runtime/errors.ts';
import { local } from '../consistency.ts';
import type { HolderAnswer } from '../peers.ts';
import type { Holders } from '../read/holders.ts';
import type { WatchPosition } from '../watch/watch-position.ts';

const everyMsMin = 50;
/**
 * The interval between polls is at least this long for each waiting watcher. Many watchers are thus woken less often,
 * because each one then asks the holders itself.
 */
const msForEachWaiter = 1;

interface Waiter {
  readonly seen: readonly number[];
  /** The sum of the partitions' start offsets, as the watcher knows them. It grows when Kafka deletes records. */
  readonly dropped: number;
  /** Returns the only partition that matters to the watcher, if there is one. */
  onlyHome(): number | undefined;
  wake(): void;
}

type Reached = Pick<Waiter, 'seen' | 'dropped'>;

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
  beyond(
    { seen, starts = [] }: WatchPosition,
    onlyHome: Waiter['onlyHome'],
    waitMs: number,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#waiters.delete(waiter);
        signal?.removeEventListener('abort', wake);
        cancel();
        resolve();
      };
      const waiter = { seen, dropped: starts.reduce((sum, start) => sum + start, 0), onlyHome, wake };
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
      for (const waiter of [...this.#waiters]) if (now === undefined || hasNews(now, waiter)) waiter.wake();
    }
    this.#isPolling = false;
  }

  /**
   * Asks the holders for their positions. A partition without an answer gets the position infinity, so that its
   * watchers wake up, ask for themselves and get the error.
   */
  async #reached(): Promise<Reached> {
    const holders = this.#holders;
    const seen: number[] = [];
    let dropped = 0;
    const how = { consistency: local };
    const shares = await holders.ask<HolderAnswer>(holders.all, how, (send) => send({ kind: 'keys' }));
    for (const { partitions, answer } of shares) {
      const sound = answer instanceof BitacoraError ? undefined : answer;
      for (const [i, each] of partitions.entries()) seen[each] = sound?.positions[i] ?? Number.POSITIVE_INFINITY;
      dropped += sound?.dropped ?? 0;
    }
    return { seen, dropped };
  }
}

function hasNews(now: Reached, { seen, dropped, onlyHome }: Waiter): boolean {
  const home = orError(onlyHome);
  const hasMoved = (to: number, at: number): boolean => to > (seen[at] ?? 0) && (home === undefined || at === home);
  return home instanceof Error || now.dropped > dropped || now.seen.some(hasMoved);
}
