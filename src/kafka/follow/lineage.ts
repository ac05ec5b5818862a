import type { Clock } from '../../runtime/clock.ts';
import type { PartitionEnds, ReadFrom, RecordSlices, TopicDescription } from '../log.ts';
import { Age, ageMsOf, type ClockReading } from './age.ts';
import { CatchUp, type CatchUpProgress } from './catch-up.ts';
import { Lag } from './lag.ts';
import { Landmarks } from './landmarks.ts';
import type { KnownTopic, Witness } from './topic-guard.ts';

/** The point from which reading continues after memory was restored from a snapshot. */
export interface ResumePoint {
  readonly from: readonly Required<ReadFrom>[];
  /** When memory last held all records of the topic, in milliseconds since the epoch. */
  readonly caughtUpAtMs: number;
  /** The serialized landmarks from the snapshot, if it has any. */
  readonly landmarks?: string | undefined;
}

export interface Opening {
  readonly topic: TopicDescription;
  readonly ends: readonly PartitionEnds[];
  /** When Kafka was asked for `ends`. */
  readonly at: ClockReading;
}

/**
 * A node rereads a topic if it was behind for longer than delete.retention.ms, because it may have missed tombstones.
 * It must also have been behind for longer than this minimum. Otherwise, a very short delete.retention.ms would cause
 * constant rereading.
 */
const retentionFloorMs = 60_000;

/**
 * The state of one pass over a topic: how far it has been read, how current memory is, and how to recognize the topic.
 * When the topic has to be read from its beginning again, a new lineage replaces this one.
 */
export class Lineage {
  readonly topic: TopicDescription;
  #logStarts: readonly number[];
  /** Where reading begins in each partition. */
  readonly from: readonly ReadFrom[];
  /**
   * The records by which a snapshot recognizes the topic. It is undefined if the topic has an id, which serves that
   * purpose.
   */
  readonly landmarks: Landmarks | undefined;
  readonly #clock: Clock;
  readonly #openedAt: ClockReading;
  readonly #positions: number[];
  readonly #leaderEpochs: number[];
  /** The highest record timestamp of each partition, or -1 before its first record. */
  readonly #newestMs: number[];
  readonly #catchUp: CatchUp;
  /** The partitions that have passed holes: the position before the first hole, and the end that makes up for all. */
  readonly #unsettled = new Map<number, { readonly from: number; readonly to: number }>();
  /** The partitions of which a snapshot has records beyond the position, and the position that covers them all. */
  readonly #savedAhead = new Map<number, number>();
  #hasOutlastedTombstones = false;
  readonly #age: Age;
  /** The time at which the node asked Kafka for the end offsets that were last passed to `confirm`. */
  #confirmedAt: ClockReading;
  readonly #lag = new Lag();
  #deleteRetentionMs: number;
  #loss: string | undefined;
  #witnesses: readonly (Witness | undefined)[] = [];
  #sightedAt: ClockReading | undefined;
  /** When memory was last known to hold all records of the topic, and the positions at that time. */
  #caughtUp: (ClockReading & { readonly positions: readonly number[] }) | undefined;

  constructor({ topic, ends, at }: Opening, resumed: ResumePoint | undefined, clock: Clock) {
    this.topic = topic;
    this.#deleteRetentionMs = topic.deleteRetentionMs;
    this.#logStarts = ends.map(({ earliest }) => earliest);
    this.#clock = clock;
    this.#openedAt = at;
    this.from = resumed?.from ?? ends.map(({ earliest }) => ({ offset: earliest, leaderEpoch: -1 }));
    this.#positions = this.from.map(({ offset }) => offset);
    this.#leaderEpochs = this.from.map(({ leaderEpoch }) => leaderEpoch);
    this.landmarks = topic.topicId === undefined ? new Landmarks(resumed?.landmarks) : undefined;
    this.#newestMs = ends.map(({ partition }) => this.landmarks?.newestMs[partition] ?? -1);
    const targets = ends.map(({ end }) => end);
    this.#catchUp = new CatchUp(this.#positions, targets, clock.monotonicMs());
    if (resumed !== undefined) {
      const wallMs = resumed.caughtUpAtMs;
      const monotonicMs = clock.monotonicMs() - Math.max(0, clock.nowMs() - wallMs);
      this.#caughtUp = { wallMs, monotonicMs, positions: [...this.#positions] };
      for (const [partition, { offset, knownTo }] of resumed.from.entries()) {
        if (knownTo > offset) this.#savedAhead.set(partition, knownTo);
      }
    }
    this.#age = new Age(clock);
    // Every partition starts with the snapshot's age, if there is a snapshot. That is also right for a partition that
    // was added later, because it had no records then.
    for (const _ of ends) this.#age.add(this.#caughtUp);
    this.#confirmedAt = at;
    this.sight(ends, at);
    this.confirm(ends, at);
  }

  /**
   * The first offset of each partition. Memory holds no records from before these offsets. A change replaces the array
   * instead of modifying it.
   */
  get logStarts(): readonly number[] {
    return this.#logStarts;
  }

  /**
   * Sets each partition's first offset to `starts`. Call it after the records before those offsets have been dropped
   * from memory.
   */
  droppedBefore(starts: readonly number[]): void {
    this.#logStarts = starts;
  }

  /**
   * Where a new reader must start in each partition: at the current position, or at the partition's first offset if
   * Kafka has deleted unread records.
   */
  get unread(): readonly ReadFrom[] {
    return this.#positions.map((position, partition) => {
      const start = this.#logStarts[partition]!;
      const knownTo = Math.max(position, this.from[partition]?.knownTo ?? 0);
      if (start > knownTo) return { offset: start, leaderEpoch: -1 };
      return { offset: Math.max(position, start), leaderEpoch: this.#leaderEpochs[partition]!, knownTo };
    });
  }

  /** Starts to track the partitions that were added to the topic. Returns where to begin reading them. */
  add(ends: readonly PartitionEnds[]): readonly ReadFrom[] {
    return ends.slice(this.#positions.length).map(({ earliest, end }) => {
      this.#logStarts = [...this.#logStarts, earliest];
      this.#positions.push(earliest);
      this.#leaderEpochs.push(-1);
      this.#newestMs.push(-1);
      this.#catchUp.add(earliest, end);
      // A new partition counts as complete at the time of Kafka's last answer without it, since it had no records then.
      this.#age.add(this.#confirmedAt);
      return { offset: earliest, leaderEpoch: -1 };
    });
  }

  /** The next offset to apply in each partition. The array changes as records are applied. */
  get positions(): readonly number[] {
    return this.#positions;
  }

  /**
   * Returns the position below which memory reflects every write, by its own record or by a later one of its key. It
   * lies behind the applied position while the successors of removed records may be unread. Whoever waits for a write
   * to be visible waits for this position. See docs/adr/0059-whole-reads.md.
   */
  settledPosition(partition: number): number {
    return this.#unsettled.get(partition)?.from ?? this.#positions[partition] ?? 0;
  }

  /**
   * Whether memory may be *torn*, which means that it shows only a part of an atomic batch. That is possible while it
   * lacks records that compaction has removed, or while it repeats those that arrived as its snapshot was written.
   */
  get mayBeTorn(): boolean {
    return this.#unsettled.size > 0 || this.#savedAhead.size > 0 || this.#hasOutlastedTombstones;
  }

  /** Notes that Kafka has removed records at the partition's position, whose successors lie below `end`. */
  noteHoles(partition: number, end: number): void {
    if (end <= this.#positions[partition]!) return;
    const to = Math.max(end, this.#unsettled.get(partition)?.to ?? 0);
    this.#unsettled.set(partition, { from: this.settledPosition(partition), to });
    this.#catchUp.extend(partition, end);
    const isFirstRead = this.#caughtUp === undefined && !this.#catchUp.done;
    if (!isFirstRead || this.#positions[partition] === this.#logStarts[partition]) return;
    this.#hasOutlastedTombstones ||= this.#msSince(this.#openedAt) > this.#deleteRetentionMs;
  }

  /**
   * Whether memory may hold deleted keys, because the first read of the topic found records missing after it had run
   * for longer than Kafka keeps tombstones. It stays true until `droppedMissedDeletions` is called.
   */
  get hasOutlastedTombstones(): boolean {
    return this.#hasOutlastedTombstones;
  }

  droppedMissedDeletions(): void {
    this.#hasOutlastedTombstones = false;
  }

  /**
   * The leader epoch of each partition's last record, or -1 if it is unknown. The array changes as records are applied.
   */
  get leaderEpochs(): readonly number[] {
    return this.#leaderEpochs;
  }

  /** How long the topic keeps tombstones, as Kafka last reported. */
  get deleteRetentionMs(): number {
    return this.#deleteRetentionMs;
  }

  /** Returns the partition's end as Kafka last reported it, or the partition's position if that is higher. */
  end(partition: number): number {
    return Math.max(this.#lag.end(partition) ?? 0, this.#positions[partition] ?? 0);
  }

  /** Whether everything has been read that the partition held when reading started, or else what has replaced it. */
  isCaughtUp(partition: number): boolean {
    return this.#catchUp.isCaughtUp(partition);
  }

  get hasCaughtUp(): boolean {
    return this.#catchUp.done;
  }

  /** Lists the partitions that have not caught up, but only if all of them were added after reading had started. */
  get addedBehind(): readonly number[] {
    const behind = [...this.#positions.keys()].filter((partition) => !this.isCaughtUp(partition));
    return behind.every((partition) => partition >= this.from.length) ? behind : [];
  }

  get progress(): CatchUpProgress {
    return this.#catchUp.progress(this.#positions, this.#clock.monotonicMs());
  }

  /** The node's lag in time: for how long it has known of records that it has not applied yet. */
  get lagMs(): number {
    return this.#lag.ms(this.#clock.monotonicMs());
  }

  /** Returns the age of a partition's copy, or of the oldest one (see `Age`). */
  ageMs(partition?: number): number {
    const ageMs = this.#age.ms(partition);
    // If memory may hold keys that were deleted during the first read, it is as old as the start of that read.
    return this.#hasOutlastedTombstones ? Math.max(ageMs, ageMsOf(this.#openedAt, this.#clock)) : ageMs;
  }

  /**
   * Uses end offsets from Kafka to update the copy's age. Call it only if they are known to belong to the topic that is
   * being read.
   */
  confirm(ends: readonly PartitionEnds[], askedAt: ClockReading): void {
    for (const { partition, end } of ends) {
      this.#age.named(partition, { end, askedAt }, this.settledPosition(partition));
    }
    this.#confirmedAt = askedAt;
  }

  /** Notes that memory has reached the end offset for which a read asked Kafka at `askedAt`. */
  reached(partition: number, askedAt: ClockReading): void {
    this.#age.reached(partition, askedAt);
  }

  /**
   * When memory last held all records of the topic, in milliseconds since the epoch. If the wall clock has been set
   * back since then, the result moves back with it, so that memory never seems more recent than it is.
   */
  get caughtUpAtMs(): number {
    const caughtUp = this.#caughtUp;
    const isLater = caughtUp !== undefined && caughtUp.monotonicMs >= this.#openedAt.monotonicMs;
    return Math.floor(this.#clock.nowMs() - this.#msSince(isLater ? caughtUp : this.#openedAt));
  }

  /** Updates the partition's highest timestamp from records that have just been applied. */
  applied({ partition, count, timestampsMs }: RecordSlices): void {
    let newestMs = this.#newestMs[partition] ?? -1;
    for (let i = 0; i < count; i += 1) if (timestampsMs[i]! > newestMs) newestMs = timestampsMs[i]!;
    this.#newestMs[partition] = newestMs;
  }

  /** Moves the partition's position forward to `position`. Returns false if it was there or further already. */
  advance(partition: number, position: number, leaderEpoch: number): boolean {
    // Update the leader epoch even if the position does not move. The node applies its own writes as soon as Kafka
    // acknowledges them, without knowing their leader epoch. It learns the epoch only later, when it fetches the same
    // records.
    this.#leaderEpochs[partition] = Math.max(leaderEpoch, this.#leaderEpochs[partition] ?? -1);
    if (position <= (this.#positions[partition] ?? 0)) return false;
    this.#positions[partition] = position;
    const unsettled = this.#unsettled.get(partition);
    if (unsettled !== undefined && position >= unsettled.to) this.#unsettled.delete(partition);
    if (this.#savedAhead.size > 0 && position >= (this.#savedAhead.get(partition) ?? 0)) {
      this.#savedAhead.delete(partition);
    }
    this.#lag.advance(partition, position);
    this.#age.advance(partition, this.settledPosition(partition));
    this.#catchUp.advance(partition, position);
    return true;
  }

  /** Records the ends of the partitions. `at` is when Kafka was asked for them. */
  sight(ends: readonly PartitionEnds[], at: ClockReading): void {
    for (const { partition, end } of ends) {
      this.#lag.sighted(partition, end, at.monotonicMs);
      this.#lag.advance(partition, this.#positions[partition] ?? 0);
    }
    if (this.#catchUp.done && this.#lag.ms(at.monotonicMs) === 0) {
      // Find the latest time at which the node is known to have had every record of the topic. That is `at` if the node
      // has reached the `ends` that Kafka has just reported. Otherwise it is the time of the previous report, whose
      // ends the node has reached.
      const isAtEnd = ends.every(({ partition, end }) => end <= (this.#positions[partition] ?? 0));
      const completeAt = isAtEnd ? at : this.#sightedAt;
      if (completeAt !== undefined) this.#caughtUp = { ...completeAt, positions: [...this.#positions] };
    }
    this.#sightedAt = at;
  }

  /**
   * Whether the node was last known to have every record of the topic more than a minute ago. If so, the caller must
   * check whether Kafka may have removed tombstones that the node has not read.
   */
  get isOutOfTouch(): boolean {
    return this.#caughtUp !== undefined && this.#msSince(this.#caughtUp) > retentionFloorMs;
  }

  /**
   * Checks whether the node may have missed deletions. Returns the reason to read the topic again, or undefined. A node
   * that was behind for longer than the topic keeps tombstones may have missed some, even if it has caught up since.
   * `ends` has the end of each partition.
   */
  cutOff(ends: readonly number[]): string | undefined {
    // In the first read, only an interruption counts. A read that is merely slow would be as slow the next time.
    const behindMs = this.#msSince(this.#caughtUp ?? this.#sightedAt!);
    if (behindMs <= Math.max(retentionFloorMs, this.#deleteRetentionMs)) return undefined;
    const positions = this.#caughtUp?.positions ?? this.#logStarts;
    if (ends.every((end, partition) => end <= (positions[partition] ?? 0))) return undefined;
    return `the node was behind Kafka for longer than delete.retention.ms (${this.#deleteRetentionMs})`;
  }

  /**
   * Whether memory may differ from the topic even after reaching the end offsets, because the topic has lost records or
   * the node may have missed deletions. The follower also notices missed deletions, but only at its next periodic
   * check.
   */
  get mayBeWrong(): boolean {
    return this.#loss !== undefined || this.#hasOutlastedTombstones || this.cutOff(this.#positions) !== undefined;
  }

  setRetention(deleteRetentionMs: number): void {
    this.#deleteRetentionMs = deleteRetentionMs;
  }

  /** Records that the topic has lost records that were already read. The follower then starts over. */
  lose(reason: string): void {
    this.#loss = reason;
  }

  get loss(): string | undefined {
    return this.#loss;
  }

  /**
   * Returns what this node knows of the topic, for comparison with Kafka's current state to detect a recreated or
   * truncated topic. `positions` must be a copy from before Kafka was asked for the partitions' ends. Later positions
   * could exceed those ends, which would look like a truncation.
   */
  known(positions: readonly number[]): KnownTopic {
    return { topic: this.topic, positions, logStarts: this.#logStarts, witnesses: this.#witnesses };
  }

  /**
   * The landmarks as text, which a snapshot stores so that `recognize` can identify the topic later. It is undefined if
   * the topic has an id.
   */
  get landmarksText(): string | undefined {
    return this.landmarks?.toText(this.#newestMs);
  }

  /**
   * Whether to collect `Witness` values, which detect that the topic was recreated. It is true once a topic without an
   * id has been read to its end.
   */
  get takesWitnesses(): boolean {
    return this.topic.topicId === undefined && this.#catchUp.done;
  }

  get lacksWitnesses(): boolean {
    return this.takesWitnesses && this.#witnesses.length === 0;
  }

  /**
   * For each partition, the time to use for a new witness: one millisecond after the newest record read, or undefined
   * if there is none. Kafka's first offset at that time then lies after all records that have been read. In a recreated
   * topic, the same time gives a lower offset, which reveals the change.
   */
  get witnessTimesMs(): (number | undefined)[] {
    return this.#newestMs.map((newestMs) => (newestMs < 0 ? undefined : newestMs + 1));
  }

  /**
   * Stores a `Witness` for each partition, to detect later that the topic was recreated. `offsets` has the first offset
   * at or after each time in `timesMs`.
   */
  witness(timesMs: readonly (number | undefined)[], offsets: readonly (number | undefined)[]): void {
    this.#witnesses = timesMs.map((timestampMs, partition) =>
      timestampMs === undefined ? undefined : { timestampMs, offset: offsets[partition] ?? 0 },
    );
  }

  /**
   * Returns the time since a moment, measured by both the wall clock and the monotonic clock. The larger result counts.
   */
  #msSince({ wallMs, monotonicMs }: ClockReading): number {
    return Math.max(this.#clock.monotonicMs() - monotonicMs, this.#clock.nowMs() - wallMs);
  }
}
