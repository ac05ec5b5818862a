import type { Clock } from '../../runtime/clock.ts';

/**
 * The node polls `SwapCatchUp` several times a second. A gap of this length between two polls means that the process
 * was suspended, and may have missed a swap, so the node checks for swaps again. The value must be under a second,
 * because peers consider a node gone after a second of silence.
 */
const pauseMsMin = 750;

/**
 * Updates the node's knowledge of swaps at its start, and after the process was suspended. Without this, a node that
 * wakes up would handle the requests queued at its ports before it learns that a table has been swapped.
 */
export class SwapCatchUp {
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
   * Returns undefined if the node knows of all swaps. Otherwise it starts an update, unless one is running, and returns
   * a promise for the update's end. An update is needed at the start, and after the process was suspended. Call this
   * several times a second, because a longer gap between calls is taken for a suspension.
   *
   * After an update has failed, calls return its rejected promise, while they retry in the background until an update
   * succeeds.
   */
  pending(): Promise<void> | undefined {
    this.#notice();
    if (this.#isDue && this.#learning === undefined) {
      const learning = this.#learnAll();
      this.#learning = learning;
      learning.catch(() => {
        this.#learning = undefined;
        this.#failed = learning;
        this.#isDue = true;
      });
    }
    // While a retry runs, return the previous attempt's rejection. Callers then fail immediately, instead of waiting
    // for a retry that will likely fail too.
    return this.#failed ?? this.#learning;
  }

  /**
   * Starts an attempt to learn of missed swaps if one is due, and waits for the running attempt to end. It resolves
   * even if the attempt fails.
   */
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
    this.#learning = undefined;
    this.#failed = undefined;
  }
}
