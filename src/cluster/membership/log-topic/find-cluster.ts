import type { KafkaClient } from '../../../kafka/client.ts';
import { asLogError } from '../../../kafka/connection/client-error.ts';
import { membersSuffix } from '../../../runtime/access.ts';
import { Backoff, type Clock, pause, unlessAborted } from '../../../runtime/clock.ts';
import { rootMessage } from '../../../runtime/errors.ts';
import type { Logger } from '../../../runtime/logger.ts';
import { topicName } from '../../../table/peers.ts';
import { parseHeartbeat } from './heartbeat.ts';

export interface ClusterSearch {
  readonly kafka: Pick<KafkaClient, 'topicNames' | 'compactedTopic'>;
  readonly names: Iterable<string>;
  /** CLUSTER_SECRET. If it is set, only heartbeats that are signed with it count. */
  readonly secret: string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** An older heartbeat is that of a killed node. The limit leaves room for clocks that differ. */
const heartbeatAgeMsMax = 300_000;

/**
 * Returns the first of `search.names` whose topic `NAME-members` has a recent heartbeat. It retries until Kafka
 * answers. Returns undefined if there is no such name, or if `signal` aborts.
 */
export async function findCluster(search: ClusterSearch, signal: AbortSignal): Promise<string | undefined> {
  const backoff = new Backoff(250, 5_000);
  while (!signal.aborted) {
    try {
      return await unlessAborted(firstRunning(search), signal);
    } catch (error) {
      search.logger.debug(`could not look for other clusters with these tables: ${rootMessage(error)}; retrying`);
    }
    await pause(search.clock, backoff.nextMs(), signal);
  }
  return undefined;
}

async function firstRunning(search: ClusterSearch): Promise<string | undefined> {
  // Kafka leaves out the topics that this user may not see.
  const topics = new Set(await search.kafka.topicNames());
  for (const name of search.names) {
    if (topics.has(name + membersSuffix) && (await hasHeartbeat(search, name + membersSuffix))) return name;
  }
  return undefined;
}

async function hasHeartbeat({ kafka, secret, clock }: ClusterSearch, topic: string): Promise<boolean> {
  const found = await kafka.compactedTopic(topic).catch((error: unknown) => {
    const reason = asLogError(error, `read topic "${topic}"`);
    // Skip a topic that Kafka does not let this node read. The node cannot be a member of that cluster.
    if (reason.code !== 'log_rejected') throw reason;
  });
  if (!found) return false;
  const signing = secret === undefined ? undefined : { secret, topic: topicName(found.description), freshFrom: 0 };
  return [...found.values].some(
    ([key, { value, offset, timestampMs }]) =>
      clock.nowMs() - timestampMs < heartbeatAgeMsMax &&
      typeof parseHeartbeat(key, value, offset, signing) === 'object',
  );
}
