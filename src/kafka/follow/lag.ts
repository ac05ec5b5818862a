interface Sighting {
  readonly atMs: number;
  readonly end: number;
}

/**
 * The end offsets of one partition that the node has not reached yet, each with the time at which Kafka reported it.
 * They are ordered oldest first, and their times are at least `gapMs` apart.
 */
interface Ahead {
  sightings: Sighting[];
  gapMs: number;
}

const sightingsMax = 256;

/**
 * Measures the lag of each partition in time: how long ago the node saw an end that it has not reached yet. While Kafka
 * is down, the node sees no new ends. So a node that had caught up has no lag, and stays ready for reads.
 */
export class Lag {
  readonly #ahead: Ahead[] = [];
  readonly #ends: number[] = [];

  /** Records that Kafka has reported `end` as the end of `partition`. */
  sighted(partition: number, end: number, atMs: number): void {
    this.#ends[partition] = end;
    this.#ahead[partition] ??= { sightings: [], gapMs: 0 };
    const ahead = this.#ahead[partition];
    const newest = ahead.sightings.at(-1);
    if (newest !== undefined && (end <= newest.end || atMs - newest.atMs < ahead.gapMs)) return;
    ahead.sightings.push({ atMs, end });
    if (ahead.sightings.length <= sightingsMax) return;
    // Drop every other entry to limit memory. With so many entries the lag is long, so the remaining ones measure it
    // precisely enough.
    ahead.sightings = ahead.sightings.filter((_, i) => i % 2 === 0);
    ahead.gapMs = (2 * (atMs - ahead.sightings[0]!.atMs)) / sightingsMax;
  }

  /**
   * Records that the node has read `partition` up to `position`. The lag is the age of the oldest reported end offset
   * that the node has not reached, so this method drops the end offsets that it has now reached.
   */
  advance(partition: number, position: number): void {
    const ahead = this.#ahead[partition];
    if (ahead === undefined) return;
    let reached = 0;
    while (reached < ahead.sightings.length && ahead.sightings[reached]!.end <= position) reached += 1;
    if (reached > 0) ahead.sightings.splice(0, reached);
    if (ahead.sightings.length === 0) ahead.gapMs = 0;
  }

  /** Returns the last end that Kafka reported for the partition. */
  end(partition: number): number | undefined {
    return this.#ends[partition];
  }

  /** Returns the largest current lag among all partitions, in milliseconds. */
  ms(nowMs: number): number {
    let longest = 0;
    for (const { sightings } of this.#ahead) {
      const [oldest] = sightings;
      if (oldest !== undefined) longest = Math.max(longest, nowMs - oldest.atMs);
    }
    return longest;
  }
}
