import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { deleteTopicsApi } from '../../../kafka/protocol/messages/delete-topics.ts';
import { noUuid } from '../../../kafka/protocol/schema.ts';
import { paced } from '../../../runtime/turns.ts';
import type { Faults } from '../../server/faults.ts';
import { handler } from '../../server/handler.ts';
import type { Topic, Topics } from '../../topics/topics.ts';

const structuresFrom = 6;

/** DeleteTopics (key 20), by name or, from version 6 on, by id. */
export function deleteTopics({ topics, faults }: { topics: Topics; faults: Faults }) {
  const topicOf = (name: string | null, topicId: string): Topic => {
    if (name !== null && topicId !== noUuid) {
      throw new KafkaError('INVALID_REQUEST', 'Give either the name or the id of a topic.');
    }
    return name === null ? topics.getById(topicId) : topics.get(name);
  };

  return handler(deleteTopicsApi, {
    async handle({ version, access }, request) {
      const wanted =
        version >= structuresFrom ? request.topics : request.topicNames.map((name) => ({ name, topicId: noUuid }));
      const responses = [];
      const rest = paced();
      for (const { name, topicId } of wanted) {
        await rest();
        const part = await faults.part('Deleting a topic', async () => {
          if (name !== null) access.check('topic', name);
          const topic = topicOf(name, topicId);
          access.check('topic', topic.name);
          if (topic.isInternal) {
            throw new KafkaError('TOPIC_AUTHORIZATION_FAILED', `${topic.name} belongs to the broker.`);
          }
          await topics.remove(topic);
          return { name: topic.name, topicId: topic.id };
        });
        responses.push({ name, topicId, ...part });
      }
      return { responses };
    },
  });
}
