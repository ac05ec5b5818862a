import type { StretchBatch } from '../../../kafka/log.ts';
import type { OffsetRange } from '../../../kafka/read/partition-reader.ts';
import type { Terms } from '../../../query/implication.ts';
import { firstWhere } from '../../../runtime/first-where.ts';
import { getOrAdd } from '../../../runtime/maps.ts';
import type { FieldTimes } from './field-times.ts';

/** The timestamps from `sinceMs` up to, but not including, `untilMs`. */
export interface TimeBounds {
  readonly sinceMs: number;
  readonly untilMs: number;
}

export function isWithin(inner: TimeBounds, outer: TimeBounds): boolean {
  return inner.sinceMs >= outer.sinceMs && inner.untilMs <= outer.untilMs;
}

export type TimeMark = Pick<StretchBatch, 'nextOffset' | 'maxTimestampMs'>;

/**
 * The part of an excerpt for the offsets of one block. It has every record between its time bounds that its excerpt
 * wants or cannot judge, and may have more. It never changes, so a query may go on with one that has been dropped.
 */
export interface Cutting extends OffsetRange, TimeBounds {
  /** The records as one uncompressed batch, unless there are none. */
  readonly batch: Buffer | undefined;
  /** The size of all records of the block. */
  readonly blockBytes: number;
  /** The number of the records that were judged and left out. */
  readonly leftOut: number;
  /** The timestamps that the block's records span. */
  readonly span: TimeBounds;
  /** These stand for the block's batches when matches are ordered by time. */
  readonly marks: readonly TimeMark[];
  /** The bounds on the excerpt's time field that may have left out records here. A later query must imply them too. */
  readonly limits: readonly Terms[];
  /** In the excerpt of a time field, the values of the records that were left out. */
  readonly times: FieldTimes | undefined;
}

/** Says which records an excerpt has. */
export interface Subject {
  /** The conditions that they meet. Without them, they are those in which the time field has an unusual value. */
  readonly terms?: readonly Terms[];
  /** Only queries with a bound on this field can use the excerpt, because it lacks the records without the field. */
  readonly timeField: string | undefined;
}

const overheadBytes = { excerpt: 2_000, cutting: 700, mark: 64 } as const;

export function bytesOf({ batch, marks }: Cutting): number {
  return overheadBytes.cutting + overheadBytes.mark * marks.length + (batch?.length ?? 0);
}

/** Some records of one topic that a query has read. See docs/adr/0070-excerpts.md. */
export class Excerpt {
  /** Identifies the formats, schemas and rights by which the records were judged. */
  readonly scope: string;
  readonly subject: Subject;
  readonly name: string;
  bytes: number;
  /** The size of the records that the excerpt stands for. */
  blockBytes = 0;
  /** For each partition, its cuttings in their order. They do not overlap. */
  readonly #cuttings = new Map<number, Cutting[]>();

  constructor(scope: string, subject: Subject) {
    this.scope = scope;
    this.subject = subject;
    this.name = JSON.stringify(subject);
    this.bytes = overheadBytes.excerpt + scope.length + 8 * this.name.length;
  }

  /** Whether the excerpt saves little for its memory. */
  get isDense(): boolean {
    return this.bytes > this.blockBytes / 4;
  }

  /** Yields the cuttings that overlap a range, in the order of reading. The caller must not pause meanwhile. */
  *within(partition: number, range: OffsetRange, isBackward = false): Generator<Cutting, void> {
    const all = this.#cuttings.get(partition) ?? [];
    const [first, end] = overlapOf(all, range);
    for (let i = first; i < end; i += 1) yield all[isBackward ? first + end - 1 - i : i]!;
  }

  /** Drops the cuttings that overlap a range, and puts the given ones in their place. */
  replace(partition: number, range: OffsetRange, ...added: Cutting[]): void {
    const all = getOrAdd(this.#cuttings, partition, (): Cutting[] => []);
    const [first, end] = overlapOf(all, range);
    for (const cutting of all.splice(first, end - first, ...added)) this.#count(cutting, -1);
    for (const cutting of added) this.#count(cutting, 1);
  }

  clear(): void {
    for (const partition of this.#cuttings.keys()) this.replace(partition, { from: 0, to: Number.POSITIVE_INFINITY });
  }

  #count(cutting: Cutting, sign: number): void {
    this.bytes += sign * bytesOf(cutting);
    this.blockBytes += sign * cutting.blockBytes;
  }
}

function overlapOf(all: readonly Cutting[], range: OffsetRange): [first: number, end: number] {
  return [firstWhere(all, ({ to }) => to > range.from), firstWhere(all, ({ from }) => from >= range.to)];
}
