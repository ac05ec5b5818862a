import type { BitacoraError } from '../../runtime/errors.ts';
import type { EncodableRecord } from '../protocol/batch-encoder.ts';

/** The outcome of one attempt to append a batch. */
export type SendOutcome =
  | AppendedBatch
  /** The request did not leave this process. */
  | { readonly kind: 'not-sent'; readonly error: unknown }
  /**
   * Kafka did not append the batch. `retry` says what may help: the same batch later; the same batch with a new producer id (`anew`);
   * the batch in two halves, because it is too large or has a bad record; or nothing.
   */
  | { readonly kind: 'rejected'; readonly retry: 'same' | 'anew' | 'split' | 'never'; readonly error: BitacoraError }
  /** The request left, but no answer tells its outcome. */
  | { readonly kind: 'unknown'; readonly error: unknown };

export interface AppendedBatch {
  readonly kind: 'appended';
  readonly baseOffset: number;
  readonly logAppendTimeMs: number | undefined;
}

/** A record of a table has a key. */
export type KeyedRecord = EncodableRecord & { readonly key: Buffer };

/** Sends batches to one partition, one at a time. */
export interface BatchSender {
  /** The *same* batch may be sent again until it is appended: Kafka appends it at most once (KIP-98), unless `forget` is called. */
  send(batch: readonly KeyedRecord[]): Promise<SendOutcome>;
  /** Gives up a batch that may have been appended, so that Kafka does not mistake the next batch for a retry of it. */
  forget(): void;
}

/** A write in the queue of a partition. Its composer turns it into records when its batch is formed, and again if that batch fails. */
export interface QueuedWrite {
  readonly composer: Composer;
  /** The bytes of memory that the write holds while it waits. */
  readonly bytes: number;
  /** When the write must have settled, by the monotonic clock. */
  readonly deadlineMs: number;
  /** Only the queue changes the state. `sent` means that the write's records may be in the topic. */
  state: 'queued' | 'sent' | 'settled';
  /** Called once, by the deadline at the latest. Without an error, the batch has given the write its result. */
  settle(error?: BitacoraError): void;
}

/** Forms batches of one kind of write. */
export interface Composer<Write extends QueuedWrite = QueuedWrite> {
  /** Waits for what the next batch needs. A `log_unavailable` is retried; with any other error, the waiting writes fail. */
  prepare?(waiting: readonly Write[]): Promise<void> | undefined;
  /** Returns the reason why the write must not go into the batch that has just begun, or undefined if it may. */
  refusalOf?(write: Write): BitacoraError | undefined;
  /** `room` limits the records of the batch. */
  begin(room: BatchRoom): Batch<Write>;
}

export interface BatchRoom {
  readonly bytesMax: number;
  readonly recordsMax: number;
}

/** Maps each write that did not succeed to its error, or to `again` if it waits for another batch. */
export type Exceptions<Write> = ReadonlyMap<Write, BitacoraError | 'again'> | undefined;

export interface Batch<Write extends QueuedWrite = QueuedWrite> {
  readonly records: readonly KeyedRecord[];
  /** The sender of this batch. Without one, the queue sends the batch as an ordinary producer. */
  readonly sender?: BatchSender | undefined;
  /** Adds the write's records, if it has any. Returns `later` if the write must wait but the next one may be tried, and `full` if the batch ends here. */
  add(write: Write): 'added' | 'later' | 'full';
  /** Gives the writes their results once Kafka has the records. `appended` is undefined if the batch has no records. Never rejects. */
  finish(writes: readonly Write[], appended: AppendedBatch | undefined): Exceptions<Write> | Promise<Exceptions<Write>>;
  /** Called if the batch was not appended, or its outcome is unknown. */
  discard?(): void;
}
