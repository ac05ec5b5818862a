import type { PartitionEnds, RecordSlices, TopicDescription } from '../../kafka/log.ts';
import type { ReadLog } from '../../kafka/read/patience.ts';
import { BitacoraError, invalidParameters } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import { hasPrefixAt } from '../../store/key-run.ts';
import { local, timed } from '../consistency.ts';
import { asApplied } from '../history/as-applied.ts';
import { type LogLimits, Meter } from '../log/limits.ts';
import { describeTopic } from '../log/plan.ts';
import type { Reservation } from '../memory/allowance.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { Table } from '../table.ts';
import type { View } from '../view.ts';
import { Cut, type Moment } from './cut.ts';
import { Histogram } from './histogram.ts';
import type { PastOutbox } from './outbox.ts';
import { PastReader, type ReadListener } from './reader.ts';
import { PastRows, type RecordFollower, type Stage, stages, type Writers } from './rows.ts';
import { States } from './states.ts';

export interface PastParts {
  readonly table: Table;
  readonly limits: LogLimits;
  readonly memory: Reservation;
  readonly listener: ReadListener;
  readonly outbox: PastOutbox;
  /** The keys whose history the client may see. */
  readonly view: View;
  readonly follower?: RecordFollower | undefined;
  checkRights(): void;
}

type MeteredParts = PastParts & { readonly meter: Meter; readonly log: ReadLog };

export interface Selection extends Writers {
  readonly since: Moment;
  /** By default, the range ends where the log ends now. */
  readonly until?: Moment | undefined;
  readonly prefix?: Buffer | undefined;
}

/** The rows may take this many times the memory that queries share, up to a fixed limit. */
const poolsMax = 4;
const rowBytesMax = 256 * 1024 * 1024;

/** One read of a table's whole log, which finds the states of some rows at two cuts and now. */
export class Past {
  readonly since: Cut;
  readonly until: Cut;
  readonly topic: TopicDescription;
  readonly rows: PastRows;
  readonly reader: PastReader;
  readonly nowMs: number;
  /** Whether an open transaction hides the end of a partition. */
  readonly isEndHidden: boolean;
  /** The position up to which the log has been read. */
  ends: readonly number[];
  /** The number of records before `since` whose keys the client's view has. */
  earlierRecords = 0;
  readonly #parts: MeteredParts;
  readonly #prefix: Buffer | undefined;
  readonly #firsts: { readonly offset: number; readonly timestampMs: number }[] = [];
  #isTraced = false;

  /** Finds the cuts. `names` has the names by which the client has given the two moments. */
  static async open(parts: PastParts, selection: Selection, names = ['since', 'until']): Promise<Past> {
    const { replica, keys, clock } = parts.table;
    const meter = new Meter(parts.limits, parts.listener.signal);
    const log = meter.limited(parts.table.log);
    if (!replica.hasCaughtUp) throw notCaughtUp('It cannot tell yet how keys are spelled.');
    await keys.learnFromHolders(Buffer.from('0'), timed(local, parts.table));
    await keys.whole();
    const topic = await describeTopic(log);
    const known = { log, ends: await log.ends(), nowMs: clock.nowMs() };
    const first = Cut.of(names[0]!, selection.since, known);
    const second = selection.until === selection.since ? first : Cut.of(names[1]!, selection.until, known);
    const [since, until] = await Promise.all([first, second]);
    const isReversed = (since.timeMs ?? Number.NaN) > (until.timeMs ?? Number.NaN);
    if (isReversed || since.offsets.some((offset, partition) => offset > until.offsets[partition]!)) {
      throw invalidParameters(
        ['since', 'until'],
        '"since" must be earlier than "until". A duration counts back from now, as in since 2h and until 1h.',
      );
    }
    return new Past({ ...parts, log, meter }, selection, { ...known, topic, since, until });
  }

  private constructor(
    parts: MeteredParts,
    selection: Selection,
    {
      topic,
      since,
      until,
      ends,
      nowMs,
    }: Pick<Past, 'topic' | 'since' | 'until' | 'nowMs'> & { ends: readonly PartitionEnds[] },
  ) {
    const { table, limits, view, follower } = parts;
    const { store, format, keys } = table;
    const values = keys.haveSpellings ? format.keyValues : undefined;
    const bytesMax = Math.min(rowBytesMax, poolsMax * limits.options.allowance.poolBytes);
    this.#parts = parts;
    this.#prefix = selection.prefix;
    this.topic = topic;
    this.since = since;
    this.until = until;
    this.nowMs = nowMs;
    this.ends = ends.map(({ end }) => end);
    this.isEndHidden = ends.some(({ end, highWatermark = end }) => highWatermark > end);
    this.rows = new PastRows({ store, format, values, view, writers: selection, bytesMax, follower });
    const onBatchEnd = (): void => follower?.endBatch();
    this.reader = new PastReader({
      ...parts,
      ends,
      onBatchEnd,
      heldBytes: () => this.rows.bytes + parts.outbox.bytes,
    });
    this.reader.offsetsTotal = ends.reduce(
      (sum, { partition, earliest, end }) =>
        sum + end - earliest + until.offsets[partition]! - since.offsets[partition]!,
      0,
    );
  }

  get isReadOnly(): boolean {
    return this.#parts.table.writes.isReadOnly;
  }

  get hidesRows(): boolean {
    return this.#parts.view.hidesRows;
  }

  /** Adds the rows that have a selected record in the range, and returns the histogram of those records. */
  async select(): Promise<Histogram> {
    const { rows, since, until } = this;
    const { view } = this.#parts;
    const prefix = this.#prefix;
    const histogram = new Histogram(
      Math.max(0, since.timeMs ?? 0),
      Math.min(until.timeMs ?? Number.POSITIVE_INFINITY, this.nowMs + 1),
    );
    await this.reader.read(since.offsets, until.offsets, async (slices, from, to) => {
      for (let i = to - 1; i >= from; i -= 1) {
        const key = rows.keyAt(slices, i);
        if (key === undefined || !view.hasKey(key) || !rows.isByWriters(slices.headers?.get(i))) continue;
        if (prefix !== undefined && !hasPrefixAt(key, 0, key.length, prefix)) continue;
        histogram.add(slices.timestampsMs[i]!);
        await rows.add(key, slices.partition);
      }
    });
    return histogram;
  }

  /** Reads the whole log for the added rows. Returns the means to tell their states at the two cuts. */
  async trace(): Promise<Record<'before' | 'after', States>> {
    const { reader, since, until } = this;
    const { keys } = this.#parts.table;
    this.rows.checkSize();
    await this.#read(stages.within, since.offsets, until.offsets);
    await this.#read(stages.before, [], since.offsets);
    await this.readOn(until.offsets);
    this.#isTraced = true;
    if ((await describeTopic(this.#parts.log)).topicId !== this.topic.topicId) throw replaced();
    await this.#decode();
    const facts = {
      losses: reader.losses,
      deleteRetentionMs: this.topic.deleteRetentionMs,
      nowMs: this.#parts.table.clock.nowMs(),
      haveSpellings: keys.haveSpellings,
      ...this.#parts.table.spread,
      firstMs: this.ends.map((_, partition) => this.#firsts[partition]?.timestampMs),
    };
    return { before: new States(since, stages.before, facts), after: new States(until, stages.within, facts) };
  }

  /**
   * Reads the records after the range, up to the present ends. A record may have been removed meanwhile for the sake of
   * a newer one. That one shows the lane of both, so the read goes on for as long as it meets holes.
   */
  async readOn(start = this.ends): Promise<void> {
    for (let from = start, hasHoles = true; hasHoles; from = this.ends) {
      const ends = (await this.#parts.log.ends()).map(({ end }) => end);
      if (this.ends.some((end, partition) => end > (ends[partition] ?? 0))) throw replaced();
      this.ends = ends;
      hasHoles = await this.#read(stages.later, from, ends);
    }
  }

  /** Whether Kafka has removed records between two positions. */
  hasLost(from: readonly number[], to: readonly number[]): boolean {
    return to.some((end, partition) => this.reader.losses.hasAny(partition, { from: from[partition] ?? 0, to: end }));
  }

  #read(stage: Stage, start: readonly number[], end: readonly number[]): Promise<boolean> {
    return this.reader.read(start, end, async (slices, from, to) => {
      const { partition, offsets, timestampsMs } = slices;
      for (const cut of new Set([this.since, this.until])) cut.note(slices, from, to);
      if (offsets[from]! < (this.#firsts[partition]?.offset ?? Number.POSITIVE_INFINITY)) {
        this.#firsts[partition] = { offset: offsets[from]!, timestampMs: timestampsMs[from]! };
      }
      if (stage === stages.before) this.earlierRecords += this.#countSeen(slices, from, to);
      await this.rows.take(stage, slices, from, to);
      // An undo that has begun to write goes on. Each lane grows by at most one record.
      if (!this.#isTraced) this.rows.checkSize();
    });
  }

  #countSeen({ buffer, keyStarts, keyLengths }: RecordSlices, from: number, to: number): number {
    const { hasAllKeys, prefixes } = this.#parts.view;
    if (hasAllKeys) return to - from;
    let count = 0;
    for (let i = from; i < to; i += 1) {
      const start = keyStarts[i]!;
      if (prefixes.some((prefix) => hasPrefixAt(buffer, start, start + keyLengths[i]!, prefix))) count += 1;
    }
    return count;
  }

  /** Replaces the kept records by what the table would store for them, such as a tombstone for a delete event. */
  async #decode(): Promise<void> {
    const { kind } = this.#parts.table;
    const pace = paced();
    for (const { lanes } of kind.decoding === undefined ? [] : this.rows.all.values()) {
      for (const { records } of lanes) {
        for (const [stage, record] of records.entries()) {
          if (record === undefined || record.isTombstone) continue;
          const raw = { value: Buffer.from(record.latin1, 'latin1'), contentType: record.contentType };
          const { value, contentType, isDeletion } = await asApplied(kind, raw);
          const latin1 = isDeletion ? '' : value!.toString('latin1');
          records[stage] = { ...record, latin1, contentType, isTombstone: isDeletion };
        }
      }
      await pace();
    }
  }
}

export function replaced(): BitacoraError {
  return new BitacoraError('position_gone', 'The topic was replaced or truncated during the request. Begin again.');
}
