import { BitacoraError } from '../runtime/errors.ts';
import { apis } from './connection/apis.ts';
import type { Brokers } from './connection/brokers.ts';
import { defaultLagMs } from './default-past.ts';
import type { TopicSettings } from './log.ts';
import { KafkaError, kafkaErrorOf, kafkaErrors } from './protocol/errors.ts';

export type TopicConfig = readonly [name: string, value: string];

/** Sends CreateTopics requests for one topic, and interprets their errors. */
export interface TopicCreator {
  /**
   * Creates the topic. Resolves with true, or with false if the topic exists already. With `validateOnly`, Kafka only
   * checks the request.
   */
  create(configs: readonly TopicConfig[], validateOnly: boolean): Promise<boolean>;
  /** Returns the name of the error with which Kafka answered, or undefined if Kafka did not answer. */
  answerOf(error: unknown): string | undefined;
}

export interface Creation {
  /** False if the topic existed already. */
  readonly isCreated: boolean;
  /** The settings that Kafka did not allow. */
  readonly leftOut: readonly TopicConfig[];
}

/** The errors that mean that Kafka refused a topic setting. Different providers use different ones. */
const refusalsOfSettings: readonly (string | undefined)[] = ['POLICY_VIOLATION', 'INVALID_CONFIG', 'INVALID_REQUEST'];
const replicasWanted = 3;
const minLag = 'min.compaction.lag.ms';
const createWithinMs = 8_000;

/**
 * Creates a topic with `configs`, leaving out the settings that Kafka refuses. Settings that decide which records Kafka
 * removes are never left out: if Kafka refuses one of those, or one that `needed` names, the creation fails.
 */
export async function createWithAllowedConfigs(
  configs: readonly TopicConfig[],
  { create, answerOf }: TopicCreator,
  needed: readonly string[] = [],
): Promise<Creation> {
  const attempt = (chosen: readonly TopicConfig[], validateOnly: boolean): Promise<boolean | 'refused'> =>
    create(chosen, validateOnly).catch((error: unknown) => {
      if (refusalsOfSettings.includes(answerOf(error))) return 'refused';
      throw error;
    });
  const required = requiredAmong(configs, needed);
  let allowed = configs;
  let outcome = await attempt(configs, false);
  if (outcome === 'refused') {
    allowed = required;
    // Add the optional settings to `allowed` one at a time, and keep each that Kafka accepts. Repeat until a whole pass
    // adds none. One pass is not enough: if the brokers' policy demands setting B, then setting A is refused until B
    // has been added.
    for (let before = -1; before !== allowed.length; ) {
      before = allowed.length;
      for (const config of configs.filter((each) => !allowed.includes(each))) {
        if ((await attempt([...allowed, config], true)) !== 'refused') allowed = [...allowed, config];
      }
    }
    if (allowed !== required) outcome = await attempt(allowed, false);
  }
  if (outcome === 'refused') {
    allowed = required;
    outcome = await create(required, false);
  }
  return { isCreated: outcome, leftOut: outcome ? configs.filter((each) => !allowed.includes(each)) : [] };
}

/**
 * Returns a message for users that lists the settings that Kafka refused for a new topic. Returns undefined if Kafka
 * refused none.
 */
export function leftOutText(topic: string, { leftOut }: Creation): string | undefined {
  if (leftOut.length === 0) return undefined;
  const settings = leftOut.map(([name, value]) => `${name}=${value}`).join(', ');
  return `Kafka does not allow ${settings}, so topic "${topic}" has the cluster's defaults instead`;
}

/** Returns the settings that must not be left out, because they decide which records Kafka removes. */
function requiredAmong(configs: readonly TopicConfig[], needed: readonly string[]): readonly TopicConfig[] {
  const isOnlyCompacted = configs.some(([name, value]) => name === 'cleanup.policy' && value === 'compact');
  const names = isOnlyCompacted ? ['cleanup.policy'] : ['cleanup.policy', 'retention.ms', 'retention.bytes'];
  return configs.filter(([name]) => names.includes(name) || needed.includes(name));
}

/**
 * Calls `createWith` with three replicas, or with fewer if the cluster has fewer brokers. Brokers that are down count
 * too. `running` is the number of brokers in the metadata.
 */
export async function withReplicas<T>(
  brokers: Brokers,
  running: number,
  createWith: (replicationFactor: number) => Promise<T>,
  answerOf: TopicCreator['answerOf'],
): Promise<T> {
  const known = running >= replicasWanted ? replicasWanted : Math.min(replicasWanted, await countBrokers(brokers));
  try {
    // If only two brokers are known, a third is most likely restarting, so try three replicas first. A KRaft controller
    // assigns one even to a stopped broker.
    if (known === 2) return await createWith(replicasWanted);
  } catch (error) {
    const answer = answerOf(error);
    if (answer !== 'INVALID_REPLICATION_FACTOR' && !refusalsOfSettings.includes(answer)) throw error;
  }
  return createWith(known).catch((error: unknown) => {
    if (known <= running || answerOf(error) !== 'INVALID_REPLICATION_FACTOR') throw error;
    const detail = `the topic needs ${known} brokers, and only ${running} of them run. Start the others, or create the topic yourself`;
    throw new KafkaError('NOT_ENOUGH_REPLICAS', detail);
  });
}

/** Returns min.insync.replicas. With three replicas, an acknowledged write survives the loss of any one broker. */
export function minInsyncFor(replicationFactor: number): number {
  return replicationFactor >= replicasWanted ? 2 : 1;
}

/** Creates the topic of a table, a journal or a side topic. */
export async function createTopic(brokers: Brokers, topic: string, settings: TopicSettings): Promise<Creation> {
  const { brokers: running, controller } = await brokers.metadata(topic);
  const keepPastMs = settings.keepPastMs ?? (await defaultLagMs(brokers, topic, settings.defaultPastMs));
  const createWith = (replicationFactor: number): Promise<Creation> =>
    createWithAllowedConfigs(
      configsOf({ ...settings, keepPastMs }, replicationFactor),
      {
        create: async (configs, validateOnly) => {
          const wanted = { name: topic, numPartitions: settings.partitions, replicationFactor };
          const topics = [{ ...wanted, configs: configs.map(([name, value]) => ({ name, value })) }];
          const connection = await brokers.node(controller);
          const answer = await connection.request(apis.createTopics, {
            topics,
            timeoutMs: createWithinMs,
            validateOnly,
          });
          const { errorCode, errorMessage } = answer.topics[0] ?? { errorCode: kafkaErrors.UNKNOWN_SERVER_ERROR.code };
          if (errorCode === 0 || errorCode === kafkaErrors.TOPIC_ALREADY_EXISTS.code) return errorCode === 0;
          throw kafkaErrorOf(errorCode, errorMessage ?? '');
        },
        answerOf,
      },
      settings.keepPastMs ? [minLag] : [],
    );
  return withReplicas(brokers, running, createWith, answerOf).catch((error: unknown) => {
    if (!settings.keepPastMs || !refusalsOfSettings.includes(answerOf(error))) throw error;
    throw new BitacoraError(
      'log_rejected',
      `Kafka refuses to create topic "${topic}" with ${minLag}=${settings.keepPastMs} (${(error as Error).message}). ` +
        'If the cluster limits that setting, as its max.compaction.lag.ms does, lower "keepPast" (KEEP_PAST), or create the topic yourself',
      { cause: error },
    );
  });
}

/**
 * Counts all brokers. The metadata lists only running brokers, but the replicas of topics also name brokers that are
 * down.
 */
async function countBrokers(brokers: Brokers): Promise<number> {
  const cluster = await brokers.allTopics();
  const replicas = cluster.topics.flatMap(({ partitions }) => partitions.flatMap(({ replicaNodes }) => replicaNodes));
  return new Set([...cluster.brokers.map(({ nodeId }) => nodeId), ...replicas]).size;
}

function answerOf(error: unknown): string | undefined {
  return error instanceof KafkaError ? error.error : undefined;
}

function configsOf(settings: TopicSettings, replicationFactor: number): readonly TopicConfig[] {
  const { maxMessageBytes, uncompactedBytesMax, isJournal, keepPastMs = 0 } = settings;
  const configs = {
    ...(isJournal
      ? { 'cleanup.policy': 'delete', 'retention.ms': -1, 'retention.bytes': -1 }
      : { 'cleanup.policy': 'compact' }),
    'max.message.bytes': maxMessageBytes,
    'min.insync.replicas': minInsyncFor(replicationFactor),
    // The cluster's max.compaction.lag.ms stays, because it may be a promise to erase data.
    ...(keepPastMs > 0 && { [minLag]: keepPastMs }),
    ...(uncompactedBytesMax !== undefined && compactedSoon(uncompactedBytesMax)),
  };
  return Object.entries(configs).map(([name, value]) => [name, String(value)]);
}

/**
 * Returns topic settings that make Kafka compact soon. Kafka never compacts the active segment, so these settings close
 * it by size, or within an hour. They also start compaction when a tenth of the log is uncompacted, instead of half.
 */
function compactedSoon(uncompactedBytesMax: number): Record<string, number> {
  return { 'segment.bytes': uncompactedBytesMax, 'segment.ms': 3_600_000, 'min.cleanable.dirty.ratio': 0.1 };
}
