import type { Clock } from '../../runtime/clock.ts';

/**
 * One point in time, read from both clocks. Neither is reliable alone: the wall clock can be set, and the monotonic
 * clock may stop while the machine sleeps.
 */
export interface ClockReading {
  readonly wallMs: number;
  readonly monotonicMs: number;
}

export function momentNow(clock: Clock): ClockReading {
  return { wallMs: clock.nowMs(), monotonicMs: clock.monotonicMs() };
}

/**
 * Returns the time since a moment. It takes the larger result of the two clocks, because the machine may have slept or
 * its wall clock may have been set.
 */
export function ageMsOf({ wallMs, monotonicMs }: ClockReading, clock: Clock): number {
  return Math.max(clock.monotonicMs() - monotonicMs, Math.abs(clock.nowMs() - wallMs));
}

/** The end that Kafka has named for a partition, and the time at which the node asked for it. */
interface NamedEnd {
  readonly end: number;
  readonly askedAt: ClockReading;
}

/** This moment has an infinite age. It stands for a partition that has not reached any end yet. */
const never: ClockReading = { wallMs: Number.NEGATIVE_INFINITY, monotonicMs: Number.NEGATIVE_INFINITY };

/** The most ends that are kept for a partition that is far behind. Leaving one out can only make a copy seem older. */
const awaitedMax = 256;

/**
 * Measures the age of each partition's copy. A copy is as old as the last question to Kafka whose answer named an end
 * that the node has since reached. Until there is such a question, the age is infinite. See
 * docs/adr/0079-measured-age.md.
 */
export class Age {
  readonly #clock: Clock;
  /** The time of the last question whose end was reached, by partition. */
  readonly #currentAt: ClockReading[] = [];
  /** The ends that were not reached yet, by partition, the oldest first. */
  readonly #awaited: NamedEnd[][] = [];
  /** Caches the earliest time in `#currentAt`, which each read needs. */
  #oldest: ClockReading | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Adds the next partition. `currentAt` is when its copy was last known to be complete, if it ever was. */
  add(currentAt = never): void {
    this.#currentAt.push(currentAt);
    this.#awaited.push([]);
    this.#oldest = undefined;
  }

  /** Notes that Kafka has named `end`, while memory reflects the partition up to `position`. */
  named(partition: number, named: NamedEnd, position: number): void {
    const awaited = this.#awaited[partition]!;
    if (awaited.at(-1)?.end === named.end || awaited.length === awaitedMax) awaited.pop();
    awaited.push(named);
    this.advance(partition, position);
  }

  /** Notes that memory reflects the partition up to `position`. */
  advance(partition: number, position: number): void {
    const awaited = this.#awaited[partition];
    if (awaited === undefined) return;
    while (awaited.length > 0 && awaited[0]!.end <= position) this.reached(partition, awaited.shift()!.askedAt);
  }

  /** Notes that memory has reached the end that Kafka named when it was asked at `askedAt`. */
  reached(partition: number, askedAt: ClockReading): void {
    const before = this.#currentAt[partition];
    if (before === undefined || askedAt.monotonicMs < before.monotonicMs) return;
    this.#currentAt[partition] = askedAt;
    this.#oldest = undefined;
  }

  /** Returns the age of a partition's copy. Without a partition, it returns the age of the oldest copy. */
  ms(partition?: number): number {
    if (partition !== undefined) return ageMsOf(this.#currentAt[partition] ?? never, this.#clock);
    this.#oldest ??= this.#currentAt.reduce((a, b) => (b.monotonicMs < a.monotonicMs ? b : a));
    return ageMsOf(this.#oldest, this.#clock);
  }
}
