import { Backoff, type Clock, pause } from '../runtime/clock.ts';
import { apis } from './connection/apis.ts';
import type { Brokers } from './connection/brokers.ts';
import type { PartitionMetadata } from './connection/topic-metadata.ts';
import type { TransactionHolder } from './log.ts';
import { kafkaErrorOf, kafkaErrors } from './protocol/errors.ts';

/** A transaction that is neither committed nor aborted yet. */
export interface OpenTransaction {
  readonly transactionalId: string;
  /** The state is `Ongoing`, or else `PrepareCommit` or `PrepareAbort` while Kafka ends the transaction. */
  readonly state: string;
  readonly producerId: number;
  /** When the transaction began, in milliseconds since the epoch. */
  readonly startedMs: number;
  /** How long the transaction may be open before Kafka aborts it. */
  readonly timeoutMs: number;
  readonly partitions: ReadonlyArray<{ readonly topic: string; readonly partition: number }>;
}

const openStates = ['Ongoing', 'PrepareCommit', 'PrepareAbort'];
const abortWithinMs = 30_000;
/**
 * The transaction timeout of the new producer that fences the old one. The value hardly matters, because that producer
 * never begins a transaction.
 */
const newTimeoutMs = 60_000;

/**
 * Returns the open transactions that this user may see. If `producerIds` is not empty, it returns only those of these
 * producers. Rejects if a broker does not respond.
 */
export async function openTransactions(
  brokers: Brokers,
  producerIds: readonly number[] = [],
): Promise<readonly OpenTransaction[]> {
  const nodeIds = await brokers.nodeIds();
  const found = await Promise.all(
    nodeIds.map(async (nodeId) => {
      const connection = await brokers.node(nodeId);
      const filters = { stateFilters: openStates, producerIdFilters: [...producerIds] };
      const listed = await connection.request(apis.listTransactions, filters);
      if (listed.errorCode !== 0) throw kafkaErrorOf(listed.errorCode, `broker ${nodeId}`);
      const transactionalIds = listed.transactionStates.map(({ transactionalId }) => transactionalId);
      if (transactionalIds.length === 0) return [];
      return (await connection.request(apis.describeTransactions, { transactionalIds })).transactionStates;
    }),
  );
  return found
    .flat()
    .filter(({ errorCode, transactionState }) => errorCode === 0 && openStates.includes(transactionState))
    .map((each) => ({
      transactionalId: each.transactionalId,
      state: each.transactionState,
      producerId: each.producerId,
      startedMs: each.transactionStartTimeMs,
      timeoutMs: each.transactionTimeoutMs,
      partitions: each.topics.flatMap(({ topic, partitions }) => partitions.map((partition) => ({ topic, partition }))),
    }));
}

/**
 * Returns the producer whose open transaction hides records, for each partition that has one. A producer's
 * transactional id may be undefined, because seeing it requires a right that reading the topic does not.
 */
export async function transactionHolders(
  brokers: Brokers,
  topic: string,
  partitions: readonly PartitionMetadata[],
): Promise<ReadonlyMap<number, TransactionHolder>> {
  const leaders = new Set(partitions.map(({ leader }) => leader));
  const answers = await Promise.all(
    [...leaders].map(async (leader) => {
      const led = partitions.filter((each) => each.leader === leader).map(({ partition }) => partition);
      const connection = await brokers.node(leader);
      const request = { topics: [{ name: topic, partitionIndexes: led }] };
      return (await connection.request(apis.describeProducers, request)).topics.flatMap((each) => each.partitions);
    }),
  );
  const holders = answers.flat().flatMap(({ partitionIndex, activeProducers }) => {
    const [first] = activeProducers
      .filter(({ currentTxnStartOffset }) => currentTxnStartOffset >= 0)
      .sort((one, other) => one.currentTxnStartOffset - other.currentTxnStartOffset);
    return first === undefined ? [] : [{ partition: partitionIndex, producerId: first.producerId }];
  });
  const producerIds = [...new Set(holders.map(({ producerId }) => producerId))];
  const open = producerIds.length === 0 ? [] : await openTransactions(brokers, producerIds).catch(() => []);
  const idOf = new Map(open.map((each) => [each.producerId, each.transactionalId]));
  return new Map(
    holders.map(({ partition, producerId }) => [partition, { producerId, transactionalId: idOf.get(producerId) }]),
  );
}

/**
 * Aborts the open transaction of the transactional id, and fences its producer. Kafka does both when a new producer
 * starts with the same id. Resolves when the transaction has ended.
 */
export async function abortTransaction(brokers: Brokers, transactionalId: string, clock: Clock): Promise<void> {
  const deadlineMs = clock.monotonicMs() + abortWithinMs;
  const backoff = new Backoff(50, 500);
  for (;;) {
    const connection = await brokers.node(await brokers.coordinator(transactionalId, 'transaction'));
    const request = { transactionalId, transactionTimeoutMs: newTimeoutMs };
    const { errorCode } = await connection.request(apis.initProducerId, request);
    if (errorCode === 0) return;
    const error = kafkaErrorOf(errorCode, `transactional id ${JSON.stringify(transactionalId)}`);
    // Kafka answers with the retriable CONCURRENT_TRANSACTIONS while it ends the transaction.
    if (!kafkaErrors[error.error].retriable || clock.monotonicMs() > deadlineMs) throw error;
    await pause(clock, backoff.nextMs());
  }
}
