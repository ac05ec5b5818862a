import type { Clock } from '../../runtime/clock.ts';

/**
 * A gap this long between two calls of `pending` means that the process was frozen.
 * The value must be under a second, because peers consider a node gone after a second of silence.
 */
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
   * Returns undefined if the node's knowledge of swaps is up to date. If the node has just started or was frozen, this method starts an update, and returns a
   * promise for its end. If an update fails, the next call starts a retry. Until a retry succeeds, calls return the rejected promise of the failed update.
   * Call this several times a second, because a longer gap between calls is taken for a freeze.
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
    // While a retry runs, return the previous attempt's rejection. Callers then fail immediately, instead of waiting for a retry that will likely fail too.
    return this.#failed ?? this.#learning;
  }

  /** Starts an attempt to learn of missed swaps if one is due, and waits for the running attempt to end. It resolves even if the attempt fails. */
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
