import type { Brokers } from '../connection/brokers.ts';
import { DamagedBatchError, type RecordSlices, type Stretch, type StretchBatch, type StretchRequest } from '../log.ts';
import { unpackedBytesRange } from '../options.ts';
import { CodecError } from '../protocol/codecs.ts';
import { KafkaError } from '../protocol/errors.ts';
import { type BatchHeader, hasSoundCrc, readHeader, recordBytes } from '../protocol/record-batch.ts';
import { freeUnpacked } from '../protocol/unpack.ts';
import { WireError } from '../protocol/wire.ts';
import { BatchColumns } from './batch-columns.ts';
import { fetchedBatches } from './fetched-batches.ts';
import { type IsolationLevel, nextBatches } from './single-fetch.ts';
import { TransactionFilter } from './transaction-filter.ts';
import { withAdvice } from './unreadable-batch.ts';

/** The response from which batches come. */
interface Origin {
  readonly topic: string;
  readonly partition: number;
  readonly bytes: Buffer;
  readonly isSound?: boolean;
  readonly unpackedBytesMax: number;
  /** The number of batches that still need the bytes. */
  users: number;
  release(): void;
}

/** The columns of the batch that was read last. They are large, so the next batch takes them over. */
let spareColumns: BatchColumns | undefined;

/** Implements `Log.fetchStretch`. */
export async function fetchStretch(
  brokers: Brokers,
  topic: string,
  { partition, from, to, bytesMax, beforeAlone, rack }: StretchRequest,
  isolation: IsolationLevel = 'read_committed',
): Promise<Stretch | undefined> {
  const fetched = await nextBatches(
    brokers,
    { topic, partition, offset: from },
    { bytesMax, isolation, beforeAlone, rack },
  );
  if (fetched === undefined) return undefined;
  const batches: StretchBatch[] = [];
  const stretch = { first: from, next: from, batches, bytes: 0, fetchedBytes: fetched.bytes.length, hasHoles: false };
  if (fetched.found.count === 0) {
    if (fetched.end < to) throw new KafkaError('OFFSET_NOT_AVAILABLE', `partition ${partition} has a new leader`);
    return { ...stretch, next: to, hasHoles: true };
  }
  const filter = new TransactionFilter(isolation === 'read_committed' ? fetched.aborted : null);
  const { unpackedBytesMax } = brokers;
  const origin: Origin = {
    topic,
    partition,
    bytes: fetched.bytes,
    unpackedBytesMax,
    users: 0,
    release: fetched.release,
  };
  let leaderEpoch = -1;
  let hasTransactions = false;
  for (const { at, header } of fetched.found.batches) {
    const { baseOffset, lastOffset } = header;
    if (baseOffset > stretch.next) stretch.hasHoles = true;
    if (baseOffset >= to) return { ...stretch, next: to };
    if (header.count <= lastOffset - baseOffset) stretch.hasHoles = true;
    stretch.first = Math.min(stretch.first, baseOffset);
    stretch.next = lastOffset + 1;
    stretch.bytes += header.bytes;
    leaderEpoch = header.leaderEpoch;
    hasTransactions ||= header.isTransactional;
    // A damaged header must not make a batch pass for one without records. Opening such a batch reports the damage.
    const isEmpty = filter.drops(header) || header.count === 0;
    if (!isEmpty || !hasSoundCrc(fetched.bytes, at, header.bytes)) batches.push(new PackedBatch(origin, at, header));
    if (stretch.next >= to) break;
  }
  // The marker that has decided a transaction may lie anywhere up to the high watermark.
  const witness =
    hasTransactions || leaderEpoch < 0
      ? { leaderEpoch: fetched.led.leaderEpoch, end: Math.max(stretch.next, fetched.highWatermark) }
      : { leaderEpoch, end: stretch.next };
  return { ...stretch, witness: witness.leaderEpoch < 0 ? undefined : witness };
}

/** Makes a stretch of bytes that have only sound, committed batches, and all of those that the request asks for. */
export function keptStretch(
  { unpackedBytesMax }: Brokers,
  topic: string,
  { partition, from, to, bytesMax }: StretchRequest & { readonly bytesMax: number },
  kept: Buffer,
  release: () => void,
): Stretch {
  const origin: Origin = { topic, partition, bytes: kept, isSound: true, unpackedBytesMax, users: 0, release };
  const batches: StretchBatch[] = [];
  let next = to;
  let bytes = 0;
  for (const { at, header } of fetchedBatches(kept, from).batches) {
    if (header.baseOffset >= to) break;
    if (bytes > 0 && bytes + header.bytes > bytesMax) {
      next = header.baseOffset;
      break;
    }
    batches.push(new PackedBatch(origin, at, header));
    bytes += header.bytes;
    next = Math.max(to, header.lastOffset + 1);
  }
  const first = Math.min(from, batches[0]?.baseOffset ?? from);
  return { first, next, batches, bytes, fetchedBytes: 0, hasHoles: false };
}

/** Returns the one sound batch that a buffer has. Freeing the batch leaves the buffer as it is. */
export function batchIn(bytes: Buffer, topic: string, partition: number): StretchBatch {
  // Allow the largest size, because this process has already unpacked these records within its configured limit.
  const unpackedBytesMax = unpackedBytesRange.max;
  const origin: Origin = { topic, partition, bytes, isSound: true, unpackedBytesMax, users: 0, release: () => {} };
  return new PackedBatch(origin, 0, readHeader(bytes));
}

class PackedBatch implements StretchBatch {
  readonly baseOffset: number;
  readonly nextOffset: number;
  readonly count: number;
  readonly maxTimestampMs: number;
  readonly isSound: boolean;
  readonly stored = this;
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
  readonly #origin: Origin;
  readonly #header: BatchHeader;
  #isFreed = false;

  constructor(origin: Origin, at: number, header: BatchHeader) {
    this.baseOffset = header.baseOffset;
    this.nextOffset = header.lastOffset + 1;
    this.count = header.count;
    this.maxTimestampMs = header.maxTimestampMs;
    this.isSound = origin.isSound ?? false;
    this.#origin = origin;
    origin.users += 1;
    this.bytes = origin.bytes;
    this.start = at;
    this.end = at + header.bytes;
    this.#header = header;
  }

  async open({ freesBytes = false, from = 0 } = {}): Promise<Iterable<RecordSlices>> {
    if (this.#isFreed) throw new Error('the batch has been freed');
    const { bytes, start } = this;
    const { unpackedBytesMax } = this.#origin;
    if (!hasSoundCrc(bytes, start, this.#header.bytes)) throw this.#damage('it has a wrong CRC');
    try {
      return this.#slicesOf(await recordBytes(bytes, start, this.#header, unpackedBytesMax), freesBytes, from);
    } catch (error) {
      throw error instanceof CodecError ? this.#damage(withAdvice(error).message) : error;
    }
  }

  *#slicesOf(records: Buffer, freesBytes: boolean, from: number): Generator<RecordSlices, void> {
    const columns = spareColumns ?? new BatchColumns();
    spareColumns = undefined;
    columns.start(this.#origin.partition, records, this.#header, Math.max(from, this.baseOffset));
    try {
      for (let slices = columns.next(); slices !== undefined; slices = columns.next()) yield slices;
    } catch (error) {
      throw error instanceof WireError ? this.#damage(error.message) : error;
    }
    columns.end();
    spareColumns = columns;
    if (!freesBytes) return;
    freeUnpacked(records);
    this.free();
  }

  free(): void {
    if (this.#isFreed) return;
    this.#isFreed = true;
    this.#origin.users -= 1;
    if (this.#origin.users === 0) this.#origin.release();
  }

  #damage(detail: string): DamagedBatchError {
    return new DamagedBatchError(this.#origin.topic, this.#origin.partition, this.baseOffset, detail);
  }
}
