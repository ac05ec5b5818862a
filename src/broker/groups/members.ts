import type { KafkaErrorName } from '../../kafka/protocol/errors.ts';
import {
  type JoinReply,
  joinFailure,
  type MemberSnapshot,
  type Protocol,
  type SyncReply,
  syncFailure,
} from './group-messages.ts';

export interface Member {
  readonly id: string;
  /**
   * The name of a static member, or null for a dynamic one. The name stays the same across restarts, while the member
   * id changes (KIP-345).
   */
  readonly groupInstanceId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  rebalanceTimeoutMs: number;
  sessionTimeoutMs: number;
  /** The protocols that the member supports, in order of preference. */
  protocols: readonly Protocol[];
  assignment: Buffer;
  /** Whether the member still waits for its first response, without which it cannot send heartbeats. */
  isNew: boolean;
  /** Replies to the member's join request. It is set only while that request waits. */
  join: ((reply: JoinReply) => void) | undefined;
  /** Replies to the member's sync request. It is set only while that request waits. */
  sync: ((reply: SyncReply) => void) | undefined;
  /**
   * The time at which the member is removed if it has sent no further request. It is undefined if that time passed
   * while the group owed the member a reply; the reply then sets a new deadline.
   */
  sessionDeadlineMs: number | undefined;
}

/** The members of a group, their leader, and the protocol that they agree on. */
export class Members {
  readonly #byId = new Map<string, Member>();
  readonly #idByInstance = new Map<string, string>();
  #leaderId: string | undefined;

  get size(): number {
    return this.#byId.size;
  }

  get leaderId(): string | undefined {
    return this.#leaderId;
  }

  /** Iterates over the members in the order in which they joined. */
  [Symbol.iterator](): IterableIterator<Member> {
    return this.#byId.values();
  }

  /** Returns a copy of the list of members, so that the caller can add or remove members while it iterates. */
  all(): Member[] {
    return [...this.#byId.values()];
  }

  get(memberId: string): Member | undefined {
    return this.#byId.get(memberId);
  }

  idOfInstance(groupInstanceId: string): string | undefined {
    return this.#idByInstance.get(groupInstanceId);
  }

  /**
   * Returns NONE if the member belongs to the group, or else an error code. Only a static member's latest id is valid;
   * its older ids get FENCED_INSTANCE_ID (KIP-345).
   */
  check(memberId: string, groupInstanceId: string | null): KafkaErrorName {
    if (groupInstanceId !== null) {
      const known = this.#idByInstance.get(groupInstanceId);
      if (known === undefined) return 'UNKNOWN_MEMBER_ID';
      if (known !== memberId) return 'FENCED_INSTANCE_ID';
    }
    return this.#byId.has(memberId) ? 'NONE' : 'UNKNOWN_MEMBER_ID';
  }

  /** Whether every member has sent a join request and is waiting for the reply. */
  get haveJoined(): boolean {
    for (const { join } of this) if (join === undefined) return false;
    return true;
  }

  /** Adds a member. The first member becomes the leader. */
  add(member: Member): void {
    this.#put(member);
    this.#leaderId ??= member.id;
  }

  restoreLeader(leaderId: string | null): void {
    if (leaderId !== null && this.#byId.has(leaderId)) this.#leaderId = leaderId;
  }

  remove(member: Member): void {
    this.#byId.delete(member.id);
    if (member.groupInstanceId !== null) this.#idByInstance.delete(member.groupInstanceId);
    if (this.#leaderId === member.id) this.#leaderId = this.#byId.keys().next().value;
  }

  /** Replaces a member. If the old member was the leader, the new one becomes the leader. */
  replace(old: Member, next: Member): void {
    this.#byId.delete(old.id);
    this.#put(next);
    if (this.#leaderId === old.id) this.#leaderId = next.id;
  }

  /**
   * Ensures that the leader is a member with a waiting join request, and picks a new leader if necessary. Returns false
   * if no member has one.
   */
  electJoinedLeader(): boolean {
    if (this.#leaderId === undefined) return false;
    if (this.#byId.get(this.#leaderId)!.join !== undefined) return true;
    const joined = this.all().find(({ join }) => join !== undefined);
    if (joined === undefined) return false;
    this.#leaderId = joined.id;
    return true;
  }

  /** Whether at least one of these protocols is supported by every member. */
  support(names: readonly string[]): boolean {
    const common = this.#commonProtocols();
    return this.size === 0 || names.some((name) => common.has(name));
  }

  /**
   * Chooses a protocol by vote. Each member votes for its first protocol that all members support, and a tie goes to
   * the protocol named first. The members must have a protocol in common.
   */
  selectProtocol(): string {
    const common = this.#commonProtocols();
    const votes = new Map<string, number>();
    for (const { protocols } of this) {
      const { name } = protocols.find((each) => common.has(each.name))!;
      votes.set(name, (votes.get(name) ?? 0) + 1);
    }
    return [...votes].reduce((best, next) => (next[1] > best[1] ? next : best))[0];
  }

  /** Returns the longest rebalance timeout of all members. */
  rebalanceTimeoutMs(): number {
    let longestMs = 0;
    for (const { rebalanceTimeoutMs } of this) longestMs = Math.max(longestMs, rebalanceTimeoutMs);
    return longestMs;
  }

  #put(member: Member): void {
    this.#byId.set(member.id, member);
    if (member.groupInstanceId !== null) this.#idByInstance.set(member.groupInstanceId, member.id);
  }

  #commonProtocols(): Set<string> {
    const counts = new Map<string, number>();
    for (const { protocols } of this) {
      for (const { name } of protocols) counts.set(name, (counts.get(name) ?? 0) + 1);
    }
    return new Set([...counts].filter(([, count]) => count === this.size).map(([name]) => name));
  }
}

/** Replies to the member's waiting join request, if there is one. */
export function completeJoin(member: Member, reply: JoinReply): void {
  const { join } = member;
  member.join = undefined;
  join?.(reply);
}

/** Replies to the member's waiting sync request. Returns false if there is none. */
export function completeSync(member: Member, reply: SyncReply): boolean {
  const { sync } = member;
  member.sync = undefined;
  sync?.(reply);
  return sync !== undefined;
}

/** Fails the member's waiting join or sync request with this error. */
export function failWaits(member: Member, error: KafkaErrorName, memberId = member.id): void {
  completeJoin(member, joinFailure(error, memberId));
  completeSync(member, syncFailure(error));
}

/** Removes duplicate protocols, because a duplicate would be counted as the support of a second member. */
export function distinctProtocols(protocols: readonly Protocol[]): Protocol[] {
  const byName = new Map<string, Protocol>();
  for (const protocol of protocols) if (!byName.has(protocol.name)) byName.set(protocol.name, protocol);
  return [...byName.values()];
}

export function sameProtocols(ours: readonly Protocol[], theirs: readonly Protocol[]): boolean {
  return (
    ours.length === theirs.length &&
    ours.every(({ name, metadata }, index) => {
      const other = theirs[index]!;
      return name === other.name && metadata.equals(other.metadata);
    })
  );
}

const noMetadata: Buffer = Buffer.alloc(0);

/**
 * Returns the member's metadata for the protocol. The result is empty if the member lacks that protocol, or if the
 * group has not chosen one yet.
 */
export function metadataFor({ protocols }: Pick<Member, 'protocols'>, protocolName: string | undefined): Buffer {
  return protocols.find(({ name }) => name === protocolName)?.metadata ?? noMetadata;
}

export function snapshotOf(member: Member, protocolName: string | undefined, assignment: Buffer): MemberSnapshot {
  const { id, groupInstanceId, clientId, clientHost, rebalanceTimeoutMs, sessionTimeoutMs } = member;
  return {
    memberId: id,
    groupInstanceId,
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    sessionTimeoutMs,
    subscription: metadataFor(member, protocolName),
    assignment,
  };
}
