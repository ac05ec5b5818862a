import type { MemberSet } from './member-set.ts';

/** This node as it announces itself to a registry. */
export interface Self {
  /** `host:port` under which other nodes reach its HTTP API: the node's id, unique in the cluster. */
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

  /** The registry's refusal of this node, as text for users. It is undefined if no refusal is known. */
  readonly refusal?: string | undefined;

  /** Whether a quota may delay this node's announcements. A registry without quotas leaves this out. */
  readonly isThrottled?: boolean;

  /** Keeps a member listed although it is silent in the registry. Call it when the member reports that it `isThrottled`. */
  excuse?(id: string): void;

  /**
   * Announces this node and begins to watch the others, in the background: resolves at once, and retries until `leave` if the registry
   * is not available. If another node has the same id, the implementation's `onFatal` is called.
   */
  join(self: Self): Promise<void>;

  /** Takes this node out of the registry, if that responds soon, so that others stop asking it. */
  withdraw(): Promise<void>;

  /** Withdraws, and ends everything. */
  leave(): Promise<void>;
}

/** Returns the error message for an id that another node uses. */
export function takenMessage(id: string): string {
  return `another node is alive under the id ${id}: give each node a NODENAME or API_PORT of its own`;
}
