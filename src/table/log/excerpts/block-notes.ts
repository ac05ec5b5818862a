import { isShownTime } from '../../../formats/records/record-row.ts';
import type { StretchBatch } from '../../../kafka/log.ts';
import type { OffsetRange } from '../../../kafka/read/partition-reader.ts';
import type { MarkedSlices } from '../blocks/marked-slices.ts';
import type { Cutting, TimeBounds } from './excerpt.ts';
import { FieldTimes, type TimeReader } from './field-times.ts';
import { endOf, Picks } from './picks.ts';

const always: TimeBounds = { sinceMs: Number.NEGATIVE_INFINITY, untilMs: Number.POSITIVE_INFINITY };
/** A batch holds offsets and timestamps as differences, which are exact within these limits. */
const spanMax = { offsets: 2 ** 31, ms: 2 ** 51 } as const;
const fewMax = { count: 32, share: 1 / 8 } as const;
const exampleBytesMax = 16 * 1024;

/** Says which times of a block are noted. */
export interface Timing {
  /** Without a reader, the times are the records' timestamps. */
  readonly reader: TimeReader | undefined;
  /** Whether they include those of the records that the query's sieves rule out. */
  readonly isOfAll: boolean;
}

/** The notes that a query takes while it examines one block from Kafka, from which cuttings are made. */
export class BlockNotes {
  /** The matches, the records that cannot be judged, and those from which hints are made. */
  readonly matches = new Picks();
  readonly timing: Timing | undefined;
  readonly times: FieldTimes;
  /** The records for which `times` do not stand, and one for hints. */
  readonly untimed = new Picks();
  readonly #bounds: TimeBounds;
  #judged = 0;
  #blockBytes = 0;
  #earliestMs = Number.POSITIVE_INFINITY;
  #latestMs = Number.NEGATIVE_INFINITY;

  /** Records beyond the query's `bounds` are not judged. */
  constructor(bounds: TimeBounds, timing: Timing | undefined, nowMs: number) {
    this.#bounds = bounds;
    this.timing = timing;
    this.times = new FieldTimes(nowMs);
  }

  /** Notes the records from `first` up to `end`, of which `judged` exist for the query. */
  addStep(slices: MarkedSlices, first: number, end: number, judged: Uint16Array): void {
    const { timestampsMs, buffer } = slices;
    if (this.#judged === 0 && judged.length > 0) this.#addExample(slices, judged[0]!);
    this.#judged += judged.length;
    this.#blockBytes = buffer.length;
    let earliestMs = this.#earliestMs;
    let latestMs = this.#latestMs;
    for (let i = first; i < end; i += 1) {
      const ms = timestampsMs[i]!;
      if (ms < earliestMs) earliestMs = ms;
      if (ms > latestMs) latestMs = ms;
    }
    this.#earliestMs = earliestMs;
    this.#latestMs = latestMs;
  }

  addTimestamps(slices: MarkedSlices, rows: Uint16Array): void {
    for (let done = 0; done < rows.length; done += 1) {
      const ms = slices.timestampsMs[rows[done]!]!;
      if (!isShownTime(ms) || !this.times.addMoment(ms)) this.untimed.add(slices, rows[done]!);
    }
  }

  /** Adds the records with unusual times to the matches if they are few, and returns whether it did. */
  keepUntimed(): boolean {
    if (this.timing === undefined || this.untimed.count > fewMax.count + fewMax.share * this.#judged) return false;
    this.matches.addAll(this.untimed);
    return true;
  }

  /** Returns undefined if a batch cannot hold the records' places or times. */
  cuttingOf(
    picks: Picks,
    { from, to }: OffsetRange,
    batches: readonly StretchBatch[],
    futureMs: number,
    limits: Cutting['limits'],
  ): Cutting | undefined {
    const span = { sinceMs: this.#earliestMs, untilMs: this.#latestMs + 1 };
    if (to - from >= spanMax.offsets || Math.max(-span.sinceMs, span.untilMs) >= spanMax.ms) return undefined;
    return {
      from,
      to,
      // A bound that has excluded none of the block's records does not limit later queries.
      sinceMs: (span.sinceMs < this.#bounds.sinceMs ? this.#bounds : always).sinceMs,
      untilMs: (span.untilMs > this.#bounds.untilMs ? this.#bounds : always).untilMs,
      batch: picks.count === 0 ? undefined : picks.toBatch(from, to, span.sinceMs, this.#latestMs),
      blockBytes: this.#blockBytes,
      leftOut: this.#judged - picks.count,
      span,
      marks: picks.marksFor(batches, futureMs),
      limits,
      times: picks === this.untimed ? this.times : undefined,
    };
  }

  /** Keeps a record whatever it holds. Otherwise a later query's hints might come from unusual records alone. */
  #addExample(slices: MarkedSlices, i: number): void {
    if (endOf(slices, i) - slices.keyStarts[i]! > exampleBytesMax) return;
    this.matches.add(slices, i);
    this.untimed.add(slices, i);
  }
}
