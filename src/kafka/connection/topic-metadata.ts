import { kafkaErrors } from '../protocol/errors.ts';
import type { metadataApi } from '../protocol/messages/metadata.ts';
import { type MessageValue, noUuid } from '../protocol/schema.ts';

export interface TopicMetadata {
  readonly topic: string;
  /** Kafka's error code for the topic. Unless it is 0, `partitions` is empty. */
  readonly errorCode: number;
  /** The topic's id, or undefined if the broker is too old to have topic ids (KIP-516). */
  readonly topicId: string | undefined;
  readonly clusterId: string | undefined;
  /** How many brokers the cluster has. */
  readonly brokers: number;
  /**
   * The node id of the broker that accepts changes to topics. It is the controller, or a broker that forwards the
   * changes to the controller.
   */
  readonly controller: number;
  /** The partitions, ordered by their number. */
  readonly partitions: readonly PartitionMetadata[];
}

export interface PartitionMetadata {
  readonly partition: number;
  /** The leader's node id, or -1 if the partition has no leader. */
  readonly leader: number;
  /**
   * The leader epoch rises with every election. It is -1 if the broker is older than Kafka 2.1 and does not report it.
   */
  readonly leaderEpoch: number;
  /** The node ids of the replicas. */
  readonly replicas: readonly number[];
  readonly inSync: readonly number[];
}

export function topicMetadata(topic: string, response: MessageValue<typeof metadataApi.response>): TopicMetadata {
  const { brokers, clusterId, controllerId, topics } = response;
  const found = topics.find(({ name }) => name === topic);
  const errorCode = found?.errorCode ?? kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code;
  const partitions = errorCode === 0 ? found!.partitions : [];
  return {
    topic,
    errorCode,
    topicId: found === undefined || found.topicId === noUuid ? undefined : found.topicId,
    clusterId: clusterId ?? undefined,
    brokers: brokers.length,
    controller: controllerId,
    partitions: partitions
      .map(({ partitionIndex, leaderId, leaderEpoch, replicaNodes, isrNodes }) => ({
        partition: partitionIndex,
        leader: leaderId,
        leaderEpoch,
        replicas: replicaNodes,
        inSync: isrNodes,
      }))
      .sort((a, b) => a.partition - b.partition),
  };
}

/**
 * A metadata response with older leader epochs than the cache has is normally stale, and those epochs are ignored. But
 * if no up-to-date response has come for this long, the client assumes that Kafka was restored from a backup, and
 * accepts the older epochs.
 */
const newerForgottenMs = 10_000;

/**
 * Caches the newest metadata of one topic. A stale response from a lagging broker neither brings back a former leader
 * nor hides added partitions.
 */
export class KnownTopic {
  metadata: TopicMetadata;
  #acceptedAtMs: number;

  constructor(metadata: TopicMetadata, nowMs: number) {
    this.metadata = metadata;
    this.#acceptedAtMs = nowMs;
  }

  learn(told: TopicMetadata, nowMs: number): void {
    const { topicId, partitions } = this.metadata;
    const isSameTopic = topicId !== undefined && topicId === told.topicId;
    const before = new Map(isSameTopic ? partitions.map((each) => [each.partition, each]) : []);
    const newest = told.partitions.map((each) => {
      const known = before.get(each.partition);
      return known !== undefined && known.leaderEpoch > each.leaderEpoch ? known : each;
    });
    if (isSameTopic) newest.push(...partitions.slice(told.partitions.length));
    const isOlder = newest.some((each, index) => each !== told.partitions[index]);
    if (isOlder && nowMs - this.#acceptedAtMs < newerForgottenMs) {
      this.metadata = { ...told, partitions: newest };
      return;
    }
    this.metadata = told;
    this.#acceptedAtMs = nowMs;
  }
}
