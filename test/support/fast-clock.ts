import { type Clock, systemClock } from '../../src/runtime/clock.ts';
import { countedWork } from './counted-work.ts';

/** Real time, only faster, for parts in memory. Over real sockets it misses deadlines on a busy machine: use `SkippingClock` or the system's clock. */
export class FastClock implements Clock {
  readonly workMs = countedWork();
  readonly #factor: number;

  constructor(factor: number) {
    this.#factor = factor;
  }

  nowMs(): number {
    return systemClock.nowMs();
  }

  monotonicMs(): number {
    return systemClock.monotonicMs() * this.#factor;
  }

  after(delayMs: number, callback: () => void): () => void {
    return systemClock.after(delayMs / this.#factor, callback);
  }
}
