import type { MemberSet } from './member-set.ts';

/** This node as it announces itself to a registry. */
export interface Self {
  /** The node's id, which is unique in the cluster. It is the `host:port` at which other nodes reach the node's HTTP API. */
  readonly id: string;
  /** `host:port` of its Avro socket, if it has one. */
  readonly socket?: string;
  /** Unique to each process, so that a restarted node is not taken for a second one of the same id. */
  readonly instance: string;
}

/**
 * Tracks the other nodes of the cluster. Each implementation has its own kind of registry. All of them know nodes by `host:port` only, check every
 * entry, and keep the last known members while the registry is not available.
 */
export interface Membership {
  readonly registry: 'topic' | 'zookeeper' | 'list';

  /** The other nodes, as last known. */
  readonly members: MemberSet;

  /** Whether this node is in the registry, as far as it knows, so that others find it. */
  readonly isRegistered: boolean;

  /** Why the registry refuses this node, as text for users. It is undefined if no refusal is known. */
  readonly refusal?: string | undefined;

  /** Whether a quota may delay this node's announcements. A registry without quotas leaves this out. */
  readonly isThrottled?: boolean;

  /** Keeps a member listed although its heartbeats are late. Call it when the member reports that a quota of Kafka is delaying them. */
  excuse?(id: string): void;

  /**
   * Registers this node and starts to watch the others. It resolves without waiting for the registry, and continues in the background. While the registry
   * is unavailable, it retries until `leave` is called. If another node has the same id, the implementation calls its `onFatal`.
   */
  join(self: Self): Promise<void>;

  /** Removes this node from the registry, so that others stop sending it requests. It gives up if the registry does not respond soon. */
  withdraw(): Promise<void>;

  /** Removes this node from the registry, and stops watching the other nodes. */
  leave(): Promise<void>;
}

/** Returns the error message for an id that another node uses. */
export function takenMessage(id: string): string {
  return `another node is alive under the id ${id}: give each node a NODENAME or API_PORT of its own`;
}
