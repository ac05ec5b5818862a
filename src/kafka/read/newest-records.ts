import { type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { TopicAdmin } from '../admin.ts';
import {
  copyOfHeaderList,
  excessiveHeaders,
  type PartitionEnds,
  type ReadFrom,
  type ReadHandler,
  type RecordHeaders,
  type RecordSlices,
  type TopicDescription,
} from '../log.ts';
import { ReaderStats, TopicReader, type TopicReaderOptions } from './reader.ts';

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
}

export type SampleOptions = Pick<TopicReaderOptions, 'brokers' | 'topic' | 'logger'> & {
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
};

const partitionsMax = 8;
/**
 * The number of values that a sample aims for, divided among its partitions. A sample may have the same number of
 * tombstones in addition.
 */
const valuesMax = 200;
const bytesMax = 16 * 1024 * 1024;
const readWithinMs = 15_000;
/**
 * If the first read finds only tombstones and aborted records, a second read goes back further from the end, by this
 * factor.
 */
const widening = 50;

/**
 * Reads a few of the newest records of the largest partitions, without a consumer group. Returns undefined if the topic
 * does not exist.
 */
export async function newestRecords(options: SampleOptions): Promise<TopicSample | undefined> {
  const admin = new TopicAdmin(options);
  const description = await admin.describe();
  if (description === undefined) return undefined;
  const bySize = (await admin.ends()).toSorted((a, b) => b.end - b.earliest - (a.end - a.earliest));
  // Check the right to read first. This call rejects if the login lacks it, whereas a reader would retry forever.
  await admin.fingerprintAt(bySize[0]!.partition, bySize[0]!.end);
  const chosen = bySize.filter(({ earliest, end }) => end > earliest).slice(0, partitionsMax);
  if (chosen.length === 0) return { description, records: [], problem: undefined };
  const share = Math.ceil(valuesMax / chosen.length);
  let tails = await readTails(options, description, chosen, share, share);
  if (tails.isCut) {
    // The read hit its size limit before it reached the newest records, so read again, starting closer to the end.
    const fewer = Math.ceil(tails.records.length / chosen.length / 2);
    const newest = await readTails(options, description, chosen, fewer, fewer);
    if (newest.records.some(({ value }) => value !== null)) tails = newest;
  }
  const hasMore = chosen.some(({ earliest, end }) => end - earliest > share);
  if (hasMore && tails.problem === undefined && tails.records.every(({ value }) => value === null)) {
    tails = await readTails(options, description, chosen, share, share * widening);
  }
  if (tails.records.length === 0 && tails.problem !== undefined) {
    throw new BitacoraError('log_unavailable', `Cannot read topic "${options.topic}": ${tails.problem}`);
  }
  return { description, records: tails.records, problem: tails.problem };
}

/**
 * Reads the end of each partition, starting `offsets` offsets before it. For each partition, it keeps the last `share`
 * values and the last `share` tombstones.
 */
async function readTails(
  { brokers, topic, clock, logger, signal }: SampleOptions,
  { topicId }: TopicDescription,
  partitions: readonly PartitionEnds[],
  share: number,
  offsets: number,
): Promise<Omit<TopicSample, 'description'> & { readonly isCut: boolean }> {
  const from: (ReadFrom | undefined)[] = [];
  for (const { partition, earliest, end } of partitions) {
    from[partition] = { offset: Math.max(earliest, end - offsets), leaderEpoch: -1 };
  }
  const unread = new Map(partitions.map(({ partition, end }) => [partition, end]));
  const kept = new Map<string, SampledRecord[]>();
  const done = new AbortController();
  let bytes = 0;
  let problem: string | undefined;
  const finish = (partition: number): void => {
    unread.delete(partition);
    if (unread.size === 0 || bytes >= bytesMax) done.abort();
  };
  const reached = (partition: number, position: number): void => {
    if (position >= (unread.get(partition) ?? 0) || bytes >= bytesMax) finish(partition);
  };
  const handler: ReadHandler = {
    async onBatch(slices) {
      const end = unread.get(slices.partition) ?? 0;
      for (let i = 0; i < slices.count && slices.offsets[i]! < end && bytes < bytesMax; i += 1) {
        const record = copyOf(slices, i);
        const name = `${record.partition} ${record.value === null}`;
        const list = kept.get(name) ?? [];
        kept.set(name, list);
        if (list.push(record) > share) list.shift();
        bytes += (record.key?.length ?? 0) + (record.value?.length ?? 0);
      }
      reached(slices.partition, slices.nextOffset);
    },
    onGap: reached,
    onUnreadable(partition, reason) {
      problem = reason;
      finish(partition);
    },
    onDisturbance: stopFor,
    onLineageLost: stopFor,
  };
  function stopFor(reason: string): void {
    problem = reason;
    done.abort();
  }
  const reading = { brokers, topic, topicId, groupId: undefined, from: [...from], handler, clock, logger };
  const reader = new TopicReader({ ...reading, isolation: 'read_committed' }, new ReaderStats());
  await pause(clock, readWithinMs, AbortSignal.any([done.signal, ...(signal ? [signal] : [])]));
  const isLate = !done.signal.aborted;
  await reader.stop();
  if (signal?.aborted) throw new BitacoraError('shutting_down', `The read of topic "${topic}" was cancelled.`);
  if (isLate) problem ??= `Kafka did not send its newest records within ${readWithinMs / 1_000} s`;
  return { records: newestFirst([...kept.values()].flat()), problem, isCut: bytes >= bytesMax };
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
