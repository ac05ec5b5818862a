import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { describeConfigsApi } from '../../../kafka/protocol/messages/describe-configs.ts';
import { paced } from '../../../runtime/turns.ts';
import type { ClientAccess } from '../../security/client-access.ts';
import type { Faults } from '../../server/faults.ts';
import { handler } from '../../server/handler.ts';
import { brokerId, type Topics } from '../../topics/topics.ts';
import type { BrokerSettings } from './broker-settings.ts';
import { describeBrokerConfigs, describeTopicConfigs, resourceTypes } from './config-entries.ts';

interface Parts {
  readonly topics: Topics;
  readonly faults: Faults;
  readonly brokerSettings: BrokerSettings;
}

/** Handles DescribeConfigs (key 32), which returns the settings of topics or of the broker. */
export function describeConfigs({ topics, faults, brokerSettings }: Parts) {
  const entriesOf = (resourceType: number, resourceName: string, access: ClientAccess) => {
    if (resourceType === resourceTypes.topic) access.check('topic', resourceName);
    else access.check('cluster');
    switch (resourceType) {
      case resourceTypes.topic:
        return describeTopicConfigs(topics.get(resourceName).overrides);
      case resourceTypes.broker:
        checkBroker(resourceName);
        // An empty name asks for the cluster-wide broker settings, and this broker has none.
        return resourceName === '' ? [] : describeBrokerConfigs(brokerSettings);
      case resourceTypes.brokerLogger:
      case resourceTypes.clientMetrics:
      case resourceTypes.group:
        return [];
      default:
        throw new KafkaError('INVALID_REQUEST', `Unknown resource type ${resourceType}.`);
    }
  };

  return handler(describeConfigsApi, {
    async handle({ access }, { resources, includeSynonyms, includeDocumentation }) {
      const results = [];
      const rest = paced();
      for (const { resourceType, resourceName, configurationKeys } of resources) {
        await rest();
        const part = await faults.part('Describing settings', () => ({
          configs: entriesOf(resourceType, resourceName, access)
            .filter(({ name }) => configurationKeys === null || configurationKeys.includes(name))
            .map((entry) => ({
              ...entry,
              synonyms: includeSynonyms ? entry.synonyms : [],
              documentation: includeDocumentation ? entry.documentation : null,
            })),
        }));
        results.push({ resourceType, resourceName, ...part });
      }
      return { results };
    },
  });
}

/** Throws a `KafkaError` INVALID_REQUEST unless the name is this broker's id or is empty, which means all brokers. */
export function checkBroker(resourceName: string): void {
  if (resourceName === '' || resourceName === String(brokerId)) return;
  throw new KafkaError('INVALID_REQUEST', `This is broker ${brokerId}, not ${resourceName}.`);
}
