import { findCluster } from '../cluster/membership/log-topic/find-cluster.ts';
import { LogMembership } from '../cluster/membership/log-topic/log-membership.ts';
import { defaultClusterName, type Membership } from '../cluster/membership/membership.ts';
import { StaticMembership } from '../cluster/membership/static-membership.ts';
import { ZookeeperMembership } from '../cluster/membership/zookeeper/zookeeper-membership.ts';
import type { KafkaClient } from '../kafka/client.ts';
import { takesWrites } from '../node/table-settings.ts';
import { membersSuffix } from '../runtime/access.ts';
import type { Clock } from '../runtime/clock.ts';
import { FatalError } from '../runtime/errors.ts';
import type { Service } from '../runtime/lifecycle.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Config } from './config/config.ts';

const zookeeperSessionTimeoutMs = 10_000;

/** Chooses how this node finds other nodes. `clusterName` is undefined if the cluster has no name. */
export function membershipOf(
  config: Config,
  kafka: KafkaClient,
  clock: Clock,
  logger: Logger,
  onFatal: (error: FatalError) => void,
): { readonly membership: Membership; readonly clusterName: string | undefined } {
  const { peers, clusterName, clusterSecret: secret } = config;
  if (peers?.length === 0) {
    logger.info('CLUSTER_SECRET is not set, so this node looks for no others: set it on all nodes of a cluster');
    return { membership: new StaticMembership(peers), clusterName: undefined };
  }
  if (peers !== undefined) return { membership: new StaticMembership(peers), clusterName };
  if (config.zookeeperHost !== undefined) {
    const connect = config.zookeeperHost;
    const sessionTimeoutMs = zookeeperSessionTimeoutMs;
    const membership = new ZookeeperMembership({ connect, sessionTimeoutMs, secret, clock, logger, onFatal });
    return { membership, clusterName };
  }
  // Name the cluster after the first topic in KAFKA_TOPIC. Do not use `config.topics`, which puts the default table
  // first: changing DEFAULT_TABLE would then move the node to another cluster.
  const name = clusterName ?? (config.hasTablesFromFile ? defaultClusterName : config.kafkaTopic[0]);
  const topic = `${name}${membersSuffix}`;
  const log = kafka.topic(topic, { readsFromLeaders: true });
  const membership = new LogMembership({ log, secret, clock, logger: logger.child({ topic }), onFatal });
  return { membership, clusterName: name };
}

/**
 * Stops a writing node that has its tables from a file and no `clusterName`, if a cluster that is named after any of
 * them is running. That happens when nodes move from KAFKA_TOPIC to a file. Two clusters would then write one table,
 * and a swap in one of them would not stop the writes of the other.
 */
export function clusterNameCheck(
  config: Config,
  kafka: KafkaClient,
  clock: Clock,
  logger: Logger,
  onFatal: (error: FatalError) => void,
): Service {
  const stopping = new AbortController();
  const check = async (): Promise<void> => {
    if (!config.hasTablesFromFile || (config.clusterName ?? config.peers ?? config.zookeeperHost) !== undefined) return;
    if (!config.tables.some(takesWrites)) return;
    const names = new Set(config.tables.flatMap(({ name, topic }) => [name, topic]));
    names.delete(defaultClusterName);
    const name = await findCluster({ kafka, names, secret: config.clusterSecret, clock, logger }, stopping.signal);
    if (name === undefined) return;
    onFatal(
      new FatalError(
        `the cluster "${name}" serves a table of this node: to join it, add the line "clusterName: ${name}" to the ` +
          `configuration file. If this node belongs to another cluster, give it that name; the default is "${defaultClusterName}"`,
      ),
    );
  };
  return { name: 'cluster name', run: async () => void check(), stop: async () => stopping.abort() };
}
