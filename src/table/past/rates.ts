// Divides a span of time into stretches in which writes arrive at a steady rate. All times count bins.

/** The bins that have writes, in their order. */
export type Bins = readonly (readonly [bin: number, writes: number])[];

export interface Stretch {
  readonly from: number;
  readonly to: number;
  readonly writes: number;
}

/** A bin with this many writes has a rate of its own. Fewer writes are spread over the silence around them. */
const denseWritesMin = 10;
/** Neighbours are joined while the evidence that their rates differ is below these limits, the most alike first. */
const evidenceLimits = [0.25, 0.5, 1, 2, 3, 4, 6, 8, 10];

export function lengthOf({ from, to }: Stretch): number {
  return to - from;
}

export function rateOf(stretch: Stretch): number {
  return stretch.writes / lengthOf(stretch);
}

export function joined(first: Stretch, last: Stretch): Stretch {
  return { from: first.from, to: last.to, writes: first.writes + last.writes };
}

/** Returns the logarithm of how much likelier random arrivals give these writes at their own rate than at `rate`. */
export function evidenceAgainst(rate: number, stretch: Stretch): number {
  const { writes } = stretch;
  const expected = rate * lengthOf(stretch);
  return (writes === 0 ? 0 : writes * Math.log(writes / expected)) - writes + expected;
}

/** Returns a rate that the true one hardly exceeds. A stretch may have few writes by chance. */
export function highRateOf(stretch: Stretch): number {
  return (stretch.writes + Math.sqrt(stretch.writes) + 2) / lengthOf(stretch);
}

/** Returns the rate that is not exceeded for half of the time. */
export function medianRate(stretches: readonly Stretch[]): number {
  let left = stretches.reduce((sum, stretch) => sum + lengthOf(stretch), 0) / 2;
  for (const stretch of stretches.toSorted((a, b) => rateOf(a) - rateOf(b))) {
    left -= lengthOf(stretch);
    if (left <= 0) return highRateOf(stretch);
  }
  return 0;
}

/** Returns stretches that cover the span without a gap. */
export function steadyStretches(bins: Bins, from: number, to: number): Stretch[] {
  let stretches = stretchOfEach(bins, from, to);
  for (const limit of evidenceLimits) {
    const kept: Stretch[] = [];
    for (let stretch of stretches) {
      while (kept.length > 0 && difference(kept.at(-1)!, stretch) < limit) stretch = joined(kept.pop()!, stretch);
      kept.push(stretch);
    }
    stretches = kept;
  }
  return stretches;
}

function difference(first: Stretch, second: Stretch): number {
  const rate = rateOf(joined(first, second));
  return evidenceAgainst(rate, first) + evidenceAgainst(rate, second);
}

function stretchOfEach(bins: Bins, from: number, to: number): Stretch[] {
  const stretches: Stretch[] = [];
  const extendTo = (end: number, writes: number): void => {
    const start = stretches.at(-1)?.to ?? from;
    if (end > start) stretches.push({ from: start, to: end, writes });
  };
  for (const [i, [bin, writes]] of bins.entries()) {
    const isDense = writes >= denseWritesMin;
    if (isDense || i === 0) extendTo(bin, 0);
    extendTo(isDense || i === bins.length - 1 ? bin + 1 : (bin + 1 + bins[i + 1]![0]) / 2, writes);
  }
  extendTo(to, 0);
  return stretches;
}
