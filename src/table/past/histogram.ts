import type { Bar, WritesOverTime } from '../../query/past.ts';

/** Each step is a multiple of the one before it, so that bins can be joined. */
const stepsMs = [1, 5, 10, 30, 60, 300, 600, 1_800, 3_600, 10_800, 21_600, 43_200, 86_400]
  .map((seconds) => 1_000 * seconds)
  .concat([7, 28, 364, 36_400].map((days) => 86_400_000 * days));
const binsMax = 20_000;
/** A bin belongs to a burst if it has this many times the usual writes. The fullest must have `burstWritesMin`. */
export const burstFactor = 4;
export const burstWritesMin = 20;
/** A burst goes on over this many quiet bins. */
const pauseBinsMax = 3;
const burstsMax = 3;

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
    return { bars: bars.sort((a, b) => a.fromMs - b.fromMs), bursts: burstsAmong(bins, binMs, spanMs / binMs) };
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

type Bins = readonly (readonly [bin: number, writes: number])[];

/** `bins` are those with writes, in their order. `binCount` includes the empty ones. */
function burstsAmong(bins: Bins, binMs: number, binCount: number): Bar[] {
  const usual = bins.map(([, writes]) => writes).sort((a, b) => b - a)[Math.floor(binCount / 2)] ?? 0;
  const bursts: Bar[] = [];
  for (let left = bins; bursts.length < burstsMax; ) {
    const burst = fullestAmong(left, binMs, usual);
    if (burst === undefined) break;
    bursts.push(burst);
    left = left.filter(([bin]) => bin * binMs < burst.fromMs || bin * binMs >= burst.toMs);
  }
  return bursts.sort((a, b) => a.fromMs - b.fromMs);
}

function fullestAmong(bins: Bins, binMs: number, usual: number): Bar | undefined {
  const counts = bins.map(([, writes]) => writes);
  const most = counts.reduce((a, b) => Math.max(a, b), 0);
  if (most < Math.max(burstWritesMin, burstFactor * usual)) return undefined;
  const least = Math.max(burstFactor * usual, most / 20);
  const edge = (direction: 1 | -1): number => {
    let at = counts.indexOf(most);
    const isNear = (other: number, gap: number): boolean =>
      Math.abs((bins[other]?.[0] ?? Number.NaN) - bins[at]![0]) <= gap;
    for (let next = at + direction; isNear(next, pauseBinsMax + 1); next += direction) {
      if (counts[next]! >= least) at = next;
    }
    // The first and the last writes of a burst may be few in their bins.
    return isNear(at + direction, 1) ? at + direction : at;
  };
  const first = edge(-1);
  const last = edge(1);
  const writes = counts.slice(first, last + 1).reduce((sum, each) => sum + each);
  return barOf(bins[first]![0], bins[last]![0], binMs, writes);
}
