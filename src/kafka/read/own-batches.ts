import { rootMessage } from '../../runtime/errors.ts';
import type { AppendedBatch, ProducerEpoch, ReadHandler } from '../log.ts';
import { announcedBytes, assignOffset, batchHeaderBytes, readHeader } from '../protocol/record-batch.ts';
import { BatchColumns } from './batch-columns.ts';

/** The parser for batches. All topics can share it, because it is only used within one synchronous call. */
let columns: BatchColumns | undefined;
/** The buffer that `deliverSoon` last copied a batch into, kept for reuse. */
let spare: Buffer | undefined;

/**
 * Passes this process's own writes to a reader's handler as soon as Kafka acknowledges them, so that they can be
 * applied before a Fetch returns them.
 */
export class OwnBatches {
  readonly #handler: ReadHandler;
  /** The producer of the last batch that this process wrote, by partition. */
  readonly #producers = new Map<number, ProducerEpoch>();

  constructor(handler: ReadHandler) {
    this.#handler = handler;
  }

  /** Delivers an acknowledged batch as a reader would. The batch must be uncompressed. */
  deliver(partition: number, bytes: Buffer, appended: AppendedBatch): void {
    try {
      this.#apply(partition, bytes, appended);
    } catch (error) {
      // The batch may be only partly applied, and the reader would skip it. So the topic must be read again.
      this.#handler.onLineageLost(`a batch of partition ${partition} could not be applied (${rootMessage(error)})`);
    }
  }

  #apply(partition: number, bytes: Buffer, { baseOffset, logAppendTimeMs }: AppendedBatch): void {
    const handler = this.#handler;
    if (handler.onAppended === undefined) return;
    assignOffset(bytes, 0, baseOffset, -1);
    const written = readHeader(bytes);
    const header =
      logAppendTimeMs === undefined ? written : { ...written, isLogAppendTime: true, maxTimestampMs: logAppendTimeMs };
    this.#producers.set(partition, header);
    columns ??= new BatchColumns();
    columns.start(partition, bytes.subarray(batchHeaderBytes), header, baseOffset);
    for (let slices = columns.next(); slices !== undefined; slices = columns.next()) handler.onAppended(slices);
    columns.end();
  }

  /**
   * Copies the batch, and delivers the copy at the end of this turn of the event loop. By then, the partition's next
   * batch has been sent.
   */
  deliverSoon(partition: number, bytes: Buffer, appended: AppendedBatch): void {
    if (this.#handler.onAppended === undefined) return;
    const copy = spare !== undefined && spare.length >= bytes.length ? spare : Buffer.allocUnsafeSlow(bytes.length);
    const length = bytes.copy(copy);
    spare = undefined;
    setImmediate(() => {
      this.deliver(partition, copy.subarray(0, length), appended);
      spare = copy;
    });
  }

  /** Whether this process wrote all of the first `count` batches. Their headers must be valid. */
  areAll(partition: number, batches: Buffer, count: number): boolean {
    const own = this.#producers.get(partition);
    if (own === undefined) return false;
    for (let [at, left] = [0, count]; left > 0; left -= 1) {
      const { producerId, producerEpoch } = readHeader(batches, at);
      if (producerId !== own.producerId || producerEpoch !== own.producerEpoch) return false;
      at += announcedBytes(batches, at)!;
    }
    return count > 0;
  }
}
