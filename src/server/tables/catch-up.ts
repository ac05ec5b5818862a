import type { Clock } from '../../runtime/clock.ts';

/** A gap of this length means that the node was frozen. It is under a second, after which other nodes consider a silent node gone. */
const pauseMsMin = 750;

/**
 * Learns what other nodes have done while this one did not run: before its start, and while it was frozen. Without that, a node that
 * wakes up would take the requests that wait at its ports before it hears of a swap.
 */
export class CatchUp {
  readonly #learn: () => Promise<void>;
  readonly #clock: Clock;
  #ranAtMs = Number.NEGATIVE_INFINITY;
  #isDue = false;
  #learning: Promise<void> | undefined;
  /** The last attempt, if it has failed. */
  #failed: Promise<void> | undefined;

  constructor(learn: () => Promise<void>, clock: Clock) {
    this.#learn = learn;
    this.#clock = clock;
  }

  /** Returns undefined if the node is up to date, and otherwise a promise that settles as `learn` does. Call this several times a second. */
  pending(): Promise<void> | undefined {
    this.#notice();
    if (this.#isDue && this.#learning === undefined) {
      const learning = this.#learnAll();
      this.#learning = learning;
      learning.catch(() => {
        [this.#learning, this.#failed, this.#isDue] = [undefined, learning, true];
      });
    }
    // After a failure, callers get that failure at once, and do not wait for a retry that is likely to fail too.
    return this.#failed ?? this.#learning;
  }

  /** Resolves when the present attempt is over, however it ends. */
  async attempted(): Promise<void> {
    void this.pending();
    await this.#learning?.catch(() => {});
  }

  #notice(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#isDue ||= nowMs - this.#ranAtMs >= pauseMsMin;
    this.#ranAtMs = nowMs;
  }

  async #learnAll(): Promise<void> {
    while (this.#isDue) {
      this.#isDue = false;
      await this.#learn();
      this.#notice();
    }
    [this.#learning, this.#failed] = [undefined, undefined];
  }
}
