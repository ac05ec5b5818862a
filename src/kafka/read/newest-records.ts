import { unlessAborted } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import type { TopicAdmin } from '../admin.ts';
import type { Brokers } from '../connection/brokers.ts';
import { asLogError } from '../connection/client-error.ts';
import {
  copyOfHeaderList,
  excessiveHeaders,
  type PartitionEnds,
  type RecordHeaders,
  type RecordSlices,
  type TopicDescription,
} from '../log.ts';
import { PartitionReader, type Piece, type ReadableLog } from './partition-reader.ts';
import { Patience } from './patience.ts';
import { ReadAhead } from './read-ahead.ts';

export interface SampledRecord {
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly headers: RecordHeaders | undefined;
}

export interface TopicSample {
  readonly description: TopicDescription;
  /** Committed records, the newest first. */
  readonly records: readonly SampledRecord[];
  /** Why some records could not be read, or undefined if all were read. */
  readonly problem: string | undefined;
  /** Reads the first records of one partition. It gives none if the sample has them, or if Kafka fails. */
  readOldest?(): Promise<SampledRecord[]>;
}

/** The state of one attempt to read a sample. */
interface Attempt {
  readonly log: ReadableLog;
  readonly signal: AbortSignal;
  /** The most values, and the most tombstones, of one partition. */
  readonly share: number;
  /** Whether the attempt goes on when the pool is full. */
  readonly hasTurn: boolean;
  readonly records: SampledRecord[];
  bytes: number;
  hasGivenWay: boolean;
  error?: BitacoraError;
}

const partitionsMax = 8;
/**
 * The number of values that a sample aims for, divided among its partitions. A sample may have the same number of
 * tombstones in addition.
 */
const valuesMax = 200;
const oldestValues = 4;
const bytesMax = 16 * 1024 * 1024;
/** The records of all running samples. A sample that finds this pool full begins again when it has the turn. */
const poolBytes = 4 * bytesMax;
const pieceBytes = 1024 * 1024;
/**
 * If the first read finds only tombstones and aborted records, a second read goes back further from the end, by this
 * factor.
 */
const widening = 50;

/** Reads samples for one client. Concurrent samples share their requests, and a bounded amount of memory. */
export class Sampler {
  readonly #brokers: Brokers;
  readonly #adminOf: (topic: string) => TopicAdmin;
  readonly #ahead = new ReadAhead({ bytesMax: () => bytesMax });
  /** Each promise resolves when a caller is done with its sample. */
  readonly #inUse = new Set<Promise<void>>();
  #bytes = 0;
  #turn: Promise<unknown> = Promise.resolve();

  constructor(brokers: Brokers, adminOf: (topic: string) => TopicAdmin) {
    this.#brokers = brokers;
    this.#adminOf = adminOf;
  }

  /** Reads a few of the newest records of the largest partitions. Returns undefined if the topic does not exist. */
  async sample(topic: string, given?: AbortSignal, used?: Promise<void>): Promise<TopicSample | undefined> {
    // With a signal of its own, the sample adds no listeners to one that many share.
    const signal = AbortSignal.any(given ? [given] : []);
    const sample = await unlessAborted(this.#sample(topic, signal, used), signal);
    if (signal.aborted) throw new BitacoraError('shutting_down', `The read of topic "${topic}" was cancelled.`);
    return sample;
  }

  async #sample(topic: string, signal: AbortSignal, used?: Promise<void>): Promise<TopicSample | undefined> {
    const { clock } = this.#brokers;
    const admin = this.#adminOf(topic);
    const patience = new Patience({ clock, signal });
    const log = patience.with(admin);
    const description = await log.describe();
    if (description === undefined) return undefined;
    const bySize = (await log.ends()).toSorted((a, b) => b.end - b.earliest - (a.end - a.earliest));
    const chosen = bySize.filter(({ earliest, end }) => end > earliest).slice(0, partitionsMax);
    // Only a Fetch shows whether the login may read the topic.
    if (chosen.length === 0) await patience.ask(() => admin.fingerprintAt(bySize[0]!.partition, bySize[0]!.end));
    const share = Math.ceil(valuesMax / chosen.length);
    const read = async (offsets: number, hasTurn = false): Promise<Attempt> => {
      const attempt: Attempt = { log, signal, share, hasTurn, records: [], bytes: 0, hasGivenWay: false };
      await Promise.all(chosen.map((ends) => this.#readTail(attempt, ends, offsets)));
      this.#bytes -= attempt.bytes;
      if (!attempt.hasGivenWay) return attempt;
      attempt.records.length = 0;
      const again = this.#turn.then(() => this.#room()).then(() => read(offsets, true));
      this.#turn = Promise.allSettled([again]).then(() => {});
      return again;
    };
    let { records, error, bytes } = await read(share);
    const hasMore = chosen.some(({ earliest, end }) => end - earliest > share);
    if (hasMore && error === undefined && records.every(({ value }) => value === null)) {
      ({ records, error, bytes } = await read(share * widening));
    }
    if (records.length === 0 && error !== undefined) throw error;
    if (used !== undefined) {
      this.#bytes += bytes;
      this.#inUse.add(used);
      void used.then(() => {
        this.#bytes -= bytes;
        this.#inUse.delete(used);
      });
    }
    const readOldest = async (): Promise<SampledRecord[]> => {
      // A partition with a high number may have been added later.
      const [ends] = chosen.toSorted((a, b) => a.partition - b.partition);
      if (ends === undefined || ends.end - ends.earliest <= share) return [];
      const attempt: Attempt = {
        log,
        signal,
        share: oldestValues,
        hasTurn: true,
        records: [],
        bytes: 0,
        hasGivenWay: false,
      };
      await this.#readTail(attempt, { ...ends, end: ends.earliest + oldestValues }, oldestValues);
      this.#bytes -= attempt.bytes;
      return attempt.records;
    };
    return { description, records: newestFirst(records), readOldest, problem: error?.detail.replace(/\.$/, '') };
  }

  async #room(): Promise<void> {
    while (this.#bytes >= poolBytes && this.#inUse.size > 0) await Promise.race(this.#inUse);
  }

  /** Reads the last `offsets` offsets of a partition backwards. */
  async #readTail(attempt: Attempt, { partition, earliest, end }: PartitionEnds, offsets: number): Promise<void> {
    const reader = new PartitionReader(attempt.log, partition);
    const left = { values: attempt.share, tombstones: attempt.share };
    const from = Math.max(earliest, end - offsets);
    for (let to = end; from < to && left.values > 0 && goesOn(attempt); ) {
      const ahead = this.#ahead.order({ reader, range: { from, to }, bytes: pieceBytes, isBackward: true });
      try {
        const piece = await unlessAborted(ahead.piece, AbortSignal.any([attempt.signal]));
        if (piece === undefined) return;
        await this.#keepNewest(attempt, piece, left);
        to = piece.from;
      } catch (error) {
        attempt.error = asLogError(error, `read partition ${partition}`);
        return;
      } finally {
        ahead.drop();
      }
    }
  }

  async #keepNewest(
    attempt: Attempt,
    { from, to, batches }: Piece,
    left: Record<'values' | 'tombstones', number>,
  ): Promise<void> {
    const pace = paced();
    for (const batch of batches.toReversed()) {
      const records: SampledRecord[] = [];
      for (const slices of await batch.open({ freesBytes: true })) {
        for (let i = 0; i < slices.count; i += 1) {
          if (slices.offsets[i]! >= from && slices.offsets[i]! < to) records.push(copyOf(slices, i));
        }
      }
      for (const record of records.reverse()) {
        attempt.hasGivenWay ||= !attempt.hasTurn && this.#bytes >= poolBytes;
        if (!goesOn(attempt)) return;
        const kind = record.value === null ? 'tombstones' : 'values';
        if (left[kind] === 0) continue;
        const bytes = (record.key?.length ?? 0) + (record.value?.length ?? 0);
        left[kind] -= 1;
        attempt.records.push(record);
        attempt.bytes += bytes;
        this.#bytes += bytes;
      }
      await pace();
    }
  }
}

function goesOn({ bytes, hasGivenWay, signal }: Attempt): boolean {
  return bytes < bytesMax && !hasGivenWay && !signal.aborted;
}

/** Sorts records by time, newest first. Within a partition the offset decides, whatever the producers' clocks say. */
function newestFirst(records: readonly SampledRecord[]): SampledRecord[] {
  const latestMs = new Map<number, number>();
  const dated = records
    .toSorted((a, b) => a.offset - b.offset)
    .map((record) => {
      const atMs = Math.max(record.timestampMs, latestMs.get(record.partition) ?? record.timestampMs);
      latestMs.set(record.partition, atMs);
      return { record, atMs };
    });
  return dated.sort((a, b) => b.atMs - a.atMs || b.record.offset - a.record.offset).map(({ record }) => record);
}

function copyOf(slices: RecordSlices, i: number): SampledRecord {
  const copy = (start: number, length: number): Buffer | null =>
    length < 0 ? null : Buffer.from(slices.buffer.subarray(start, start + length));
  const headers = slices.headers?.get(i);
  return {
    partition: slices.partition,
    offset: slices.offsets[i]!,
    timestampMs: slices.timestampsMs[i]!,
    key: copy(slices.keyStarts[i]!, slices.keyLengths[i]!),
    value: copy(slices.valueStarts[i]!, slices.valueLengths[i]!),
    headers: headers && copyOfHeaders(headers),
  };
}

function copyOfHeaders(headers: RecordHeaders): RecordHeaders {
  if (headers === excessiveHeaders) return headers;
  const copy = new Map([...headers].map(([name, value]) => [name, Buffer.from(value)]));
  return Object.assign(copy, headers.list && { list: copyOfHeaderList(headers) });
}
