import { type Clock, systemClock } from '../../../src/runtime/clock.ts';
import { countedWork } from './counted-work.ts';

const tickMs = 2;

/**
 * Real time that skips ahead while this process has nothing to do. It shortens pauses over sockets that have both ends
 * in this process. Time spent on work, or waiting for a processor, counts only once, so a busy machine misses no
 * deadline that it meets with the system's clock.
 */
export class SkippingClock implements Clock {
  readonly workMs = countedWork();
  readonly #skipMs: number;
  readonly #timers = new Set<{ readonly atMs: number; readonly callback: () => void }>();
  #skippedMs = 0;
  #isTicking = false;

  /** Idle time passes up to `factor` times as fast. */
  constructor(factor: number) {
    this.#skipMs = (factor - 1) * tickMs;
  }

  nowMs(): number {
    return systemClock.nowMs();
  }

  monotonicMs(): number {
    return systemClock.monotonicMs() + this.#skippedMs;
  }

  after(delayMs: number, callback: () => void): () => void {
    const timer = { atMs: this.monotonicMs() + delayMs, callback };
    this.#timers.add(timer);
    this.#tickSoon();
    return () => void this.#timers.delete(timer);
  }

  #tickSoon(): void {
    if (this.#isTicking || this.#timers.size === 0) return;
    this.#isTicking = true;
    const idleBeforeMs = performance.nodeTiming.idleTime;
    systemClock.after(tickMs, () => {
      this.#isTicking = false;
      // The event loop sleeps only if no socket has anything to read. However long the tick took, the skip is the same.
      if (performance.nodeTiming.idleTime - idleBeforeMs > tickMs / 4) this.#skippedMs += this.#skipMs;
      const nowMs = this.monotonicMs();
      const due = [...this.#timers].filter(({ atMs }) => atMs <= nowMs).sort((a, b) => a.atMs - b.atMs);
      for (const timer of due) if (this.#timers.delete(timer)) timer.callback();
      this.#tickSoon();
    });
  }
}
