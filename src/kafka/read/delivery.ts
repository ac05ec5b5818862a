import { systemClock } from '../../runtime/clock.ts';
import { firstSliceMs, SlicedWork } from '../../runtime/turns.ts';
import { type ReadHandler, type RecordSlices, wholeBatch } from '../log.ts';
import { CodecError } from '../protocol/codecs.ts';
import { type BatchHeader, hasSoundCrc, recordBytes } from '../protocol/record-batch.ts';
import { WireError } from '../protocol/wire.ts';
import { BatchColumns } from './batch-columns.ts';
import type { FetchedBatch, FetchedBatches } from './fetched-batches.ts';
import type { PartitionCursor } from './partition-cursor.ts';
import type { TransactionFilter } from './transaction-filter.ts';
import { UnreadableBatchError } from './unreadable-batch.ts';

/** The part of a Fetch response that belongs to one partition. */
export interface FetchedPartition {
  readonly cursor: PartitionCursor;
  /** Where the Fetch began. */
  readonly fromOffset: number;
  /** Where the partition ended when the broker responded. */
  readonly end: number;
  readonly records: Buffer;
  readonly found: FetchedBatches;
  readonly filter: TransactionFilter;
}

/** A batch with its unpacked records. `records` is undefined if the batch has nothing to deliver. */
interface OpenedBatch {
  readonly batch: FetchedBatch;
  readonly records: Buffer | undefined;
}

export interface DeliveryOptions {
  readonly topic: string;
  readonly handler: ReadHandler;
  /** The most bytes to which one batch may unpack. */
  readonly unpackedBytesMax: number;
  /** The handler is not called after an abort. */
  readonly signal: AbortSignal;
}

/**
 * A large batch is delivered in pieces of at least this many records. The overhead of smaller pieces would slow reading
 * down.
 */
const pieceRecordsMin = 64;

/**
 * Whether the batch may hold an atomic write, which the handler must get in one piece. Only a partition's owner makes
 * such writes. Its batches look like those of any idempotent producer, but are never larger than `wholeBatch`.
 */
function mayBeAtomic({ producerId, count }: BatchHeader): boolean {
  return producerId >= 0 && count <= wholeBatch.recordsMax;
}

/**
 * Passes fetched batches to the handler, one at a time even if several brokers answer at once. It unpacks the next
 * batch while the handler works.
 */
export class Delivery {
  readonly #options: DeliveryOptions;
  readonly #columns = new BatchColumns();
  #turn: Promise<void> = Promise.resolve();
  /**
   * The number of records in the next piece of a batch: as many as the handler can process in `firstSliceMs`, judged by
   * the last piece. Smaller pieces would slow a replay down.
   */
  #pieceRecords = 4 * pieceRecordsMin;

  constructor(options: DeliveryOptions) {
    this.#options = options;
  }

  /**
   * Delivers the batches of one partition. Rejects with an `UnreadableBatchError` if a batch cannot be read, and leaves
   * the cursor before that batch.
   */
  async deliver(fetched: FetchedPartition): Promise<void> {
    const work = new SlicedWork(systemClock, 'records');
    try {
      if (!work.begin()) await work.next();
      await this.#deliverAll(fetched, work);
    } finally {
      work.end();
    }
  }

  async #deliverAll(fetched: FetchedPartition, work: SlicedWork): Promise<void> {
    const { cursor, fromOffset, found } = fetched;
    const { signal } = this.#options;
    if (cursor.position !== fromOffset) {
      cursor.rewind();
      return;
    }
    const batches = found.batches[Symbol.iterator]();
    let upcoming = this.#open(fetched, batches.next().value);
    for (let index = 0; index < found.count; index += 1) {
      const opened = await upcoming;
      if (signal.aborted) return;
      upcoming = this.#open(fetched, batches.next().value);
      // Avoid an unhandled rejection. The next iteration, if there is one, awaits the promise and gets the error.
      upcoming.catch(() => {});
      await this.#inTurn(() => this.#deliverBatch(fetched, opened!, work));
      if (signal.aborted) return;
    }
    if (found.fault !== undefined) {
      const { reason, offset, detail } = found.fault;
      throw this.#unreadable(reason, cursor, offset, detail);
    }
  }

  /**
   * Moves the partition's cursor from offset `from` to `to`, across offsets that hold no records. It does nothing if
   * the cursor has moved meanwhile, or if the check for log truncation after a leader election (KIP-320) is still
   * pending.
   */
  skip(cursor: PartitionCursor, from: number, to: number): Promise<void> {
    const { handler, signal } = this.#options;
    return this.#inTurn(async () => {
      if (signal.aborted || cursor.position !== from || cursor.fetchOffset !== from || cursor.isUnchecked) return;
      cursor.moved(to, -1);
      cursor.rewind();
      handler.onGap(cursor.partition, to, -1);
    });
  }

  /** Runs one task at a time, in the order of the calls. */
  async #inTurn(task: () => Promise<void>): Promise<void> {
    const before = this.#turn;
    let finish: () => void = () => {};
    this.#turn = new Promise((resolve) => {
      finish = resolve;
    });
    await before;
    try {
      await task();
    } finally {
      finish();
    }
  }

  async #open(
    { cursor, records, filter }: FetchedPartition,
    batch: FetchedBatch | undefined,
  ): Promise<OpenedBatch | undefined> {
    if (batch === undefined) return undefined;
    const { at, header } = batch;
    if (!hasSoundCrc(records, at, header.bytes)) {
      throw this.#unreadable('crc', cursor, header.baseOffset, 'its CRC is wrong');
    }
    if (filter.drops(header) || header.count === 0) return { batch, records: undefined };
    try {
      return { batch, records: await recordBytes(records, at, header, this.#options.unpackedBytesMax) };
    } catch (error) {
      if (!(error instanceof CodecError)) throw error;
      const reason = error.reason === 'too-large' ? 'too_large' : 'codec';
      throw this.#unreadable(reason, cursor, header.baseOffset, error.message, error);
    }
  }

  async #deliverBatch(
    { cursor, end }: FetchedPartition,
    { batch: { header }, records }: OpenedBatch,
    work: SlicedWork,
  ): Promise<void> {
    const { handler, signal } = this.#options;
    const columns = this.#columns;
    if (signal.aborted) return;
    const hasHoles = header.baseOffset > cursor.position || header.count <= header.lastOffset - header.baseOffset;
    if (hasHoles) handler.onHoles?.(cursor.partition, end);
    if (records !== undefined) {
      columns.start(cursor.partition, records, header, cursor.position);
      for (;;) {
        const beganMs = performance.now();
        const slices = this.#next(cursor, header);
        if (slices === undefined) break;
        await handler.onBatch(slices);
        this.#pieceRecords = Math.max(pieceRecordsMin, (slices.count * firstSliceMs) / (performance.now() - beganMs));
        cursor.moved(slices.nextOffset, slices.leaderEpoch);
        if (!work.spend(0)) await work.next();
        if (signal.aborted) break;
      }
      columns.end();
      if (signal.aborted) return;
    }
    const nextOffset = header.lastOffset + 1;
    if (cursor.position < nextOffset) {
      cursor.moved(nextOffset, header.leaderEpoch);
      handler.onGap(cursor.partition, nextOffset, header.leaderEpoch);
    }
    if (!work.spend(0)) await work.next();
  }

  #next(cursor: PartitionCursor, header: BatchHeader): RecordSlices | undefined {
    try {
      return this.#columns.next(mayBeAtomic(header) ? wholeBatch.recordsMax : Math.floor(this.#pieceRecords));
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      throw this.#unreadable('format', cursor, header.baseOffset, error.message, error);
    }
  }

  #unreadable(
    reason: UnreadableBatchError['reason'],
    { partition }: PartitionCursor,
    offset: number,
    detail: string,
    cause?: unknown,
  ): UnreadableBatchError {
    const { topic } = this.#options;
    return new UnreadableBatchError(reason, { topic, partition, offset }, detail, { cause });
  }
}
