import { contains, overlapOf, type TimeRange } from './coverage.ts';

/** The number of records that a read has found in a range of time, before the pinned ends. */
export interface Counted {
  readonly range: TimeRange;
  readonly count: number;
  readonly hasHoles: boolean;
  readonly deletedOffsets: number;
  /** Whether compaction may have removed records between the pin and the read. */
  readonly isDoubtful: boolean;
}

/**
 * Remembers what one transaction has read of a table's log. Kafka does not tell when it made a hole. But it adds no
 * record before the pinned ends, so it has removed none from a range that still has as many.
 */
export class PinnedCounts {
  #reads: Counted[] = [];

  /**
   * Compares a read with the earlier ones, and remembers it unless records are gone. `recount` reads another range
   * again, which is needed only after compaction or retention.
   */
  async judge(
    read: Counted,
    recount: (range: TimeRange) => Promise<number>,
  ): Promise<'whole' | 'doubtful' | 'removed'> {
    const { range, count } = read;
    // A read replaces those within it, so a narrower one always comes after a wider one.
    const around = this.#reads.findLast((earlier) => contains(earlier.range, range));
    for (const earlier of around ? [around] : this.#reads.filter((each) => overlaps(each.range, range))) {
      const isSame = around !== undefined && contains(range, around.range);
      if (!isSame && !read.hasHoles && read.deletedOffsets === earlier.deletedOffsets) continue;
      const left = isSame ? count : await recount(earlier.range);
      if (left < earlier.count) return 'removed';
    }
    const isDoubtful = read.isDoubtful && (around?.isDoubtful ?? true);
    this.#reads = [...this.#reads.filter((earlier) => !contains(range, earlier.range)), { ...read, isDoubtful }];
    return isDoubtful ? 'doubtful' : 'whole';
  }
}

function overlaps(a: TimeRange, b: TimeRange): boolean {
  const { sinceMs, untilMs } = overlapOf([a, b]);
  return sinceMs < untilMs;
}
