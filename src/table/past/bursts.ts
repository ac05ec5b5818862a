// Finds the stretches of time whose writes stand out from a table's usual rate. All times count bins.

import {
  type Bins,
  evidenceAgainst,
  highRateOf,
  joined,
  lengthOf,
  medianRate,
  rateOf,
  type Stretch,
  steadyStretches,
} from './rates.ts';

/** Stretches with many more writes than `usual`, which is a rate. Pauses may lie between the parts. */
interface Burst extends Stretch {
  readonly parts: readonly Stretch[];
  readonly usual: number;
}

export interface FoundBurst extends Stretch {
  /** Writes that begin with the first ones and still go on may be a running deploy, or the table's ordinary life. */
  readonly mayBeOrdinary: boolean;
}

/** A burst has this many times the usual rate, and at least `burstWritesMin` writes. */
export const burstFactor = 4;
export const burstWritesMin = 20;
/** A burst needs at least this score. Ordinary traffic reaches it about once in 500 million tries. */
const evidenceMin = 20;
/** An edge moves outward until there is this much evidence against it, since a lost write is worse than a spare one. */
const edgeEvidence = 9;
/** Even the shortest burst goes on over this many quiet bins. */
const pauseBins = 3;
const batchPauseBinsMax = 300;
/** A peak within a burst is named too, if the burst is this many times as long. */
const peakShare = 2;
/** It takes this many batches to know their usual size. */
const batchesMin = 5;
const burstsMax = 3;

/** Returns the few bursts that stand out most between `from` and `to`, in their order. One may lie within another. */
export function burstsAmong(bins: Bins, from: number, to: number): FoundBurst[] {
  const stretches = steadyStretches(bins, from, to);
  const median = medianRate(stretches);
  const weightOf = (burst: Burst): number => burst.writes * Math.log(rateOf(burst) / median);
  const mayBeOrdinary = (burst: Burst): boolean => lengthOf(burst) > batchPauseBinsMax && fills(burst, bins[0]![0], to);
  const found = burstsAbove(usualRate(stretches), stretches)
    .flatMap((burst) => {
      const peaks = peaksOf(burst);
      if (mayBeOrdinary(burst) && peaks.length > 0) return peaks;
      return [burst, ...peaks.filter((peak) => isSmallPart(peak, burst))];
    })
    .sort((a, b) => weightOf(b) - weightOf(a))
    .slice(0, burstsMax)
    .map((burst) => ({ ...withEdges(burst, bins), mayBeOrdinary: mayBeOrdinary(burst) }))
    .sort((a, b) => a.from - b.from || b.to - a.to);
  return found.filter((burst, i) => burst.from !== found[i - 1]?.from || burst.to !== found[i - 1]?.to);
}

function usualRate(stretches: readonly Stretch[]): number {
  const median = medianRate(stretches);
  // A deploy may fill most of the span. The usual rate then shows only before or after it.
  const calmEnds = [stretches[0]!, stretches.at(-1)!].map(highRateOf).filter((rate) => burstFactor * rate <= median);
  return calmEnds.length > 0 ? Math.max(...calmEnds) : median;
}

/** Whether a burst leaves hardly more than one of its own pauses at each end of a span. */
function fills(burst: Burst, from: number, to: number): boolean {
  const { parts } = burst;
  const pause = parts.slice(1).reduce((longest, part, i) => Math.max(longest, part.from - parts[i]!.to), pauseBins);
  return Math.max(burst.from - from, to - burst.to) <= 2 * pause;
}

/** Finds a deploy within the busy hours of a table that is mostly quiet, or among the batches of a regular job. */
function peaksOf({ parts, usual }: Burst): Burst[] {
  if (parts.length === 1) return [];
  const faster = burstsAbove(usualRate(parts), parts);
  const batches = runsOf(parts).map((run) => burstOf(run, usual));
  if (batches.length < batchesMin) return faster;
  const usualSize = batches.map(({ writes }) => writes).sort((a, b) => a - b)[Math.floor(batches.length / 2)]!;
  const larger = batches.filter(({ writes }) => writes >= Math.max(burstWritesMin, burstFactor * usualSize));
  // Many large batches are the job's own.
  if (larger.length > burstsMax) return faster;
  return [...larger, ...faster.filter(({ from, to }) => !larger.some((batch) => batch.from <= from && to <= batch.to))];
}

function isSmallPart(peak: Burst, burst: Burst): boolean {
  return peakShare * lengthOf(peak) <= lengthOf(burst) && burst.writes - peak.writes >= burstWritesMin;
}

function burstOf(parts: readonly Stretch[], usual: number): Burst {
  const { from, to, writes } = parts.reduce(joined);
  return { from, to, writes, parts, usual };
}

function runsOf(parts: readonly Stretch[]): Stretch[][] {
  return grouped(parts, (run, i) => parts[i]!.from - run.at(-1)!.to <= pauseBins);
}

function burstsAbove(usual: number, stretches: readonly Stretch[]): Burst[] {
  const high = stretches.filter(
    (stretch) => rateOf(stretch) >= burstFactor * usual && evidenceAgainst(usual, stretch) >= evidenceMin / 2,
  );
  const runs = runsOf(high);
  const spans = runs.map((run) => run.reduce(joined));
  const jobs = grouped(runs, (_, i) => areBatches(spans, i - 2) || areBatches(spans, i - 1)).map((job) => job.flat());
  const groups = grouped(jobs, (group, i) => isPause(group[0]![0]!, group.at(-1)!.at(-1)!, jobs[i]!.reduce(joined)));
  return groups
    .map((group) => burstOf(group.flat(), usual))
    .filter((burst) => burst.writes >= burstWritesMin && evidenceAgainst(usual, burst) >= evidenceMin);
}

function grouped<Item>(items: readonly Item[], goesOn: (group: readonly Item[], index: number) => boolean): Item[][] {
  const groups: Item[][] = [];
  for (const [i, item] of items.entries()) {
    if (i > 0 && goesOn(groups.at(-1)!, i)) groups.at(-1)!.push(item);
    else groups.push([item]);
  }
  return groups;
}

/** Whether the time before `next` is short beside it, or beside the writes from `first` to `last`. */
function isPause(first: Stretch, last: Stretch, next: Stretch): boolean {
  return 2 * (next.from - last.to) <= Math.max(last.to - first.from, lengthOf(next));
}

/** Whether the three stretches from an index on look like the batches of one job. The last batch may be smaller. */
function areBatches(stretches: readonly Stretch[], index: number): boolean {
  const [first, second, third] = [stretches[index], stretches[index + 1], stretches[index + 2]];
  if (!first || !second || !third || second.from - first.to > batchPauseBinsMax) return false;
  const areAlike = (a: number, b: number): boolean => a <= 2 * b && b <= 2 * a;
  const isEven = areAlike(second.from - first.from, third.from - second.from);
  return isEven && areAlike(first.writes, second.writes) && third.writes <= 2 * second.writes;
}

/** Returns the whole bins from the first write that may belong to a burst to the last. */
function withEdges(burst: Burst, bins: Bins): Stretch {
  const { parts, usual } = burst;
  const edge = (part: Stretch, direction: 1 | -1): number => {
    const rate = Math.max(burstFactor * usual, Math.min(rateOf(part), rateOf(burst)));
    // The walk begins at the inner end of the part, and sums the evidence that the burst still goes on.
    let at = direction > 0 ? bins.findIndex(([bin]) => bin >= part.from) : bins.findLastIndex(([bin]) => bin < part.to);
    let doubt = 0;
    for (let next = at + direction; bins[next] !== undefined; next += direction) {
      const [bin, writes] = bins[next]!;
      doubt += (rate - usual) * Math.abs(bin - bins[next - direction]![0]);
      const isInside = bin >= part.from && bin < part.to;
      if (!isInside && doubt > 3 * edgeEvidence) break;
      doubt = Math.max(0, doubt - writes * Math.log(rate / usual));
      if (doubt <= edgeEvidence) at = next;
    }
    // The first and the last writes of a burst may be few in their bins.
    return bins[at + direction]?.[0] === bins[at]![0] + direction ? at + direction : at;
  };
  const own = bins.slice(edge(parts[0]!, -1), edge(parts.at(-1)!, 1) + 1);
  return { from: own[0]![0], to: own.at(-1)![0] + 1, writes: own.reduce((sum, [, writes]) => sum + writes, 0) };
}
