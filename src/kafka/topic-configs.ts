import { apis } from './connection/apis.ts';
import { type Brokers, perClient } from './connection/brokers.ts';
import { Gatherer } from './connection/gatherer.ts';
import { kafkaErrorOf, kafkaErrors } from './protocol/errors.ts';

const topicResource = 2;

const gathererOf = perClient((brokers) => {
  const send = async (questions: readonly { topic: string; names: readonly string[] }[]) => {
    const resources = questions.map(({ topic, names }) => ({
      resourceType: topicResource,
      resourceName: topic,
      configurationKeys: names,
    }));
    const { results } = await brokers.ask(apis.describeConfigs, { resources });
    const byTopic = new Map(results.map((result) => [result.resourceName, result]));
    return questions.map(({ topic }) => byTopic.get(topic));
  };
  return new Gatherer({ send, subjectOf: ({ topic }) => topic });
});

/** Returns the named settings of a topic. The result is empty if this user may not read them. */
export async function topicConfigs(
  brokers: Brokers,
  topic: string,
  names: readonly string[],
): Promise<ReadonlyMap<string, string | null>> {
  const result = await gathererOf(brokers).ask({ topic, names });
  const { errorCode, errorMessage, configs } = result ?? { errorCode: kafkaErrors.UNKNOWN_SERVER_ERROR.code };
  if (errorCode === kafkaErrors.TOPIC_AUTHORIZATION_FAILED.code) return new Map();
  if (errorCode !== 0 || configs === undefined) throw kafkaErrorOf(errorCode, errorMessage ?? '');
  return new Map(configs.map(({ name, value }) => [name, value]));
}
