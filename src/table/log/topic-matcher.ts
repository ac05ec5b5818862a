import { awaitSchema } from '../../formats/documents/documents.ts';
import { hasInflatedMuch } from '../../formats/encodings/gzip.ts';
import type { VectorPlan, Vectors } from '../../formats/vectors/vectors.ts';
import { copyOfHeaderList, DamagedBatchError, excessiveHeaders, type RecordSlices } from '../../kafka/log.ts';
import type { OffsetRange } from '../../kafka/read/partition-reader.ts';
import { type Query, typedQuery } from '../../query/query.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import { firstWhere } from '../../runtime/first-where.ts';
import { nextQueryTurn, WorkBudget } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import { type Candidate, RowMatcher } from '../execute/row-matcher.ts';
import type { Sink } from '../execute/sinks/sink.ts';
import { isReserved } from '../protocol/old-records.ts';
import { isOwnHeader, typeHeaderPrefixes } from '../protocol/records.ts';
import { RecordRow } from '../records/record-row.ts';
import { View, type ViewedQuery } from '../view.ts';
import { BlockDecoder } from './block-decoder.ts';
import { type BlockWishes, rowsWithin, stepEnd } from './blocks/block.ts';
import type { BlockTopic } from './blocks/block-reader.ts';
import { MarkSieve } from './blocks/mark-sieve.ts';
import { contentTypeAt, type MarkedSlices } from './blocks/marked-slices.ts';
import type { BlockNotes } from './excerpts/block-notes.ts';
import type { TopicExcerpts } from './excerpts/topic-excerpts.ts';
import type { Flaw } from './flaws.ts';
import type { LogLimits } from './limits.ts';
import { LogMatch, ShownMatch } from './match.ts';
import type { LogSource } from './source.ts';
import type { LogBlock, SinkTopic, VectorSink } from './vector-sink.ts';

/**
 * Says how long a query may keep the main thread. It yields to the event loop after `sliceMs`, or after the usual slice
 * if that is undefined. It decodes about `decodedBytes` without a pause. A command may take more than a node, because
 * it serves no look-ups that would have to wait.
 */
const paces = {
  ofNode: { sliceMs: undefined, decodedBytes: 256 * 1024 },
  ofCommand: { sliceMs: 2, decodedBytes: 2 * 1024 * 1024 },
} as const;
const bytesPerClockCheck = 32 * 1024;
/** Limits the rows of each topic that are kept to explain an empty result. */
const sampleMax = { rows: 100, bytes: 32 * 1024 } as const;

/** The record that a query is examining. One object serves all topics of the query, one after the other. */
export class Examined extends RecordRow implements Candidate {
  partition = 0;
  offset = 0;
  timestampMs = 0;
  topic!: TopicMatcher;
  readonly clock: Clock;
  readonly pace: (typeof paces)[keyof typeof paces];
  readonly #keepsHeaders: boolean;
  #budget: WorkBudget;
  #work = 0;

  constructor({ clock, usesMainThread }: LogLimits['options'], keepsHeaders: boolean) {
    super();
    this.clock = clock;
    this.pace = usesMainThread ? paces.ofCommand : paces.ofNode;
    this.#keepsHeaders = keepsHeaders;
    this.#budget = new WorkBudget(clock, this.pace.sliceMs);
  }

  get bytes(): number {
    return this.valueEnd;
  }

  /** The topic's name makes the row's key unique among all topics, so that it can break ties in a sort. */
  get keyText(): string {
    return `${this.topic.name}\0${this.chunk.bytes.toString('latin1', this.keyStart, this.keyEnd)}`;
  }

  copy(): StoredValue {
    return new CopiedRecord(this);
  }

  toMatch(): LogMatch {
    const { headers, topic } = this;
    const { view, fields } = topic.query;
    if (view.hidesFields) return new ShownMatch(topic.name, topic.source.format, this.copy(), fields!);
    const list = () => (headers === excessiveHeaders ? 'excessive' : headers ? copyOfHeaderList(headers) : []);
    return new LogMatch(topic.name, topic.source.format, this.copy(), this.#keepsHeaders ? list() : undefined);
  }

  /** Counts work in bytes read. Returns false if the query has to await `yield` before it goes on. */
  goesOn(work: number): boolean {
    this.#work += work;
    if (this.#work < bytesPerClockCheck && !hasInflatedMuch()) return true;
    const goesOn = this.#budget.spend(this.#work);
    this.#work = 0;
    return goesOn;
  }

  async yield(): Promise<void> {
    await nextQueryTurn();
    this.#budget = new WorkBudget(this.clock, this.pace.sliceMs);
  }
}

class CopiedRecord implements StoredValue {
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly expiresAtMs = undefined;
  readonly contentType: string | undefined;
  readonly latin1: string;

  constructor(row: Examined) {
    this.partition = row.partition;
    this.offset = row.offset;
    this.timestampMs = row.timestampMs;
    this.contentType = row.contentType;
    this.latin1 = row.chunk.bytes.toString('latin1', 0, row.valueEnd);
  }

  get value(): Buffer {
    return Buffer.from(this.latin1, 'latin1');
  }
}

export interface TopicMatcherOptions {
  readonly name: string;
  readonly source: LogSource;
  readonly query: Query;
  readonly sinceMs: number;
  readonly untilMs: number;
  readonly row: Examined;
  /** Gets each match while `row` still is that record. */
  readonly sink: Pick<Sink<unknown>, 'add' | 'paths'> & {
    vectorsFor(topic: SinkTopic): VectorSink | undefined;
    /** Gets the number of the matches that a `VectorSink` has handled. */
    countMatches(count: number): void;
    addFlaw(flaw: Flaw): void;
  };
}

/** Gives the records of one topic's batches to a `RowMatcher`, if they exist for the query. */
export class TopicMatcher implements BlockTopic {
  readonly name: string;
  readonly source: LogSource;
  readonly query: ViewedQuery;
  readonly sample: StoredValue[] = [];
  growth = 6;
  excerpts: TopicExcerpts | undefined;
  /** Gets the indexes of the records that exist for the query and have passed its sieves. It must not change them. */
  onChosen: ((slices: MarkedSlices, chosen: Uint16Array) => Promise<void>) | undefined;
  /** Stands for the topic in blocks from excerpts, which are unpacked already, and need no times to be read. */
  readonly ofExcerpts: BlockTopic;
  examined = 0;
  readonly #sinceMs: number;
  readonly #untilMs: number;
  readonly #row: Examined;
  readonly #matcher: RowMatcher;
  readonly #hidesHeader: ((name: string) => boolean) | undefined;
  readonly #sieve: MarkSieve;
  readonly #vectorSink: VectorSink | undefined;
  readonly #decoder: BlockDecoder;
  readonly #sink: TopicMatcherOptions['sink'];
  #sampleBytes = 0;
  #notes: BlockNotes | undefined;
  /** The number of matches among the records that were examined one by one. */
  #added = 0;

  constructor({ name, source, query, sinceMs, untilMs, row, sink }: TopicMatcherOptions) {
    const { format, view = View.all } = source;
    this.name = name;
    this.source = source;
    this.query = view.ask(typedQuery(query, format.value.types));
    this.#sinceMs = sinceMs;
    this.#untilMs = untilMs;
    this.#row = row;
    const add: Sink<unknown>['add'] = (id, document, keyed) => {
      this.#added += 1;
      return sink.add(id, document, keyed);
    };
    this.#matcher = new RowMatcher(this.query, format, format.value, { paths: sink.paths, add }, 'log');
    this.ofExcerpts = { growth: 1.5, wishes: () => this.#wishesOf(undefined) };
    this.#hidesHeader = source.isWrittenByNodes ? (header) => isOwnHeader(header, {}) : undefined;
    this.#sieve = new MarkSieve(this.#matcher.textSieve?.ofRecords ?? []);
    this.#decoder = new BlockDecoder(format.value);
    this.#sink = sink;
    this.#vectorSink = sink.vectorsFor(this);
  }

  wishes(): BlockWishes {
    return this.#wishesOf(this.excerpts?.timeReader);
  }

  /** Threads decode the times, if those are wanted, because the query's own fields may concern only a few records. */
  #wishesOf(timeReader: TopicExcerpts['timeReader']): BlockWishes {
    const decoding = timeReader?.wishes ?? this.#decoder.wishesFor(this.#vectorSink?.plan);
    return {
      sieves: this.#sieve.patterns,
      typeNames: typeHeaderPrefixes,
      ...(this.query.view.hasAllRows ? decoding : { plan: undefined }),
      sinceMs: this.#sinceMs,
      untilMs: this.#untilMs,
    };
  }

  /**
   * Examines the records of a block or a batch within a range, which must not exceed it. A damaged batch is a flaw.
   * Without `isNew`, the records have been counted before. Rejects with `schema_unavailable`, or as the sink throws.
   */
  async examine(
    opened: MarkedSlices[] | Promise<Iterable<RecordSlices>>,
    range: OffsetRange,
    isNew: boolean,
    notes?: BlockNotes,
  ): Promise<void> {
    const row = this.#row;
    const { examined } = this;
    let reached = range.from;
    row.topic = this;
    this.#notes = notes;
    try {
      for (const slices of await opened) {
        for (let i = 0; i < slices.count; ) {
          const end = stepEnd(slices, i);
          const existing = this.#existing(slices, i, end, range);
          this.source.observe?.(slices, existing, contentTypeAt);
          this.#count(slices, existing);
          notes?.addStep(slices, i, end, existing);
          if (notes?.timing?.isOfAll) await this.#readTimes(slices, existing.slice(), notes);
          const chosen = this.#sieve.passing(slices, existing);
          if (notes?.timing?.isOfAll === false) await this.#readTimes(slices, chosen.slice(), notes);
          await this.#step(slices.valueStarts[end - 1]! - slices.keyStarts[i]!);
          if (chosen.length > 0 && this.onChosen) await this.onChosen(slices, chosen);
          if (chosen.length > 0) await this.examineChosen(slices, chosen);
          i = end;
        }
        reached = Math.max(reached, slices.nextOffset);
      }
    } catch (error) {
      if (!(error instanceof DamagedBatchError)) throw error;
      const count = Math.max(1, range.to - reached);
      if (reached <= range.to) this.#sink.addFlaw({ kind: 'damaged', offset: range.to - count, count });
    } finally {
      if (!isNew) this.examined = examined;
      this.#notes = undefined;
      row.release();
    }
    // Unpacking a batch may have taken long, even if it has few records.
    if (!row.goesOn(bytesPerClockCheck)) await row.yield();
  }

  readonly #step = async (bytes: number): Promise<void> => {
    if (!this.#row.goesOn(bytes)) await this.#row.yield();
  };

  /** Returns the indexes of the records from `first` up to `end` that exist for the query. */
  #existing(slices: RecordSlices, first: number, end: number, range: OffsetRange): Uint16Array {
    const { view } = this.query;
    const rows = rowsWithin(slices, first, end, { range, sinceMs: this.#sinceMs, untilMs: this.#untilMs });
    const hidesOwn = this.#hidesHeader !== undefined;
    if (view.hasAllRows && !hidesOwn) return rows;
    let count = 0;
    for (let done = 0; done < rows.length; done += 1) {
      const i = rows[done]!;
      if (!(hidesOwn && isOfNodes(slices, i)) && (view.hasAllRows || view.sees(this.#load(slices, i)))) {
        rows[count++] = i;
      }
    }
    return rows.subarray(0, count);
  }

  #count(slices: RecordSlices, rows: Uint16Array): void {
    // Hints from a sample would name hidden fields.
    const sampled = this.query.view.hidesFields ? [] : rows.subarray(0, Math.max(0, sampleMax.rows - this.examined));
    for (const i of sampled) if (this.#keepInSample(this.#load(slices, i))) this.#notes?.matches.add(slices, i);
    this.examined += rows.length;
  }

  /** Gives the records with these indexes to the sink of vectors, as far as it takes them. It overwrites `chosen`. */
  async examineChosen(slices: MarkedSlices, chosen: Uint16Array): Promise<void> {
    const sink = this.#vectorSink;
    const ahead = [...this.#decoder.partsAhead(slices, chosen)];
    for (let rest = chosen; rest.length > 0; ) {
      const plan = sink?.plan;
      if (plan === undefined || !this.#decoder.canDecode(plan)) return this.#examineEach(slices, 0, rest);
      const block = this.#nextBlock(this.#decoder, plan, slices, rest, ahead);
      const { matches, left } = await sink!.take(block, plan);
      this.#sink.countMatches(matches);
      await this.#step(bytesPerClockCheck);
      await this.#examineEach(slices, block.first, left);
      rest = rest.subarray(block.rows.length);
    }
  }

  async #readTimes(slices: MarkedSlices, rows: Uint16Array, notes: BlockNotes): Promise<void> {
    const { reader } = notes.timing!;
    if (reader === undefined) return notes.addTimestamps(slices, rows);
    const { decoder, plan } = reader;
    const ahead = [...decoder.partsAhead(slices, rows)];
    for (let rest = rows; rest.length > 0; ) {
      const block = this.#nextBlock(decoder, plan, slices, rest, ahead);
      for (const row of reader.read(block, notes.times)) notes.untimed.add(slices, block.first + row);
      await this.#step(bytesPerClockCheck);
      rest = rest.subarray(block.rows.length);
    }
  }

  /** Decodes the first of the records in `rest`, whose indexes it overwrites, or takes a thread's vectors for them. */
  #nextBlock(
    decoder: BlockDecoder,
    plan: VectorPlan,
    slices: MarkedSlices,
    rest: Uint16Array,
    ahead: Vectors[],
  ): LogBlock {
    const first = rest[0]!;
    if (plan !== slices.decoded?.plan) ahead.length = 0;
    const decoded = ahead.shift() ?? decoder.decode(plan, slices, rest, this.#row.pace.decodedBytes);
    const count = firstWhere(rest, (i) => i >= first + decoded.count);
    if (first > 0) for (let i = 0; i < count; i += 1) rest[i]! -= first;
    const matches = this.#notes?.matches;
    return {
      slices,
      first,
      decoded,
      rows: rest.subarray(0, count),
      load: (row) => this.#load(slices, first + row),
      onMatch: matches && ((row) => matches.add(slices, first + row)),
    };
  }

  /** Examines records one by one. `rows` has their indexes, counted from `first`. */
  async #examineEach(slices: RecordSlices, first: number, rows: ArrayLike<number>): Promise<void> {
    const matcher = this.#matcher;
    for (let done = 0; done < rows.length; ) {
      const i = first + rows[done]!;
      const row = this.#load(slices, i);
      const added = this.#added;
      const { undecoded } = matcher;
      const lacking = matcher.match(0, row);
      if (lacking !== undefined) {
        await this.#awaitSchema(lacking);
        continue;
      }
      done += 1;
      if (matcher.hasLargeRow) await matcher.matchLarge(this.#step);
      else if (!row.goesOn(row.valueEnd * matcher.passes)) await row.yield();
      if (matcher.undecoded > undecoded) {
        this.#sink.addFlaw({ kind: 'undecoded', offset: slices.offsets[i]!, count: 1 });
      }
      if (matcher.undecoded > undecoded || this.#added > added) this.#notes?.matches.add(slices, i);
    }
  }

  async #awaitSchema(lacking: StoredValue): Promise<void> {
    try {
      await awaitSchema(this.source.format.value, lacking);
    } catch (error) {
      if (!this.query.view.hidesFields || !hasCode(error, 'schema_unavailable')) throw error;
      // The reason may name a hidden field.
      throw new BitacoraError(error.code, 'The node lacks a usable schema for some record. Tell its operator.');
    }
  }

  #load(slices: RecordSlices, i: number): Examined {
    const row = this.#row;
    row.load(slices, i, this.#hidesHeader);
    row.partition = slices.partition;
    row.offset = slices.offsets[i]!;
    row.timestampMs = slices.timestampsMs[i]!;
    return row;
  }

  #keepInSample(row: Examined): boolean {
    if (this.#sampleBytes + row.bytes > sampleMax.bytes) return false;
    this.#sampleBytes += row.bytes;
    this.sample.push(row.copy());
    return true;
  }
}

function isOfNodes({ buffer, keyStarts, keyLengths }: RecordSlices, i: number): boolean {
  return isReserved(buffer, keyStarts[i]!, keyStarts[i]! + keyLengths[i]!);
}
