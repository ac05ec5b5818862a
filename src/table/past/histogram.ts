import type { Bar, WritesOverTime } from '../../query/past.ts';
import { burstsAmong, type FoundBurst } from './bursts.ts';
import type { Bins } from './rates.ts';

/** Each step is a multiple of the one before it, so that bins can be joined. */
const stepsMs = [1, 5, 10, 30, 60, 300, 600, 1_800, 3_600, 10_800, 21_600, 43_200, 86_400]
  .map((seconds) => 1_000 * seconds)
  .concat([7, 28, 364, 36_400].map((days) => 86_400_000 * days));
const binsMax = 20_000;
/** The edges of a burst may have nearly this many ordinary writes. */
const edgeWrites = 10;

/** Counts writes by their timestamps, as finely as its memory allows. */
export class Histogram {
  readonly #fromMs: number;
  readonly #toMs: number;
  #bins = new Map<number, number>();
  #level = 0;

  /** A timestamp outside these bounds counts at the nearer one. */
  constructor(fromMs: number, toMs: number) {
    this.#fromMs = fromMs;
    this.#toMs = Math.max(fromMs + 1, toMs);
  }

  add(timestampMs: number): void {
    const bin = Math.floor(Math.max(this.#fromMs, Math.min(this.#toMs - 1, timestampMs)) / stepsMs[this.#level]!);
    this.#bins.set(bin, (this.#bins.get(bin) ?? 0) + 1);
    if (this.#bins.size <= binsMax) return;
    this.#bins = this.#joined(stepsMs[this.#level + 1]!);
    this.#level += 1;
  }

  /** The bars span the time from the first write to the last, or from `fromMs` to `toMs` if `isBounded`. */
  result(barsMax: number, isBounded: boolean): WritesOverTime {
    const binMs = stepsMs[this.#level]!;
    const bins = this.#sorted();
    if (bins.length === 0) return { bars: [], bursts: [] };
    const spanMs = isBounded ? this.#toMs - this.#fromMs : (bins.at(-1)![0] + 1 - bins[0]![0]) * binMs;
    const stepMs = stepsMs.find((ms) => ms >= binMs && spanMs / ms <= barsMax) ?? stepsMs.at(-1)!;
    const bars = [...this.#joined(stepMs)].map(([bin, writes]) => barOf(bin, bin, stepMs, writes));
    const bursts = this.#bursts(bins, isBounded).map(({ from, to, writes }) => barOf(from, to - 1, binMs, writes));
    return { bars: bars.sort((a, b) => a.fromMs - b.fromMs), bursts };
  }

  /** Returns a burst that has more than its edge on each side of a time. */
  burstAcross(timeMs: number): Bar | undefined {
    const binMs = stepsMs[this.#level]!;
    const bins = this.#sorted();
    if (bins.length === 0) return undefined;
    const bursts = this.#bursts(bins, true);
    const hasMany = (from: number, to: number): boolean =>
      bins.reduce((sum, [bin, writes]) => sum + (bin > from && bin + 1 < to ? writes : 0), 0) >= edgeWrites;
    // A burst with a peak in it may be no more than the table's busy hours.
    const plain = bursts.filter(({ to, mayBeOrdinary }, i) => !mayBeOrdinary && (bursts[i + 1]?.from ?? to) >= to);
    const burst = plain.find(({ from, to }) => hasMany(from, timeMs / binMs) && hasMany(timeMs / binMs, to));
    return burst && barOf(burst.from, burst.to - 1, binMs, burst.writes);
  }

  #sorted(): Bins {
    return [...this.#bins].sort(([a], [b]) => a - b);
  }

  #bursts(bins: Bins, isBounded: boolean): FoundBurst[] {
    if (!isBounded) return burstsAmong(bins, bins[0]![0], bins.at(-1)![0] + 1);
    const binMs = stepsMs[this.#level]!;
    return burstsAmong(bins, Math.floor(this.#fromMs / binMs), Math.ceil(this.#toMs / binMs));
  }

  #joined(stepMs: number): Map<number, number> {
    const joined = new Map<number, number>();
    for (const [bin, writes] of this.#bins) {
      const wider = Math.floor((bin * stepsMs[this.#level]!) / stepMs);
      joined.set(wider, (joined.get(wider) ?? 0) + writes);
    }
    return joined;
  }
}

function barOf(first: number, last: number, stepMs: number, writes: number): Bar {
  return { fromMs: first * stepMs, toMs: (last + 1) * stepMs, writes };
}
