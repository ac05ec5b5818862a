import { attempt } from '../../formats/codec.ts';
import { awaitSchema } from '../../formats/documents/documents.ts';
import { Filter } from '../../query/filter.ts';
import { type Clock, unlessAborted } from '../../runtime/clock.ts';
import { deferred } from '../../runtime/promises.ts';
import { nextQueryTurn, WorkBudget } from '../../runtime/turns.ts';
import type { TopicPlan } from '../log/cursor.ts';
import {
  type Examined,
  type Gap,
  type LogLimits,
  type LogMatch,
  type LogProgress,
  type LogSource,
  parseLogRequest,
  runLogQuery,
} from '../log/log-query.ts';
import { narrowingOf } from '../log/narrowing.ts';
import type { LogBlock, Taken, VectorSink } from '../log/vector-sink.ts';
import { BatchWriter, type RowBatch } from './row-batch.ts';
import { type Lacking, RowDecoder } from './row-decoder.ts';
import { covers, type FeedNeeds, type VectorBatch } from './vector-batch.ts';
import { VectorWriter } from './vector-writer.ts';

/** Says which records of a topic a `LogFeed` sends. */
export interface LogSelection {
  /** The feed sends exactly the records with `sinceMs <= timestamp < untilMs`. Both bounds may be infinite. */
  readonly sinceMs: number;
  readonly untilMs: number;
  /** The offset at which each partition ends for the feed. */
  readonly ends: readonly number[];
  /** The topic and the ends of an earlier feed. This feed sends only the records that follow. */
  readonly after?: { readonly topicId: string; readonly ends: readonly number[] } | undefined;
  /** The JSON of a filter on partition and offset. The feed may leave out the records that fail it. */
  readonly places?: string | undefined;
  /** See `LogRequest.readsOn`. */
  readonly readsOn: boolean;
  /** Whether the reader may need only the first rows. Otherwise the feed gives up once it expects too many bytes. */
  readonly mayStopEarly: boolean;
  /** Whether the rows need their member `$record`. Otherwise only rows without fields have it. */
  readonly needsRecord: boolean;
  /** With this, the usual rows travel as vectors. */
  readonly needs?: FeedNeeds | undefined;
  /** The feed reads on while batches of up to this many bytes wait for the reader. */
  readonly aheadBytes?: number;
}

export interface LogBatch {
  readonly rows: RowBatch;
  readonly vectors: VectorBatch | undefined;
  /** Set only in the last batch. It lists the reasons why the feed has missed records. */
  readonly gaps?: readonly Gap[];
  /** Set only in the last batch. It has the offset at which the feed has begun in each partition. */
  readonly starts?: readonly number[];
  /** Set only in the last batch. It has the selection's ends, or the later ones to which the feed has read on. */
  readonly ends?: readonly number[];
  /** Set only in the last batch. See `TopicReport.overtaken`. */
  readonly overtaken?: true | undefined;
  /** Set only in the last batch. See `TopicReport.hasHoles`. */
  readonly hasHoles?: true | undefined;
  /** Set only in the last batch. See `TopicReport.deletedOffsets`. */
  readonly deletedOffsets?: number | undefined;
}

type RecordHead = Pick<LogMatch['stored'], 'partition' | 'offset' | 'timestampMs' | 'contentType'>;

/** A batch ends at the first of these limits. */
const batchBytesMax = 1024 * 1024;
const batchRowsMax = 8_192;
/**
 * The rows of the first batches also have at most `batchBytesMax` bytes in the log. The reader may need no more, or
 * may find types with which it has to begin again.
 */
const smallBatches = 4;
const storedBytesMax = 16 * 1024 * 1024;
/** The estimate of a read's bytes counts after this share of the limit, and if it is this many times the limit. */
const estimateAfterShare = 1 / 64;
const estimateMargin = 2;

/**
 * Sends the records of a topic to a reader, in the form in which a `RowFeed` sends a table's rows. It runs one query
 * over the log, and stays one batch ahead of the reader. Calls must not overlap.
 */
export class LogFeed {
  onProgress: ((progress: LogProgress) => void) | undefined;
  readonly #source: LogSource;
  readonly #closing = new AbortController();
  readonly #signal: AbortSignal;
  readonly #running: Promise<void>;
  readonly #selection: LogSelection;
  readonly #clock: Clock;
  readonly #vectors: VectorWriter | undefined;
  #writer: BatchWriter;
  /** Whether a record waits for `#add`. Later ones must then wait too, to keep their order. */
  #hasWaiting = false;
  #lastId = 0;
  #batchCount = 0;
  /** The batches that wait for the reader. */
  readonly #ready: (LogBatch | Error)[] = [];
  #readyBytes = 0;
  #offered = deferred();
  #taken = deferred();

  constructor(limits: LogLimits, name: string, source: LogSource, selection: LogSelection, signal: AbortSignal) {
    this.#source = source;
    this.#signal = AbortSignal.any([signal, this.#closing.signal]);
    this.#selection = selection;
    this.#clock = limits.options.clock;
    // A read without paths may gather the sample for a later one.
    const thinsSample = !selection.needsRecord && Boolean(selection.needs?.paths.length);
    const needs = selection.needs && { ...selection.needs, thinsSample };
    this.#vectors = VectorWriter.of(source.format, needs, selection.needsRecord);
    this.#writer = this.#newWriter();
    this.#running = this.#read(limits, name, selection).then(
      (last) => this.#offer(last),
      (error: Error) => this.#offer(error),
    );
  }

  /** Returns the next batch. Rejects as `runLogQuery` does, or with the reason of the signal. */
  async next(): Promise<LogBatch> {
    if (this.#ready.length === 0) {
      this.#offered = deferred();
      await unlessAborted(this.#offered.promise, this.#signal);
    }
    this.#signal.throwIfAborted();
    const offered = this.#ready.shift()!;
    if (offered instanceof Error) throw offered;
    this.#readyBytes -= bytesOf(offered);
    this.#taken.resolve();
    return offered;
  }

  /** Whether this feed, from its beginning, can stand in for a feed of the other selection. */
  serves(other: LogSelection): boolean {
    const own = this.#selection;
    const rowsOf = ({ sinceMs, untilMs, ends, places, readsOn, mayStopEarly, needsRecord }: LogSelection): string =>
      [sinceMs, untilMs, ends, places, readsOn, mayStopEarly, needsRecord].join(' ');
    const needed = other.needs && !other.needsRecord ? { ...other.needs, members: [] } : other.needs;
    const hasValues = own.needs === undefined || (needed !== undefined && covers(own.needs, needed));
    return hasValues && rowsOf(own) === rowsOf(other);
  }

  /** Throws `access_denied` if the client's right to the log has changed. */
  checkRights(): void {
    this.#source.checkRights?.();
  }

  /** Resolves when the query has ended, and has freed its place. */
  close(): Promise<void> {
    this.#closing.abort();
    return this.#running;
  }

  async #read(limits: LogLimits, name: string, selection: LogSelection): Promise<LogBatch> {
    const { ends, readsOn, mayStopEarly, ...bounds } = selection;
    const { bytesMax, clock } = limits.options;
    const [sinceMs, untilMs] = [bounds.sinceMs, bounds.untilMs].map((ms) => (Number.isFinite(ms) ? ms : undefined));
    // With `readToEnd`, the upper bound only filters. Otherwise it would end the read, and lose late records.
    const usual = parseLogRequest({ oldestFirst: true, readToEnd: true }, clock.nowMs());
    // A statement may have more conditions than a filter takes.
    const places = attempt(() => Filter.parse(selection.places ?? '{}'));
    const cursor = selection.after && {
      sinceMs,
      untilMs,
      topics: [{ name, ...(await this.#restPlan(places)) }],
      givenUp: [],
    };
    const request = { ...usual, matchesMax: Number.POSITIVE_INFINITY, sinceMs, untilMs, ends, readsOn, places, cursor };
    const givingUp = new AbortController();
    const onProgress = (progress: LogProgress): undefined => {
      const { bytes = 0, bytesEstimate = 0 } = progress;
      if (!this.#signal.aborted) this.onProgress?.(progress);
      const isHopeless = bytes > bytesMax * estimateAfterShare && bytesEstimate > bytesMax * estimateMargin;
      if (isHopeless && !mayStopEarly) givingUp.abort();
    };
    const { report } = await runLogQuery(limits, [{ name, open: () => this.#source }], request, {
      takes: (row) => this.#takes(row),
      vectorsFor: () => this.#vectors && this.#sinkOf(this.#vectors),
      onMatch: (match) => this.#add(match),
      onProgress,
      signal: AbortSignal.any([this.#signal, givingUp.signal]),
    });
    const gaps = report.gaps.map((gap): Gap => (gap.code === 'cancelled' ? { ...gap, code: 'bytes_limit' } : gap));
    const covered = new Map(report.tables[0]?.covered.map((range) => [range.partition, range]));
    const starts = ends.map((end, i) => covered.get(i)?.from ?? end);
    const laterEnds = ends.map((end, i) => Math.max(end, covered.get(i)?.to ?? 0));
    const { overtaken, hasHoles, deletedOffsets } = report.tables[0] ?? {};
    return { ...this.#endBatch(), gaps, starts, ends: laterEnds, overtaken, hasHoles, deletedOffsets };
  }

  /** Plans the offsets between the ends of the earlier feed and those of this one. */
  async #restPlan(places = Filter.parse('{}')): Promise<TopicPlan> {
    const { after, ends } = this.#selection;
    const narrowing = await narrowingOf(places, this.#source.format, ends.length);
    const ranges = ends.flatMap((end, partition) => {
      const from = Math.max(after!.ends[partition]!, narrowing(partition).from);
      const to = Math.min(end, narrowing(partition).to);
      return from < to ? [[partition, from, to] as const] : [];
    });
    return { topicId: after!.topicId, ranges, hidden: 0, stoppedAtUntil: false };
  }

  #newWriter(): BatchWriter {
    return new BatchWriter(new RowDecoder(this.#source.format, undefined, this.#selection.needsRecord));
  }

  get #isFull(): boolean {
    const { rowCount, byteLength } = this.#writer;
    const { byteLength: vectorBytes = 0, storedBytes = 0 } = this.#vectors ?? {};
    const isSmall = this.#batchCount < smallBatches || this.#selection.mayStopEarly;
    const hasReadMuch = byteLength + storedBytes >= (isSmall ? batchBytesMax : storedBytesMax);
    return hasReadMuch || rowCount >= batchRowsMax || byteLength + vectorBytes >= batchBytesMax;
  }

  #endBatch(): LogBatch {
    const rows = this.#writer.batch;
    this.#writer = this.#newWriter();
    this.#batchCount += 1;
    return { rows, vectors: this.#vectors?.take() };
  }

  #offer(batch: LogBatch | Error): void {
    this.#ready.push(batch);
    if (!(batch instanceof Error)) this.#readyBytes += bytesOf(batch);
    this.#offered.resolve();
  }

  /** Ends the batch, and waits until the reader is close enough. */
  async #send(): Promise<void> {
    this.#offer(this.#endBatch());
    while (this.#readyBytes > (this.#selection.aheadBytes ?? 0) && !this.#signal.aborted) {
      this.#taken = deferred();
      await unlessAborted(this.#taken.promise, this.#signal);
    }
  }

  #sinkOf(vectors: VectorWriter): VectorSink {
    return {
      get plan() {
        return vectors.plan;
      },
      take: (block) => this.#takeBlock(block, vectors),
    };
  }

  async #takeBlock(block: LogBlock, vectors: VectorWriter): Promise<Taken> {
    const { rows } = block;
    let budget: WorkBudget | undefined;
    this.checkRights();
    vectors.begin(block.decoded);
    for (let done = 0; done < rows.length && !this.#signal.aborted; ) {
      if (this.#isFull) await this.#send();
      done = this.#addUsual(block, done, vectors);
      if (done === rows.length) break;
      budget ??= new WorkBudget(this.#clock);
      const before = this.#writer.byteLength;
      for (let added = this.#writeRow(block, rows[done]!); typeof added === 'object'; ) {
        await awaitSchema(...added);
        added = this.#writeRow(block, rows[done]!);
      }
      done += 1;
      if (budget.spend(256 + this.#writer.byteLength - before)) continue;
      budget = undefined;
      await nextQueryTurn();
    }
    return { matches: rows.length, left: [] };
  }

  /** Adds the block's rows from `rows[from]` on as vectors. Returns the place of the first that travels whole. */
  #addUsual(block: LogBlock, from: number, vectors: VectorWriter): number {
    const { rows, first, slices } = block;
    const { partition, offsets, timestampsMs, valueLengths } = slices;
    const { needsRecord } = this.#selection;
    for (let done = from; done < rows.length; done += 1) {
      const row = rows[done]!;
      const size = valueLengths[first + row]!;
      // A row without fields has its member `$record` in any case.
      if (!vectors.isUsual(row) || size <= '{}'.length) return done;
      const record = needsRecord ? block.load(row) : undefined;
      if (record !== undefined && !vectors.addMembers(row, record, record.contentType)) return done;
      vectors.add(row, size, partition, offsets[first + row]!, timestampsMs[first + row]!);
      this.#lastId += 1;
    }
    return rows.length;
  }

  #writeRow({ slices, first, load }: LogBlock, row: number): Lacking | boolean {
    const { chunk, valueEnd, contentType } = load(row);
    const offset = slices.offsets[first + row]!;
    const timestampMs = slices.timestampsMs[first + row]!;
    return this.#write(chunk.bytes, valueEnd, { partition: slices.partition, offset, timestampMs, contentType });
  }

  /** Adds a record at once, unless that needs a wait for the reader or for a schema. */
  #takes(row: Examined): boolean {
    this.#hasWaiting ||= this.#isFull || this.#write(row.chunk.bytes, row.valueEnd, row) !== true;
    return !this.#hasWaiting;
  }

  async #add({ stored }: LogMatch): Promise<void> {
    // The query examines no further record before it has sent all that wait.
    this.#hasWaiting = false;
    if (this.#isFull) await this.#send();
    const bytes = stored.value;
    for (let added = this.#write(bytes, bytes.length, stored); typeof added === 'object'; ) {
      await awaitSchema(...added);
      added = this.#write(bytes, bytes.length, stored);
    }
  }

  #write(bytes: Buffer, valueEnd: number, record: RecordHead): Lacking | boolean {
    const { partition, offset, timestampMs, contentType } = record;
    const droppableAtMs = Number.POSITIVE_INFINITY;
    const row = {
      keyText: '',
      chunk: { bytes },
      valueStart: 0,
      valueEnd,
      partition,
      offset,
      timestampMs,
      droppableAtMs,
    };
    const added = this.#writer.add(++this.#lastId, row, contentType);
    if (added === true) this.#vectors?.countWhole(this.#writer);
    return added;
  }
}

function bytesOf({ rows, vectors }: LogBatch): number {
  return rows.bytes.length + (vectors?.bytes ?? 0);
}
