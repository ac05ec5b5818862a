import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { createPartitionsApi } from '../../../kafka/protocol/messages/create-partitions.ts';
import { paced } from '../../../runtime/turns.ts';
import type { Faults } from '../../server/faults.ts';
import { handler } from '../../server/handler.ts';
import type { Topics } from '../../topics/topics.ts';
import { checkBrokers } from './create-topics.ts';

/**
 * Handles CreatePartitions (key 37), which adds partitions to topics. A topic's `count` is its new total number of
 * partitions.
 */
export function createPartitions({ topics, faults }: { topics: Topics; faults: Faults }) {
  return handler(createPartitionsApi, {
    async handle({ access }, { topics: wanted, validateOnly }) {
      const results = [];
      const rest = paced();
      for (const { name, count, assignments } of wanted) {
        await rest();
        const part = await faults.part('Adding partitions', async () => {
          access.check('topic', name);
          topics.checkPartitionCount(name, count);
          if (topics.find(name)!.isInternal) {
            throw new KafkaError('INVALID_TOPIC_EXCEPTION', `${name} belongs to the broker and has one partition.`);
          }
          const added = count - topics.find(name)!.logs.length;
          if (assignments !== null && assignments.length !== added) {
            throw new KafkaError(
              'INVALID_REPLICA_ASSIGNMENT',
              `Attempted to add ${added} additional partition(s), but only ${assignments.length} assignment(s) were specified.`,
            );
          }
          for (const { brokerIds } of assignments ?? []) checkBrokers(brokerIds);
          if (!validateOnly) await topics.addPartitions(name, count);
          return {};
        });
        results.push({ name, ...part });
      }
      return { results };
    },
  });
}
