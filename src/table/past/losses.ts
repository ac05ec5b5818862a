import type { OffsetRange, Piece } from '../../kafka/read/partition-reader.ts';
import { getOrAdd } from '../../runtime/maps.ts';

/** Says where Kafka has removed records, as far as the offsets show it. A copy of a topic shows nothing. */
export class Losses {
  /** For each partition, the offset before which retention has deleted all records. */
  readonly #deletedTo: number[];
  /** The ranges in which compaction has removed some records, by partition. They may be wider than the holes. */
  readonly #holes = new Map<number, { from: number; to: number }[]>();

  constructor(earliest: readonly number[]) {
    this.#deletedTo = [...earliest];
  }

  note(partition: number, { from, to, hasHoles, isLost }: Piece): void {
    if (isLost) this.#deletedTo[partition] = Math.max(this.deletedTo(partition), to);
    if (!hasHoles) return;
    const ranges = getOrAdd(this.#holes, partition, () => []);
    const last = ranges.at(-1);
    if (last?.from === to) last.from = from;
    else ranges.push({ from, to });
  }

  deletedTo(partition: number): number {
    return this.#deletedTo[partition] ?? 0;
  }

  hasHoles(partition: number, { from, to }: OffsetRange): boolean {
    return from < to && (this.#holes.get(partition)?.some((each) => each.from < to && each.to > from) ?? false);
  }

  /** Whether compaction or retention has removed a record from the range. */
  hasAny(partition: number, range: OffsetRange): boolean {
    return range.from < Math.min(range.to, this.deletedTo(partition)) || this.hasHoles(partition, range);
  }
}
