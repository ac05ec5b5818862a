import type { BitacoraError } from '../../runtime/errors.ts';
import type { EncodableRecord } from '../protocol/batch-encoder.ts';
import type { RecordRun } from '../protocol/record-run.ts';

/** The outcome of one attempt to append a batch. */
export type SendOutcome =
  | AppendedBatch
  /** The request did not leave this process. */
  | { readonly kind: 'not-sent'; readonly error: unknown }
  /**
   * Kafka did not append the batch. `retry` says what may help. With `same`, send the same batch later. With `anew`,
   * send it with a new producer id. With `split`, send it in two halves, because it is too large or has a bad record.
   * With `never`, give up.
   */
  | { readonly kind: 'rejected'; readonly retry: 'same' | 'anew' | 'split' | 'never'; readonly error: BitacoraError }
  /** The request was sent, but it is unknown whether Kafka appended the batch. */
  | { readonly kind: 'unknown'; readonly error: unknown };

export interface AppendedBatch {
  readonly kind: 'appended';
  readonly baseOffset: number;
  readonly logAppendTimeMs: number | undefined;
}

/** A record whose key is not null, as all records of a table are. */
export type KeyedRecord = EncodableRecord & { readonly key: Buffer };

/** Sends batches to one partition, one at a time. */
export interface BatchSender {
  /**
   * Sends a batch once. After a failure, the *same* batch may be sent again: Kafka appends it at most once (KIP-98),
   * unless `forget` was called in between.
   */
  send(batch: readonly (KeyedRecord | RecordRun)[]): Promise<SendOutcome>;
  /**
   * Call this after giving up on a batch whose outcome is unknown. Otherwise Kafka could mistake the next batch for a
   * retry of that one.
   */
  forget(): void;
}

/**
 * A write in the queue of a partition. `composer` converts it into Kafka records when a batch is formed, and again for
 * a later batch if that one fails.
 */
export interface QueuedWrite {
  readonly composer: Composer;
  /** The number of independent writes that this one stands for, if that is not 1. */
  readonly count?: number;
  /** The bytes of memory that the write holds while it waits. */
  readonly bytes: number;
  /** When the write must have settled, by the monotonic clock. */
  readonly deadlineMs: number;
  /** Only the queue changes the state. `sent` means that the write's records may be in the topic. */
  state: 'queued' | 'sent' | 'settled';
  /**
   * Reports the write's outcome. It is called once, by the deadline at the latest. If there is no error, `Batch.finish`
   * has already stored the result.
   */
  settle(error?: BitacoraError): void;
  /**
   * Splits this write into two, whose `bytes` add up to its own. Only a write of several independent records can be
   * split. Splitting keeps Kafka's refusal of one record from failing the others.
   */
  halves?(): readonly [QueuedWrite, QueuedWrite] | undefined;
}

/**
 * Converts queued writes into batches of Kafka records. Each kind of write, such as unconditional appends, has its own
 * composer.
 */
export interface Composer<Write extends QueuedWrite = QueuedWrite> {
  /**
   * Does any asynchronous work that must finish before the next batch is formed. If it rejects with `log_unavailable`,
   * the partition's queue calls it again later. Any other `BitacoraError` fails this composer's queued writes, but not
   * those of other composers.
   */
  prepare?(waiting: readonly Write[]): Promise<void> | undefined;
  /** Returns the reason why the write must not go into the batch that has just begun, or undefined if it may. */
  refusalOf?(write: Write): BitacoraError | undefined;
  /** Returns the error for a write whose deadline has passed, if the composer knows that Kafka is not the cause. */
  whyLate?(write: Write): BitacoraError | undefined;
  /** Starts a new batch. `room` limits the size and number of its records. */
  begin(room: BatchRoom): Batch<Write>;
}

export interface BatchRoom {
  readonly bytesMax: number;
  readonly recordsMax: number;
}

/**
 * The writes of a batch that did not succeed. Each maps to its error, or to `again` if it has to be retried in a later
 * batch.
 */
export type Exceptions<Write> = ReadonlyMap<Write, BitacoraError | 'again'> | undefined;

export interface Batch<Write extends QueuedWrite = QueuedWrite> {
  readonly records: readonly (KeyedRecord | RecordRun)[];
  /** The sender of this batch. Without one, the queue sends the batch as an ordinary producer. */
  readonly sender?: BatchSender | undefined;
  /**
   * Adds the write's records, if it has any. Returns `later` if the write must wait but the next one may be tried, and
   * `full` if the batch ends here.
   */
  add(write: Write): 'added' | 'later' | 'full';
  /**
   * Gives the writes their results once Kafka has the records. `appended` is undefined if the batch has no records.
   * Never rejects.
   */
  finish(writes: readonly Write[], appended: AppendedBatch | undefined): Exceptions<Write> | Promise<Exceptions<Write>>;
  /** Called if the batch was not appended, or its outcome is unknown. */
  discard?(): void;
}
