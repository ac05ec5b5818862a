import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { metadataApi } from '../../../kafka/protocol/messages/metadata.ts';
import { noUuid } from '../../../kafka/protocol/schema.ts';
import { paced } from '../../../runtime/turns.ts';
import type { ClientAccess } from '../../security/client-access.ts';
import type { Faults } from '../../server/faults.ts';
import { handler } from '../../server/handler.ts';
import { isInternalTopic, isTopicName } from '../../topics/topic-name.ts';
import { brokerId, type Topic, type Topics, unknownTopic } from '../../topics/topics.ts';
import { authorizedOperations, notAsked } from '../authorized-operations.ts';

interface Parts {
  readonly topics: Topics;
  readonly faults: Faults;
  /**
   * The number of partitions of an automatically created topic, or undefined if topics are not created automatically.
   */
  readonly autoCreatedPartitions: number | undefined;
}

/** From this version on, the client says whether its request may create topics. */
const autoCreationFrom = 4;

export const describeTopic = ({ leaderEpoch }: Topics, topic: Topic) => ({
  name: topic.name,
  topicId: topic.id,
  isInternal: topic.isInternal,
  partitions: topic.logs.map((_log, partitionIndex) => ({
    partitionIndex,
    leaderId: brokerId,
    leaderEpoch,
    replicaNodes: [brokerId],
    isrNodes: [brokerId],
  })),
});

/**
 * Handles Metadata (key 3), which describes the broker and topics. To ask for all topics, version 0 sends an empty
 * list, and later versions send null.
 */
export function metadata({ topics, faults, autoCreatedPartitions }: Parts) {
  const find = async (
    { name, topicId }: { name: string | null; topicId: string },
    mayCreate: boolean,
    access: ClientAccess,
  ): Promise<Topic> => {
    const known = topicId === noUuid ? undefined : topics.getById(topicId);
    access.check('topic', known?.name ?? name ?? '');
    if (known !== undefined) return known;
    const topic = topics.find(name ?? '');
    if (topic !== undefined) return topic;
    if (!isTopicName(name ?? '')) throw new KafkaError('INVALID_TOPIC_EXCEPTION', 'Invalid topic name.');
    if (!mayCreate || autoCreatedPartitions === undefined || isInternalTopic(name!)) {
      throw unknownTopic();
    }
    if (!access.mayUseTopic(name!, 'admin')) {
      throw new KafkaError(
        'TOPIC_AUTHORIZATION_FAILED',
        `Topic ${name} does not exist, and only clients with the right "admin" may create it.`,
      );
    }
    return create(name!, autoCreatedPartitions);
  };

  const create = async (name: string, partitions: number): Promise<Topic> => {
    try {
      return await topics.create({ name, partitions, overrides: {} });
    } catch (error) {
      // Another request may have just created the topic.
      const topic = topics.find(name);
      if (topic !== undefined) return topic;
      throw error;
    }
  };

  return handler(metadataApi, {
    async handle({ version, connection, access }, request) {
      const { topics: wanted, allowAutoTopicCreation } = request;
      const isAll = wanted === null || (version === 0 && wanted.length === 0);
      const mayCreate = version < autoCreationFrom || allowAutoTopicCreation;
      const visible = isAll ? [...topics.all()].filter(({ name }) => access.may('topic', name)) : [];
      const described: { readonly name: string | null; readonly topicId?: string }[] = visible.map((topic) =>
        describeTopic(topics, topic),
      );
      const rest = paced();
      for (const { name, topicId } of isAll ? [] : wanted) {
        await rest();
        described.push({
          // Before version 12, a topic's name in the response must not be null.
          name: name ?? (version >= 12 ? null : ''),
          topicId,
          ...(await faults.part('Looking up a topic', async () =>
            describeTopic(topics, await find({ name, topicId }, mayCreate, access)),
          )),
        });
      }
      const { advertisedHost: host, advertisedPort: port } = connection.listener;
      return {
        brokers: [{ nodeId: brokerId, host, port }],
        clusterId: topics.clusterId,
        controllerId: brokerId,
        topics: described.map((topic) => ({
          ...topic,
          topicAuthorizedOperations: request.includeTopicAuthorizedOperations
            ? authorizedOperations.topic(access, topic.name ?? '')
            : notAsked,
        })),
        clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
          ? authorizedOperations.cluster(access)
          : notAsked,
      };
    },
    failure: () => undefined,
  });
}
