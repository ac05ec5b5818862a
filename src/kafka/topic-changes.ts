/**
 * Kafka acknowledges a change to a topic once its controller has it. Brokers learn of the change later, and give
 * outdated answers until then. So a command waits for the brokers, or the next command might not see its change.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { Backoff, withDeadline } from '../runtime/clock.ts';
import { FatalError } from '../runtime/errors.ts';
import { commandLine } from '../runtime/shell-words.ts';
import { apis } from './connection/apis.ts';
import type { Brokers } from './connection/brokers.ts';
import { WireClientError } from './connection/client-error.ts';
import { kafkaErrorOf, kafkaErrors } from './protocol/errors.ts';

/** The new value of each setting. null resets it to its default. */
export type ConfigChanges = ReadonlyMap<string, string | null>;

/** Asks one broker whether it knows of a change. */
export type ChangeCheck = (brokers: Brokers, nodeId: number) => Promise<boolean>;

export const shownWithinMs = 15_000;

/**
 * The next three constants are codes of Kafka's protocol: the resource type "topic", the config source "set on the
 * topic itself", and the operations of IncrementalAlterConfigs.
 */
const topicResource = 2;
const topicSource = 1;
const operations = { set: 0, delete: 1 } as const;

const { UNKNOWN_TOPIC_OR_PARTITION, TOPIC_AUTHORIZATION_FAILED, REQUEST_TIMED_OUT, UNKNOWN_SERVER_ERROR } = kafkaErrors;

/**
 * Changes only the named settings. Returns false, and changes nothing, if Kafka is older than 2.3 and cannot do that.
 */
export async function alterNamedConfigs(brokers: Brokers, topic: string, changes: ConfigChanges): Promise<boolean> {
  // Send the change to one broker directly. `brokers.ask` may send a request twice, and a late duplicate could undo a
  // later change.
  const connection = await brokers.node((await brokers.metadata(topic)).controller);
  if (connection.version(apis.incrementalAlterConfigs) === undefined) return false;
  const configs = [...changes].map(([name, value]) => ({
    name,
    value,
    configOperation: value === null ? operations.delete : operations.set,
  }));
  const { responses } = await connection
    .request(apis.incrementalAlterConfigs, {
      resources: [{ resourceType: topicResource, resourceName: topic, configs }],
    })
    .catch((error: Error) => Promise.reject(unconfirmed(topic, error.message)));
  const { errorCode, errorMessage } = responses[0] ?? { errorCode: UNKNOWN_SERVER_ERROR.code };
  if (errorCode === REQUEST_TIMED_OUT.code) throw unconfirmed(topic, 'REQUEST_TIMED_OUT');
  if (errorCode !== 0) throw kafkaErrorOf(errorCode, errorMessage ?? '');
  return true;
}

/** Returns the error for a change to a topic or a group whose fate is unknown. */
export function unconfirmed(name: string, why: string, kind: 'topics' | 'groups' = 'topics'): FatalError {
  return new FatalError(
    `Kafka did not confirm the change (${why}); "${commandLine([kind, 'describe', name])}" shows if it was made`,
  );
}

/** Resolves with true once all brokers show the change, or with false after `shownWithinMs`. */
export async function untilShown(brokers: Brokers, check: ChangeCheck): Promise<boolean> {
  const { clock } = brokers;
  const deadlineMs = clock.monotonicMs() + shownWithinMs;
  const leftMs = (): number => deadlineMs - clock.monotonicMs();
  const backoff = new Backoff(20, 500);
  const shows = (nodeId: number): Promise<boolean> => check(brokers, nodeId).catch(cannotBeAsked);
  const allShow = async (): Promise<boolean> =>
    (await Promise.all((await brokers.nodeIds()).map(shows))).every(Boolean);
  while (leftMs() > 0) {
    // If asking the brokers fails, try again in the next round. Kafka has already made the change, so such an error
    // must not fail the command.
    const round = allShow().catch(() => false);
    if (await withDeadline(round, leftMs(), clock)) return true;
    // Use a real timer. The clock's timers do not keep the process alive, and there may be no connection that does.
    await sleep(backoff.nextMs());
  }
  return false;
}

/**
 * Whether the error means that a broker is unreachable or does not support the request. After changing a topic, a CLI
 * command waits until all brokers show the change. It need not wait for such a broker, which cannot give anyone an
 * outdated answer.
 */
function cannotBeAsked(error: unknown): boolean {
  return error instanceof WireClientError && (error.kind === 'unreachable' || error.kind === 'unsupported');
}

/** Returns a check that the topic has the partition `last`, and that all partitions from `first` on have leaders. */
export function hasPartitions(topic: string, first = 0, last = 0): ChangeCheck {
  return async (brokers, nodeId) => {
    const { errorCode, partitions } = await brokers.metadataFrom(nodeId, topic);
    if (errorCode !== 0) return errorCode === TOPIC_AUTHORIZATION_FAILED.code;
    return partitions.length > last && partitions.every(({ partition, leader }) => partition < first || leader >= 0);
  };
}

/**
 * Returns a check that the topic is gone. A topic with another id counts as gone, because a running client may recreate
 * it at once.
 */
export function isDeleted(topic: string, deletedId: string | undefined): ChangeCheck {
  return async (brokers, nodeId) => {
    const { errorCode, topicId } = await brokers.metadataFrom(nodeId, topic);
    if (errorCode === 0) return topicId !== deletedId;
    return errorCode === UNKNOWN_TOPIC_OR_PARTITION.code || errorCode === TOPIC_AUTHORIZATION_FAILED.code;
  };
}

export interface PresentConfig {
  readonly name: string;
  readonly value: string | null;
  readonly isSensitive: boolean;
  /** Whether the setting is set on the topic itself. */
  readonly isOwn: boolean;
}

/** Returns all settings of a topic, from any broker that answers. */
export async function presentConfigs(brokers: Brokers, topic: string): Promise<PresentConfig[]> {
  const resources = [{ resourceType: topicResource, resourceName: topic, configurationKeys: null }];
  const [result] = (await brokers.ask(apis.describeConfigs, { resources })).results;
  if (result?.errorCode !== 0) {
    throw kafkaErrorOf(result?.errorCode ?? kafkaErrors.UNKNOWN_SERVER_ERROR.code, `topic ${topic}`);
  }
  return result.configs.map((config) => ({ ...config, isOwn: config.configSource === topicSource }));
}

export function hasConfigs(topic: string, changes: ConfigChanges): ChangeCheck {
  return async (brokers, nodeId) => {
    const resources = [{ resourceType: topicResource, resourceName: topic, configurationKeys: [...changes.keys()] }];
    const [result] = (await (await brokers.node(nodeId)).request(apis.describeConfigs, { resources })).results;
    if (result?.errorCode !== 0) return false;
    return [...changes].every(([name, wanted]) => {
      const own = result.configs.find((config) => config.name === name && config.configSource === topicSource);
      if (wanted === null || own === undefined) return wanted === null && own === undefined;
      return own.isSensitive || normalized(own.value ?? '') === normalized(wanted);
    });
  };
}

/**
 * Normalizes a setting's value for comparison. Kafka shows `0.50` as `0.5`, `TRUE` as `true`, and `compact, delete`
 * without the space.
 */
function normalized(value: string): string {
  const items = value.split(',').map((item) => item.trim().toLowerCase());
  return [...new Set(items.map((item) => (item === '' || Number.isNaN(Number(item)) ? item : Number(item))))].join();
}
