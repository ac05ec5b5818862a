import type { KafkaClient } from '../../../kafka/client.ts';
import { asLogError } from '../../../kafka/connection/client-error.ts';
import { membersSuffix } from '../../../runtime/access.ts';
import { Backoff, type Clock, pause, unlessAborted } from '../../../runtime/clock.ts';
import { rootMessage } from '../../../runtime/errors.ts';
import { canonicalHostPort } from '../../../runtime/host-port.ts';
import type { Logger } from '../../../runtime/logger.ts';
import { topicName } from '../../../table/peers.ts';
import { parseHeartbeat } from './heartbeat.ts';
import { heartbeatEveryMs } from './log-membership.ts';

export interface ClusterSearch {
  readonly kafka: Pick<KafkaClient, 'topicNames' | 'compactedTopic'>;
  /** The names that the cluster may have, the preferred one first. */
  readonly names: readonly string[];
  /** This node's id. */
  readonly id: string;
  /** CLUSTER_SECRET. If it is set, only heartbeats that are signed with it count. */
  readonly secret: string | undefined;
  /** Is called for each name that has a topic, also if no node runs. It may be called twice for a name. */
  readonly onTraces?: (name: string, traces: ClusterTraces) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface ClusterTraces {
  /** The number of nodes that have left the cluster, or 0 unless all have. */
  readonly stoppedNodes: number;
  /** When this node last wrote a heartbeat or a tombstone to the topic, by its own clock, or 0 if it never did. */
  readonly ownMs: number;
}

/** A cluster whose topic has heartbeats. */
interface Sighting extends Pick<ClusterTraces, 'ownMs'> {
  readonly name: string;
  /** The offset of the latest heartbeat. */
  readonly offset: number;
}

/** The first failures cause no warning, because Kafka may be just starting. */
const failuresBeforeWarning = 5;

/**
 * Returns those of `search.names` that are existing clusters. A cluster exists if its topic `NAME-members` has
 * heartbeats. The cluster that this node was last in comes first. The search retries until Kafka answers, because a
 * guess could split a cluster. Returns undefined if `signal` aborts.
 */
export async function findClusters(search: ClusterSearch, signal: AbortSignal): Promise<string[] | undefined> {
  const { clock, logger } = search;
  const backoff = new Backoff(250, 5_000);
  for (let failures = 1; !signal.aborted; failures += 1) {
    try {
      return await unlessAborted(ranked(search, signal), signal);
    } catch (error) {
      const line = `this node cannot tell yet which cluster it belongs to: ${rootMessage(error)}; retrying. To skip this, set clusterName`;
      if (failures === failuresBeforeWarning) logger.warn(line);
      else logger.debug(line);
    }
    await pause(clock, backoff.nextMs(), signal);
  }
  return undefined;
}

/**
 * Returns the clusters that have heartbeats, starting with the one that this node was last in. Killed nodes leave their
 * heartbeats behind. So if there are several clusters and some still get new heartbeats, only those are returned.
 */
async function ranked(search: ClusterSearch, signal: AbortSignal): Promise<string[]> {
  // Kafka leaves out the topics that this user may not see.
  const topics = new Set(await search.kafka.topicNames());
  const existing = search.names.filter((name) => topics.has(name + membersSuffix));
  const first = await sightings(search, existing, signal);
  const names = first.map(({ name }) => name);
  if (names.length < 2) return names;
  await pause(search.clock, 2.5 * heartbeatEveryMs, signal);
  const second = await sightings(search, names, signal);
  const running = second.filter(({ name, offset }) => offset > first[names.indexOf(name)]!.offset);
  return (running.length > 0 ? running : second).sort((a, b) => b.ownMs - a.ownMs).map(({ name }) => name);
}

async function sightings(search: ClusterSearch, names: readonly string[], signal: AbortSignal): Promise<Sighting[]> {
  const found: Sighting[] = [];
  for (const name of names) {
    if (signal.aborted) break;
    const sighting = await sight(search, name).catch((error: unknown) => {
      const reason = asLogError(error, `read topic "${name}${membersSuffix}"`);
      // Skip a topic that Kafka does not let this node read. The node cannot have been a member of that cluster.
      if (reason.code !== 'log_rejected') throw reason;
    });
    if (sighting) found.push(sighting);
  }
  return found;
}

async function sight({ kafka, id, secret, onTraces }: ClusterSearch, name: string): Promise<Sighting | undefined> {
  const topic = await kafka.compactedTopic(name + membersSuffix);
  if (topic === undefined) return undefined;
  const { description, values, deletedMs } = topic;
  const signing = secret === undefined ? undefined : { secret, topic: topicName(description), freshFrom: 0 };
  let latest = -1;
  for (const [key, { value, offset }] of values) {
    if (typeof parseHeartbeat(key, value, offset, signing) === 'object') latest = Math.max(latest, offset);
  }
  // A node that stops leaves a tombstone under its id.
  const stopped = latest < 0 ? [...deletedMs.keys()].filter((key) => canonicalHostPort(key) !== undefined) : [];
  const ownMs = values.get(id)?.timestampMs ?? deletedMs.get(id) ?? 0;
  onTraces?.(name, { stoppedNodes: stopped.length, ownMs });
  return latest < 0 ? undefined : { name, offset: latest, ownMs };
}
