import { ageMsOf, type ClockReading } from '../../kafka/follow/age.ts';
import { isCompacted } from '../../kafka/follow/retention.ts';
import type { PartitionEnds, TopicDescription } from '../../kafka/log.ts';
import { type OffsetRange, PartitionReader, type Piece, type ReadableLog } from '../../kafka/read/partition-reader.ts';
import type { Clock } from '../../runtime/clock.ts';

/** A reason why the records that were read may not add up to a partition's keys. */
export interface ReadGap {
  readonly code: 'lost' | 'withheld' | 'hidden' | 'outrun' | 'tombstones';
  readonly problem: string;
  /** A sentence without a final period that says how to avoid the gap. */
  readonly advice: string;
}

export interface WholeReadParts {
  readonly topic: string;
  readonly partition: number;
  readonly log: ReadableLog & { hasFinishedWrites(partition: number, range: OffsetRange): Promise<boolean> };
  readonly clock: Clock;
  /** Throws if the gap ends the read. */
  onGap(gap: ReadGap): void;
}

/** The reader gives up if compaction has reached this many further rounds before the reader did. */
const roundsMax = 20;
/** Kafka writes a transaction's marker shortly after it has acknowledged the commit. */
const markerDelayMs = 1_000;
const transactionWaitMs = 30_000;
/** Only this part of `delete.retention.ms` is relied on, because Kafka counts it from the start of a compaction. */
const retentionPart = 0.9;
const recountBytes = 1024 * 1024;

/**
 * Judges whether a forward read of one partition has every key that existed throughout it, and none that was deleted
 * before it. The reader works in rounds, each up to an end that it has just asked Kafka for. It reports each round and
 * each piece here, and reads on until `isDone`. See docs/adr/0059-whole-reads.md.
 */
export class WholeRead {
  readonly #parts: WholeReadParts;
  readonly #place: string;
  readonly #first: number;
  #position: number;
  #records = 0;
  /** All writes that were acknowledged before the last planned round lie below this offset. */
  #dueEnd = 0;
  /** Whether Kafka has removed a record of this round, whose successor may lie beyond the round's end. */
  #hasHoles = false;
  #furtherRounds = 0;
  #roundAt: ClockReading | undefined;
  /** The start of the previous round. This round's tombstones began to age no earlier, as far as they matter. */
  #tombstonesSince: ClockReading | undefined;
  /** The last piece of this round that had holes: its offset, the number of records before it, and how late it came. */
  #lastHole: { readonly offset: number; readonly records: number; readonly ageMs: number } | undefined;
  #waitsSinceMs: number | undefined;
  /** The first offset of an open transaction that is known to hide finished writes. */
  #hidesFrom: number | undefined;

  constructor(parts: WholeReadParts, first: number) {
    this.#parts = parts;
    this.#place = `partition ${parts.partition} in topic "${parts.topic}"`;
    this.#first = first;
    this.#position = first;
  }

  get hasHoles(): boolean {
    return this.#hasHoles;
  }

  get isDone(): boolean {
    return !this.#hasHoles && this.#position >= this.#dueEnd;
  }

  /** Begins a round that the user has asked for. `at` is when Kafka was asked for the ends. */
  plan({ end, highWatermark = end }: PartitionEnds, at: ClockReading): void {
    this.#dueEnd = highWatermark;
    this.#begin(at);
  }

  /** Begins a further round, because the read is not done. Resolves with the offset at which that round ends. */
  async readOn({ end }: PartitionEnds, at: ClockReading): Promise<number> {
    if (this.#hasHoles && end > this.#position) this.#furtherRounds += 1;
    this.#begin(at);
    if (this.#furtherRounds > roundsMax) {
      this.#parts.onGap({
        code: 'outrun',
        problem: `Kafka compacts ${this.#place} faster than it is read, so keys may be missing`,
        advice: "Raise the topic's min.compaction.lag.ms above the time that the read takes",
      });
      this.#dueEnd = this.#position;
      return this.#position;
    }
    if (end < this.#dueEnd && !(await this.#waitsForTransaction(end))) this.#dueEnd = end;
    return end;
  }

  /** Takes the next piece, before its records. Returns whether it has reported the piece as a gap. */
  arrived({ from, to, hasHoles, isLost }: Piece): boolean {
    this.#position = to;
    this.#hasHoles ||= hasHoles || isLost;
    if (this.#records === 0) return false;
    const { clock, onGap } = this.#parts;
    const ageMs = ageMsOf(this.#tombstonesSince!, clock);
    if (hasHoles) this.#lastHole = { offset: from, records: this.#records, ageMs };
    if (!isLost) return false;
    onGap({
      code: 'lost',
      problem: `Kafka deleted the offsets ${from} to ${to - 1} of ${this.#place} before they were read`,
      advice: "Run the command again with a faster destination, or raise the topic's retention",
    });
    return true;
  }

  delivered(records: number): void {
    this.#records += records;
  }

  /** Ends a round that had holes. `settings` has the topic's settings from before and after the round. */
  async judgeHoles(settings: readonly TopicDescription[]): Promise<void> {
    const hole = this.#lastHole;
    this.#lastHole = undefined;
    const compacted = settings.filter((each) => each.cleanupPolicy === undefined || isCompacted(each));
    if (compacted.length === 0) this.#hasHoles = false;
    const retentionMs = Math.min(...compacted.map((each) => each.deleteRetentionMs));
    if (hole === undefined || hole.ageMs < retentionPart * retentionMs) return;
    // Kafka removes a key's values before its tombstone. So none is missing if all records that were read still exist.
    if ((await this.#recount(hole.offset)) === hole.records) return;
    this.#parts.onGap({
      code: 'tombstones',
      problem: `Kafka compacted ${this.#place} during the read, and keeps deletions for only ${retentionMs} ms, so deleted keys may come back`,
      advice: "Raise the topic's delete.retention.ms well above the time that the read takes",
    });
  }

  #begin(at: ClockReading): void {
    this.#hasHoles = false;
    this.#tombstonesSince = this.#roundAt ?? at;
    this.#roundAt = at;
  }

  /** Decides whether to go on waiting for the open transaction that begins at the offset `from`. */
  async #waitsForTransaction(from: number): Promise<boolean> {
    const { log, partition, clock, onGap } = this.#parts;
    this.#waitsSinceMs ??= clock.monotonicMs();
    const waitedMs = this.#roundAt!.monotonicMs - this.#waitsSinceMs;
    if (waitedMs < markerDelayMs) return true;
    if (from !== this.#hidesFrom && !(await log.hasFinishedWrites(partition, { from, to: this.#dueEnd }))) return false;
    this.#hidesFrom = from;
    if (waitedMs < transactionWaitMs) return true;
    onGap({
      code: 'hidden',
      problem: `an open transaction hides other producers' records from offset ${from} of ${this.#place}`,
      advice: 'Find it with "bitacora transactions list", and run the command again when it has ended',
    });
    return false;
  }

  /** Counts the records that Kafka still has from the start of the read up to the offset `to`. */
  async #recount(to: number): Promise<number> {
    const reader = new PartitionReader(this.#parts.log, this.#parts.partition);
    let records = 0;
    for (let from = this.#first; from < to; ) {
      const piece = await reader.first({ from, to }, recountBytes);
      for (const batch of piece.batches) {
        for (const { offsets, count } of await batch.open({ freesBytes: true })) {
          records += offsets.subarray(0, count).filter((offset) => offset >= from && offset < piece.to).length;
        }
      }
      from = piece.to;
    }
    return records;
  }
}
