/**
 * A window has 11 samples of one second each. These are Kafka's defaults for `quota.window.num` and
 * `quota.window.size.seconds`.
 */
const samplesMax = 11;
const sampleMs = 1_000;

interface Sample {
  readonly startMs: number;
  lastMs: number;
  amount: number;
}

/**
 * Measures a rate over a sliding window, as Kafka's quotas do (KIP-13). The window is a list of samples. A sample
 * begins when an amount is added, and sums up all amounts of the following second. It is dropped once it has not
 * changed for the length of the window. Time before the first sample counts as idle, so that a new client's first
 * request does not look like a high rate.
 */
export class RateWindow {
  /** The samples, oldest first. */
  #samples: Sample[] = [];

  add(amount: number, nowMs: number): void {
    this.#dropOld(nowMs);
    const last = this.#samples.at(-1);
    if (last === undefined || nowMs - last.startMs >= sampleMs) {
      this.#samples.push({ startMs: nowMs, lastMs: nowMs, amount });
    } else {
      last.amount += amount;
      last.lastMs = nowMs;
    }
  }

  perSecond(nowMs: number): number {
    this.#dropOld(nowMs);
    const sum = this.#samples.reduce((total, { amount }) => total + amount, 0);
    return sum / (this.spanMs(nowMs) / 1_000);
  }

  /**
   * Returns the duration over which the rate is averaged: the time since the oldest sample began, padded to at least 10
   * seconds.
   */
  spanMs(nowMs: number): number {
    this.#dropOld(nowMs);
    const elapsedMs = nowMs - (this.#samples[0]?.startMs ?? nowMs);
    const missing = Math.max(0, samplesMax - 1 - Math.floor(elapsedMs / sampleMs));
    return elapsedMs + missing * sampleMs;
  }

  /** Whether the window has no samples left, so that it can be discarded. */
  isIdle(nowMs: number): boolean {
    this.#dropOld(nowMs);
    return this.#samples.length === 0;
  }

  #dropOld(nowMs: number): void {
    const isOld = ({ lastMs }: Sample): boolean => nowMs - lastMs >= samplesMax * sampleMs;
    while (this.#samples.length > 0 && isOld(this.#samples[0]!)) this.#samples.shift();
  }
}

/** Returns the most bytes that a client can transfer in one burst after an idle period, without exceeding its quota. */
export function burstOf(perSecondMax: number): number {
  return perSecondMax * (samplesMax - 1);
}

/** Returns how many milliseconds a client must wait until its average rate has dropped to the limit. */
export function throttleTimeMs(window: RateWindow, perSecondMax: number, nowMs: number): number {
  const excess = window.perSecond(nowMs) - perSecondMax;
  return excess <= 0 ? 0 : Math.round((excess / perSecondMax) * window.spanMs(nowMs));
}

/** A window has no samples left when nothing was added for this long. */
export const windowLifetimeMs = samplesMax * sampleMs;
