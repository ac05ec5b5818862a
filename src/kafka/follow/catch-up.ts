import { withCommas } from '../../runtime/with-commas.ts';

/** A node's progress in reading the records that the topic held when reading started. */
export interface CatchUpProgress {
  /** The number of offsets read so far. Compaction leaves gaps, so there may be fewer records. */
  readonly offsetsDone: number;
  readonly offsetsTotal: number;
  readonly percent: number;
  readonly offsetsPerSecond: number;
  /** The estimated time left, or undefined until there is a rate to estimate it from. */
  readonly remainingMs: number | undefined;
}

/** Returns a text such as `reading the topic: 1,200,000 of 2,000,000 offsets (60 %), 450,000/s, 2 s left`. */
export function progressText(progress: CatchUpProgress): string {
  const { offsetsDone, offsetsTotal, percent, offsetsPerSecond, remainingMs } = progress;
  const remaining = remainingMs === undefined ? '' : `, ${withCommas(Math.ceil(remainingMs / 1000))} s left`;
  const part = `${withCommas(offsetsDone)} of ${withCommas(offsetsTotal)} offsets (${percent} %)`;
  return `reading the topic: ${part}, ${withCommas(offsetsPerSecond)}/s${remaining}`;
}

/**
 * Tracks which partitions have caught up. A partition has caught up once it has been read to the end that it had when
 * reading started, or to a later end that compaction has made necessary. It then stays caught up.
 */
export class CatchUp {
  readonly #starts: number[];
  readonly #targets: number[];
  readonly #startedMs: number;
  readonly #behind: Set<number>;

  /** `starts` and `targets` hold the first offset to read and the end to reach, by partition. */
  constructor(starts: readonly number[], targets: readonly number[], startedMs: number) {
    // Copy the arrays, because the caller changes its positions.
    this.#starts = [...starts];
    this.#targets = [...targets];
    this.#startedMs = startedMs;
    this.#behind = new Set(targets.keys());
    for (const [partition, start] of starts.entries()) this.advance(partition, start);
  }

  /** Starts to track a partition that was added to the topic. It gets the next partition number. */
  add(start: number, target: number): void {
    const partition = this.#targets.push(target) - 1;
    this.#starts.push(start);
    this.#behind.add(partition);
    this.advance(partition, start);
  }

  /** Moves the partition's target forward, unless the partition has caught up. */
  extend(partition: number, target: number): void {
    if (this.#behind.has(partition)) this.#targets[partition] = Math.max(this.#targets[partition]!, target);
  }

  get done(): boolean {
    return this.#behind.size === 0;
  }

  isCaughtUp(partition: number): boolean {
    return !this.#behind.has(partition);
  }

  advance(partition: number, position: number): void {
    if (position >= (this.#targets[partition] ?? 0)) this.#behind.delete(partition);
  }

  progress(positions: readonly number[], nowMs: number): CatchUpProgress {
    let offsetsDone = 0;
    let offsetsTotal = 0;
    for (const [partition, target] of this.#targets.entries()) {
      const start = this.#starts[partition] ?? 0;
      offsetsTotal += target - start;
      offsetsDone += Math.min(positions[partition] ?? start, target) - start;
    }
    const elapsedMs = nowMs - this.#startedMs;
    const offsetsPerSecond = elapsedMs > 0 ? (offsetsDone * 1000) / elapsedMs : 0;
    return {
      offsetsDone,
      offsetsTotal,
      percent: offsetsTotal === 0 ? 100 : Math.floor((offsetsDone * 100) / offsetsTotal),
      offsetsPerSecond: Math.round(offsetsPerSecond),
      remainingMs:
        offsetsPerSecond > 0 ? Math.round(((offsetsTotal - offsetsDone) * 1000) / offsetsPerSecond) : undefined,
    };
  }
}
