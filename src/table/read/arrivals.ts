import { type Clock, withDeadline } from '../../runtime/clock.ts';
import { addToCount } from '../../runtime/maps.ts';
import { raisePosition } from '../../runtime/positions.ts';

/** Resolves with true if holders have reached all these positions in time. It never rejects. */
type Reach = (positions: ReadonlyMap<number, number>, timeoutMs: number) => Promise<boolean>;

interface Waiter {
  readonly partition: number;
  readonly position: number;
  readonly deadlineMs: number;
  resolve(isReached: boolean | Promise<boolean>): void;
}

/**
 * The time limit of a round, which asks about several partitions at once. After it, each partition is asked about
 * separately, so that a stuck partition delays no other.
 */
const roundMsMax = 100;

/**
 * Waits until holders have applied the writes that were made through this node. One round of questions is under way at
 * a time, and the writes that Kafka acknowledges meanwhile share the next.
 */
export class Arrivals {
  readonly #reach: Reach;
  readonly #clock: Clock;
  readonly #waiting: Waiter[] = [];
  /**
   * Counts, for each partition, the questions that are still open after their round has ended. While a partition has
   * any, it is asked about separately.
   */
  readonly #late = new Map<number, number>();
  #isAsking = false;

  constructor(reach: Reach, clock: Clock) {
    this.#reach = reach;
    this.#clock = clock;
  }

  /** Resolves with true if a holder of the partition has reached the position in time. */
  reaches(partition: number, position: number, timeoutMs: number): Promise<boolean> {
    if (this.#late.has(partition)) return this.#reach(new Map([[partition, position]]), timeoutMs);
    return new Promise((resolve) => {
      this.#waiting.push({ partition, position, deadlineMs: this.#clock.monotonicMs() + timeoutMs, resolve });
      if (this.#isAsking) return;
      this.#isAsking = true;
      setImmediate(() => void this.#askAll());
    });
  }

  async #askAll(): Promise<void> {
    while (this.#waiting.length > 0) {
      const round = this.#waiting.splice(0);
      const areReached = await withDeadline(this.#ask(round), roundMsMax, this.#clock);
      for (const waiter of round) waiter.resolve(areReached || this.#askLate(waiter));
    }
    this.#isAsking = false;
  }

  async #askLate(waiter: Waiter): Promise<boolean> {
    addToCount(this.#late, waiter.partition, 1);
    const isReached = await this.#ask([waiter]);
    addToCount(this.#late, waiter.partition, -1);
    return isReached;
  }

  #ask(waiters: readonly Waiter[]): Promise<boolean> {
    const positions = new Map<number, number>();
    let lastMs = 0;
    for (const { partition, position, deadlineMs } of waiters) {
      raisePosition(positions, partition, position);
      lastMs = Math.max(lastMs, deadlineMs);
    }
    return this.#reach(positions, Math.max(0, lastMs - this.#clock.monotonicMs()));
  }
}
