import { awaitSchema } from '../../formats/documents/documents.ts';
import type { WordBytes } from '../../formats/documents/sought.ts';
import { hasInflatedMuch } from '../../formats/encodings/gzip.ts';
import type { RecordSieve } from '../../formats/format.ts';
import type { RecordHeaders } from '../../kafka/log.ts';
import { copyOfHeaderList, DamagedBatchError, excessiveHeaders, type RecordSlices } from '../../kafka/log.ts';
import type { OffsetRange } from '../../kafka/read/partition-reader.ts';
import { type Query, typedQuery } from '../../query/query.ts';
import type { Clock } from '../../runtime/clock.ts';
import { nextQueryTurn, WorkBudget } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import { type Candidate, RowMatcher } from '../execute/row-matcher.ts';
import type { Sink } from '../execute/sinks/sink.ts';
import { isReserved } from '../protocol/old-records.ts';
import { contentTypeOf, isOwnHeader } from '../protocol/records.ts';
import { RecordRow } from '../records/record-row.ts';
import { View, type ViewedQuery } from '../view.ts';
import { BlockDecoder } from './block-decoder.ts';
import { LogMatch } from './match.ts';
import type { LogSource } from './source.ts';
import type { SinkTopic, VectorSink } from './vector-sink.ts';

/**
 * A query runs for this long before it yields to the event loop. It may last for minutes, so look-ups must not wait.
 */
const sliceMs = 0.5;
const bytesPerClockCheck = 32 * 1024;
/** The records of one step, which is sieved and decoded without a pause, have about this size. */
const stepBytes = 256 * 1024;
const sievedBytesMax = 16 * 1024;
/** Limits the rows of each topic that are kept to explain an empty result. */
const sampleMax = { rows: 100, bytes: 32 * 1024 } as const;

/** The record that a query is examining. One object serves all topics of the query, one after the other. */
export class Examined extends RecordRow implements Candidate {
  partition = 0;
  offset = 0;
  timestampMs = 0;
  topic!: TopicMatcher;
  readonly clock: Clock;
  readonly #keepsHeaders: boolean;
  #budget: WorkBudget;
  #work = 0;

  constructor(clock: Clock, keepsHeaders: boolean) {
    super();
    this.clock = clock;
    this.#keepsHeaders = keepsHeaders;
    this.#budget = new WorkBudget(clock, sliceMs);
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
    this.#budget = new WorkBudget(this.clock, sliceMs);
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
  readonly sinceMs: number | undefined;
  readonly untilMs: number | undefined;
  readonly row: Examined;
  /** Gets each match while `row` still is that record. */
  readonly sink: Pick<Sink<unknown>, 'add' | 'paths'> & {
    vectorsFor(topic: SinkTopic): VectorSink | undefined;
    /** Gets the number of the matches that a `VectorSink` has handled. */
    countMatches(count: number): void;
  };
}

/** Gives the records of one topic's batches to a `RowMatcher`, if they exist for the query. */
export class TopicMatcher {
  readonly name: string;
  readonly source: LogSource;
  readonly query: ViewedQuery;
  readonly sample: StoredValue[] = [];
  examined = 0;
  /** The number of records in batches that could not be read. */
  damaged = 0;
  /** The number of records that might have matched, but could not be decoded. */
  undecoded = 0;
  readonly #sinceMs: number;
  readonly #untilMs: number;
  readonly #row: Examined;
  readonly #matcher: RowMatcher;
  readonly #hidesHeader: ((name: string) => boolean) | undefined;
  readonly #vectorSink: VectorSink | undefined;
  readonly #decoder: BlockDecoder;
  readonly #countMatches: (count: number) => void;
  #sampleBytes = 0;

  constructor({ name, source, query, sinceMs, untilMs, row, sink }: TopicMatcherOptions) {
    const { format, view = View.all } = source;
    this.name = name;
    this.source = source;
    this.query = view.ask(typedQuery(query, format.value.types));
    this.#sinceMs = sinceMs ?? Number.NEGATIVE_INFINITY;
    this.#untilMs = untilMs ?? Number.POSITIVE_INFINITY;
    this.#row = row;
    this.#matcher = new RowMatcher(this.query, format, format.value, sink, 'log');
    this.#hidesHeader = source.isWrittenByNodes ? (header) => isOwnHeader(header, {}) : undefined;
    this.#decoder = new BlockDecoder(format.value);
    this.#countMatches = sink.countMatches;
    this.#vectorSink = sink.vectorsFor(this);
  }

  /**
   * Examines the records of a batch that lie in the range, which must be within the batch. A damaged batch is counted.
   * Without `isNew`, the records have been counted before. Rejects with `schema_unavailable`, or as the sink throws.
   */
  async examine(opened: Promise<Iterable<RecordSlices>>, range: OffsetRange, isNew: boolean): Promise<void> {
    const row = this.#row;
    const before = { examined: this.examined, undecoded: this.#matcher.undecoded };
    let reached = range.from;
    row.topic = this;
    try {
      for (const slices of await opened) {
        for (let i = 0; i < slices.count; ) {
          const { chosen, end } = this.#choose(slices, i, range);
          await this.#step(slices.valueStarts[end - 1]! - slices.keyStarts[i]!);
          await this.#examineChosen(slices, chosen);
          i = end;
        }
        reached = Math.max(reached, Math.min(range.to, slices.nextOffset));
      }
    } catch (error) {
      if (!(error instanceof DamagedBatchError)) throw error;
      if (isNew) this.damaged += Math.max(1, range.to - reached);
    } finally {
      if (isNew) this.undecoded += this.#matcher.undecoded - before.undecoded;
      else this.examined = before.examined;
      row.release();
    }
    // Unpacking a batch may have taken long, even if it has few records.
    if (!row.goesOn(bytesPerClockCheck)) await row.yield();
  }

  readonly #step = async (bytes: number): Promise<void> => {
    if (!this.#row.goesOn(bytes)) await this.#row.yield();
  };

  /** Counts the records of one step that exist for the query, and returns those that no sieve rules out. */
  #choose(slices: RecordSlices, first: number, range: OffsetRange): { chosen: Uint16Array; end: number } {
    const { count, keyStarts } = slices;
    const { view } = this.query;
    const sieves = this.#matcher.textSieve?.ofRecords;
    const batch = this.#row.batchOf(slices);
    const bytesEnd = keyStarts[first]! + stepBytes / (sieves?.length ?? 1);
    const chosen: number[] = [];
    let i = first;
    for (; i < count && keyStarts[i]! < bytesEnd; i += 1) {
      if (!this.#exists(slices, i, range) || !(view.hasAllRows || view.sees(this.#load(slices, i)))) continue;
      this.examined += 1;
      if (this.examined <= sampleMax.rows) this.#keepInSample(this.#load(slices, i));
      if (sieves === undefined || !rulesOut(sieves, batch, slices, i)) chosen.push(i);
    }
    return { chosen: new Uint16Array(chosen), end: i };
  }

  /** Gives the records with these indexes to the sink of vectors, as far as it takes them. */
  async #examineChosen(slices: RecordSlices, chosen: Uint16Array): Promise<void> {
    const sink = this.#vectorSink;
    for (let rest = chosen; rest.length > 0; ) {
      const plan = sink?.plan;
      if (plan === undefined || !this.#decoder.canDecode(plan)) return this.#examineEach(slices, 0, rest);
      const first = rest[0]!;
      const decoded = this.#decoder.decode(plan, slices, rest, stepBytes);
      let count = 0;
      for (; count < rest.length && rest[count]! < first + decoded.count; count += 1) rest[count]! -= first;
      const load = (row: number): Examined => this.#load(slices, first + row);
      const { matches, left } = await sink!.take({ slices, first, decoded, rows: rest.subarray(0, count), load }, plan);
      this.#countMatches(matches);
      await this.#step(bytesPerClockCheck);
      await this.#examineEach(slices, first, left);
      rest = rest.subarray(count);
    }
  }

  /** Examines records one by one. `rows` has their indexes, counted from `first`. */
  async #examineEach(slices: RecordSlices, first: number, rows: ArrayLike<number>): Promise<void> {
    const matcher = this.#matcher;
    for (let done = 0; done < rows.length; ) {
      const row = this.#load(slices, first + rows[done]!);
      const lacking = matcher.match(0, row);
      if (lacking !== undefined) {
        await awaitSchema(this.source.format.value, lacking);
        continue;
      }
      done += 1;
      if (matcher.hasLargeRow) await matcher.matchLarge(this.#step);
      else if (!row.goesOn(row.valueEnd * matcher.passes)) await row.yield();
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

  #exists(slices: RecordSlices, i: number, { from, to }: OffsetRange): boolean {
    const offset = slices.offsets[i]!;
    const timestampMs = slices.timestampsMs[i]!;
    const isInRange = offset >= from && offset < to && timestampMs >= this.#sinceMs && timestampMs < this.#untilMs;
    return isInRange && !(this.#hidesHeader !== undefined && isOfNodes(slices, i));
  }

  #keepInSample(row: Examined): void {
    if (this.#sampleBytes + row.bytes > sampleMax.bytes) return;
    this.#sampleBytes += row.bytes;
    this.sample.push(row.copy());
  }
}

function rulesOut(sieves: readonly RecordSieve[], batch: WordBytes, slices: RecordSlices, i: number): boolean {
  const keyStart = slices.keyStarts[i]!;
  const keyLength = slices.keyLengths[i]!;
  const valueStart = slices.valueStarts[i]!;
  const valueLength = Math.max(0, slices.valueLengths[i]!);
  // The matcher searches a large record in steps.
  if (keyLength + valueLength > sievedBytesMax) return false;
  const headers = slices.headers?.get(i);
  const contentType = headers && contentTypeOf(headers);
  for (let number = 0; number < sieves.length; number += 1) {
    const sieve = sieves[number]!;
    if (!sieve.valueLacks(batch, valueStart, valueStart + valueLength, contentType)) continue;
    if (keyLength >= 0 && !sieve.keyLacks(batch, keyStart, keyStart + keyLength)) continue;
    if (headers === undefined || headersLack(sieve, headers)) return true;
  }
  return false;
}

function headersLack(sieve: RecordSieve, headers: RecordHeaders): boolean {
  for (const [, value] of headers.list ?? headers) if (value !== null && !sieve.headerLacks(value)) return false;
  return true;
}

function isOfNodes({ buffer, keyStarts, keyLengths }: RecordSlices, i: number): boolean {
  return isReserved(buffer, keyStarts[i]!, keyStarts[i]! + keyLengths[i]!);
}
