import type { KafkaErrorName } from '../../kafka/protocol/errors.ts';
import type { ProducerIdentity } from '../storage/log-types.ts';
import type { TopicPartition } from '../topics/topic-name.ts';
import {
  holdsPartition,
  noPartitions,
  type TransactionState,
  type TransactionStatus,
  withPartitions,
} from './transaction-state.ts';

export interface Reply {
  readonly error: KafkaErrorName;
  /** The new identity of the producer, after InitProducerId. */
  readonly producer?: ProducerIdentity;
}

/** The action that the coordinator must take for a request. */
export type Outcome =
  | { readonly kind: 'reply'; readonly reply: Reply }
  /**
   * Append the state to `__transaction_state`, or a tombstone if the state is undefined. Then call `persisted` or
   * `notPersisted`.
   */
  | { readonly kind: 'persist'; readonly state: TransactionState | undefined }
  /** The transaction needs a new producer id. Allocate one, and repeat the call with it. The state has not changed. */
  | { readonly kind: 'producer-id' };

export interface InitRequest {
  readonly timeoutMs: number;
  /** The identity that the producer claims (KIP-360), or undefined if it has just started. */
  readonly expected: ProducerIdentity | undefined;
  /**
   * A newly allocated producer id, or undefined at first. If `initProducerId` returns the outcome `producer-id`, the
   * coordinator allocates an id and repeats the call with this field set.
   */
  readonly newProducerId: number | undefined;
}

/**
 * A transaction whose outcome, commit or abort, is final, but whose markers still have to be written to its partitions.
 */
export interface Decided extends ProducerIdentity {
  readonly commit: boolean;
  readonly partitions: TransactionState['partitions'];
}

interface Pending {
  /**
   * The new state that is being written to `__transaction_state`, or undefined if the transactional id has expired and
   * is being deleted.
   */
  readonly next: TransactionState | undefined;
  readonly reply: Reply;
}

const noEpoch = -1;
const noProducerId = -1;
const epochMax = 0x7fff;

/**
 * The highest epoch that a producer can get. `epochMax` is reserved, so that this producer can still be fenced by
 * raising the epoch.
 */
const epochHandedOutMax = epochMax - 1;

const endedStatuses: readonly TransactionStatus[] = ['Empty', 'CompleteCommit', 'CompleteAbort'];

/**
 * The state machine of one transactional id, as in Kafka's coordinator with `transaction.version` 1 (KIP-98, KIP-360).
 * This class holds the state and makes the decisions, and the coordinator does the I/O.
 *
 * A new state takes effect only when the coordinator has written it to `__transaction_state` and calls `persisted`.
 * Until then, other changes get CONCURRENT_TRANSACTIONS, which clients retry. Fencing is the exception: the old
 * producer is fenced immediately, even if the write fails. An epoch that is too high does no harm, but one that is too
 * low would let the old producer continue.
 */
export class Transaction {
  #state: TransactionState;
  #pending: Pending | undefined;
  /**
   * Whether the epoch was raised in memory to fence a producer, and is not persisted yet. If persisting fails, the next
   * attempt does not raise the epoch again.
   */
  #isFenced = false;

  constructor(state: TransactionState) {
    this.#state = state;
  }

  /** Creates the state of a new transactional id. Its epoch is -1 until the first epoch has been persisted. */
  static create(producerId: number, timeoutMs: number, nowMs: number): Transaction {
    return new Transaction({
      status: 'Empty',
      producerId,
      producerEpoch: noEpoch,
      previousProducerId: noProducerId,
      lastProducerEpoch: noEpoch,
      timeoutMs,
      partitions: noPartitions,
      startedMs: -1,
      updatedMs: nowMs,
    });
  }

  get state(): TransactionState {
    return this.#state;
  }

  /** Whether no epoch has been persisted yet. */
  get isNew(): boolean {
    return this.#state.producerEpoch === noEpoch;
  }

  /** The decision whose markers must be written, or undefined if the transaction is undecided or complete. */
  get decided(): Decided | undefined {
    const { status, producerId, producerEpoch, partitions } = this.#state;
    if (status !== 'PrepareCommit' && status !== 'PrepareAbort') return undefined;
    return { producerId, producerEpoch, partitions, commit: status === 'PrepareCommit' };
  }

  /**
   * Handles InitProducerId from a producer that starts, or that continues after an error. If a transaction is open, it
   * is aborted first, which fences its producer. The request then gets CONCURRENT_TRANSACTIONS, and the client must
   * retry.
   */
  initProducerId(request: InitRequest, nowMs: number): Outcome {
    const { expected } = request;
    const state = this.#state;
    if (this.#pending !== undefined) return answer('CONCURRENT_TRANSACTIONS');
    if (expected !== undefined && !this.#isKnownProducer(expected)) return answer('PRODUCER_FENCED');
    if (this.decided !== undefined) return answer('CONCURRENT_TRANSACTIONS');
    if (state.status === 'Ongoing') {
      // A producer that was fenced must not abort the transaction of its successor.
      if (expected !== undefined && expected.producerEpoch !== state.producerEpoch) return answer('PRODUCER_FENCED');
      return this.#fence({ error: 'CONCURRENT_TRANSACTIONS' }, nowMs);
    }
    return this.#handOut(request, nowMs);
  }

  /**
   * Whether the producer's id belongs to this transactional id. The previous producer id also counts if it was replaced
   * for running out of epochs (KIP-360).
   */
  #isKnownProducer({ producerId, producerEpoch }: ProducerIdentity): boolean {
    const state = this.#state;
    if (this.isNew || producerId === state.producerId) return true;
    return producerId === state.previousProducerId && producerEpoch >= epochHandedOutMax;
  }

  #handOut({ timeoutMs, expected, newProducerId }: InitRequest, nowMs: number): Outcome {
    const { producerId, producerEpoch, lastProducerEpoch } = this.#state;
    const isItself = expected === undefined || this.isNew || expected.producerEpoch === producerEpoch;
    // Each successful InitProducerId request raises the epoch. If the response is lost, the producer retries with its
    // old epoch, which is now `lastProducerEpoch`, and gets the same response again. A producer that a newer instance
    // has replaced cannot pass as such a retry, because the newer instance's first request sets `lastProducerEpoch` to
    // -1.
    const isRepeated = !isItself && expected.producerEpoch === lastProducerEpoch;
    if (!isItself && !isRepeated) return answer('PRODUCER_FENCED');
    const isExhausted = producerEpoch >= epochHandedOutMax;
    if (isItself && isExhausted && newProducerId === undefined) return { kind: 'producer-id' };
    let producer = { producerId, producerEpoch };
    if (isItself && isExhausted) producer = { producerId: newProducerId!, producerEpoch: 0 };
    else if (isItself) producer = { producerId, producerEpoch: producerEpoch + 1 };
    let last = isRepeated ? lastProducerEpoch : producerEpoch;
    if (expected === undefined) last = noEpoch;
    const next: TransactionState = {
      ...producer,
      status: 'Empty',
      previousProducerId: isRepeated ? this.#state.previousProducerId : producerId,
      lastProducerEpoch: last,
      timeoutMs,
      partitions: noPartitions,
      startedMs: -1,
      updatedMs: nowMs,
    };
    return this.#persist(next, { error: 'NONE', producer });
  }

  /** Adds partitions to the open transaction, and begins a transaction if none is open. */
  addPartitions(producer: ProducerIdentity, added: readonly TopicPartition[], nowMs: number): Outcome {
    const error = this.#producerError(producer);
    if (error !== undefined) return answer(error);
    const state = this.#state;
    if (this.#pending !== undefined || this.decided !== undefined) return answer('CONCURRENT_TRANSACTIONS');
    const isOngoing = state.status === 'Ongoing';
    if (isOngoing && added.every((partition) => holdsPartition(state.partitions, partition))) return answer('NONE');
    const next: TransactionState = {
      ...state,
      status: 'Ongoing',
      partitions: withPartitions(state.partitions, added),
      startedMs: isOngoing ? state.startedMs : nowMs,
      updatedMs: nowMs,
    };
    return this.#persist(next, { error: 'NONE' });
  }

  /**
   * Commits or aborts the open transaction. A retry of the request succeeds once the transaction has ended with the
   * same outcome.
   */
  end(producer: ProducerIdentity, commit: boolean, nowMs: number): Outcome {
    const error = this.#producerError(producer);
    if (error !== undefined) return answer(error);
    if (this.#pending !== undefined) return answer('CONCURRENT_TRANSACTIONS');
    const { status } = this.#state;
    if (status === 'Ongoing') return this.#persist(this.#prepared(commit, nowMs), { error: 'NONE' });
    if (status === (commit ? 'CompleteCommit' : 'CompleteAbort')) return answer('NONE');
    return answer(this.decided?.commit === commit ? 'CONCURRENT_TRANSACTIONS' : 'INVALID_TXN_STATE');
  }

  /**
   * If the transaction has been open for too long, fences its producer and returns the abort for the coordinator to
   * persist. Otherwise returns undefined.
   */
  timeOut(nowMs: number): Outcome | undefined {
    const { status, startedMs, timeoutMs } = this.#state;
    if (this.#pending !== undefined || status !== 'Ongoing' || startedMs + timeoutMs >= nowMs) return undefined;
    return this.#fence({ error: 'NONE' }, nowMs);
  }

  /**
   * If the transactional id has not been used for `expirationMs`, returns an outcome that tells the coordinator to
   * delete the id with a tombstone. Otherwise returns undefined.
   */
  expire(nowMs: number, expirationMs: number): Outcome | undefined {
    const { status, updatedMs } = this.#state;
    if (this.#pending !== undefined || !endedStatuses.includes(status)) return undefined;
    return updatedMs > nowMs - expirationMs ? undefined : this.#persist(undefined, { error: 'NONE' });
  }

  /** Marks the decided transaction as complete. Call this when all its partitions have their marker. */
  markersWritten(nowMs: number): Outcome {
    const { commit } = this.decided!;
    const status = commit ? 'CompleteCommit' : 'CompleteAbort';
    return this.#persist({ ...this.#state, status, partitions: noPartitions, updatedMs: nowMs }, { error: 'NONE' });
  }

  /**
   * Applies the pending state, and returns the reply to the request that caused it. Call this when the state has been
   * written to `__transaction_state`.
   */
  persisted(): Reply {
    const { next, reply } = this.#pending!;
    this.#pending = undefined;
    if (next !== undefined) this.#state = next;
    this.#isFenced = false;
    return reply;
  }

  /** Discards the pending state, because it could not be written. A producer that was fenced stays fenced. */
  notPersisted(): void {
    this.#pending = undefined;
  }

  /**
   * Returns NONE if the partition is part of the producer's open transaction, or else an error code (KIP-890). Records
   * outside the transaction would never get a marker, and would block readers forever.
   */
  verify(producer: ProducerIdentity, partition: TopicPartition): KafkaErrorName {
    const error = this.#producerError(producer);
    if (error !== undefined) return error;
    if (this.decided !== undefined) return 'CONCURRENT_TRANSACTIONS';
    return holdsPartition(this.#state.partitions, partition) ? 'NONE' : 'TRANSACTION_ABORTABLE';
  }

  #producerError({ producerId, producerEpoch }: ProducerIdentity): KafkaErrorName | undefined {
    if (producerId !== this.#state.producerId) return 'INVALID_PRODUCER_ID_MAPPING';
    return producerEpoch === this.#state.producerEpoch ? undefined : 'PRODUCER_FENCED';
  }

  /** Aborts the open transaction and raises the epoch, so that all further requests of its producer are refused. */
  #fence(reply: Reply, nowMs: number): Outcome {
    const { producerEpoch } = this.#state;
    // Raise the producer epoch to lock out the current producer, unless an earlier attempt has already raised it. Stop
    // at `epochMax`. No producer is ever given that epoch, but once it is the current epoch, a client could send it
    // anyway and open a transaction. Such a transaction is aborted without raising the epoch.
    const raised = this.#isFenced ? producerEpoch : Math.min(producerEpoch + 1, epochMax);
    this.#isFenced = true;
    this.#state = { ...this.#state, producerEpoch: raised, lastProducerEpoch: noEpoch };
    return this.#persist(this.#prepared(false, nowMs), reply);
  }

  #prepared(commit: boolean, nowMs: number): TransactionState {
    return { ...this.#state, status: commit ? 'PrepareCommit' : 'PrepareAbort', updatedMs: nowMs };
  }

  #persist(next: TransactionState | undefined, reply: Reply): Outcome {
    this.#pending = { next, reply };
    return { kind: 'persist', state: next };
  }
}

function answer(error: KafkaErrorName): Outcome {
  return { kind: 'reply', reply: { error } };
}
