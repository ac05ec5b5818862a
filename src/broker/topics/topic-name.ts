/** Internal topics, named like Kafka's. Clients can read them but not write to them. */
export const offsetsTopic = '__consumer_offsets';
export const transactionsTopic = '__transaction_state';

export interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

/**
 * The partition that stores the committed offsets of all groups. A transaction that commits offsets includes this
 * partition.
 */
export const offsetsPartition: TopicPartition = { topic: offsetsTopic, partition: 0 };

export function isInternalTopic(name: string): boolean {
  return name === offsetsTopic || name === transactionsTopic;
}

/** Whether Kafka allows this topic name. Topic names become folder names, so no other name may pass. */
export function isTopicName(name: string): boolean {
  return /^[A-Za-z0-9._-]{1,249}$/.test(name) && name !== '.' && name !== '..';
}

/**
 * Returns an existing name that differs from `name` only in `.` and `_`. Kafka refuses such pairs, because their
 * metrics would have the same name.
 */
export function collisionOf(name: string, existing: Iterable<string>): string | undefined {
  const plain = name.replaceAll('.', '_');
  for (const other of existing) if (other !== name && other.replaceAll('.', '_') === plain) return other;
  return undefined;
}
