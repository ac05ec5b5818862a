import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { paced } from '../../../runtime/turns.ts';
import type { PartitionLog } from '../../storage/partition-log.ts';
import { type Topics, unknownTopic } from '../../topics/topics.ts';

/** Returns the partition's log, or throws a `KafkaError` UNKNOWN_TOPIC_OR_PARTITION. */
export function partitionOf(topics: Topics, topic: string, partition: number): PartitionLog {
  const log = topics.log(topic, partition);
  if (log === undefined) throw unknownTopic();
  return log;
}

/**
 * Throws a `KafkaError` unless the client's leader epoch is the current one (KIP-320), or is -1, which means that the
 * client sent none.
 */
export function checkLeaderEpoch(topics: Topics, believed: number): void {
  if (believed < 0 || believed === topics.leaderEpoch) return;
  if (believed < topics.leaderEpoch) {
    throw new KafkaError('FENCED_LEADER_EPOCH', `The leader epoch is ${topics.leaderEpoch}, not ${believed}.`);
  }
  throw new KafkaError('UNKNOWN_LEADER_EPOCH', `The leader epoch is ${topics.leaderEpoch}, and not ${believed} yet.`);
}

/** Handles the partitions of a request in order, with pauses for other clients, because there may be very many. */
export async function eachPartition<T extends { readonly partitions: readonly unknown[] }, R>(
  topics: readonly T[],
  answer: (topic: T, partition: T['partitions'][number]) => Promise<R>,
): Promise<(T & { partitions: R[] })[]> {
  const rest = paced();
  const answered = [];
  for (const topic of topics) {
    const partitions: R[] = [];
    for (const partition of topic.partitions) {
      await rest();
      partitions.push(await answer(topic, partition));
    }
    answered.push({ ...topic, partitions });
  }
  return answered;
}
