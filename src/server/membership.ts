import { DeferredMembership } from '../cluster/membership/deferred-membership.ts';
import { type ClusterTraces, findClusters } from '../cluster/membership/log-topic/find-cluster.ts';
import { LogMembership } from '../cluster/membership/log-topic/log-membership.ts';
import type { MemberSet } from '../cluster/membership/member-set.ts';
import { defaultClusterName, type Membership } from '../cluster/membership/membership.ts';
import { StaticMembership } from '../cluster/membership/static-membership.ts';
import { ZookeeperMembership } from '../cluster/membership/zookeeper/zookeeper-membership.ts';
import type { KafkaClient } from '../kafka/client.ts';
import { membersSuffix } from '../runtime/access.ts';
import type { Clock } from '../runtime/clock.ts';
import { FatalError } from '../runtime/errors.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Config } from './config/config.ts';

const zookeeperSessionTimeoutMs = 10_000;

/**
 * Chooses how this node finds other nodes. `onNamed` gets the cluster's name once it is known, or undefined if the
 * cluster has no name.
 */
export function membershipOf(
  config: Config,
  kafka: KafkaClient,
  clock: Clock,
  logger: Logger,
  onFatal: (error: FatalError) => void,
  onNamed: (name: string | undefined) => void,
): Membership {
  const { peers, clusterSecret: secret } = config;
  if (peers?.length === 0) {
    logger.info('CLUSTER_SECRET is not set, so this node looks for no others: set it on all nodes of a cluster');
  }
  if (peers !== undefined || config.zookeeperHost !== undefined) {
    onNamed(peers?.length === 0 ? undefined : config.clusterName);
  }
  if (peers !== undefined) return new StaticMembership(peers);
  if (config.zookeeperHost !== undefined) {
    const connect = config.zookeeperHost;
    const sessionTimeoutMs = zookeeperSessionTimeoutMs;
    return new ZookeeperMembership({ connect, sessionTimeoutMs, secret, clock, logger, onFatal });
  }
  const named = (name: string, members?: MemberSet): Membership => {
    onNamed(name);
    const topic = `${name}${membersSuffix}`;
    const log = kafka.topic(topic, { readsFromLeaders: true });
    return new LogMembership({ log, secret, members, clock, logger: logger.child({ topic }), onFatal });
  };
  if (config.clusterName !== undefined) return named(config.clusterName);
  // Name the cluster after the first topic in KAFKA_TOPIC. Do not use `config.topics`, which puts the default table
  // first: changing DEFAULT_TABLE would then move the node to another cluster.
  if (!config.hasTablesFromFile) return named(config.kafkaTopic[0]);
  // Look for an existing cluster under the names of all tables and topics. A cluster that began with KAFKA_TOPIC and
  // now uses CONFIG_FILE is still named after one of them.
  const former = config.tables.flatMap(({ name, topic }) => [name, topic]).sort();
  const names = [...new Set([...former, defaultClusterName])];
  return new DeferredMembership(async ({ id }, members, signal) => {
    const traces = new Map<string, ClusterTraces>();
    const onTraces = (name: string, seen: ClusterTraces): void => void traces.set(name, seen);
    const found = await findClusters({ kafka, names, id, secret, onTraces, clock, logger }, signal);
    if (found === undefined) return undefined;
    const [name = defaultClusterName, ...others] = found;
    const stopped = [...traces].filter(([each, { stoppedNodes }]) => each !== defaultClusterName && stoppedNodes > 0);
    // A single node has no cluster to lose, and neither has a node that has run under the default name since.
    const renamedMs = traces.get(defaultClusterName)?.ownMs ?? 0;
    // A node with a new address has no traces, and belongs to the running cluster if there is one.
    const wasIn = ({ ownMs }: ClusterTraces): boolean => (found.length === 0 ? ownMs >= renamedMs : ownMs > renamedMs);
    const lost = stopped.find(([, seen]) => seen.stoppedNodes > 1 && wasIn(seen))?.[0];
    const nameToKeep = name === defaultClusterName ? lost : name;
    if (config.strictClusterName && nameToKeep !== undefined) {
      onFatal(
        new FatalError(
          `this node fits the cluster "${nameToKeep}", which would lose that name once all its nodes have stopped: ${adviceToKeep(nameToKeep)}. ` +
            'If this node belongs to another cluster, give it that name. To join without a name, set "strictClusterName: false"',
        ),
      );
      return undefined;
    }
    const cure = adviceToKeep(name);
    const formerName = stopped[0]?.[0];
    if (others.length > 0) {
      logger.warn(
        `this node fits several clusters (${found.join(', ')}), and joins "${name}"; if that is right, ${cure}`,
      );
    } else if (name !== defaultClusterName) {
      logger.warn(
        `this node joins the cluster in topic "${name}${membersSuffix}"; the name changes to "${defaultClusterName}" once all nodes have stopped; to prevent that, ${cure}`,
      );
    } else if (formerName !== undefined) {
      logger.warn(
        `all nodes of the cluster "${formerName}" have stopped, so this node takes the cluster name "${name}", which ` +
          `other clusters on this Kafka may have too; to keep the old name, add the line "clusterName: ${formerName}" ` +
          'to the configuration file of all nodes, and restart them together',
      );
    }
    return named(name, members);
  });
}

function adviceToKeep(name: string): string {
  return `add the line "clusterName: ${name}" to the configuration file of all its nodes`;
}
