import { apis } from './connection/apis.ts';
import type { Brokers } from './connection/brokers.ts';
import { kafkaErrors } from './protocol/errors.ts';

/**
 * Finds out what the user of a connection may do, without doing it. If Kafka does not report a right, the right counts
 * as granted.
 */

/** The bit of each right in a topic's authorized operations (KIP-430). */
const bits = { Read: 3, Write: 4, Create: 5, Describe: 8, DescribeConfigs: 10 } as const;
export type TopicRight = keyof typeof bits;

/** A producer id that no real producer has, because Kafka counts producer ids up from 0. */
const unusedProducerId = Number.MAX_SAFE_INTEGER;
const validateWithinMs = 5_000;

export interface TopicRights {
  /**
   * The rights that the user lacks. Create is only listed for a topic that does not exist, or that the user cannot see.
   */
  readonly missing: readonly TopicRight[];
  /** The number of partitions. It is 0 if the topic does not exist, and undefined if the user may not describe it. */
  readonly partitions: number | undefined;
}

export async function topicRights(brokers: Brokers, name: string): Promise<TopicRights> {
  const question = { topics: [{ name }], allowAutoTopicCreation: false, includeTopicAuthorizedOperations: true };
  const [topic] = (await brokers.ask(apis.metadata, question)).topics;
  const all = Object.keys(bits) as TopicRight[];
  if (topic === undefined) return { missing: [], partitions: undefined };
  if (topic.errorCode === kafkaErrors.TOPIC_AUTHORIZATION_FAILED.code) return { missing: all, partitions: undefined };
  const partitions = topic.partitions.length;
  const unlisted = all.filter((right) => (topic.topicAuthorizedOperations & (1 << bits[right])) === 0);
  // The user must have the right Describe, because the request succeeded. If it is not listed, this broker does not
  // report rights at all.
  if (unlisted.includes('Describe')) return { missing: [], partitions };
  const isAbsent = topic.errorCode === kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code;
  const lacksCreate = isAbsent && unlisted.includes('Create') && !(await mayCreate(brokers, name));
  return { missing: unlisted.filter((right) => right !== 'Create' || lacksCreate), partitions };
}

/**
 * Whether a topic's authorized `operations` allow reading. If they lack Describe, the broker does not report rights,
 * and reading counts as allowed.
 */
export function mayRead(operations: number): boolean {
  return (operations & (1 << bits.Read)) !== 0 || (operations & (1 << bits.Describe)) === 0;
}

/**
 * Whether the user may create the topic. It asks Kafka to validate a creation, because the right Create may be granted
 * on the whole cluster, and the topic's own rights do not show that.
 */
async function mayCreate(brokers: Brokers, name: string): Promise<boolean> {
  const connection = await brokers.node((await brokers.metadata(name)).controller);
  // Assume that the user has the right if it cannot be tested. Version 0 of CreateTopics has no `validateOnly`, so the
  // test would create the topic.
  if ((connection.version(apis.createTopics) ?? 0) < 1) return true;
  const { topics } = await connection.request(apis.createTopics, {
    topics: [{ name, numPartitions: 1, replicationFactor: 1, configs: [{ name: 'cleanup.policy', value: 'compact' }] }],
    timeoutMs: validateWithinMs,
    validateOnly: true,
  });
  return topics[0]?.errorCode !== kafkaErrors.TOPIC_AUTHORIZATION_FAILED.code;
}

/**
 * Whether the user may use the transactional id. It tests the right with an EndTxn request for a producer that does not
 * exist. Kafka checks the right before it looks up the producer. InitProducerId cannot serve as the test, because it
 * would fence the id's current producer.
 */
export async function mayUseTransactionalId(brokers: Brokers, transactionalId: string): Promise<boolean> {
  const request = { transactionalId, producerId: unusedProducerId, producerEpoch: 0, committed: false };
  const { errorCode } = await brokers.ask(apis.endTxn, request);
  return errorCode !== kafkaErrors.TRANSACTIONAL_ID_AUTHORIZATION_FAILED.code;
}
