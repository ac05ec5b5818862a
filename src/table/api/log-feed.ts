import { attempt } from '../../formats/codec.ts';
import { awaitSchema } from '../../formats/documents/documents.ts';
import { Filter } from '../../query/filter.ts';
import { unlessAborted } from '../../runtime/clock.ts';
import { deferred } from '../../runtime/promises.ts';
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
import { BatchWriter, type Lacking, type RowBatch } from './row-batch.ts';

/** Says which records of a topic a `LogFeed` sends. */
export interface LogSelection {
  /** The feed sends exactly the records with `sinceMs <= timestamp < untilMs`. Both bounds may be infinite. */
  readonly sinceMs: number;
  readonly untilMs: number;
  /** The offset at which each partition ends for the feed. */
  readonly ends: readonly number[];
  /** The JSON of a filter on partition and offset. The feed may leave out the records that fail it. */
  readonly places?: string | undefined;
  /** See `LogRequest.readsOn`. */
  readonly readsOn: boolean;
  /** Whether the reader may need only the first rows. Otherwise the feed gives up once it expects too many bytes. */
  readonly mayStopEarly: boolean;
  /** Whether the rows need their member `$record`. Otherwise only rows without fields have it. */
  readonly needsRecord: boolean;
}

export interface LogBatch {
  readonly rows: RowBatch;
  /** Set only in the last batch. It lists the reasons why the feed has missed records. */
  readonly gaps?: readonly Gap[];
  /** Set only in the last batch. It has the selection's ends, or the later ones to which the feed has read on. */
  readonly ends?: readonly number[];
  /** Set only in the last batch. See `TopicReport.overtaken`. */
  readonly overtaken?: true | undefined;
  /** Set only in the last batch. See `TopicReport.hasHoles`. */
  readonly hasHoles?: true | undefined;
  /** Set only in the last batch. See `TopicReport.deletedOffsets`. */
  readonly deletedOffsets?: number | undefined;
}

/** A batch ends at the first of these limits. */
const batchBytesMax = 1024 * 1024;
const batchRowsMax = 8_192;
/** The estimate of a read's bytes counts after this share of the limit, and if it is this many times the limit. */
const estimateAfterShare = 1 / 64;
const estimateMargin = 2;

/**
 * Sends the records of a topic to a reader, in the form in which a `RowFeed` sends a table's rows. It runs one query
 * over the log, and stays one batch ahead of the reader. Calls must not overlap.
 */
export class LogFeed {
  readonly #source: LogSource;
  readonly #closing = new AbortController();
  readonly #signal: AbortSignal;
  readonly #running: Promise<void>;
  readonly #needsRecord: boolean;
  #writer: BatchWriter;
  /** Whether a record waits for `#add`. Later ones must then wait too, to keep their order. */
  #hasWaiting = false;
  #lastId = 0;
  #offered = deferred<LogBatch | Error>();
  #taken = deferred();

  constructor(limits: LogLimits, name: string, source: LogSource, selection: LogSelection, signal: AbortSignal) {
    this.#source = source;
    this.#signal = AbortSignal.any([signal, this.#closing.signal]);
    this.#needsRecord = selection.needsRecord;
    this.#writer = this.#newWriter();
    this.#running = this.#read(limits, name, selection).then(
      (last) => this.#offered.resolve(last),
      (error: Error) => this.#offered.resolve(error),
    );
  }

  /** Returns the next batch. Rejects as `runLogQuery` does, or with the reason of the signal. */
  async next(): Promise<LogBatch> {
    const offered = await unlessAborted(this.#offered.promise, this.#signal);
    this.#signal.throwIfAborted();
    this.#offered = deferred();
    this.#taken.resolve();
    if (offered instanceof Error) throw offered;
    return offered!;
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
    const request = { ...usual, matchesMax: Number.POSITIVE_INFINITY, sinceMs, untilMs, ends, readsOn, places };
    const givingUp = new AbortController();
    const onProgress = ({ bytes = 0, bytesEstimate = 0 }: LogProgress): undefined => {
      const isHopeless = bytes > bytesMax * estimateAfterShare && bytesEstimate > bytesMax * estimateMargin;
      if (isHopeless && !mayStopEarly) givingUp.abort();
    };
    const { report } = await runLogQuery(limits, [{ name, open: () => this.#source }], request, {
      takes: (row) => this.#takes(row),
      onMatch: (match) => this.#add(match),
      onProgress,
      signal: AbortSignal.any([this.#signal, givingUp.signal]),
    });
    const gaps = report.gaps.map((gap): Gap => (gap.code === 'cancelled' ? { ...gap, code: 'bytes_limit' } : gap));
    const reached = new Map(report.tables[0]?.covered.map(({ partition, to }) => [partition, to]));
    const laterEnds = ends.map((end, i) => Math.max(end, reached.get(i) ?? 0));
    const { overtaken, hasHoles, deletedOffsets } = report.tables[0] ?? {};
    return { rows: this.#writer.batch, gaps, ends: laterEnds, overtaken, hasHoles, deletedOffsets };
  }

  #newWriter(): BatchWriter {
    return new BatchWriter(this.#source.format, undefined, this.#needsRecord);
  }

  get #isFull(): boolean {
    return this.#writer.rowCount >= batchRowsMax || this.#writer.byteLength >= batchBytesMax;
  }

  /** Adds a record at once, unless that needs a wait for the reader or for a schema. */
  #takes(row: Examined): boolean {
    this.#hasWaiting ||= this.#isFull || this.#write(row.chunk.bytes, row.valueEnd, row) !== true;
    return !this.#hasWaiting;
  }

  async #add({ stored }: LogMatch): Promise<void> {
    // The query examines no further record before it has sent all that wait.
    this.#hasWaiting = false;
    if (this.#isFull) {
      this.#taken = deferred();
      this.#offered.resolve({ rows: this.#writer.batch });
      this.#writer = this.#newWriter();
      await unlessAborted(this.#taken.promise, this.#signal);
    }
    const bytes = stored.value;
    for (let added = this.#write(bytes, bytes.length, stored); typeof added === 'object'; ) {
      await awaitSchema(...added);
      added = this.#write(bytes, bytes.length, stored);
    }
  }

  #write(bytes: Buffer, valueEnd: number, record: Examined | LogMatch['stored']): Lacking | boolean {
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
    return this.#writer.add(++this.#lastId, row, contentType);
  }
}
