import { isCompacted } from '../../kafka/follow/retention.ts';
import { DamagedBatchError, type PartitionEnds, type TopicDescription } from '../../kafka/log.ts';
import { type OffsetRange, PartitionReader } from '../../kafka/read/partition-reader.ts';
import type { ReadAhead } from '../../kafka/read/read-ahead.ts';
import { neededBy } from '../../query/expr.ts';
import type { Filter } from '../../query/filter.ts';
import { type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import type { TopicPlan } from './cursor.ts';
import type { Narrowing } from './narrowing.ts';
import type { LogSource } from './source.ts';

/**
 * Timestamps need not ascend. So `until` ends a partition only where `runLength` records in a row are later than it by
 * at least this slack. If you change these numbers, update docs/LOG.md.
 */
export const slackMs = 15 * 60_000;
const runLength = 500;
/** One look for such a run reads at most this many offsets, and gives up after this many earlier records. */
const lookOffsetsMax = 8 * runLength;
const earlierRecordsMax = 2 * runLength;
const lookBytes = 64 * 1024;
const transactionWaitMs = 5_000;
const lookAgainMs = 100;

export interface PlanOptions {
  readonly log: LogSource['log'];
  /** The topic's description and ends, if the caller has them. */
  readonly topic?: TopicDescription;
  readonly ends?: readonly PartitionEnds[];
  readonly ahead: ReadAhead;
  /** No earlier record can match. */
  readonly sinceMs: number | undefined;
  /** It is undefined if the partitions are read to their ends. */
  readonly untilMs: number | undefined;
  /** See `LogRequest.ends`. */
  readonly endsMax?: readonly number[] | undefined;
  readonly narrowing?: Narrowing;
  readonly nowMs: number;
  /** Whether the read has used up its bytes. */
  isSpent(): boolean;
}

export interface FreshPlan extends TopicPlan {
  /** See `TopicReport.deletedOffsets`. A cursor does not keep it. */
  readonly deletedOffsets?: number;
}

/** Finds the offsets to read in each partition. They end at the latest where the partitions end now. */
export async function planTopic(options: PlanOptions): Promise<FreshPlan> {
  const { log, sinceMs, untilMs, endsMax, nowMs } = options;
  const topic = options.topic ?? (await describeTopic(log));
  const { topicId = '' } = topic;
  const looksBack = endsMax !== undefined && isCompacted(topic);
  const whole = options.ends ?? (await log.ends());
  const ends = whole.map((each) => (options.narrowing ? within(each, options.narrowing(each.partition)) : each));
  const beyondMs = untilMs !== undefined && untilMs + slackMs < nowMs ? untilMs + slackMs : undefined;
  const [starts, firstBeyond] = await Promise.all([
    offsetsSince(log, ends, sinceMs),
    beyondMs === undefined ? undefined : offsetsSince(log, ends, beyondMs),
  ]);
  const stops = await Promise.all(
    ends.map(({ partition, end }) => {
      const late = firstBeyond && { from: Math.max(starts[partition]!, firstBeyond[partition]!), to: end };
      return late === undefined ? end : stopIn(options, partition, late, beyondMs!);
    }),
  );
  const ranges: [number, number, number][] = [];
  let hidden = 0;
  let stoppedAtUntil = false;
  for (const { partition, earliest, end, highWatermark = end } of ends) {
    const from = starts[partition]!;
    const to = stops[partition]!;
    const last = endsMax === undefined ? to : Math.min(to, endsMax[partition] ?? 0);
    // A search by time skips what compaction has removed since `endsMax` was fixed. The offset before shows that hole.
    const first = looksBack ? Math.max(earliest, Math.min(from, last) - 1) : from;
    if (first < last) ranges.push([partition, first, last]);
    // Kafka finds no offset for a time behind an open transaction, so hidden records count even if no range is left.
    if (to === end) hidden += highWatermark - end;
    else stoppedAtUntil = true;
  }
  const deletedOffsets = whole.reduce((sum, { earliest }) => sum + earliest, 0);
  return { topicId, ranges, hidden, stoppedAtUntil, deletedOffsets };
}

function within(
  { partition, earliest, end, highWatermark = end }: PartitionEnds,
  { from, to }: OffsetRange,
): PartitionEnds {
  const last = Math.min(end, to);
  const hidden = Math.max(0, Math.min(highWatermark, to) - Math.max(end, from));
  return { partition, earliest: Math.min(last, Math.max(earliest, from)), end: last, highWatermark: last + hidden };
}

/** Waits briefly until all records that the topic has now can be read, and resolves with whether they can. */
export async function awaitTransactions(log: LogSource['log'], clock: Clock, signal: AbortSignal): Promise<boolean> {
  const deadlineMs = clock.monotonicMs() + transactionWaitMs;
  const first = await log.ends();
  for (let ends = first; ; ends = await log.ends()) {
    if (ends.every(({ partition, end }) => end >= (first[partition]?.highWatermark ?? 0))) return true;
    if (signal.aborted || clock.monotonicMs() >= deadlineMs) return false;
    await pause(clock, lookAgainMs, signal);
  }
}

/** Throws `table_unknown` if the topic does not exist. */
export async function describeTopic(log: LogSource['log']): Promise<TopicDescription> {
  const description = await log.describe();
  if (description === undefined) throw new BitacoraError('table_unknown', 'The topic does not exist.');
  return description;
}

/** Returns the time before which the filter matches no record, or undefined if it names none. */
export function lowerBoundMsOf({ expr }: Filter): number | undefined {
  const lows = neededBy(expr).flatMap((each) =>
    each.op === 'test' && each.path.name === '$record.time' && each.times ? Math.floor(each.times.low) : [],
  );
  const lowMs = Math.max(...lows);
  return Number.isSafeInteger(lowMs) ? lowMs : undefined;
}

/** Returns the offset in each partition before which all records are earlier than the time. */
export async function offsetsSince(
  log: LogSource['log'],
  ends: readonly PartitionEnds[],
  timeMs: number | undefined,
): Promise<number[]> {
  // Kafka takes a negative time for the name of a place.
  if (timeMs === undefined || timeMs <= 0) return ends.map(({ earliest }) => earliest);
  const offsets = await log.firstOffsetsSince(ends.map(({ earliest, end }) => (earliest < end ? timeMs : undefined)));
  return ends.map(({ partition, earliest, end }) => Math.max(earliest, Math.min(end, offsets[partition] ?? end)));
}

/**
 * Returns the offset from which the records stay at or beyond `beyondMs`, or the end of the range. The range begins
 * with the first such record. That one may be a stray from the future, and Kafka cannot look past it, so the function
 * then bisects the rest.
 */
async function stopIn(options: PlanOptions, partition: number, range: OffsetRange, beyondMs: number): Promise<number> {
  const reader = new PartitionReader(options.log, partition);
  const runFrom = (from: number): Promise<number | undefined> =>
    runIn(options, reader, { from, to: Math.min(range.to, from + lookOffsetsMax) }, beyondMs);
  if (range.to - range.from <= runLength || options.isSpent()) return range.to;
  const first = await runFrom(range.from);
  if (first !== undefined) return first;
  let low = range.from;
  let high = range.to;
  while (high - low > 2 * lookOffsetsMax && !options.isSpent()) {
    const middle = Math.floor((low + high) / 2);
    const start = await runFrom(middle);
    if (start === undefined) low = middle;
    else high = start;
  }
  return high;
}

/**
 * Returns the offset at which a run of records at or beyond `beyondMs` begins, or undefined if there is none near the
 * start of the range. A record from the future has a wrong clock, and says nothing about its neighbors.
 */
async function runIn(
  { ahead, nowMs, isSpent }: PlanOptions,
  reader: PartitionReader,
  { from, to }: OffsetRange,
  beyondMs: number,
): Promise<number | undefined> {
  const futureMs = nowMs + slackMs;
  const pace = paced();
  let start = from;
  let length = 0;
  let earlier = 0;
  for (let next = from; next < to && earlier < earlierRecordsMax && !isSpent(); ) {
    // After the first piece, the reader knows how many bytes the rest of a run takes.
    const restBytes = reader.fetchBytesFor({ from: 0, to: runLength - length }, ahead.pieceBytesFor(1));
    const bytes = next === from ? lookBytes : restBytes;
    const piece = await ahead
      .fetch({ reader, range: { from: next, to }, bytes, isNeedless: isSpent })
      .catch((error: unknown) => (isSpent() ? undefined : Promise.reject(error)));
    if (piece === undefined) break;
    for (const batch of piece.batches) {
      try {
        for (const { count, offsets, timestampsMs } of await batch.open()) {
          for (let i = 0; i < count; i += 1) {
            if (offsets[i]! < piece.from || offsets[i]! >= piece.to || timestampsMs[i]! >= futureMs) continue;
            if (timestampsMs[i]! >= beyondMs) {
              length += 1;
              if (length === runLength) return start;
            } else {
              start = offsets[i]! + 1;
              length = 0;
              earlier += 1;
            }
          }
          await pace();
        }
      } catch (error) {
        if (!(error instanceof DamagedBatchError)) throw error;
        // The query has to reach a damaged batch, so that it can count it.
        start = batch.nextOffset;
        length = 0;
      }
    }
    next = piece.to;
  }
  return undefined;
}
