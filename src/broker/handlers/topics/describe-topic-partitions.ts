import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { describeTopicPartitionsApi } from '../../../kafka/protocol/messages/describe-topic-partitions.ts';
import type { ClientAccess } from '../../security/client-access.ts';
import type { Faults } from '../../server/faults.ts';
import { handler } from '../../server/handler.ts';
import { isTopicName } from '../../topics/topic-name.ts';
import type { Topics } from '../../topics/topics.ts';
import { authorizedOperations } from '../authorized-operations.ts';
import { describeTopic } from './metadata.ts';

/** The maximum number of partitions in one response, like Kafka's `max.request.partition.size.limit`. */
const partitionsPerPageMax = 2_000;

/**
 * DescribeTopicPartitions (key 75) describes topics like Metadata, but in pages, sorted by name. An empty list asks for
 * all topics.
 */
export function describeTopicPartitions({ topics, faults }: { topics: Topics; faults: Faults }) {
  const describe = (name: string, access: ClientAccess) => {
    access.check('topic', name);
    if (!isTopicName(name)) throw new KafkaError('INVALID_TOPIC_EXCEPTION', 'Invalid topic name.');
    return describeTopic(topics, topics.get(name));
  };

  return handler(describeTopicPartitionsApi, {
    async handle({ access }, { topics: wanted, responsePartitionLimit, cursor }) {
      const { topicName: firstName, partitionIndex: firstPartition } = cursor ?? { topicName: '', partitionIndex: 0 };
      if (firstPartition < 0) throw new KafkaError('INVALID_REQUEST', 'The cursor has a negative partition.');
      const visible = () => [...topics.all()].filter(({ name }) => access.may('topic', name));
      const names = new Set((wanted.length === 0 ? visible() : wanted).map(({ name }) => name));
      const page = [];
      let left = Math.min(Math.max(responsePartitionLimit, 1), partitionsPerPageMax);
      for (const name of [...names].filter((each) => each >= firstName).sort()) {
        if (left === 0) return { topics: page, nextCursor: { topicName: name, partitionIndex: 0 } };
        const part = await faults.part('Looking up a topic', () => describe(name, access));
        const all = 'partitions' in part ? part.partitions : [];
        const from = name === firstName ? firstPartition : 0;
        const partitions = all
          .slice(from, from + left)
          .map((each) => ({ ...each, eligibleLeaderReplicas: [], lastKnownElr: [] }));
        page.push({ name, ...part, partitions, topicAuthorizedOperations: authorizedOperations.topic(access, name) });
        left -= partitions.length;
        const next = from + partitions.length;
        if (next < all.length) return { topics: page, nextCursor: { topicName: name, partitionIndex: next } };
      }
      return { topics: page };
    },
    failure: (errorCode, _errorMessage, { topics: wanted }) => ({
      topics: wanted.map(({ name }) => ({ name, errorCode })),
    }),
  });
}
