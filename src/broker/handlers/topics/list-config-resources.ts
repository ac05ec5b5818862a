import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { listConfigResourcesApi } from '../../../kafka/protocol/messages/list-config-resources.ts';
import { handler } from '../../server/handler.ts';
import { brokerId, type Topics } from '../../topics/topics.ts';
import { resourceTypes } from './config-entries.ts';

/** The first version in which a request can name resource types. Version 0 lists only client metrics. */
const typesFrom = 1;

/**
 * Handles ListConfigResources (key 74), which lists the broker, its logger and all topics. Groups and client metrics
 * have no settings here.
 */
export function listConfigResources(topics: Topics) {
  const known: readonly number[] = Object.values(resourceTypes);
  return handler(listConfigResourcesApi, {
    handle({ version }, { resourceTypes: wanted }) {
      if (version < typesFrom) return {};
      const unknown = wanted.find((type) => !known.includes(type));
      if (unknown !== undefined) throw new KafkaError('UNSUPPORTED_VERSION', `Unknown resource type ${unknown}.`);
      const all = [
        { resourceType: resourceTypes.brokerLogger, resourceName: String(brokerId) },
        { resourceType: resourceTypes.broker, resourceName: String(brokerId) },
        ...Array.from(topics.all(), ({ name }) => ({ resourceType: resourceTypes.topic, resourceName: name })),
      ];
      return { configResources: all.filter((each) => wanted.length === 0 || wanted.includes(each.resourceType)) };
    },
  });
}
