import { Backoff, type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { apis } from '../connection/apis.ts';
import type { Brokers, Purpose } from '../connection/brokers.ts';
import type { BrokerConnection } from '../connection/connection.ts';
import { KafkaError, kafkaErrorOf, kafkaErrors } from '../protocol/errors.ts';

/** Identifies a producer. A newer epoch of the same id fences older ones. */
export interface ProducerEpoch {
  readonly producerId: number;
  readonly producerEpoch: number;
}

export interface Transactional extends ProducerEpoch {
  readonly transactionalId: string;
}

export interface Retries {
  readonly clock: Clock;
  readonly withinMs: number;
  /** Whether the request is sent again after this error. */
  readonly isPassing: (error: unknown) => boolean;
}

/**
 * The transaction timeouts to request, longest first. The first one that the broker's transaction.max.timeout.ms allows
 * is used.
 */
const transactionTimeoutsMs = [60_000, 30_000, 15_000, 10_000, 5_000, 2_000, 1_000];

/** The broker that coordinates a consumer group or a transactional id. */
export class Coordinator {
  readonly #brokers: Brokers;
  readonly #kind: 'group' | 'transaction';
  readonly #id: string;
  readonly #purpose: Purpose;
  readonly #retries: Retries;
  #nodeId: number | undefined;

  constructor(
    brokers: Brokers,
    [kind, id]: readonly ['group' | 'transaction', string],
    purpose: Purpose,
    retries: Retries,
  ) {
    this.#brokers = brokers;
    this.#kind = kind;
    this.#id = id;
    this.#purpose = purpose;
    this.#retries = retries;
  }

  ask<T>(question: (connection: BrokerConnection) => Promise<T>, signal?: AbortSignal): Promise<T> {
    const attempt = async (): Promise<T> => {
      try {
        this.#nodeId ??= await this.#brokers.coordinator(this.#id, this.#kind);
        return await question(await this.#brokers.node(this.#nodeId, this.#purpose));
      } catch (error) {
        if (!(error instanceof KafkaError && error.error === 'CONCURRENT_TRANSACTIONS')) this.#nodeId = undefined;
        throw error;
      }
    };
    return retried(attempt, this.#retries, signal);
  }

  /**
   * Gets a new epoch for the transactional id. This fences all earlier users of the id, and ends their open
   * transaction.
   */
  nextEpoch(signal?: AbortSignal): Promise<Transactional> {
    const transactionalId = this.#id;
    return this.ask(async (connection) => {
      for (const transactionTimeoutMs of transactionTimeoutsMs) {
        const answer = await connection.request(apis.initProducerId, { transactionalId, transactionTimeoutMs });
        if (answer.errorCode === kafkaErrors.INVALID_TRANSACTION_TIMEOUT.code) continue;
        check(answer.errorCode, transactionalId);
        return { transactionalId, producerId: answer.producerId, producerEpoch: answer.producerEpoch };
      }
      const detail = `Kafka refused a transaction of ${transactionTimeoutsMs.at(-1)} ms. Nothing was written. Raise transaction.max.timeout.ms on the brokers.`;
      throw new BitacoraError('log_rejected', detail);
    }, signal);
  }

  addPartitions(producer: Transactional, topics: { name: string; partitions: number[] }[]): Promise<void> {
    return this.ask(async (connection) => {
      const answer = await connection.request(apis.addPartitionsToTxn, {
        v3AndBelowTransactionalId: producer.transactionalId,
        v3AndBelowProducerId: producer.producerId,
        v3AndBelowProducerEpoch: producer.producerEpoch,
        v3AndBelowTopics: topics,
      });
      const results = answer.resultsByTopicV3AndBelow.flatMap(({ resultsByPartition }) => resultsByPartition);
      const codes = results.map(({ partitionErrorCode }) => partitionErrorCode).filter((code) => code !== 0);
      // Report the real error. For the other partitions, Kafka only says that it did not attempt them.
      check(codes.find((code) => code !== kafkaErrors.OPERATION_NOT_ATTEMPTED.code) ?? codes[0] ?? 0, this.#id);
    });
  }

  /** Commits or aborts the transaction. Kafka writes the markers only after it has answered. */
  endTransaction(producer: Transactional, committed: boolean): Promise<void> {
    return this.ask(async (connection) => {
      check((await connection.request(apis.endTxn, { ...producer, committed })).errorCode, this.#id);
    });
  }
}

export async function retried<T>(request: () => Promise<T>, retries: Retries, signal?: AbortSignal): Promise<T> {
  const { clock, withinMs, isPassing } = retries;
  const deadlineMs = clock.monotonicMs() + withinMs;
  // The first pauses are short, because Kafka refuses a new transaction for some milliseconds while it writes the
  // markers of the last one.
  const backoff = new Backoff(4, 500);
  for (;;) {
    try {
      return await request();
    } catch (error) {
      if (!isPassing(error) || signal?.aborted || clock.monotonicMs() > deadlineMs) throw error;
      await pause(clock, backoff.nextMs());
    }
  }
}

export function check(errorCode: number, about: string): void {
  if (errorCode !== 0) throw kafkaErrorOf(errorCode, about);
}
