import { Backoff, pause } from '../../runtime/clock.ts';
import { firstWhere } from '../../runtime/first-where.ts';
import { type Brokers, type Purpose, perClient } from '../connection/brokers.ts';
import type { PartitionMetadata } from '../connection/topic-metadata.ts';
import { type StretchRequest, WithheldError } from '../log.ts';
import type { HeaderList } from '../protocol/batch-encoder.ts';
import { readMarker } from '../protocol/control-batch.ts';
import { KafkaError, kafkaErrorOf, kafkaErrors, readErrorOf } from '../protocol/errors.ts';
import { fingerprintOf } from '../protocol/fingerprint.ts';
import { headerBytesMax, recordBytes, walkRecords } from '../protocol/record-batch.ts';
import { WireError, WireReader } from '../protocol/wire.ts';
import { fetchSizesOf, type Place } from './fetch-sizes.ts';
import { type FetchedBatches, fetchedBatches } from './fetched-batches.ts';
import { type GapOptions, isGap } from './gaps.ts';
import { listOffsets, places, readUncommitted } from './list-offsets.ts';
import { nearFetcherOf } from './near-fetch.ts';
import { type OpenBatch, RecentBatches } from './recent-batches.ts';
import { fetcherOf, type PartAnswer } from './shared-fetch.ts';
import type { AbortedTransaction } from './transaction-filter.ts';
import { withAdvice } from './unreadable-batch.ts';

export type IsolationLevel = 'read_committed' | 'read_uncommitted';

export interface Fetched extends Pick<PartAnswer, 'release'> {
  readonly bytes: Buffer;
  readonly found: FetchedBatches;
  /** The aborted transactions. Kafka lists them only in a Fetch of committed records. */
  readonly aborted: readonly AbortedTransaction[] | null;
  /** Where the partition ends for this isolation level. */
  readonly end: number;
  readonly highWatermark: number;
  readonly led: PartitionMetadata;
}

export interface FetchOptions extends Pick<StretchRequest, 'beforeAlone' | 'rack'> {
  /** The size limit of the answer. The first batch always comes whole, however small the limit is. */
  readonly bytesMax?: number | undefined;
  readonly isolation?: IsolationLevel | undefined;
  /** How long the broker may wait for records. */
  readonly waitMs?: number;
}

const sentWithinMs = 8_000;
/**
 * How long the broker may wait for records when an empty Fetch is retried. With tiered storage, some versions of Kafka
 * give up on the remote store after the time that the Fetch allows.
 */
const remoteWaitMs = 2_000;

/**
 * Returns the partition's end from a Fetch response: the last stable offset for `read_committed` if the broker reports
 * one, or else the high watermark.
 */
export function endOf(
  { highWatermark, lastStableOffset }: { readonly highWatermark: number; readonly lastStableOffset: number },
  isolation: IsolationLevel,
): number {
  return isolation === 'read_committed' && lastStableOffset >= 0 ? lastStableOffset : highWatermark;
}

/**
 * Sends one Fetch and returns its batches. An empty result may mean that there are no records, or that the broker has
 * not sent them yet, as happens with tiered storage. Use `nextBatches` if the difference matters.
 */
export async function batchesAt(
  brokers: Brokers,
  { topic, partition, offset }: Place,
  { bytesMax = 1024 * 1024, isolation = 'read_uncommitted', waitMs = 0, beforeAlone, rack }: FetchOptions = {},
): Promise<Fetched> {
  const isolationLevel = Number(isolation === 'read_committed');
  // Slow and large Fetches get connections of their own, so that they do not delay the quick ones by which writes look
  // up a record's headers.
  const small = isolation === 'read_committed' || waitMs > 0 ? 'fetch old records' : 'fetch single records';
  const purpose: Purpose = beforeAlone === undefined ? small : 'fetch pieces';
  const metadata = brokers.known(topic) ?? (await brokers.metadata(topic));
  try {
    if (metadata.errorCode !== 0) throw kafkaErrorOf(metadata.errorCode, `topic ${topic}`);
    const led = metadata.partitions[firstWhere(metadata.partitions, (each) => each.partition >= partition)];
    if (led?.partition !== partition || led.leader < 0) {
      throw new KafkaError('LEADER_NOT_AVAILABLE', `partition ${partition} has no leader`);
    }
    const askedBytes = fetchSizesOf(brokers).bytesAt({ topic, partition, offset }, bytesMax);
    const question = { topic, led, offset, bytesMax: askedBytes, isolationLevel, waitMs, purpose, rack };
    for (let mayShare = beforeAlone !== undefined && waitMs === 0; ; mayShare = false) {
      const { part, isShared, release } = await nearFetcherOf(brokers).fetch(question, mayShare);
      const { errorCode = kafkaErrors.UNKNOWN_SERVER_ERROR.code, records } = part ?? {};
      if (errorCode !== 0) throw readErrorOf(errorCode, `partition ${partition} of ${topic}`);
      const bytes = records ?? Buffer.alloc(0);
      const found = fetchedBatches(bytes, offset);
      if (found.count > 0 || !isShared) {
        const { abortedTransactions: aborted, highWatermark } = part!;
        return { bytes, found, aborted, end: endOf(part!, isolation), highWatermark, led, release };
      }
      await beforeAlone!();
    }
  } catch (error) {
    // Refresh the metadata, so that the next attempt knows the current leader.
    await brokers.metadata(topic).catch(() => {});
    throw error;
  }
}

/**
 * Implements `Log.checkReadable` with a Fetch beyond the end, because Kafka checks the right before the offset. The
 * metadata would prove nothing, since not every broker reports rights there.
 */
export async function checkReadable(
  brokers: Brokers,
  topic: string,
  partitions: readonly PartitionMetadata[],
): Promise<void> {
  const led = partitions.find(({ leader }) => leader >= 0);
  if (led === undefined) throw new KafkaError('LEADER_NOT_AVAILABLE', 'no partition has a leader');
  const question = { topic, led, offset: Number.MAX_SAFE_INTEGER, bytesMax: 1, isolationLevel: 0, waitMs: 0 };
  const asked = fetcherOf(brokers).fetch({ ...question, purpose: 'fetch old records' }, true);
  const { part } = await brokers.fromLeader(asked, { topic, partitions: [led.partition], leader: led.leader });
  const { errorCode = kafkaErrors.UNKNOWN_SERVER_ERROR.code } = part ?? {};
  if (errorCode === 0 || errorCode === kafkaErrors.OFFSET_OUT_OF_RANGE.code) return;
  throw kafkaErrorOf(errorCode, `partition ${led.partition} of ${topic}`);
}

/** Returns the function by which `isGap` fetches from the partition of `place`. */
export function batchProbe(brokers: Brokers, place: Place): GapOptions['nextBatchOffset'] {
  return async (offset, waitMs) => {
    const { bytes, found } = await batchesAt(brokers, { ...place, offset }, { bytesMax: 1, waitMs });
    const [batch] = found.batches;
    // Bytes that make no readable batch show records too.
    return batch?.header.baseOffset ?? (bytes.length > 0 ? offset : undefined);
  };
}

/**
 * Fetches the batches from the offset on. With tiered storage, a Fetch may be empty although records exist. This
 * function then retries for a while, and finally rejects with `log_unavailable`. So a result without batches means that
 * the partition really has none between the offset and the result's `end`. Returns undefined if the offset is outside
 * the partition.
 */
export async function nextBatches(
  brokers: Brokers,
  place: Place,
  options?: FetchOptions,
): Promise<Fetched | undefined> {
  const { clock } = brokers;
  const { topic, partition, offset } = place;
  let deadlineMs: number | undefined;
  const backoff = new Backoff(20, 500);
  for (let waitMs = 0; ; waitMs = remoteWaitMs) {
    const fetched = await batchesAt(brokers, place, { ...options, waitMs }).catch((error: unknown) => {
      if (error instanceof KafkaError && error.error === 'OFFSET_OUT_OF_RANGE') return undefined;
      throw error;
    });
    if (fetched === undefined) return undefined;
    const { bytes, found, led, end } = fetched;
    if (found.count > 0) return fetched;
    const { fault } = found;
    if (fault !== undefined) throw new WireError(`offset ${fault.offset} of partition ${partition}: ${fault.detail}`);
    const range = { topic, led, offset, end };
    deadlineMs ??= clock.monotonicMs() + sentWithinMs;
    const hasWaited = clock.monotonicMs() >= deadlineMs;
    const gapOptions = { nextBatchOffset: batchProbe(brokers, place), hasWaited };
    // A broker that reports no end has not looked at the partition.
    if (bytes.length === 0 && end >= 0 && (end <= offset || (await isGap(brokers, range, gapOptions)))) return fetched;
    if (hasWaited) throw new WithheldError(topic, partition, offset, end);
    fetchSizesOf(brokers).noteWithheld(place);
    await pause(clock, backoff.nextMs());
  }
}

/**
 * Whether the offsets from `place` up to `to` have records outside of any transaction, or of a transaction that commits
 * among them. Otherwise they have only records that were aborted, or still open when the partition ended at `to`.
 */
export async function hasFinishedWrites(brokers: Brokers, place: Place, to: number): Promise<boolean> {
  const writers = new Set<number>();
  for (let { offset } = place; offset < to; ) {
    const fetched = await nextBatches(brokers, { ...place, offset });
    // Records that cannot be examined may be finished.
    if (fetched === undefined || fetched.found.count === 0) return true;
    const { bytes, found } = fetched;
    for (const { at, header } of found.batches) {
      if (header.baseOffset >= to) return false;
      if (!header.isTransactional) return true;
      if (!header.isControl) writers.add(header.producerId);
      else if (writers.delete(header.producerId) && readMarker(bytes, at, header)?.commit !== false) return true;
    }
    offset = found.nextOffset;
  }
  return false;
}

/**
 * Returns the batch that has the offset, or the next batch, with its records unpacked. Returns undefined if there is
 * none.
 */
async function batchAt(brokers: Brokers, place: Place): Promise<OpenBatch | undefined> {
  const { topic, partition, offset } = place;
  const fetched = await nextBatches(brokers, place, { bytesMax: 1 });
  if (fetched === undefined) return undefined;
  const [batch] = fetched.found.batches;
  if (batch === undefined) {
    if (offset < fetched.end) return undefined;
    // Double-check the end, because a new leader may briefly report an old one in a Fetch. ListOffsets returns an error
    // in that case (KIP-207).
    const question = { topic, partitions: [fetched.led], timestamp: places.latest, isolationLevel: readUncommitted };
    if ((await listOffsets(brokers, question)).get(partition)! <= offset) return undefined;
    throw new KafkaError('OFFSET_NOT_AVAILABLE', `partition ${partition} has a new leader`);
  }
  const { at, header } = batch;
  const bytes = await recordBytes(fetched.bytes, at, header, brokers.unpackedBytesMax).catch((error: unknown) => {
    throw withAdvice(error);
  });
  return { header, bytes };
}

/** Returns the fingerprint of one record, or undefined if the partition has no record at this offset. */
export async function fingerprintAt(brokers: Brokers, place: Place): Promise<string | undefined> {
  const batch = await batchAt(brokers, place);
  if (batch === undefined) return undefined;
  const { header, bytes } = batch;
  const slice = (start: number, length: number): Buffer | null =>
    length < 0 ? null : bytes.subarray(start, start + length);
  let fingerprint: string | undefined;
  walkRecords(bytes, header.count, ({ offsetDelta, timestampDelta, keyStart, keyLength, valueStart, valueLength }) => {
    if (header.baseOffset + offsetDelta !== place.offset) return;
    const timestampMs = header.isLogAppendTime ? header.maxTimestampMs : header.baseTimestampMs + timestampDelta;
    const key = slice(keyStart, keyLength);
    const value = slice(valueStart, valueLength);
    fingerprint = fingerprintOf({ key, value, timestampMs, producerId: header.producerId });
  });
  return fingerprint;
}

const recentBatchesOf = perClient(({ clock, account }) => new RecentBatches(clock, account));

/**
 * Returns all headers of one record, in their order. Duplicate names and null values are preserved. Returns undefined
 * if the offset has no record, or if `key` is given and the record has a different key. It may find a record
 * that Kafka has removed a few seconds ago.
 */
export async function headersAt(brokers: Brokers, place: Place, key?: Buffer): Promise<HeaderList | undefined> {
  const { topic, partition, offset } = place;
  const { topicId, partitions } = brokers.known(topic) ?? {};
  const name = `${topic} ${topicId} ${partition} ${partitions?.[partition]?.leaderEpoch}`;
  const batch = await recentBatchesOf(brokers).at(name, offset, topicId !== undefined, () => batchAt(brokers, place));
  if (batch === undefined) return undefined;
  const { header, bytes } = batch;
  let headers: HeaderList | undefined;
  walkRecords(bytes, header.count, ({ offsetDelta, keyStart, keyLength, headersStart, end }) => {
    if (header.baseOffset + offsetDelta !== place.offset) return;
    if (key !== undefined && !key.equals(bytes.subarray(keyStart, keyStart + keyLength))) return;
    if (end - headersStart > headerBytesMax) throw new WireError(`its headers have more than ${headerBytesMax} bytes`);
    // Copy the bytes, so that the headers do not keep the whole batch in memory.
    const reader = new WireReader(Buffer.from(bytes.subarray(headersStart, end)));
    headers = Array.from({ length: reader.varint() }, () => {
      const name = reader.text(reader.varint());
      const length = reader.varint();
      return [name, length < 0 ? null : reader.slice(length)];
    });
  });
  return headers;
}

/** Returns the key of one record, or undefined if the offset has no record or the record has no key. */
export async function keyAt(brokers: Brokers, place: Place): Promise<Buffer | undefined> {
  const batch = await batchAt(brokers, place);
  if (batch === undefined) return undefined;
  const { header, bytes } = batch;
  let key: Buffer | undefined;
  walkRecords(bytes, header.count, ({ offsetDelta, keyStart, keyLength }) => {
    if (header.baseOffset + offsetDelta === place.offset && keyLength >= 0) {
      key = Buffer.from(bytes.subarray(keyStart, keyStart + keyLength));
    }
  });
  return key;
}
