import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { createTopicsApi } from '../../../kafka/protocol/messages/create-topics.ts';
import type { MessageValue } from '../../../kafka/protocol/schema.ts';
import { paced } from '../../../runtime/turns.ts';
import type { ClientAccess } from '../../security/client-access.ts';
import type { Faults } from '../../server/faults.ts';
import { handler } from '../../server/handler.ts';
import { overridesOf } from '../../topics/topic-configs.ts';
import { isInternalTopic } from '../../topics/topic-name.ts';
import { brokerId, type NewTopic, type Topics } from '../../topics/topics.ts';
import { describeTopicConfigs } from './config-entries.ts';

type Wanted = MessageValue<typeof createTopicsApi.request>['topics'][number];

interface Parts {
  readonly topics: Topics;
  readonly faults: Faults;
  /** The number of partitions to create if the request has -1, which asks for the default. */
  readonly defaultPartitions: number;
}

/** Handles CreateTopics (key 19). If one topic cannot be created, the other topics of the request still are. */
export function createTopics({ topics, faults, defaultPartitions }: Parts) {
  const createOne = async (wanted: Wanted, isTwice: boolean, validateOnly: boolean, access: ClientAccess) => {
    access.check('topic', wanted.name);
    if (isTwice) throw new KafkaError('INVALID_REQUEST', 'Duplicate topic name.');
    if (isInternalTopic(wanted.name) && topics.find(wanted.name) === undefined) {
      throw new KafkaError('INVALID_REQUEST', `${wanted.name} belongs to the broker.`);
    }
    const topic = newTopicOf(wanted, defaultPartitions);
    topics.checkNew(topic);
    const topicId = validateOnly ? undefined : (await topics.create(topic)).id;
    return {
      ...(topicId === undefined ? {} : { topicId }),
      numPartitions: topic.partitions,
      replicationFactor: 1,
      configs: describeTopicConfigs(topic.overrides),
    };
  };

  return handler(createTopicsApi, {
    async handle({ access }, { topics: wanted, validateOnly }) {
      const seen = new Set<string>();
      const twice = new Set<string>();
      const rest = paced();
      for (const { name } of wanted) {
        await rest();
        (seen.has(name) ? twice : seen).add(name);
      }
      const created = [];
      for (const each of wanted) {
        await rest();
        const part = await faults.part('Creating a topic', () =>
          createOne(each, twice.has(each.name), validateOnly, access),
        );
        created.push({ name: each.name, ...part });
      }
      return { topics: created };
    },
  });
}

/**
 * Converts a topic in the request into a `NewTopic`. Throws a `KafkaError` if the topic is invalid or needs more than
 * one broker.
 */
function newTopicOf(
  { name, numPartitions, replicationFactor, assignments, configs }: Wanted,
  preset: number,
): NewTopic {
  const overrides = overridesOf(configs);
  if (assignments.length > 0) {
    if (numPartitions !== -1 || replicationFactor !== -1) {
      throw new KafkaError(
        'INVALID_REQUEST',
        'Both numPartitions or replicationFactor and replicasAssignments were set. Both cannot be used at the same time.',
      );
    }
    const indexes = new Set(assignments.map(({ partitionIndex }) => partitionIndex));
    const isWhole = indexes.size === assignments.length && assignments.every((_, index) => indexes.has(index));
    if (!isWhole) {
      throw new KafkaError(
        'INVALID_REPLICA_ASSIGNMENT',
        'Partitions must be numbered from 0, without gaps or duplicates.',
      );
    }
    for (const { brokerIds } of assignments) checkBrokers(brokerIds);
    return { name, partitions: assignments.length, overrides };
  }
  if (numPartitions < 1 && numPartitions !== -1) {
    throw new KafkaError('INVALID_PARTITIONS', 'Number of partitions must be larger than 0, or -1 for the default.');
  }
  if (replicationFactor !== -1 && replicationFactor !== 1) {
    throw new KafkaError(
      'INVALID_REPLICATION_FACTOR',
      replicationFactor < 1
        ? 'Replication factor must be larger than 0, or -1 for the default.'
        : `Unable to replicate the partition ${replicationFactor} time(s): The target replication factor of ${replicationFactor} cannot be reached because only 1 broker(s) are registered.`,
    );
  }
  return { name, partitions: numPartitions === -1 ? preset : numPartitions, overrides };
}

/** Throws a `KafkaError` INVALID_REPLICA_ASSIGNMENT unless the list names only this broker. */
export function checkBrokers(brokerIds: readonly number[]): void {
  if (brokerIds.length === 1 && brokerIds[0] === brokerId) return;
  throw new KafkaError(
    'INVALID_REPLICA_ASSIGNMENT',
    `Each partition must be assigned to broker ${brokerId}, the only one.`,
  );
}
