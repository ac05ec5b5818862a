import type { MemberSet } from './member-set.ts';

/** This node as it announces itself to the other nodes, in the heartbeat topic or in ZooKeeper. */
export interface Self {
  /**
   * The node's id, which is unique in the cluster. It is the `host:port` at which other nodes reach the node's HTTP
   * API.
   */
  readonly id: string;
  /** `host:port` of its Avro socket, if it has one. */
  readonly socket?: string;
  /** Unique to each process, so that a restarted node is not taken for a second one of the same id. */
  readonly instance: string;
}

/**
 * Tracks the other nodes of the cluster. Each implementation gets them from its own membership service, which
 * `registry` names: the heartbeat topic, ZooKeeper, or the list in PEERS. All implementations know nodes by `host:port`
 * only, validate every id, and keep the last known members while the service is not available.
 */
export interface Membership {
  readonly registry: 'topic' | 'zookeeper' | 'list';

  /** The other nodes, as last known. */
  readonly members: MemberSet;

  /** Whether this node is listed as a member, as far as it knows, so that other nodes find it. */
  readonly isRegistered: boolean;

  /**
   * Why the membership service, such as the heartbeat topic, refuses this node, as text for users. It is undefined if
   * no refusal is known.
   */
  readonly refusal?: string | undefined;

  /**
   * Whether a quota of Kafka may delay this node's heartbeats. An implementation that sends no heartbeats through Kafka
   * leaves this out.
   */
  readonly isThrottled?: boolean;

  /**
   * Keeps a member listed although its heartbeats are late. Call it when the member reports that a quota of Kafka is
   * delaying them.
   */
  excuse?(id: string): void;

  /**
   * Registers this node and starts to watch the others. It resolves without waiting for the membership service, and
   * continues in the background. While the service is unavailable, it retries until `leave` is called. If another node
   * has the same id, the implementation calls its `onFatal`.
   */
  join(self: Self): Promise<void>;

  /**
   * Removes this node from the list of members, so that others stop sending it requests. It gives up if the membership
   * service does not respond soon.
   */
  withdraw(): Promise<void>;

  /** Removes this node from the list of members, and stops watching the other nodes. */
  leave(): Promise<void>;
}

/** Returns the error message for an id that another node uses. */
export function takenMessage(id: string): string {
  return `another node is alive under the id ${id}: give each node a NODENAME or API_PORT of its own`;
}

/** The name of a cluster that has its tables in CONFIG_FILE, and no CLUSTER_NAME. */
export const defaultClusterName = 'bitacora';
