import type { Bar, WritesOverTime } from '../../query/past.ts';
import { burstsAmong } from './bursts.ts';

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
    const bins = [...this.#bins].sort(([a], [b]) => a - b);
    if (bins.length === 0) return { bars: [], bursts: [] };
    const spanMs = isBounded ? this.#toMs - this.#fromMs : (bins.at(-1)![0] + 1 - bins[0]![0]) * binMs;
    const stepMs = stepsMs.find((ms) => ms >= binMs && spanMs / ms <= barsMax) ?? stepsMs.at(-1)!;
    const bars = [...this.#joined(stepMs)].map(([bin, writes]) => barOf(bin, bin, stepMs, writes));
    const first = isBounded ? Math.floor(this.#fromMs / binMs) : bins[0]![0];
    const end = isBounded ? Math.ceil(this.#toMs / binMs) : bins.at(-1)![0] + 1;
    const bursts = burstsAmong(bins, first, end).map(({ from, to, writes }) => barOf(from, to - 1, binMs, writes));
    return { bars: bars.sort((a, b) => a.fromMs - b.fromMs), bursts };
  }

  /** Returns a burst that has more than its edge on each side of a time. */
  burstAcross(timeMs: number): Bar | undefined {
    const { bars, bursts } = this.result(Number.POSITIVE_INFINITY, true);
    const hasMany = (fromMs: number, toMs: number): boolean =>
      bars.reduce((sum, bar) => sum + (bar.fromMs > fromMs && bar.toMs < toMs ? bar.writes : 0), 0) >= edgeWrites;
    // A burst with a peak in it may be no more than the table's busy hours.
    const plain = bursts.filter(({ toMs }, i) => (bursts[i + 1]?.fromMs ?? toMs) >= toMs);
    return plain.find(({ fromMs, toMs }) => hasMany(fromMs, timeMs) && hasMany(timeMs, toMs));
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
