import type { Lineage } from '../../kafka/follow/lineage.ts';
import type { Log, PartitionEnds, RecordSlices } from '../../kafka/log.ts';
import type { Clock } from '../../runtime/clock.ts';
import type { Store } from '../../store/store.ts';
import { bytesOf, type MemoryBudget } from '../memory/memory-budget.ts';
import { Stretches } from './stretches.ts';

/** Which records a table keeps. */
export interface WindowLimits {
  /** The greatest age of a kept record, or undefined to keep records of any age. */
  readonly sinceMs: number | undefined;
  /** A fixed time at which the table begins, in place of `sinceMs`. */
  readonly sinceTimeMs?: number | undefined;
  /** The table's memory limit. If it is undefined, the table gets an equal share of half of the node's memory. */
  readonly bytesMax: number | undefined;
}

export interface RecordWindowOptions extends WindowLimits {
  readonly log: Pick<Log, 'firstOffsetsSince'>;
  readonly store: Pick<Store, 'memory'>;
  readonly memory: MemoryBudget | undefined;
  readonly clock: Clock;
}

/**
 * Old records are dropped in large steps, because each step iterates over all records. A step frees this fraction of
 * their memory, or waits until this fraction of the table's time window has passed.
 */
const droppedMemory = 0.1;
const droppedTime = 0.01;
const stretchesPerWindow = 2_048;
const stretchesPerPartition = 16;
const stretchBytesMin = 1_024;
/**
 * While it catches up, the node jumps over old records only if the unread records are more than this many times what
 * fits into memory. With fewer, reading them all is cheaper than searching for the offset to jump to.
 */
const skipFactor = 2;
const searchStepsMax = 24;

/**
 * Decides the first offset that a table of records keeps in each partition, and tracks the time since which the table
 * is complete. To the node's reader of the topic, the records before that offset look as if Kafka's retention had
 * deleted them. See docs/adr/0033-tables-of-records.md.
 */
export class RecordWindow {
  readonly #options: RecordWindowOptions;
  /**
   * The sizes and ages of the records in memory. `clear` replaces this object, so `#raiseFloors` can detect that memory
   * was cleared while it waited for Kafka.
   */
  #stretches = new Stretches();
  /** The first offset of each partition that the table keeps. */
  #floors: number[] = [];
  /** The earliest offset of each partition when Kafka was last asked. */
  #earliest: readonly number[] = [];
  /** The table has all records since this time: every record before the offsets in `#floors` is older. */
  #completeMs = Number.NEGATIVE_INFINITY;
  /**
   * When `#floors` was last raised to drop records that are older than the setting `since`, and how many partitions the
   * topic had then.
   */
  #aged: { readonly atMs: number; readonly partitions: number } | undefined;
  /**
   * How many offsets fit into memory, by estimate. It is set only while the node is catching up and is about to jump
   * over older records that would not fit.
   */
  #fitting: number | undefined;
  #hasSkipped = false;

  constructor(options: RecordWindowOptions) {
    this.#options = options;
  }

  /** The time since which the table has every record of the topic, or `beginning` if the table has all records. */
  get completeSince(): string {
    const isCut = this.#floors.some((floor, partition) => floor > (this.#earliest[partition] ?? 0));
    return isCut ? new Date(Math.min(Math.max(0, this.#completeMs), 8.64e15)).toISOString() : 'beginning';
  }

  /**
   * Whether the table begins at `completeSince` because of the age limit (the setting `since`), rather than because of
   * the memory limit.
   */
  get isCutByAge(): boolean {
    return this.#aged !== undefined && this.#completeMs <= this.#beginningAt(this.#aged.atMs);
  }

  #beginningAt(nowMs: number): number {
    const { sinceMs, sinceTimeMs } = this.#options;
    return Math.max(0, sinceTimeMs ?? nowMs - sinceMs!);
  }

  /**
   * Whether the node should jump over old records that would not fit into memory anyway. If so, the caller should make
   * the node ask Kafka for the partitions' offsets now. The jump happens when Kafka's reply arrives: this class raises
   * the first offsets in that reply (see `narrow`), and the node reads on from there.
   */
  get wantsToSkip(): boolean {
    return this.#fitting !== undefined;
  }

  get isFull(): boolean {
    return this.#stretches.bytes > 0 && bytesOf([this.#options.store]) > this.#bytesMax;
  }

  get #bytesMax(): number {
    const { memory, store, bytesMax } = this.#options;
    return memory?.shareOf(store, bytesMax) ?? bytesMax ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Returns the ends of the partitions, with `earliest` raised to where the table begins. Rejects as `Log.ends` does.
   */
  async narrow(ends: readonly PartitionEnds[]): Promise<readonly PartitionEnds[]> {
    const { sinceMs, sinceTimeMs, clock } = this.#options;
    const nowMs = clock.nowMs();
    const aged = this.#aged;
    if (
      (sinceMs ?? sinceTimeMs) !== undefined &&
      (aged?.partitions !== ends.length ||
        (sinceMs !== undefined && Math.abs(nowMs - aged.atMs) >= sinceMs * droppedTime))
    ) {
      const timeMs = this.#beginningAt(nowMs);
      if (await this.#raiseFloors(ends, async () => timeMs)) this.#aged = { atMs: nowMs, partitions: ends.length };
    }
    const fitting = this.#fitting;
    if (fitting !== undefined) {
      await this.#raiseFloors(ends, () => this.#timeOfNewest(ends, fitting), fitting);
      this.#fitting = undefined;
    }
    this.#earliest = ends.map(({ earliest }) => earliest);
    return ends.map((each) => {
      return { ...each, earliest: Math.max(each.earliest, Math.min(each.end, this.#floors[each.partition] ?? 0)) };
    });
  }

  applied(records: RecordSlices): void {
    const stretches = Math.max(stretchesPerWindow, stretchesPerPartition * this.#earliest.length);
    this.#stretches.add(records, Math.max(stretchBytesMin, this.#bytesMax / stretches));
  }

  /**
   * Returns the offsets at which the partitions must begin for the table to fit, or undefined if it fits already. The
   * caller must drop the records before them.
   */
  overflow({ logStarts, positions, hasCaughtUp, progress }: Lineage): readonly number[] | undefined {
    if (!this.isFull) return undefined;
    const usedBytes = bytesOf([this.#options.store]);
    const bytesMax = this.#bytesMax;
    const stretches = this.#stretches;
    const fittingPart = bytesMax / usedBytes;
    if (!hasCaughtUp && !this.#hasSkipped) {
      this.#hasSkipped = true;
      const fitting = fittingPart * positions.reduce((sum, position, i) => sum + position - logStarts[i]!, 0);
      if (progress.offsetsTotal - progress.offsetsDone > skipFactor * fitting) this.#fitting = fitting;
    }
    const keptBytes = stretches.bytes * fittingPart * (1 - droppedMemory);
    const starts = [...logStarts];
    while (stretches.bytes > keptBytes) {
      const { partition, stretch } = stretches.takeOldest()!;
      starts[partition] = Math.max(starts[partition]!, stretch.end);
      this.#floors[partition] = Math.max(this.#floors[partition] ?? 0, stretch.end);
      this.#completeMs = Math.max(this.#completeMs, stretch.newestMs + 1);
    }
    return starts;
  }

  dropped(starts: readonly number[]): void {
    this.#stretches.dropBefore(starts);
  }

  /** Forgets all state. Call it when memory is cleared, because the topic may have been replaced. */
  clear(): void {
    this.#stretches = new Stretches();
    this.#floors = [];
    this.#completeMs = Number.NEGATIVE_INFINITY;
    this.#aged = undefined;
    this.#fitting = undefined;
    this.#hasSkipped = false;
  }

  /**
   * Raises the first offset that the table keeps in each partition (`#floors`) to the partition's first record since
   * `time`. Returns false if memory was cleared meanwhile.
   *
   * Each partition keeps at least its share of `keptOffsets`, in proportion to its length. Otherwise nearly all records
   * could be dropped, because one record with a future timestamp can make `#timeOfNewest` return a time that is far too
   * late.
   */
  async #raiseFloors(ends: readonly PartitionEnds[], time: () => Promise<number>, keptOffsets = 0): Promise<boolean> {
    const stretches = this.#stretches;
    const timeMs = await time();
    const offsets = await this.#offsetsSince(ends, timeMs);
    if (stretches !== this.#stretches) return false;
    const keptPart = keptOffsets / ends.reduce((sum, { earliest, end }) => sum + end - earliest, 1);
    this.#floors = ends.map(({ earliest, end }, partition) => {
      const latest = end - Math.ceil(keptPart * (end - earliest));
      return Math.max(Math.min(offsets[partition]!, latest), this.#floors[partition] ?? 0);
    });
    this.#completeMs = Math.max(this.#completeMs, timeMs);
    return true;
  }

  /**
   * Finds the time at which about the newest `count` offsets of the topic begin, counted over all partitions. It uses
   * bisection, and errs toward an earlier time, which covers more offsets.
   */
  async #timeOfNewest(ends: readonly PartitionEnds[], count: number): Promise<number> {
    let low = Math.max(0, this.#completeMs);
    let high = this.#options.clock.nowMs();
    for (let step = 0; step < searchStepsMax && high - low > 1; step += 1) {
      const middle = Math.floor((low + high) / 2);
      const offsets = await this.#offsetsSince(ends, middle);
      const left = ends.reduce((sum, { end }, partition) => sum + end - offsets[partition]!, 0);
      if (left < count) high = middle;
      else if (left < count * skipFactor) return middle;
      else low = middle;
    }
    return low;
  }

  async #offsetsSince(ends: readonly PartitionEnds[], timeMs: number): Promise<number[]> {
    const timesMs = ends.map(({ earliest, end }) => (earliest < end ? timeMs : undefined));
    const offsets = await this.#options.log.firstOffsetsSince(timesMs);
    return ends.map(({ partition, end }) => Math.min(end, offsets[partition] ?? end));
  }
}
