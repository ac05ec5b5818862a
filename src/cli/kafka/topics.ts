import kafkajs, { type Admin } from 'kafkajs';
import type { Brokers, TopicMetadata } from '../../kafka/connection/brokers.ts';
import {
  type Creation,
  createWithAllowedConfigs,
  leftOutText,
  minInsyncFor,
  withReplicas,
} from '../../kafka/create-topic.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { kafkaErrorOf, kafkaErrors } from '../../kafka/protocol/errors.ts';
import {
  alterNamedConfigs,
  type ChangeCheck,
  type ConfigChanges,
  hasConfigs,
  hasPartitions,
  isDeleted,
  presentConfigs,
  shownWithinMs,
  untilShown,
} from '../../kafka/topic-changes.ts';
import { FatalError } from '../../runtime/errors.ts';
import { commandLine } from '../../runtime/shell-words.ts';
import { confirmed, noLeader, protocolAnswer, untilReady, withAdmin } from './kafkajs-admin.ts';
import { withBrokers } from './with-brokers.ts';

type Note = (line: string) => void;

const minInsyncSetting = 'min.insync.replicas';

export interface TopicSummary {
  readonly topic: string;
  readonly partitions: number;
  readonly replicationFactor: number;
}

export interface PartitionDescription {
  readonly partition: number;
  /** The id of the leading broker, or undefined while the partition has no leader. */
  readonly leader: number | undefined;
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
  /** The first offset, or undefined while any partition of the topic has no leader. */
  readonly earliest: number | undefined;
  /** The last stable offset, or undefined while any partition of the topic has no leader. */
  readonly end: number | undefined;
}

export interface TopicDescription {
  readonly topic: string;
  readonly partitions: readonly PartitionDescription[];
  /** The settings that are set on the topic itself. A value is null if Kafka hides it. */
  readonly configs: Readonly<Record<string, string | null>>;
}

export interface NewTopic {
  readonly topic: string;
  /** The number of partitions, or undefined for the cluster's default. */
  readonly partitions: number | undefined;
  /** If it is absent, the topic gets the replicas and the min.insync.replicas that a node would give it. */
  readonly replicationFactor?: number | undefined;
  readonly configs: ReadonlyArray<readonly [name: string, value: string]>;
}

/** Returns whether the topic is one of Kafka's own, such as `__consumer_offsets`. */
export function isInternal(topic: string): boolean {
  return topic.startsWith('__');
}

export async function listTopics(connection: KafkaConnection): Promise<TopicSummary[]> {
  return withAdmin(connection, 'list topics', async (_admin, brokers) => {
    const { topics } = await brokers.allTopics();
    return topics
      .filter(({ errorCode }) => errorCode === 0)
      .map(({ name, partitions }) => ({
        topic: name!,
        partitions: partitions.length,
        replicationFactor: Math.min(...partitions.map(({ replicaNodes }) => replicaNodes.length)),
      }))
      .sort((a, b) => (a.topic < b.topic ? -1 : 1));
  });
}

/** Creates the topic, waits for the brokers to show it, and returns true. Returns false if the topic already exists. */
export async function createTopic(connection: KafkaConnection, wanted: NewTopic, note: Note): Promise<boolean> {
  const needed = wanted.configs.map(([name]) => name);
  const creation = await create(connection, wanted, needed, note);
  return creation.isCreated;
}

/**
 * Creates the topic if it does not exist. If Kafka refuses one of the settings, this tries again without that setting.
 * So pass only settings that are optional, and none that the user has asked for.
 */
export async function ensureTopic(connection: KafkaConnection, wanted: NewTopic, note: Note): Promise<void> {
  if ((await create(connection, wanted, [], note)).isCreated) note(`created topic ${wanted.topic}`);
}

/** Creates a topic, and waits for the brokers to show it. It fails if Kafka refuses a setting that `needed` names. */
async function create(
  connection: KafkaConnection,
  wanted: NewTopic,
  needed: readonly string[],
  note: Note,
): Promise<Creation> {
  const { topic } = wanted;
  const answerOf = (error: unknown): string | undefined => protocolAnswer(error)?.type;
  const creation = await withAdmin(connection, `create topic "${topic}"`, async (admin, brokers) => {
    if (wanted.replicationFactor !== undefined) {
      return { isCreated: await requestCreation(admin, wanted, false), leftOut: [] };
    }
    const createWith = (replicationFactor: number): Promise<Creation> => {
      const minInsync = minInsyncFor(replicationFactor);
      const isAdded = minInsync > 1 && !wanted.configs.some(([name]) => name === minInsyncSetting);
      const all = isAdded ? [...wanted.configs, [minInsyncSetting, String(minInsync)] as const] : wanted.configs;
      const request = (configs: NewTopic['configs'], validateOnly: boolean): Promise<boolean> =>
        requestCreation(admin, { ...wanted, replicationFactor, configs }, validateOnly);
      return createWithAllowedConfigs(all, { create: request, answerOf }, needed);
    };
    return withReplicas(brokers, (await brokers.nodeIds()).length, createWith, answerOf);
  });
  if (creation.isCreated) await waitForBrokers(connection, topic, hasPartitions(topic), note);
  const text = leftOutText(topic, creation);
  if (text !== undefined) note(text);
  return creation;
}

function requestCreation(admin: Admin, wanted: NewTopic, validateOnly: boolean): Promise<boolean> {
  const { topic, partitions, replicationFactor, configs } = wanted;
  const creation = admin.createTopics({
    validateOnly,
    // If kafkajs waits for leaders, it fails when the broker has not heard of the topic yet.
    waitForLeaders: false,
    topics: [
      {
        topic,
        // Where a number is left out, kafkajs sends -1, which asks for the cluster's default (KIP-464).
        ...(partitions === undefined ? {} : { numPartitions: partitions }),
        ...(replicationFactor === undefined ? {} : { replicationFactor }),
        configEntries: configs.map(([name, value]) => ({ name, value })),
      },
    ],
  });
  return validateOnly ? creation : confirmed(topic, creation);
}

export async function deleteTopic(connection: KafkaConnection, topic: string, note: Note): Promise<void> {
  const doing = `delete topic "${topic}"`;
  const deletedId = await withAdmin(connection, doing, async (admin, brokers) => {
    // The topic is looked up first, because kafkajs retries an unknown topic for a long time, and its error does not
    // name the topic.
    const [metadata] = await topicMetadata(brokers, [topic]);
    await confirmed(topic, admin.deleteTopics({ topics: [topic] }));
    return metadata!.topicId;
  });
  await waitForBrokers(connection, topic, isDeleted(topic, deletedId), note);
}

export async function describeTopics(
  connection: KafkaConnection,
  names: readonly string[],
): Promise<TopicDescription[]> {
  return withAdmin(connection, 'describe topics', async (admin, brokers) => {
    const metadata = await topicMetadata(brokers, names);
    const descriptions: TopicDescription[] = [];
    for (const { topic: name, partitions } of metadata) {
      const bounds = await boundsIfAny(admin, brokers, name);
      descriptions.push({
        topic: name,
        partitions: partitions.map(({ partition, leader, replicas, inSync }) => ({
          partition,
          leader: leader < 0 ? undefined : leader,
          replicas,
          isr: inSync,
          earliest: bounds.get(partition)?.earliest,
          end: bounds.get(partition)?.end,
        })),
        configs: Object.fromEntries(
          (await ownConfigs(brokers, name)).map(({ name, value, isSensitive }) => [name, isSensitive ? null : value]),
        ),
      });
    }
    return descriptions;
  });
}

/**
 * An export always has these settings, because another cluster may have other defaults, which would delete or refuse
 * records.
 */
const alwaysExported = ['cleanup.policy', 'max.message.bytes'];
/**
 * An export never has these settings, because they depend on the cluster, or would replace the timestamps of imported
 * records.
 */
const neverExported = /^min\.insync\.replicas$|^message\.timestamp\.type$|\.throttled\.replicas$/;

/** Returns the number of partitions and the settings that are needed to create the topic in another cluster. */
export async function exportedTopic(
  connection: KafkaConnection,
  topic: string,
): Promise<{ topic: string; partitions: number; settings: Record<string, string> }> {
  return withAdmin(connection, `export topic "${topic}"`, async (_admin, brokers) => {
    const [metadata] = await topicMetadata(brokers, [topic]);
    const configs = await ownConfigs(brokers, topic, alwaysExported);
    const settings = configs.filter(({ name }) => !neverExported.test(name)).map(({ name, value }) => [name, value]);
    return { topic, partitions: metadata!.partitions.length, settings: Object.fromEntries(settings) };
  });
}

/** Returns the end of each partition. */
export async function topicEnds(connection: KafkaConnection, topic: string): Promise<Map<number, number>> {
  return withAdmin(connection, `read the offsets of topic "${topic}"`, async (admin, brokers) => {
    return new Map([...(await partitionBounds(admin, brokers, topic))].map(([partition, { end }]) => [partition, end]));
  });
}

export async function addPartitions(
  connection: KafkaConnection,
  topic: string,
  count: number,
  note: Note,
): Promise<void> {
  const countBefore = await withAdmin(connection, `add partitions to topic "${topic}"`, async (admin, brokers) => {
    const [metadata] = await topicMetadata(brokers, [topic]);
    await confirmed(topic, admin.createPartitions({ topicPartitions: [{ topic, count }] }));
    return metadata!.partitions.length;
  });
  await waitForBrokers(connection, topic, hasPartitions(topic, countBefore, count - 1), note);
}

/** Changes some settings of a topic, and leaves the others as they are. */
export async function alterConfigs(
  connection: KafkaConnection,
  topic: string,
  changes: ConfigChanges,
  note: Note,
): Promise<void> {
  const doing = `change the settings of topic "${topic}"`;
  await withAdmin(connection, doing, async (admin, brokers) => {
    await topicMetadata(brokers, [topic]);
    const present = await ownConfigs(brokers, topic);
    for (const [name, value] of changes) {
      if (value === null && !present.some((config) => config.name === name)) {
        throw new FatalError(`topic "${topic}" does not set ${name}; nothing was changed`);
      }
    }
    const isAltered = await withBrokers(connection, doing, (brokers) => alterNamedConfigs(brokers, topic, changes));
    if (!isAltered) await replaceConfigs(admin, topic, present, changes);
  });
  await waitForBrokers(connection, topic, hasConfigs(topic, changes), note);
}

/**
 * Changes settings on Kafka before 2.3, which only has AlterConfigs. That request resets all settings that it does not
 * name, so this function sends the present settings along with the changes. It overwrites any change that somebody else
 * has made since the settings were read.
 */
async function replaceConfigs(
  admin: Admin,
  topic: string,
  present: readonly OwnConfig[],
  changes: ConfigChanges,
): Promise<void> {
  const kept = present.filter(({ name }) => !changes.has(name));
  const hidden = kept.find(({ isSensitive }) => isSensitive);
  if (hidden !== undefined) {
    throw new FatalError(`Kafka hides the value of ${hidden.name}, so it would be lost; nothing was changed`);
  }
  const set = [...changes].flatMap(([name, value]) => (value === null ? [] : [{ name, value }]));
  const resources = [{ type: kafkajs.ConfigResourceTypes.TOPIC, name: topic, configEntries: [...kept, ...set] }];
  await confirmed(topic, admin.alterConfigs({ validateOnly: false, resources }));
}

/**
 * Waits until all brokers show a change. Kafka has accepted the change already, so a broker that takes too long causes
 * only a warning.
 */
async function waitForBrokers(
  connection: KafkaConnection,
  topic: string,
  check: ChangeCheck,
  note: Note,
): Promise<void> {
  if (await withBrokers(connection, `look at topic "${topic}"`, (brokers) => untilShown(brokers, check))) return;
  note(
    `Kafka accepted the change to ${topic}, but not all brokers show it after ${shownWithinMs / 1_000} s; ` +
      `check it with "${commandLine(['topics', 'describe', topic])}"`,
  );
}

const { UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION, TOPIC_AUTHORIZATION_FAILED } = kafkaErrors;
/**
 * The errors that are reported as a missing topic, because "bitacora topics list" does not show such a topic either.
 */
const missingTopicErrors = [UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION, TOPIC_AUTHORIZATION_FAILED];

/**
 * Returns the metadata of the topics. Rejects with a `FatalError` that names the first topic that does not exist, or
 * that this login may not see.
 */
export async function topicMetadata(brokers: Brokers, names: readonly string[]): Promise<TopicMetadata[]> {
  const all = await Promise.all(names.map((name) => brokers.metadata(name)));
  for (const { topic, errorCode } of all) {
    if (missingTopicErrors.some(({ code }) => code === errorCode)) {
      throw new FatalError(`there is no topic "${topic}"; "bitacora topics list" shows all topics`);
    }
    if (errorCode !== 0) throw kafkaErrorOf(errorCode, `topic ${topic}`);
  }
  return all;
}

export interface PartitionBounds {
  readonly earliest: number;
  /** The last stable offset, where consumers of committed records stop. */
  readonly end: number;
}

/**
 * Returns the bounds of each partition. The map is empty if the topic does not exist, or if any partition has no
 * leader, since kafkajs then returns no offsets.
 */
export async function boundsIfAny(
  admin: Admin,
  brokers: Brokers,
  topic: string,
): Promise<Map<number, PartitionBounds>> {
  const { errorCode, partitions } = await brokers.metadata(topic);
  return errorCode === 0 && partitions.every(({ leader }) => leader >= 0)
    ? partitionBounds(admin, brokers, topic)
    : new Map();
}

/** Returns the topic's metadata. If a partition has no leader, it retries for a while before it rejects. */
export function ledMetadata(brokers: Brokers, topic: string): Promise<TopicMetadata> {
  return untilReady(() => checkedMetadata(brokers, topic));
}

async function checkedMetadata(brokers: Brokers, topic: string): Promise<TopicMetadata> {
  const [metadata] = await topicMetadata(brokers, [topic]);
  const lacking = metadata!.partitions.find(({ leader }) => leader < 0);
  if (lacking !== undefined) throw noLeader(topic, lacking.partition);
  return metadata!;
}

/** Returns the bounds of each partition. If a partition has no leader, it retries for a while before it rejects. */
export async function partitionBounds(
  admin: Admin,
  brokers: Brokers,
  topic: string,
): Promise<Map<number, PartitionBounds>> {
  const offsets = await untilReady(async () => {
    await checkedMetadata(brokers, topic);
    return admin.fetchTopicOffsets(topic);
  });
  return new Map(
    offsets
      .map(({ partition, low, high }) => [partition, { earliest: Number(low), end: Number(high) }] as const)
      .sort(([a], [b]) => a - b),
  );
}

interface OwnConfig {
  readonly name: string;
  readonly value: string;
  readonly isSensitive: boolean;
}

/**
 * Returns the settings that are set on the topic itself. Settings from the broker and Kafka's defaults are included
 * only if `always` names them.
 */
async function ownConfigs(brokers: Brokers, topic: string, always: readonly string[] = []): Promise<OwnConfig[]> {
  return (await untilReady(() => presentConfigs(brokers, topic)))
    .filter(({ name, isOwn }) => isOwn || always.includes(name))
    .map(({ name, value, isSensitive }) => ({ name, value: value!, isSensitive }))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** The largest batch that a topic accepts, in bytes. */
export async function maxMessageBytes(brokers: Brokers, topic: string): Promise<number> {
  const setting = 'max.message.bytes';
  const configs = await ownConfigs(brokers, topic, [setting]);
  const bytes = Number.parseInt(configs.find(({ name }) => name === setting)?.value ?? '', 10);
  return Number.isSafeInteger(bytes) ? bytes : defaultMaxMessageBytes;
}

/** Kafka's own default of max.message.bytes. */
const defaultMaxMessageBytes = 1_048_588;
