import { LogMembership } from '../cluster/membership/log-topic/log-membership.ts';
import type { Membership } from '../cluster/membership/membership.ts';
import { StaticMembership } from '../cluster/membership/static-membership.ts';
import { ZookeeperMembership } from '../cluster/membership/zookeeper/zookeeper-membership.ts';
import type { KafkaClient } from '../kafka/client.ts';
import { membersSuffix } from '../runtime/access.ts';
import { systemClock } from '../runtime/clock.ts';
import type { FatalError } from '../runtime/errors.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Config } from './config.ts';

const zookeeperSessionTimeoutMs = 10_000;

/** How this node finds the others. */
export function membershipOf(
  config: Config,
  kafka: KafkaClient,
  logger: Logger,
  onFatal: (error: FatalError) => void,
): Membership {
  const clock = systemClock;
  const { peers, clusterSecret: secret } = config;
  if (peers?.length === 0) {
    logger.info('CLUSTER_SECRET is not set, so this node looks for no others: set it on all nodes of a cluster');
  }
  if (peers !== undefined) return new StaticMembership(peers);
  if (config.zookeeperHost !== undefined) {
    const connect = config.zookeeperHost;
    const sessionTimeoutMs = zookeeperSessionTimeoutMs;
    return new ZookeeperMembership({ connect, sessionTimeoutMs, secret, clock, logger, onFatal });
  }
  const topic = `${config.topics[0]}${membersSuffix}`;
  return new LogMembership({
    log: kafka.topic(topic, { readsFromLeaders: true }),
    secret,
    clock,
    logger: logger.child({ topic }),
    onFatal,
  });
}
