import { KafkaError, type KafkaErrorName } from '../../kafka/protocol/errors.ts';
import type { NewRecord } from '../../kafka/protocol/record-batch.ts';
import { Backoff, type Clock, pause } from '../../runtime/clock.ts';
import type { Service } from '../../runtime/lifecycle.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { StateLog } from '../state-log.ts';
import type { Marker, ProducerIdentity } from '../storage/log-types.ts';
import { offsetsPartition, type TopicPartition } from '../topics/topic-name.ts';
import type { ProducerIds } from './producer-ids.ts';
import { type Outcome, type Reply, Transaction } from './transaction.ts';
import { readTransactionKey, readTransactionValue, transactionKey, transactionValue } from './transaction-log.ts';
import { listPartitions, type TransactionState } from './transaction-state.ts';

/** The partitions that transactions write to. */
export interface TransactionTargets {
  /**
   * Appends a marker to a partition. Resolves when the marker is as durable as the flush policy demands, or immediately
   * if the partition no longer exists. Rejects with a `KafkaError` INVALID_PRODUCER_EPOCH if the partition knows a
   * later epoch of the producer. After any other error, the caller must retry.
   */
  writeMarker(topic: string, partition: number, marker: Marker): Promise<void>;
  hasPartition(topic: string, partition: number): boolean;
}

export interface TransactionCoordinatorOptions {
  /** The log of `__transaction_state`. */
  readonly log: StateLog;
  readonly targets: TransactionTargets;
  readonly producerIds: ProducerIds;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The longest transaction timeout that a producer may ask for, like Kafka's `transaction.max.timeout.ms`. */
export const transactionTimeoutMaxMs = 15 * 60_000;
/**
 * A transactional id is forgotten when it has been unused for this long, like Kafka's `transactional.id.expiration.ms`.
 */
export const transactionalIdExpirationMs = 7 * 24 * 3_600_000;
/** How often the coordinator looks for transactions that have timed out. Kafka checks every ten seconds. */
const checkIntervalMs = 1_000;
const expiredPerBatch = 500;
/** The first and the longest delay between attempts to write markers. */
const retryFirstMs = 100;
const retryCapMs = 10_000;
/** The coordinator's epoch never changes, because there is only one coordinator. */
export const coordinatorEpoch = 0;

/**
 * Manages the transactions of all transactional ids: stores their states in `__transaction_state`, writes their
 * markers, and checks their timeouts. While a change of an id is being stored, other changes of that id are refused, so
 * that changes never overlap.
 */
export class TransactionCoordinator implements Service {
  readonly name = 'transactions';
  readonly #options: TransactionCoordinatorOptions;
  readonly #transactions = new Map<string, Transaction>();
  readonly #stopped = new AbortController();
  readonly #background = new Set<Promise<void>>();
  #isLoaded = false;
  #cancelCheck: () => void = () => undefined;

  constructor(options: TransactionCoordinatorOptions) {
    this.#options = options;
  }

  /** Reads the log and completes transactions that were decided before the broker stopped. */
  async run(): Promise<void> {
    await this.#load();
    this.#isLoaded = true;
    const decided = [...this.#transactions].filter(([, transaction]) => transaction.decided !== undefined);
    await Promise.all(decided.map(([id, transaction]) => this.#complete(id, transaction)));
    this.#scheduleCheck();
  }

  /**
   * Stops the coordinator, which then refuses all requests. Markers that are still missing are written at the next
   * start.
   */
  async stop(): Promise<void> {
    this.#stopped.abort();
    this.#cancelCheck();
    await Promise.all(this.#background);
  }

  hasPartition(topic: string, partition: number): boolean {
    return this.#options.targets.hasPartition(topic, partition);
  }

  /**
   * Returns a new id for a producer without a transactional id. Rejects with a `KafkaError` if none can be reserved.
   */
  newProducerId(): Promise<number> {
    return this.#options.producerIds.next();
  }

  /**
   * Handles InitProducerId. `expected` is the identity that the producer claims (KIP-360). Rejects with a `KafkaError`
   * if no producer id can be reserved.
   */
  async initProducerId(id: string, timeoutMs: number, expected: ProducerIdentity | undefined): Promise<Reply> {
    this.#assertActive();
    if (id === '') return { error: 'INVALID_REQUEST' };
    if (timeoutMs <= 0 || timeoutMs > transactionTimeoutMaxMs) return { error: 'INVALID_TRANSACTION_TIMEOUT' };
    const { clock, producerIds } = this.#options;
    let newProducerId: number | undefined;
    for (;;) {
      const transaction = this.#transactions.get(id) ?? this.#begin(id, newProducerId, timeoutMs);
      const outcome = transaction?.initProducerId({ timeoutMs, expected, newProducerId }, clock.nowMs());
      if (outcome !== undefined && outcome.kind !== 'producer-id') return this.#carryOut(id, transaction!, outcome);
      newProducerId = await producerIds.next();
    }
  }

  async addPartitions(
    id: string,
    producer: ProducerIdentity,
    partitions: readonly TopicPartition[],
  ): Promise<KafkaErrorName> {
    return this.#decide(id, (transaction, nowMs) => transaction.addPartitions(producer, partitions, nowMs));
  }

  /**
   * Adds the partition of committed offsets to the transaction. All groups share that partition, so no group id is
   * needed.
   */
  async addOffsets(id: string, producer: ProducerIdentity): Promise<KafkaErrorName> {
    return this.addPartitions(id, producer, [offsetsPartition]);
  }

  /**
   * Commits or aborts a transaction. Resolves when the decision is in the log and each marker has been attempted once.
   * Kafka replies before it writes the markers. This broker waits for them, so that the client's next transaction does
   * not get CONCURRENT_TRANSACTIONS.
   */
  async end(id: string, producer: ProducerIdentity, commit: boolean): Promise<KafkaErrorName> {
    return this.#decide(id, (transaction, nowMs) => transaction.end(producer, commit, nowMs));
  }

  /**
   * Returns NONE if the producer may write to the partition, or else the error code for Produce and TxnOffsetCommit
   * (KIP-890). Call this in the same turn as the append, so that no marker can end the transaction in between.
   * `knowsAbortable` says whether the client understands TRANSACTION_ABORTABLE, which it does from Produce version 11
   * and TxnOffsetCommit version 4 on (KIP-1050).
   */
  verify(id: string, producer: ProducerIdentity, target: TopicPartition, knowsAbortable: boolean): KafkaErrorName {
    this.#assertActive();
    const error = this.#transactions.get(id)?.verify(producer, target) ?? 'INVALID_PRODUCER_ID_MAPPING';
    // Clients expect different error codes from Produce and TxnOffsetCommit than from requests to the transaction
    // coordinator.
    if (error === 'PRODUCER_FENCED') return 'INVALID_PRODUCER_EPOCH';
    if (error === 'CONCURRENT_TRANSACTIONS') return 'NOT_ENOUGH_REPLICAS';
    return error === 'TRANSACTION_ABORTABLE' && !knowsAbortable ? 'INVALID_TXN_STATE' : error;
  }

  /**
   * Returns the state of a transactional id, or undefined if the id is unknown. Throws a `KafkaError` unless the
   * coordinator is running.
   */
  describe(id: string): TransactionState | undefined {
    this.#assertActive();
    return this.#transactions.get(id)?.state;
  }

  /** Returns all transactional ids with their states. Throws a `KafkaError` unless the coordinator is running. */
  list(): ReadonlyArray<readonly [id: string, state: TransactionState]> {
    this.#assertActive();
    return Array.from(this.#transactions, ([id, { state }]) => [id, state] as const);
  }

  async #load(): Promise<void> {
    const { log, logger } = this.#options;
    await log.replay((entry) => {
      if (entry.kind !== 'record' || entry.key === null) return;
      try {
        const id = readTransactionKey(entry.key);
        if (id === undefined) return;
        if (entry.value === null) this.#transactions.delete(id);
        else this.#transactions.set(id, new Transaction(readTransactionValue(entry.value)));
      } catch (error) {
        // One damaged record must not stop the coordinator.
        logger.error({ err: error }, 'Skipped a damaged record of the transaction log');
      }
    });
  }

  #assertActive(): void {
    if (this.#stopped.signal.aborted) {
      throw new KafkaError('COORDINATOR_NOT_AVAILABLE', 'The transaction coordinator has stopped.');
    }
    if (!this.#isLoaded) {
      throw new KafkaError('COORDINATOR_LOAD_IN_PROGRESS', 'The transaction log is being read.');
    }
  }

  /**
   * Creates the state of a new transactional id. Without `producerId`, it returns undefined, and the caller must
   * allocate a producer id and call again.
   */
  #begin(id: string, producerId: number | undefined, timeoutMs: number): Transaction | undefined {
    if (producerId === undefined) return undefined;
    const transaction = Transaction.create(producerId, timeoutMs, this.#options.clock.nowMs());
    this.#transactions.set(id, transaction);
    return transaction;
  }

  async #decide(id: string, input: (transaction: Transaction, nowMs: number) => Outcome): Promise<KafkaErrorName> {
    this.#assertActive();
    if (id === '') return 'INVALID_REQUEST';
    const transaction = this.#transactions.get(id);
    if (transaction === undefined) return 'INVALID_PRODUCER_ID_MAPPING';
    const { error } = await this.#carryOut(id, transaction, input(transaction, this.#options.clock.nowMs()));
    return error;
  }

  async #carryOut(id: string, transaction: Transaction, outcome: Outcome): Promise<Reply> {
    if (outcome.kind === 'reply') return outcome.reply;
    const reply = await this.#persist(id, transaction, outcome);
    if (reply === undefined) {
      if (transaction.isNew) this.#transactions.delete(id);
      // As in Kafka, this error makes the client look for the coordinator again and repeat the request.
      return { error: 'NOT_COORDINATOR' };
    }
    if (transaction.decided !== undefined) await this.#complete(id, transaction);
    return reply;
  }

  /**
   * Appends the transaction's new state to `__transaction_state`, and returns the reply for the client. Returns
   * undefined if the append failed.
   */
  async #persist(id: string, transaction: Transaction, outcome: Outcome): Promise<Reply | undefined> {
    const state = outcome.kind === 'persist' ? outcome.state : undefined;
    try {
      await this.#options.log.append([this.#record(id, state)]);
    } catch (error) {
      this.#options.logger.warn({ err: error, transactionalId: id }, 'Cannot log the state of a transaction');
      transaction.notPersisted();
      return undefined;
    }
    return transaction.persisted();
  }

  #record(id: string, state: TransactionState | undefined): NewRecord {
    return {
      key: transactionKey(id),
      value: state === undefined ? null : transactionValue(state),
      timestampMs: this.#options.clock.nowMs(),
    };
  }

  /**
   * Writes the markers of a decided transaction, then stores in `__transaction_state` that the transaction is complete.
   * Resolves after the first attempt. Retries run in the background until the broker stops, and the next start resumes
   * them.
   */
  async #complete(id: string, transaction: Transaction): Promise<void> {
    const { clock } = this.#options;
    const { partitions, ...decided } = transaction.decided!;
    const marker = { ...decided, coordinatorEpoch };
    let missing: readonly TopicPartition[] = listPartitions(partitions);
    const attempt = async (): Promise<boolean> => {
      missing = await this.#writeMarkers(marker, missing);
      if (missing.length > 0) return false;
      return (await this.#persist(id, transaction, transaction.markersWritten(clock.nowMs()))) !== undefined;
    };
    if (await attempt()) return;
    const { signal } = this.#stopped;
    const backoff = new Backoff(retryFirstMs, retryCapMs);
    this.#inBackground(async () => {
      do await pause(clock, backoff.nextMs(), signal);
      while (!signal.aborted && !(await attempt()));
    });
  }

  /** Writes the marker to each partition. Returns the partitions for which the write must be retried. */
  async #writeMarkers(marker: Marker, partitions: readonly TopicPartition[]): Promise<TopicPartition[]> {
    const { targets, logger } = this.#options;
    const tried = partitions.map(async (target) => {
      try {
        await targets.writeMarker(target.topic, target.partition, marker);
        return [];
      } catch (error) {
        // Do not retry if the partition has seen a later epoch of the producer, because this transaction is then no
        // longer open there.
        if (error instanceof KafkaError && error.error === 'INVALID_PRODUCER_EPOCH') return [];
        logger.warn({ err: error, ...target }, 'Cannot write a transaction marker; retrying');
        return [target];
      }
    });
    return (await Promise.all(tried)).flat();
  }

  #scheduleCheck(): void {
    if (this.#stopped.signal.aborted) return;
    this.#cancelCheck = this.#options.clock.after(checkIntervalMs, () => {
      this.#check();
      this.#scheduleCheck();
    });
  }

  /** Aborts transactions that have timed out, and forgets unused transactional ids. */
  #check(): void {
    const nowMs = this.#options.clock.nowMs();
    const expired: (readonly [id: string, transaction: Transaction])[] = [];
    for (const [id, transaction] of this.#transactions) {
      const outcome = transaction.timeOut(nowMs);
      if (outcome !== undefined) {
        this.#options.logger.info({ transactionalId: id }, 'Aborting a transaction that has timed out');
        this.#inBackground(() => this.#carryOut(id, transaction, outcome));
      } else if (transaction.expire(nowMs, transactionalIdExpirationMs) !== undefined) {
        expired.push([id, transaction]);
      }
    }
    for (let from = 0; from < expired.length; from += expiredPerBatch) {
      this.#inBackground(() => this.#forget(expired.slice(from, from + expiredPerBatch)));
    }
  }

  async #forget(expired: ReadonlyArray<readonly [id: string, transaction: Transaction]>): Promise<void> {
    try {
      await this.#options.log.append(expired.map(([id]) => this.#record(id, undefined)));
    } catch (error) {
      this.#options.logger.warn({ err: error }, 'Cannot remove unused transactional ids');
      for (const [, transaction] of expired) transaction.notPersisted();
      return;
    }
    for (const [id] of expired) this.#transactions.delete(id);
  }

  #inBackground(work: () => Promise<unknown>): void {
    const running = work().then(
      () => undefined,
      (error: unknown) => this.#options.logger.error({ err: error }, 'A transaction failed'),
    );
    this.#background.add(running);
    void running.then(() => this.#background.delete(running));
  }
}
