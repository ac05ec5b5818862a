import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { alterConfigsApi } from '../../../kafka/protocol/messages/alter-configs.ts';
import { incrementalAlterConfigsApi } from '../../../kafka/protocol/messages/incremental-alter-configs.ts';
import { paced } from '../../../runtime/turns.ts';
import type { Faults } from '../../server/faults.ts';
import { type Handler, handler } from '../../server/handler.ts';
import {
  checkTopicConfig,
  overridesOf,
  type TopicConfigName,
  type TopicOverrides,
  topicConfigs,
  topicConfigValue,
} from '../../topics/topic-configs.ts';
import type { Topics } from '../../topics/topics.ts';
import { resourceTypes } from './config-entries.ts';
import { checkBroker } from './describe-configs.ts';

interface Parts {
  readonly topics: Topics;
  readonly faults: Faults;
}

interface Change {
  readonly name: string;
  readonly value: string | null;
  /** One of `operations`. Only IncrementalAlterConfigs has this field. */
  readonly configOperation: number;
}

type Alter = (before: TopicOverrides, changes: readonly Change[]) => TopicOverrides;

/** The protocol's numbers for the operations on a setting (KIP-339). */
const operations = { set: 0, delete: 1, append: 2, subtract: 3 } as const;

/**
 * Broker settings that are accepted but ignored, since this broker has neither replication nor Kerberos. Tools that
 * move partitions set the replication limits first, and would fail if these were refused.
 */
const ignoredBrokerSettings = [
  'leader.replication.throttled.rate',
  'follower.replication.throttled.rate',
  'replica.alter.log.dirs.io.max.bytes.per.second',
  'sasl.kerberos.min.time.before.relogin',
];

/** AlterConfigs (key 33) replaces all settings of a topic. Settings that the request omits return to their defaults. */
export const alterConfigs = (parts: Parts): Handler =>
  altering(alterConfigsApi as unknown as typeof incrementalAlterConfigsApi, parts, (_before, changes) =>
    overridesOf(changes),
  );

/** IncrementalAlterConfigs (key 44) changes only the settings that it names. */
export const incrementalAlterConfigs = (parts: Parts): Handler =>
  altering(incrementalAlterConfigsApi, parts, changedBy);

function altering(api: typeof incrementalAlterConfigsApi, { topics, faults }: Parts, alter: Alter): Handler {
  return handler(api, {
    async handle({ access }, { resources, validateOnly }) {
      const responses = [];
      const rest = paced();
      for (const { resourceType, resourceName, configs } of resources) {
        await rest();
        const part = await faults.part('Altering settings', async () => {
          if (resourceType === resourceTypes.broker) {
            access.check('cluster');
            checkBroker(resourceName);
            return checkBrokerChanges(configs);
          }
          if (resourceType !== resourceTypes.topic) {
            throw new KafkaError('INVALID_REQUEST', 'Only topics and brokers have settings that can be altered.');
          }
          access.check('topic', resourceName);
          const { isInternal, overrides } = topics.get(resourceName);
          if (isInternal) throw new KafkaError('INVALID_REQUEST', `${resourceName} belongs to the broker.`);
          if (validateOnly) alter(overrides, configs);
          else await topics.configure(resourceName, (before) => alter(before, configs));
          return {};
        });
        responses.push({ resourceType, resourceName, ...part });
      }
      return { responses };
    },
  });
}

/**
 * Refuses changes to the broker's settings with a `KafkaError` INVALID_REQUEST. Deletions and changes to
 * `ignoredBrokerSettings` are accepted, and do nothing.
 */
function checkBrokerChanges(changes: readonly Change[]): object {
  const refused = changes.filter(
    ({ name, configOperation }) => configOperation !== operations.delete && !ignoredBrokerSettings.includes(name),
  );
  if (refused.length === 0) return {};
  const names = refused.map(({ name }) => name).join(', ');
  throw new KafkaError(
    'INVALID_REQUEST',
    `Set broker options when the broker starts. These cannot be altered: ${names}`,
  );
}

function changedBy(before: TopicOverrides, changes: readonly Change[]): TopicOverrides {
  const overrides: Partial<Record<TopicConfigName, string>> = { ...before };
  const names = changes.map(({ name }) => name);
  if (new Set(names).size < names.length) {
    throw new KafkaError('INVALID_REQUEST', 'Error due to duplicate config keys');
  }
  for (const change of changes) {
    // As in Kafka, deleting an unknown setting is no error, because some programs delete every setting that they know.
    if (change.configOperation === operations.delete) {
      delete overrides[change.name as TopicConfigName];
      continue;
    }
    const name = checkTopicConfig(change.name, topicConfigs[change.name as TopicConfigName]?.default ?? '');
    const value = valueAfter(overrides, name, change);
    checkTopicConfig(name, value);
    overrides[name] = value;
  }
  return overrides;
}

function valueAfter(overrides: TopicOverrides, name: TopicConfigName, { configOperation, value }: Change): string {
  if (value === null) throw new KafkaError('INVALID_REQUEST', `Null value not supported for : ${name}`);
  if (configOperation === operations.set) return value;
  if (configOperation !== operations.append && configOperation !== operations.subtract) {
    throw new KafkaError('INVALID_REQUEST', `Unknown operation ${configOperation}.`);
  }
  if (topicConfigs[name].kind !== 'list') {
    throw new KafkaError('INVALID_CONFIG', `Can't append to or subtract from ${name}, which is not a list.`);
  }
  const parts = (text: string): string[] => text.split(',').map((part) => part.trim());
  const current = parts(topicConfigValue(overrides, name));
  const given = parts(value);
  const after =
    configOperation === operations.append
      ? [...current, ...given.filter((part) => !current.includes(part))]
      : current.filter((part) => !given.includes(part));
  return after.join(',');
}
