import type { ProducerIdentity } from '../storage/log-types.ts';
import type { TopicPartition } from '../topics/topic-name.ts';

/**
 * The statuses of a transaction, with the names that DescribeTransactions uses and the numbers that
 * `__transaction_state` stores.
 */
export const transactionStatuses = {
  /** The producer has not begun a transaction. */
  Empty: 0,
  Ongoing: 1,
  /** The outcome is final, and the markers are being written. */
  PrepareCommit: 2,
  PrepareAbort: 3,
  /** All partitions have their marker. */
  CompleteCommit: 4,
  CompleteAbort: 5,
} as const;

export type TransactionStatus = keyof typeof transactionStatuses;

/** Partition numbers by topic, in the order in which they were added. */
export type PartitionSet = ReadonlyMap<string, ReadonlySet<number>>;

/** The state of a transactional id. It is immutable: each change creates a new object. */
export interface TransactionState extends ProducerIdentity {
  readonly status: TransactionStatus;
  /**
   * The producer id before the last InitProducerId request, or -1 if there was none or it is unknown. It lets the
   * coordinator recognize a retry of that request (KIP-360). Kafka's log format has no field for it, so after a restart
   * of the broker such a retry gets PRODUCER_FENCED.
   */
  readonly previousProducerId: number;
  readonly lastProducerEpoch: number;
  readonly timeoutMs: number;
  readonly partitions: PartitionSet;
  /** When the first partition was added, or -1 if the producer has not begun a transaction. */
  readonly startedMs: number;
  readonly updatedMs: number;
}

export const noPartitions: PartitionSet = new Map();

export function holdsPartition(partitions: PartitionSet, { topic, partition }: TopicPartition): boolean {
  return partitions.get(topic)?.has(partition) ?? false;
}

export function withPartitions(partitions: PartitionSet, added: readonly TopicPartition[]): PartitionSet {
  const union = new Map(Array.from(partitions, ([topic, numbers]) => [topic, new Set(numbers)]));
  for (const { topic, partition } of added) {
    const numbers = union.get(topic);
    if (numbers === undefined) union.set(topic, new Set([partition]));
    else numbers.add(partition);
  }
  return union;
}

export function listPartitions(partitions: PartitionSet): TopicPartition[] {
  return Array.from(partitions, ([topic, numbers]) =>
    Array.from(numbers, (partition) => ({ topic, partition })),
  ).flat();
}
