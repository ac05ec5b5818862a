import { isDeepStrictEqual } from 'node:util';
import { KafkaError, type KafkaErrorName } from '../../../kafka/protocol/errors.ts';
import type { TopicPartition } from '../../topics/topic-name.ts';
import type { GroupSnapshot, LogState, MemberIdentity } from '../group-messages.ts';
import { consumerProtocolType } from '../subscription.ts';
import { assignors } from './assignors.ts';
import type { ConsumerProfile, ConsumerSnapshot } from './consumer-records.ts';
import {
  type ConsumerHeartbeat,
  type ConsumerReply,
  epochs,
  isComplete,
  profileAfter,
  unknownMember,
} from './heartbeat.ts';
import { type PartitionId, partitionId, type TopicAssignment, type TopicCatalog } from './topic-catalog.ts';

export interface ConsumerGroupSettings {
  /** How long a member of the consumer protocol may be silent. The broker chooses this time, and not the client. */
  readonly consumerSessionTimeoutMs: number;
  readonly consumersMax: number;
  /** The most bytes in the ids and subscriptions of a group's members. The whole group must fit into one record. */
  readonly consumerProfileBytesMax: number;
}

export type ConsumerGroupState = 'Empty' | 'Reconciling' | 'Stable';

export interface ConsumerGroupDescription {
  readonly groupState: ConsumerGroupState;
  readonly groupEpoch: number;
  readonly assignorName: string;
  readonly members: readonly DescribedConsumer[];
}

interface DescribedConsumer extends ConsumerProfile {
  readonly memberEpoch: number;
  readonly assignment: { readonly topicPartitions: TopicAssignment[] };
  readonly targetAssignment: { readonly topicPartitions: TopicAssignment[] };
}

interface Consumer extends ConsumerSnapshot {
  profile: ConsumerProfile;
  epoch: number;
  previousEpoch: number;
  readonly assigned: Map<PartitionId, number>;
  readonly revoking: Map<PartitionId, number>;
  /** The topics that the member names, and those that its pattern matches. */
  topics: ReadonlySet<string>;
  /** The partitions that the assignor wants the member to have. */
  target: ReadonlySet<PartitionId>;
  sessionDeadlineMs: number;
  /** When the member is removed if it is still revoking partitions. */
  revokeDeadlineMs: number;
}

type Waiter = (error: KafkaErrorName) => void;

/** A member whose partitions are moving sends this many times as many heartbeats, so that they rest only briefly. */
const reconcilingSpeedUp = 10;

/** Keeps the ratio of Kafka's defaults, which are 5 s and 45 s. */
export function heartbeatIntervalOf(sessionTimeoutMs: number): number {
  return Math.ceil(sessionTimeoutMs / 9);
}

/**
 * The state machine of one group in the consumer protocol (KIP-848, ADR 76). Like `Group`, it does no I/O and has no
 * clock. An assignor gives each member a target. Each heartbeat moves its member towards that target: the member first
 * gives up the partitions that it loses, and then gets the new ones that no other member holds any more.
 */
export class ConsumerGroup {
  readonly protocolType = consumerProtocolType;
  readonly isOfConsumers = true;
  readonly hasPendingMembers = false;
  readonly isVoid = false;
  readonly #settings: ConsumerGroupSettings;
  readonly #log: LogState;
  readonly #catalog: () => TopicCatalog;
  readonly #members = new Map<string, Consumer>();
  #epoch = 0;
  #isEpochNew = false;
  #topics: ReadonlySet<string> = new Set();
  /** The catalog from which the targets were computed, or undefined if the members have changed since. */
  #targetCatalog: TopicCatalog | undefined;
  #hasUnloggedChanges = false;
  /** For each running write, the replies that wait for it. */
  readonly #writes = new Set<Waiter[]>();
  /** The replies that wait for the latest write, or undefined if that write has ended. */
  #waiters: Waiter[] | undefined;

  constructor(settings: ConsumerGroupSettings, log: LogState, catalog: () => TopicCatalog) {
    this.#settings = settings;
    this.#log = log;
    this.#catalog = catalog;
  }

  /** Restores the logged state. All deadlines start over, and the targets are computed from what the members hold. */
  restore({ generationId, consumers = [] }: GroupSnapshot, nowMs: number): void {
    this.#epoch = generationId;
    this.#targetCatalog = undefined;
    for (const { profile, assigned, revoking, ...memberEpochs } of consumers) {
      // The matches of a pattern depend on the client's rights. Its assigned topics stand in until its next heartbeat.
      const matched = profile.subscribedTopicRegex === '' ? [] : this.#existing(assigned.keys());
      this.#members.set(profile.memberId, {
        ...memberEpochs,
        profile,
        assigned: new Map(assigned),
        revoking: new Map(revoking),
        topics: new Set([...profile.subscribedTopicNames, ...matched.map(({ topicName }) => topicName)]),
        target: new Set(assigned.keys()),
        sessionDeadlineMs: nowMs + this.#settings.consumerSessionTimeoutMs,
        revokeDeadlineMs: nowMs + profile.rebalanceTimeoutMs,
      });
    }
    this.#updateTargets();
  }

  get state(): ConsumerGroupState {
    if (this.#members.size === 0) return 'Empty';
    return this.#all().every(isReconciled) ? 'Stable' : 'Reconciling';
  }

  /** The group's epoch. It continues the generations of the classic protocol. */
  get generationId(): number {
    return this.#epoch;
  }

  get topics(): ReadonlySet<string> {
    return this.#topics;
  }

  isSubscribedTo(topic: string): boolean {
    return this.#topics.has(topic);
  }

  /** When to call `tick`, or undefined if the group is empty. */
  get nextDeadlineMs(): number | undefined {
    return this.#members.size === 0 ? undefined : Math.min(...this.#all().map(deadlineOf));
  }

  /** Returns the pattern by which the sender of a heartbeat has subscribed so far, or an empty text. */
  patternOf({ memberId }: ConsumerHeartbeat): string {
    return this.#members.get(memberId)?.profile.subscribedTopicRegex ?? '';
  }

  /**
   * Handles a heartbeat that has passed `checkHeartbeat`. Send the reply only after `whenLogged`. A refusal throws a
   * `KafkaError` and changes nothing. `matches` has the topics that match the member's pattern.
   */
  heartbeat(request: ConsumerHeartbeat, matches: readonly string[], nowMs: number): ConsumerReply {
    const { memberEpoch } = request;
    if (memberEpoch < epochs.join) {
      this.#depart(this.#senderOf(request), memberEpoch, nowMs);
      return { memberEpoch, heartbeatIntervalMs: 0, assignment: null };
    }
    const member = this.#enroll(request, matches);
    const { consumerSessionTimeoutMs } = this.#settings;
    member.sessionDeadlineMs = nowMs + consumerSessionTimeoutMs;
    this.#updateTargets();
    const hasChanged = this.#reconcile(member, request, nowMs);
    this.#hasUnloggedChanges ||= hasChanged;
    this.#save();
    const speedUp = isReconciled(member) ? 1 : reconcilingSpeedUp;
    const isNews = hasChanged || isComplete(request) || memberEpoch !== member.epoch;
    return {
      memberEpoch: member.epoch,
      heartbeatIntervalMs: heartbeatIntervalOf(consumerSessionTimeoutMs / speedUp),
      assignment: isNews ? { topicPartitions: this.#catalog().byTopic(member.assigned.keys()) } : null,
    };
  }

  /** Calls `waiter` once the state after the latest heartbeat is in the log, or its write has failed. */
  whenLogged(waiter: Waiter): void {
    if (this.#waiters === undefined) waiter('NONE');
    else this.#waiters.push(waiter);
  }

  /** Removes members for an administrator. Returns an error code or NONE for each member. */
  leave(leavers: readonly MemberIdentity[]): KafkaErrorName[] {
    const outcomes = leavers.map(({ memberId, groupInstanceId }): KafkaErrorName => {
      const member = this.#find(memberId, groupInstanceId);
      if (member === undefined) return 'UNKNOWN_MEMBER_ID';
      if (memberId !== '' && memberId !== member.profile.memberId) return 'FENCED_INSTANCE_ID';
      this.#remove(member);
      return 'NONE';
    });
    this.#save();
    return outcomes;
  }

  /** Removes the members that have been silent, or have kept revoked partitions, for too long. */
  tick(nowMs: number): void {
    for (const member of this.#all()) if (deadlineOf(member) <= nowMs) this.#remove(member);
    this.#save();
  }

  /** Fails the waiting heartbeats with this error. */
  dismiss(error: KafkaErrorName): void {
    for (const waiters of this.#writes) for (const waiter of waiters.splice(0)) waiter(error);
  }

  /**
   * Returns NONE if the client may commit the offsets. A commit can cross a heartbeat that raises the epoch, so an
   * older epoch is good for the partitions that the member has held ever since.
   */
  checkCommit(
    { memberId, groupInstanceId, offsets }: MemberIdentity & { readonly offsets: readonly TopicPartition[] },
    epoch: number,
    { isTransactional }: { isTransactional: boolean },
  ): KafkaErrorName {
    const isOldProducer = isTransactional && memberId === '' && groupInstanceId === null;
    if (epoch < 0 && (this.#members.size === 0 || isOldProducer)) return 'NONE';
    const member = this.#members.get(memberId);
    if (member === undefined || member.epoch === epochs.away) return 'UNKNOWN_MEMBER_ID';
    const wasHeld = ({ topic, partition }: TopicPartition): boolean => {
      const id = partitionId(this.#catalog().byName.get(topic)?.id ?? '', partition);
      return (member.assigned.get(id) ?? member.revoking.get(id) ?? Infinity) <= epoch;
    };
    if (epoch === member.epoch || (epoch < member.epoch && offsets.every(wasHeld))) return 'NONE';
    return isTransactional ? 'ILLEGAL_GENERATION' : 'STALE_MEMBER_EPOCH';
  }

  /** Returns NONE if the client may fetch offsets. A client outside the group names no member and no epoch. */
  checkFetch(memberId: string, epoch: number): KafkaErrorName {
    if (memberId === '' && epoch < 0) return 'NONE';
    const member = this.#members.get(memberId);
    if (member === undefined) return 'UNKNOWN_MEMBER_ID';
    return epoch === member.epoch ? 'NONE' : 'STALE_MEMBER_EPOCH';
  }

  describe(): ConsumerGroupDescription {
    return {
      groupState: this.state,
      groupEpoch: this.#epoch,
      assignorName: this.#assignorName(),
      members: this.#all().map(({ profile, epoch, assigned, target }) => ({
        ...profile,
        memberEpoch: epoch,
        assignment: { topicPartitions: this.#existing(assigned.keys()) },
        targetAssignment: { topicPartitions: this.#existing(target) },
      })),
    };
  }

  #all(): Consumer[] {
    return [...this.#members.values()];
  }

  #existing(ids: Iterable<PartitionId>): TopicAssignment[] {
    const topics = this.#catalog().byTopic(ids);
    return topics.filter(({ topicName }) => topicName !== '');
  }

  #find(memberId: string, instanceId: string | null): Consumer | undefined {
    if (instanceId === null) return this.#members.get(memberId);
    return this.#all().find(({ profile }) => profile.instanceId === instanceId);
  }

  /** Returns the member that has sent a heartbeat other than a join, or throws if the sender is fenced. */
  #senderOf({ memberId, instanceId, memberEpoch, owned }: ConsumerHeartbeat): Consumer {
    const member = this.#find(memberId, instanceId);
    if (member === undefined) throw unknownMember();
    if (member.profile.memberId !== memberId) {
      throw new KafkaError('FENCED_INSTANCE_ID', 'Another consumer has taken this group.instance.id. Stop this one.');
    }
    if (memberEpoch < epochs.join || memberEpoch === member.epoch) return member;
    if (memberEpoch === member.previousEpoch && [...(owned ?? [])].every((id) => holds(member, id))) return member;
    throw new KafkaError('FENCED_MEMBER_EPOCH', 'The epoch is not current. Give up all partitions and join again.');
  }

  /** Returns the member whose place a joining client takes: its earlier self, or a static member that is away. */
  #predecessorOf({ memberId, instanceId }: ConsumerHeartbeat): Consumer | undefined {
    const member = this.#find(memberId, instanceId);
    if (member?.profile.memberId === memberId) return member;
    if (this.#members.has(memberId)) {
      throw new KafkaError('FENCED_INSTANCE_ID', 'Another instance has this member id. Join with a new member id.');
    }
    if (member === undefined || member.epoch === epochs.away) return member;
    throw new KafkaError(
      'UNRELEASED_INSTANCE_ID',
      'Another consumer has this group.instance.id. Close it, or wait until its session ends.',
    );
  }

  /** Finds or adds the sender of a heartbeat, and notes its profile and its topics. */
  #enroll(request: ConsumerHeartbeat, matches: readonly string[]): Consumer {
    const isJoin = request.memberEpoch === epochs.join;
    const known = isJoin ? this.#predecessorOf(request) : this.#senderOf(request);
    const profile = profileAfter(request, isJoin ? undefined : known?.profile);
    const topics = new Set([...profile.subscribedTopicNames, ...matches.filter(request.mayRead)]);
    const member = known ?? newConsumer(profile);
    if (isJoin || !isDeepStrictEqual(profile, member.profile)) {
      this.#checkRoom(profile, member);
      this.#remove(member);
      member.profile = profile;
      this.#members.set(profile.memberId, member);
    }
    if (!hasSameKeys(topics, member.topics)) this.#targetCatalog = undefined;
    member.topics = topics;
    return member;
  }

  #checkRoom(profile: ConsumerProfile, member: Consumer): void {
    const { consumersMax, consumerProfileBytesMax } = this.#settings;
    const profiles = [profile, ...this.#all().flatMap((other) => (other === member ? [] : [other.profile]))];
    const bytes = Buffer.byteLength(JSON.stringify(profiles.map(Object.values)));
    if (profiles.length <= consumersMax && bytes <= consumerProfileBytesMax) return;
    throw new KafkaError(
      'GROUP_MAX_SIZE_REACHED',
      `A group may have ${consumersMax} members, with ${consumerProfileBytesMax} bytes of ids and subscriptions in all. ` +
        'Use fewer members, or subscribe by a pattern.',
    );
  }

  #depart(member: Consumer, epoch: number, nowMs: number): void {
    if (epoch === epochs.away && member.profile.instanceId !== null) {
      member.epoch = epoch;
      member.previousEpoch = epoch;
      member.revoking.clear();
      member.sessionDeadlineMs = nowMs + this.#settings.consumerSessionTimeoutMs;
      this.#hasUnloggedChanges = true;
    } else {
      this.#remove(member);
    }
    this.#save();
  }

  #remove({ profile }: Consumer): void {
    this.#members.delete(profile.memberId);
    this.#targetCatalog = undefined;
    this.#raiseEpoch();
  }

  /** Begins a new epoch, unless this request has begun one already. */
  #raiseEpoch(): void {
    if (!this.#isEpochNew) this.#epoch += 1;
    this.#isEpochNew = true;
    this.#hasUnloggedChanges = true;
  }

  /** Returns the assignor that most members ask for. */
  #assignorName(): string {
    const votes = (name: string): number => this.#all().filter(({ profile }) => profile.serverAssignor === name).length;
    return [...assignors.keys()].reduce((best, name) => (votes(name) > votes(best) ? name : best));
  }

  #updateTargets(): void {
    const catalog = this.#catalog();
    if (catalog === this.#targetCatalog) return;
    this.#targetCatalog = catalog;
    // A static member keeps its place in this order when it restarts, and so keeps its ranges.
    const nameOf = ({ profile }: Consumer): string => profile.instanceId ?? profile.memberId;
    const members = this.#all().sort((one, other) => (nameOf(one) < nameOf(other) ? -1 : 1));
    const topics = new Set<string>();
    for (const member of members) for (const topic of member.topics) topics.add(topic);
    this.#topics = topics;
    const subscribed = catalog.topics.filter(({ name }) => topics.has(name));
    const targets = assignors.get(this.#assignorName())!(members, subscribed);
    for (const [index, member] of members.entries()) {
      const target = new Set(targets[index]);
      if (!hasSameKeys(target, member.target)) this.#raiseEpoch();
      member.target = target;
    }
  }

  /** Moves the member towards its target as far as is safe. Returns whether the member has changed. */
  #reconcile(member: Consumer, { owned, memberEpoch }: ConsumerHeartbeat, nowMs: number): boolean {
    const { assigned, revoking, target } = member;
    const readsRevoked = (): boolean => [...revoking.keys()].some((id) => owned?.has(id) ?? true);
    if (readsRevoked()) return false;
    for (const [id, sinceEpoch] of assigned) {
      if (target.has(id)) continue;
      assigned.delete(id);
      revoking.set(id, sinceEpoch);
    }
    if (readsRevoked()) {
      member.revokeDeadlineMs = nowMs + member.profile.rebalanceTimeoutMs;
      return true;
    }
    // Partitions become free only as the member's epoch rises, which fences its late commits for them.
    const hasReleased = revoking.size > 0;
    revoking.clear();
    const members = this.#all();
    const gained = [...target].filter((id) => !assigned.has(id) && !members.some((other) => holds(other, id)));
    if (!hasReleased && gained.length === 0 && memberEpoch !== epochs.join) return false;
    for (const id of gained) assigned.set(id, this.#epoch);
    member.previousEpoch = memberEpoch;
    member.epoch = this.#epoch;
    return true;
  }

  /** Ends a request or tick. Each write holds the whole group, so it makes up for any earlier write that has failed. */
  #save(): void {
    this.#updateTargets();
    this.#isEpochNew = false;
    if (!this.#hasUnloggedChanges) return;
    this.#hasUnloggedChanges = false;
    const waiters: Waiter[] = [];
    this.#waiters = waiters;
    this.#writes.add(waiters);
    this.#log({ ...emptySnapshot(this.#epoch), consumers: this.#all() }, (error) => {
      this.#writes.delete(waiters);
      if (this.#waiters === waiters) {
        this.#waiters = undefined;
        this.#hasUnloggedChanges ||= error !== 'NONE';
      }
      for (const waiter of waiters) waiter(error);
    });
  }
}

/** Returns the state of a group of consumers without members, which either protocol can restore. */
export function emptySnapshot(generationId: number): GroupSnapshot {
  return {
    protocolType: consumerProtocolType,
    generationId,
    protocolName: undefined,
    leaderId: undefined,
    members: [],
  };
}

function newConsumer(profile: ConsumerProfile): Consumer {
  return {
    profile,
    epoch: epochs.join,
    previousEpoch: epochs.join,
    assigned: new Map(),
    revoking: new Map(),
    topics: new Set(),
    target: new Set(),
    sessionDeadlineMs: Infinity,
    revokeDeadlineMs: Infinity,
  };
}

function holds({ assigned, revoking }: Consumer, id: PartitionId): boolean {
  return assigned.has(id) || revoking.has(id);
}

function isReconciled({ assigned, revoking, target }: Consumer): boolean {
  return revoking.size === 0 && hasSameKeys(target, assigned);
}

function deadlineOf({ revoking, sessionDeadlineMs, revokeDeadlineMs }: Consumer): number {
  return revoking.size === 0 ? sessionDeadlineMs : Math.min(sessionDeadlineMs, revokeDeadlineMs);
}

function hasSameKeys<Key>(one: ReadonlySet<Key>, other: ReadonlySet<Key> | ReadonlyMap<Key, unknown>): boolean {
  return one.size === other.size && [...one].every((key) => other.has(key));
}
