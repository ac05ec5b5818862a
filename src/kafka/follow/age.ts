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

/** A partition's end offset as Kafka reported it, and the time at which the node asked for it. */
interface NamedEnd {
  readonly end: number;
  readonly askedAt: ClockReading;
}

/** A time whose age is infinite. It is used for a partition whose copy has never been known to be complete. */
const never: ClockReading = { wallMs: Number.NEGATIVE_INFINITY, monotonicMs: Number.NEGATIVE_INFINITY };

/**
 * At most this many unreached end offsets are kept for each partition. Dropping one is safe, because that can only make
 * the partition's copy seem older.
 */
const awaitedMax = 256;

/**
 * Measures how far each partition's copy in memory may be out of date. The node regularly asks Kafka for the end
 * offsets. A copy's age is the time since the latest such request whose end offset the node has reached. Until the node
 * has reached one, the age is infinite. See docs/adr/0079-measured-age.md.
 */
export class Age {
  readonly #clock: Clock;
  /** For each partition, the time at which the node asked for the latest end offset that it has reached. */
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

  /** Notes an end offset that Kafka has reported. `position` says how far memory reflects the partition now. */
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

  /** Notes that memory has reached the end offset for which the node asked Kafka at `askedAt`. */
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
