import {
  type TopicConfigName,
  type TopicOverrides,
  topicConfigs,
  topicConfigValue,
} from '../../topics/topic-configs.ts';
import type { BrokerSettings } from './broker-settings.ts';

/** The protocol's numbers for types of resources, and for sources and types of settings (KIP-226, KIP-569). */
export const resourceTypes = { topic: 2, broker: 4, brokerLogger: 8, clientMetrics: 16, group: 32 } as const;
const configSources = { topic: 1, staticBroker: 4, default: 5 } as const;
const configTypes = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 } as const;

/** Describes all settings of a topic, including those that have their default. */
export function describeTopicConfigs(overrides: TopicOverrides) {
  return (Object.keys(topicConfigs) as TopicConfigName[]).map((name) => {
    const value = topicConfigValue(overrides, name);
    const { kind, about, default: preset, brokerName } = topicConfigs[name];
    const isOwn = overrides[name] !== undefined;
    const own = { name, value, source: configSources.topic };
    const byDefault =
      brokerName === undefined ? [] : [{ name: brokerName, value: preset, source: configSources.default }];
    return {
      name,
      value,
      readOnly: false,
      configSource: isOwn ? configSources.topic : configSources.default,
      isSensitive: false,
      synonyms: isOwn ? [own, ...byDefault] : byDefault,
      configType: configTypes[kind],
      documentation: about,
    };
  });
}

/** Describes the broker's settings. All are read-only, because they are fixed when the broker starts. */
export function describeBrokerConfigs({ defaults, options }: BrokerSettings) {
  return [...brokerEntries(defaults, configSources.default), ...brokerEntries(options, configSources.staticBroker)];
}

function brokerEntries(settings: Readonly<Record<string, string>>, source: number) {
  return Object.entries(settings).map(([name, value]) => ({
    name,
    value,
    readOnly: true,
    configSource: source,
    isSensitive: false,
    synonyms: [{ name, value, source }],
    configType: configTypes[kindOf(value)],
    documentation: null,
  }));
}

function kindOf(value: string): keyof typeof configTypes {
  if (value === 'true' || value === 'false') return 'boolean';
  if (!/^-?\d+$/.test(value)) return 'string';
  return Math.abs(Number(value)) > 0x7fff_ffff ? 'long' : 'int';
}
