import type { Clock } from '../../runtime/clock.ts';

/** A gap this long between two calls of `pending` means that the node was frozen. It must be under a second, when peers consider a silent node gone. */
const pauseMsMin = 750;

/**
 * Updates the node's knowledge of swaps at its start, and after the process was frozen.
 * Without this, a node that wakes up would handle the requests queued at its ports before it learns that a table has been swapped.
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

  /**
   * Calls `learn` if the node has just started or was frozen. Call this several times a second.
   * Returns undefined if the node is up to date. Otherwise returns the promise of the running attempt, or of the last one if that has failed.
   */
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

  /** Resolves when the current call of `learn` has succeeded or failed. */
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
