import { type Clock, pause, unlessAborted } from '../../runtime/clock.ts';
import { rootMessage } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { Brokers } from '../connection/brokers.ts';
import { WithheldError } from '../log.ts';
import type { Delivery } from './delivery.ts';
import { isGap } from './gaps.ts';
import type { PartitionCursor } from './partition-cursor.ts';
import { batchesAt, batchProbe, type IsolationLevel } from './single-fetch.ts';

export interface StallsOptions {
  readonly brokers: Brokers;
  readonly topic: string;
  readonly isolation: IsolationLevel;
  readonly delivery: Pick<Delivery, 'skip'>;
  /** Registers a task that the reader waits for when it stops. */
  readonly track: (task: Promise<void>) => void;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

interface Stall {
  readonly offset: number;
  readonly sinceMs: number;
}

const lookEveryMs = 1_000;
const reportAfterMs = 30_000;

/**
 * Watches for stalled partitions, for which Fetches bring nothing although the reader has not reached the end. If the
 * cause is a gap in the offsets, it moves the reader across the gap. If Kafka withholds records for `reportAfterMs`, it
 * logs an error. The reader goes on fetching meanwhile.
 */
export class Stalls {
  readonly #options: StallsOptions;
  /**
   * The stalled partitions, in the order in which they will be checked for a gap. A partition moves to the end when it
   * is checked.
   */
  readonly #stalls = new Map<PartitionCursor, Stall>();
  #isWatching = false;
  #hasReported = false;

  constructor(options: StallsOptions) {
    this.#options = options;
  }

  /** Notes that a Fetch brought nothing for the partition, although the reader has not reached its end. */
  note(cursor: PartitionCursor): void {
    const { clock, track } = this.#options;
    const offset = cursor.fetchOffset;
    if (this.#stalls.get(cursor)?.offset !== offset) this.#stalls.set(cursor, { offset, sinceMs: clock.monotonicMs() });
    if (this.#isWatching) return;
    this.#isWatching = true;
    track(this.#watch());
  }

  async #watch(): Promise<void> {
    const { clock, logger, signal } = this.#options;
    while (this.#stalls.size > 0 && !signal.aborted) {
      await pause(clock, lookEveryMs, signal);
      for (const [cursor, stall] of [...this.#stalls]) {
        if (signal.aborted) break;
        if (this.#stalls.get(cursor) !== stall) continue;
        this.#stalls.delete(cursor);
        if (cursor.fetchOffset !== stall.offset) continue;
        this.#stalls.set(cursor, stall);
        const end = await unlessAborted(this.#endOfGap(cursor, stall), signal).catch((error: unknown) => {
          logger.debug(`could not find out why partition ${cursor.partition} sends nothing: ${rootMessage(error)}`);
          return undefined;
        });
        // This loop probes the stalled partitions for gaps, that is, offsets without records. If this partition has no
        // gap, postpone the other partitions by a second. Each probe costs a request, and would probably find nothing
        // too: in a long replay, many partitions stall only because others fill the Fetch responses.
        if (end === undefined) break;
        await this.#options.delivery.skip(cursor, stall.offset, end);
      }
    }
    this.#isWatching = false;
    this.#hasReported = false;
  }

  /**
   * Checks whether the partition is stalled because the offsets from `offset` on hold no records, as can happen after
   * compaction. Returns the offset at which to continue reading, or undefined if nothing may be skipped.
   */
  async #endOfGap(cursor: PartitionCursor, { offset, sinceMs }: Stall): Promise<number | undefined> {
    const { brokers, topic, isolation, clock, logger } = this.#options;
    const { partition } = cursor;
    const place = { topic, partition, offset };
    const { bytes, led, end } = await batchesAt(brokers, place, { bytesMax: 1, isolation });
    if (bytes.length > 0 || end <= offset) {
      this.#stalls.delete(cursor);
      return undefined;
    }
    const range = { topic, led, offset, end };
    const hasWaited = clock.monotonicMs() - sinceMs >= reportAfterMs;
    const gapOptions = { nextBatchOffset: batchProbe(brokers, place), hasWaited, needsCompaction: true };
    if (await isGap(brokers, range, gapOptions)) return end;
    if (!this.#hasReported && hasWaited) {
      this.#hasReported = true;
      const { detail } = new WithheldError(topic, partition, offset, end);
      logger.error(`${detail} Reading continues when Kafka sends them`);
    }
    return undefined;
  }
}
