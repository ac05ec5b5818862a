import type { PartitionEnds, RecordSlices } from '../../kafka/log.ts';
import type { Bar } from '../../query/past.ts';
import { invalidParameters } from '../../runtime/errors.ts';
import { offsetsSince } from '../log/plan.ts';
import type { LogSource } from '../log/source.ts';
import { burstFactor, burstWritesMin } from './bursts.ts';
import { Histogram } from './histogram.ts';

/** A moment of a table as a client names it: by a time, or by the next offset of each partition. */
export type Moment = { readonly timeMs: number } | { readonly positions: ReadonlyMap<number, number> };

/** The first and the last position that a contradicted time may mean. */
export interface Candidates {
  readonly earliest: readonly number[];
  readonly latest: readonly number[];
}

/** The last record before the cut in one partition, and the one with the latest timestamp. */
interface Tail {
  lastOffset: number;
  lastMs: number;
  peakOffset: number;
  peakMs: number;
}

/** Timestamps may be out of order by this much without contradicting a time. docs/UNDO.md states the number. */
const toleranceMs = 5_000;
const surroundingsMs = 600_000;
/** A slow burst is looked for this far on each side of a time. */
const reachMs = 7_200_000;

/** Divides each partition into the records before a moment and those from it on, and checks that against timestamps. */
export class Cut {
  readonly offsets: readonly number[];
  /** The time that the client has named, or undefined if it has named a position or nothing. */
  readonly timeMs: number | undefined;
  readonly #isNow: boolean;
  readonly #nowMs: number;
  readonly #tails: Tail[];
  /** For each partition, the offset after the last record that lies behind the cut and may belong before it. */
  readonly #latest: number[];
  /** The records on each side of the time, within a second of it and within `surroundingsMs`. */
  readonly #around = { before: { near: 0, all: 0 }, behind: { near: 0, all: 0 } };
  readonly #histogram: Histogram;

  /** Without a moment, the cut lies at the ends. `name` names the moment in errors. Throws `parameter_invalid`. */
  static async of(
    name: string,
    moment: Moment | undefined,
    { log, ends, nowMs }: { log: LogSource['log']; ends: readonly PartitionEnds[]; nowMs: number },
  ): Promise<Cut> {
    if (moment === undefined) {
      return new Cut(
        ends.map(({ end }) => end),
        moment,
        nowMs,
      );
    }
    if (!('timeMs' in moment)) return new Cut(offsetsOf(name, moment.positions, ends), moment, nowMs);
    return new Cut(await offsetsSince(log, ends, moment.timeMs), moment, nowMs);
  }

  private constructor(offsets: readonly number[], moment: Moment | undefined, nowMs: number) {
    this.offsets = offsets;
    this.timeMs = moment !== undefined && 'timeMs' in moment ? moment.timeMs : undefined;
    this.#isNow = moment === undefined;
    this.#nowMs = nowMs;
    this.#tails = offsets.map(() => ({ lastOffset: -1, lastMs: 0, peakOffset: -1, peakMs: 0 }));
    const middleMs = this.timeMs ?? 0;
    this.#histogram = new Histogram(middleMs - reachMs, Math.min(middleMs + reachMs, nowMs + 1));
    this.#latest = [...offsets];
  }

  /** The time by which values count as expired at the cut. For a position, it is the latest timestamp before it. */
  get momentMs(): number {
    if (this.#isNow) return this.#nowMs;
    return this.timeMs ?? this.#tails.reduce((ms, { peakMs }) => Math.max(ms, peakMs), 0);
  }

  /**
   * The first offsets that may belong behind the cut. Kafka finds a time among the records that it still has, so
   * removed records just before the cut may be later than that time.
   */
  get lowest(): readonly number[] {
    return this.timeMs === undefined ? this.offsets : this.#tails.map(({ lastOffset }) => lastOffset + 1);
  }

  /** Returns a time before which the partition got none of the records behind the cut. */
  notBeforeMs(partition: number): number {
    return this.#tails[partition]?.peakMs ?? 0;
  }

  /**
   * This is set if timestamps contradict the time. Either the last records before the cut are dated back, so that they
   * may have been written after it, or the cut lies at a record that is later than records behind it.
   */
  get candidates(): Candidates | undefined {
    if (this.timeMs === undefined) return undefined;
    const earliest = this.#tails.map(({ lastMs, peakMs, peakOffset }, partition) =>
      lastMs < peakMs - toleranceMs && peakOffset >= 0 ? peakOffset + 1 : this.offsets[partition]!,
    );
    return earliest.every((offset, i) => offset === this.#latest[i]) ? undefined : { earliest, latest: this.#latest };
  }

  /** Returns the number of records in the second on one side of the time, if they are many more than usual there. */
  burstAt(side: 'before' | 'behind'): number | undefined {
    const { near, all } = this.#around[side];
    return near >= Math.max(burstWritesMin, (burstFactor * all * 1_000) / surroundingsMs) ? near : undefined;
  }

  /** Returns the burst that the time cuts through, however slow it is. */
  get dividedBurst(): Bar | undefined {
    return this.timeMs === undefined ? undefined : this.#histogram.burstAcross(this.timeMs);
  }

  /** Takes the records from the index `from` up to `to`, which lie on one side of the cut. Their order is free. */
  note({ partition, offsets, timestampsMs }: RecordSlices, from: number, to: number): void {
    const cut = this.offsets[partition];
    if (cut === undefined) return;
    const futureMs = this.#nowMs + toleranceMs;
    const { timeMs } = this;
    const around = offsets[from]! < cut ? this.#around.before : this.#around.behind;
    for (let i = from; i < to && timeMs !== undefined; i += 1) {
      const distanceMs = Math.abs(timestampsMs[i]! - timeMs);
      if (distanceMs < reachMs) this.#histogram.add(timestampsMs[i]!);
      if (distanceMs < surroundingsMs) around.all += 1;
      if (distanceMs < 1_000) around.near += 1;
    }
    if (offsets[from]! < cut) {
      const tail = this.#tails[partition]!;
      if (offsets[to - 1]! > tail.lastOffset) {
        tail.lastOffset = offsets[to - 1]!;
        tail.lastMs = timestampsMs[to - 1]!;
      }
      for (let i = to - 1; i >= from; i -= 1) {
        const ms = timestampsMs[i]!;
        if (ms < tail.peakMs || ms > futureMs || (ms === tail.peakMs && offsets[i]! < tail.peakOffset)) continue;
        tail.peakMs = ms;
        tail.peakOffset = offsets[i]!;
      }
    } else if (this.timeMs !== undefined) {
      const earlyMs = this.timeMs - toleranceMs;
      for (let i = from; i < to; i += 1) {
        const isMisplaced = timestampsMs[i]! < earlyMs || (offsets[i] === cut && timestampsMs[i]! > futureMs);
        if (isMisplaced) this.#latest[partition] = Math.max(this.#latest[partition]!, offsets[i]! + 1);
      }
    }
  }
}

function offsetsOf(name: string, positions: ReadonlyMap<number, number>, ends: readonly PartitionEnds[]): number[] {
  if ([...positions].some(([partition, offset]) => offset > (ends[partition]?.end ?? -1))) {
    throw invalidParameters(
      [name],
      `"${name}" lies beyond the end of the table's topic, or is a position of another topic.`,
    );
  }
  return ends.map(({ partition }) => {
    const offset = positions.get(partition);
    if (offset !== undefined) return offset;
    throw invalidParameters(
      [name],
      `"${name}" needs an offset for each of the ${ends.length} partitions. If partition ${partition} was added since, add ,${partition}:0 to it.`,
    );
  });
}
