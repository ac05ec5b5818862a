import { type Clock, systemClock } from '../../../src/runtime/clock.ts';

const lookEveryMs = 200;

/** Real time, except that a test can cut chosen waits short. Every other wait takes its full time. */
export class HurriedClock implements Clock {
  /** Waits that are longer than this end early, including those that have already begun. */
  hurriesAboveMs: number;
  #skippedMs = 0;

  constructor(hurriesAboveMs = Number.POSITIVE_INFINITY) {
    this.hurriesAboveMs = hurriesAboveMs;
  }

  nowMs(): number {
    return systemClock.nowMs();
  }

  monotonicMs(): number {
    return systemClock.monotonicMs() + this.#skippedMs;
  }

  after(delayMs: number, callback: () => void): () => void {
    const endMs = systemClock.monotonicMs() + delayMs;
    const look = (): void => {
      const leftMs = endMs - systemClock.monotonicMs();
      if (leftMs > 0 && delayMs <= this.hurriesAboveMs) {
        cancel = systemClock.after(Math.min(leftMs, lookEveryMs), look);
        return;
      }
      this.#skippedMs += Math.max(0, leftMs);
      callback();
    };
    let cancel = systemClock.after(Math.min(delayMs, lookEveryMs), look);
    return () => cancel();
  }
}
