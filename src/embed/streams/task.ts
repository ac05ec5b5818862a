import { asLogError, WireClientError } from '../../kafka/connection/client-error.ts';
import type { Log, ReadHandler, RecordSlices } from '../../kafka/log.ts';
import { KafkaError } from '../../kafka/protocol/errors.ts';
import { isFenced, type PartitionRecords, type TransactionalWriter } from '../../kafka/write/transactional-writer.ts';
import { Backoff, type Clock, pause, unlessAborted } from '../../runtime/clock.ts';
import { BitacoraError, type ErrorCode, rootMessage } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { contentTypeOf } from '../../table/protocol/records.ts';
import type { SavedPositions } from './saved-positions.ts';
import { metadataOf, type Position, savedHeader, skippedMetadata, type TrailKeeper } from './trail.ts';
import { type SourceRecord, TopicOutbox, type Work } from './work.ts';

/**
 * Decides about a record for which a function throws, or that cannot be decoded:
 * - `stop`: the stream stops, and continues with this record when it is run again.
 * - `retry`: tries again until it works. The records behind it wait.
 * - `dead-letter`: writes the record to the topic `SOURCE-to-TARGET-dead-letters`, and goes on.
 */
export type OnError = 'stop' | 'retry' | 'dead-letter';

/** Counters for all partitions together, since the start of this process. */
export interface Counts {
  /** The number of records whose results are committed. */
  records: number;
  /** How often an error has interrupted a task. */
  failures: number;
  deadLetters: number;
}

export interface TaskOptions {
  readonly topic: string;
  readonly partition: number;
  /** Whether the topic is the stream's source, and not its repartition topic. */
  readonly isSource: boolean;
  readonly log: Log;
  readonly writer: TransactionalWriter;
  readonly saved: SavedPositions;
  /** Only a stream with a table has this. */
  readonly trail: TrailKeeper | undefined;
  /** Called if the group has no offset, and the task continues at its saved position. */
  readonly onResumed: (position: number) => void;
  readonly work: Work;
  readonly onError: OnError;
  readonly deadLetterTopic: string;
  readonly counts: Counts;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The codes of transient errors. A table that a user's function reads may throw them too. */
const transientCodes = new Set<ErrorCode>([
  'log_unavailable',
  'quota_exceeded',
  'position_not_reached',
  'not_caught_up',
  'schema_unavailable',
  'shutting_down',
]);

interface ReadRecord extends SourceRecord {
  readonly contentType: string | undefined;
}

/** A function of the user has thrown, or a value cannot be decoded. */
class RecordError extends Error {}

/** Reading pauses until the next commit if more than this many records are uncommitted. */
const uncommittedMax = 20_000;
const uncommittedBytesMax = 32 * 1024 * 1024;
/** The longest error message in the headers of a dead letter. */
const errorLengthMax = 1_000;
/**
 * The wait before a retry after another process has fenced this one. Usually the consumer group reassigns the partition
 * before this time is over.
 */
const fencedPauseMs = 15_000;
/**
 * When the reader skips offsets without records, such as transaction markers, its position is committed after this
 * delay, or with the next record.
 */
const gapCommitMs = 1_000;

/**
 * Processes one partition of a stream. The results of each record are committed exactly once, even if processes fail or
 * take over from each other.
 */
export class Task {
  readonly topic: string;
  readonly partition: number;
  readonly #options: TaskOptions;
  readonly #deadLetters: TopicOutbox;
  #wake = new AbortController();
  /**
   * Whether the consumer group has assigned the partition to this process again since the task last started or
   * committed. If so, this process is the rightful writer even if Kafka has just fenced it, so the task retries soon
   * instead of waiting for `fencedPauseMs`.
   */
  #isConfirmed = false;
  #fail: (error: unknown) => void = () => {};
  #hasFailed = false;
  /** Whether the last attempt failed because of a record. */
  #isStuck = false;
  readonly #backoff = new Backoff(100, 10_000);
  #committing: Promise<void> | undefined;
  /** The next offset to read, or undefined if it is not known yet. */
  position: number | undefined;
  /** The next offset to read after a restart, or undefined if it is not known yet. */
  committed: number | undefined;
  #uncommitted = 0;
  #uncommittedBytes = 0;
  #cancelGapCommit: () => void = () => {};
  /** Why the task makes no progress at the moment, as text for people. */
  reason: string | undefined = 'starting';

  constructor(options: TaskOptions) {
    this.topic = options.topic;
    this.partition = options.partition;
    this.#options = options;
    this.#deadLetters = new TopicOutbox(options.deadLetterTopic);
  }

  /**
   * Called when the consumer group confirms that this process has the partition. If the task is waiting to retry, it
   * stops waiting.
   */
  wake(): void {
    this.#isConfirmed = true;
    this.#wake.abort('woken');
    this.#wake = new AbortController();
  }

  /**
   * Processes records until `signal` aborts, and then commits what it has read. Rejects if an error must stop the whole
   * stream.
   */
  run(signal: AbortSignal): Promise<void> {
    return this.#run(signal).finally(() => this.#options.writer.close());
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { topic, partition, onError, clock, logger } = this.#options;
    const name = `partition ${partition} of "${topic}"`;
    while (!signal.aborted) {
      try {
        await this.#work(signal);
      } catch (error) {
        if (signal.aborted) return;
        this.#options.counts.failures += 1;
        const wasFenced = isFenced(error);
        const isKafkaError = error instanceof KafkaError || error instanceof WireClientError;
        const fault = isKafkaError ? asLogError(error, `process ${name}`) : (error as Error);
        const mayRetry = fault instanceof BitacoraError ? transientCodes.has(fault.code) : onError === 'retry';
        if (!wasFenced && !mayRetry) throw fault;
        this.#isStuck = fault instanceof RecordError;
        this.reason = wasFenced ? `another process has ${name}` : fault.message;
        logger.warn(`${this.reason}${wasFenced ? '' : '; trying again'}`);
        // After being fenced, wait long, because another process probably has the partition. But retry soon if the
        // group has assigned it here again: it may have moved away and back while this process was frozen.
        const waitMs = wasFenced && !this.#isConfirmed ? fencedPauseMs : this.#backoff.nextMs();
        await pause(clock, waitMs, AbortSignal.any([signal, this.#wake.signal]));
      }
    }
  }

  async #work(signal: AbortSignal): Promise<void> {
    const { partition, log, writer, work } = this.#options;
    this.#isConfirmed = false;
    await writer.begin(signal);
    const offset = await this.#start();
    await work.begin();
    this.#deadLetters.clear();
    this.#uncommitted = 0;
    this.#uncommittedBytes = 0;
    // A task that resumes at a failed record will probably fail again. So it keeps `reason`, which marks the stream as
    // not ready until a commit succeeds.
    if (!this.#isStuck || offset !== this.committed) this.reason = undefined;
    this.position = offset;
    this.committed = offset;
    const failed = new Promise<never>((_, reject) => {
      this.#fail = (error) => {
        this.#hasFailed = true;
        reject(error);
      };
    });
    this.#hasFailed = false;
    const from = Array.from({ length: partition + 1 }, (_, i) =>
      i === partition ? { offset, leaderEpoch: -1 } : undefined,
    );
    const reader = log.read(from, this.#handler);
    try {
      await unlessAborted(failed, signal);
    } finally {
      await reader.stop();
      this.#cancelGapCommit();
      await this.#committed();
    }
  }

  async #start(): Promise<number> {
    const { topic, partition, log, writer, trail, logger } = this.#options;
    const [ofGroup] = await writer.positions(topic, [partition]);
    const { earliest } = (await log.ends())[partition]!;
    const found = ofGroup === undefined ? await this.#savedPosition() : undefined;
    // The source of a table saves a position before its first record, so that a missing one means an incomplete copy.
    const committed = (ofGroup ?? found)?.position ?? (trail?.isOfReduce === false ? earliest : undefined);
    // A process that saves no positions commits no `unsavedEnd`, and nothing is known of the records that it has read.
    const unsavedEnd = /^unsavedEnd=(\d+)$/.exec(ofGroup?.metadata ?? '')?.[1] ?? found?.unsavedEnd;
    await trail?.begin(Number(unsavedEnd ?? committed ?? earliest));
    if (committed === undefined) return earliest;
    const highWatermark = (await log.highWatermarks())[partition]!;
    if (committed > highWatermark) {
      const detail = `Partition ${partition} of topic "${topic}" ends at offset ${highWatermark}, but was read up to ${committed}: the topic was recreated or has lost records. Reset the offsets of the consumer group, or write to a new table.`;
      throw new BitacoraError('topic_unusable', detail);
    }
    if (committed < earliest) {
      const lost = earliest - committed;
      logger.error(`Kafka has removed ${lost} records of partition ${partition} of "${topic}" before they were read`);
    }
    const position = Math.max(committed, earliest);
    // Make the group and the saved copy agree now, because no further record may come. The group's offset may have been
    // forgotten, reset by a user, or stored without a saved copy. The commit also marks an offset in the source as the
    // stream's own, or the next start would take it for one that a user has just set.
    await this.#commitAt(position, [], ofGroup?.metadata === skippedMetadata);
    return position;
  }

  async #savedPosition(): Promise<Position | undefined> {
    const { partition, log, saved, onResumed } = this.#options;
    const found = (await saved.find([partition]))[0];
    // Without topic ids, only its offsets show that the source was recreated.
    if (found === undefined || found.position > (await log.highWatermarks())[partition]!) return undefined;
    onResumed(found.position);
    return found;
  }

  #commitAt(readUpTo: number, written: readonly PartitionRecords[], hasOnlySkipped = false): Promise<void> {
    const { topic, partition, writer, saved, trail } = this.#options;
    const metadata = hasOnlySkipped ? skippedMetadata : metadataOf(trail?.isOfReduce ? trail : {});
    const last = {
      topic: saved.topic,
      partition: 0,
      record: () => saved.recordOf(partition, { position: readUpTo, ...trail?.trailOf(writer) }),
    };
    return writer.commit(written, [{ topic, partition, position: readUpTo, metadata }], last);
  }

  readonly #handler: ReadHandler = {
    onBatch: async (batch) => {
      const { work } = this.#options;
      try {
        if (this.#hasFailed) return;
        await this.#take(batch);
        const committed = this.#committed();
        const isMuch = this.#uncommitted > uncommittedMax || this.#uncommittedBytes > uncommittedBytesMax;
        if (isMuch || work.isFull) await committed;
        if (work.isFull && !this.#hasFailed) await work.begin();
      } catch (error) {
        this.#fail(error);
      }
    },
    onGap: (_partition, nextOffset) => {
      this.position = nextOffset;
      // The reader has skipped offsets without records, such as transaction markers. Restart the timer that commits the
      // new position. Without that commit, the consumer group would show a lag until the next record arrives.
      this.#cancelGapCommit();
      this.#cancelGapCommit = this.#options.clock.after(gapCommitMs, () => this.#commitGap());
    },
    onDisturbance: (reason) => this.#fail(new BitacoraError('log_unavailable', reason)),
    onLineageLost: (reason) => this.#fail(new BitacoraError('topic_unusable', reason)),
  };

  async #take(batch: RecordSlices): Promise<void> {
    const records = recordsOf(batch, this.#options.topic);
    this.#options.trail?.take(batch);
    const { format } = this.#options.work;
    if (format.prepare !== undefined) {
      // Errors are ignored here, because decoding then fails too and reports the reason.
      await Promise.all(
        records.map(({ valueBytes, contentType }) => format.prepare!(valueBytes, contentType)?.catch(() => {})),
      );
    }
    // Nothing below awaits, so a commit holds either all of a batch or none of it.
    for (const source of records) this.#takeOne(source);
    this.#uncommitted += batch.count;
    this.position = batch.nextOffset;
  }

  #takeOne(source: ReadRecord): void {
    const { work, onError } = this.#options;
    const { record, keyBytes, valueBytes, contentType } = source;
    const { topic, partition, offset, timestampMs } = record;
    this.#uncommittedBytes += valueBytes.length;
    try {
      work.take(work.format.decode(valueBytes, contentType), source);
    } catch (error) {
      const fault = recordError(error, `at offset ${offset} of partition ${partition} of "${topic}"`);
      if (onError !== 'dead-letter' || !(fault instanceof RecordError)) throw fault;
      const text = rootMessage(error).slice(0, errorLengthMax);
      const notes = { error: text, topic, partition: String(partition), offset: String(offset) };
      const own = Object.entries(notes).map(([name, note]) => [name, Buffer.from(note)] as const);
      const headers = new Map([...(source.headers ?? []), ...own]);
      headers.delete(savedHeader);
      this.#deadLetters.add(0, { key: keyBytes, value: valueBytes, timestampMs, headers });
    }
  }

  /**
   * Starts a commit if one is needed. Resolves when all records are committed, including those that are read meanwhile,
   * or when a commit has failed.
   */
  #committed(): Promise<void> {
    if (this.#committing === undefined && this.#uncommitted > 0 && !this.#hasFailed) this.#committing = this.#commit();
    return this.#committing ?? Promise.resolve();
  }

  #commitGap(): void {
    if (this.#hasFailed || this.position === this.committed) return;
    if (this.#committing === undefined) this.#committing = this.#commit();
    else this.#cancelGapCommit = this.#options.clock.after(gapCommitMs, () => this.#commitGap());
  }

  async #commit(): Promise<void> {
    const { topic, partition, work, counts } = this.#options;
    try {
      do {
        const count = this.#uncommitted;
        const deadLetters = this.#deadLetters.size;
        const readUpTo = this.position!;
        this.#uncommitted = 0;
        this.#uncommittedBytes = 0;
        // Take the buffered output records and dead letters for this commit. Both calls empty their buffers
        // synchronously, so no further input can be processed in between. The commit therefore has the output of
        // exactly the input records before the offset `readUpTo`.
        const written = await Promise.all([work.written(), this.#deadLetters.take()]).catch((error: unknown) => {
          throw recordError(error, `what follows from partition ${partition} of "${topic}" cannot be written`);
        });
        await this.#commitAt(readUpTo, written.flat());
        counts.records += count;
        counts.deadLetters += deadLetters;
        this.committed = readUpTo;
        this.reason = undefined;
        this.#backoff.reset();
        this.#isConfirmed = false;
      } while (this.#uncommitted > 0 && !this.#hasFailed);
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#committing = undefined;
    }
  }
}

/** Returns the records that have a value. Their bytes are copied, because the reader reuses the batch's buffer. */
function recordsOf(
  { count, buffer, offsets, timestampsMs, headers, ...at }: RecordSlices,
  topic: string,
): ReadRecord[] {
  const slice = (starts: Float64Array, lengths: Int32Array, i: number): Buffer | null =>
    lengths[i]! < 0 ? null : Buffer.from(buffer.subarray(starts[i]!, starts[i]! + lengths[i]!));
  const records: ReadRecord[] = [];
  for (let i = 0; i < count; i += 1) {
    const valueBytes = slice(at.valueStarts, at.valueLengths, i);
    if (valueBytes === null) continue;
    const keyBytes = slice(at.keyStarts, at.keyLengths, i);
    const key = keyBytes?.toString() ?? null;
    const own = headers?.get(i);
    const copy = own && new Map([...own].map(([name, content]) => [name, Buffer.from(content)]));
    const record = { key, topic, partition: at.partition, offset: offsets[i]!, timestampMs: timestampsMs[i]! };
    records.push({ record, keyBytes, valueBytes, headers: copy, contentType: own && contentTypeOf(own) });
  }
  return records;
}

/** Wraps the error in a `RecordError`. A transient error is returned as it is. */
function recordError(error: unknown, where: string): Error {
  const causes = [error, (error as Error | undefined)?.cause];
  const isTransient = (each: unknown): each is BitacoraError =>
    each instanceof BitacoraError && transientCodes.has(each.code);
  const found = causes.find(isTransient);
  if (found !== undefined) return found;
  return new RecordError(`${rootMessage(error)} (${where})`, { cause: error });
}
