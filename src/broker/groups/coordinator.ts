import { randomUUID } from 'node:crypto';
import { KafkaError, type KafkaErrorName } from '../../kafka/protocol/errors.ts';
import type { Clock } from '../../runtime/clock.ts';
import type { Logger } from '../../runtime/logger.ts';
import { paced } from '../../runtime/turns.ts';
import type { StateLog } from '../state-log.ts';
import type { ProducerIdentity } from '../storage/log-types.ts';
import type { TopicPartition } from '../topics/topic-name.ts';
import {
  ConsumerGroup,
  type ConsumerGroupDescription,
  type ConsumerGroupState,
  emptySnapshot,
} from './consumer/consumer-group.ts';
import {
  type ConsumerHeartbeat,
  type ConsumerReply,
  checkHeartbeat,
  epochs,
  unknownMember,
} from './consumer/heartbeat.ts';
import { type CatalogTopic, TopicCatalog } from './consumer/topic-catalog.ts';
import { Group } from './group.ts';
import { GroupLog } from './group-log.ts';
import {
  type GroupState,
  type JoinReply,
  type JoinRequest,
  joinFailure,
  type LogState,
  type MemberIdentity,
  type SyncReply,
  type SyncRequest,
  syncFailure,
} from './group-messages.ts';
import { fitsRecords, groupRecord, type KeyAndValue, offsetRecord } from './group-records.ts';
import type { Member } from './members.ts';
import { isExpired } from './offset-expiry.ts';
import { type CommittedOffset, OffsetTable } from './offset-table.ts';
import { defaultGroupSettings, type GroupSettings } from './settings.ts';

export interface GroupCoordinatorOptions {
  /** The log of `__consumer_offsets`. Apart from transaction markers, only this coordinator writes to it. */
  readonly log: StateLog;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Overrides `defaultGroupSettings`. */
  readonly settings?: Partial<GroupSettings>;
  hasPartition(topic: string, partition: number): boolean;
  /** Returns all topics. It must return a new array after a change, and should return the same array until then. */
  topics(): readonly CatalogTopic[];
}

export interface OffsetToCommit extends TopicPartition {
  readonly offset: number;
  readonly leaderEpoch: number;
  readonly metadata: string | null;
}

export interface CommitRequest extends MemberIdentity {
  readonly groupId: string;
  readonly generationId: number;
  readonly offsets: readonly OffsetToCommit[];
  /** How long the client wants the offsets to be kept. If undefined, the broker's retention applies. */
  readonly retentionMs?: number | undefined;
  /** The error to return for an unknown group. It depends on the version of the client's request. */
  readonly unknownGroup: 'ILLEGAL_GENERATION' | 'GROUP_ID_NOT_FOUND';
  /** The producer whose transaction includes the commit. */
  readonly producer?: ProducerIdentity;
}

export interface FetchedOffset extends TopicPartition {
  readonly error: KafkaErrorName;
  /** The committed offset, or undefined if there is none or it is withheld because a transaction may change it. */
  readonly committed: CommittedOffset | undefined;
}

/** The protocol of a group. In a classic group a member assigns the partitions, and in the other the broker does. */
type GroupType = 'classic' | 'consumer';

export interface GroupListing {
  readonly groupId: string;
  readonly protocolType: string;
  readonly groupType: GroupType;
  readonly state: GroupState | ConsumerGroupState;
}

export interface GroupDescription extends GroupListing {
  /** The name of the group's assignment strategy, such as `range`. It is empty if the group is not stable. */
  readonly protocolName: string;
  readonly members: readonly DescribedMember[];
}

export interface DescribedMember
  extends Pick<Member, 'id' | 'groupInstanceId' | 'clientId' | 'clientHost' | 'assignment'> {
  readonly metadata: Buffer;
}

interface Entry {
  readonly id: string;
  /** The state machine. It is replaced when a member of the other protocol joins the empty group. */
  group: Group | ConsumerGroup;
  /**
   * When the last member left, by the wall clock. It is undefined if the group has members, never had any, or the time
   * is unknown.
   */
  emptySinceMs: number | undefined;
  /** When the group's timer fires, by the monotonic clock, or Infinity if no timer is set. */
  timerAtMs: number;
  cancelTimer: () => void;
}

/**
 * The longest timer delay that Node.js supports; longer timers fire at once. For a later deadline, the timer is set
 * again when it fires.
 */
const timerMaxMs = 2 ** 31 - 1;
const noTimer = (): void => {};

/**
 * Manages all consumer groups. It passes requests and the current time to each `Group`, keeps requests waiting until
 * their group replies, and logs the state that a restart must restore. Before `load` is done and after `stop`, calls
 * fail with a retriable `KafkaError`.
 */
export class GroupCoordinator {
  readonly #log: GroupLog;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #settings: GroupSettings;
  readonly #hasPartition: (topic: string, partition: number) => boolean;
  readonly #groups = new Map<string, Entry>();
  readonly #offsets = new OffsetTable();
  readonly #topics: () => readonly CatalogTopic[];
  #catalog = new TopicCatalog([]);
  #phase: 'loading' | 'active' | 'stopped' = 'loading';
  #cancelExpiry = noTimer;

  constructor({ log, clock, logger, settings, hasPartition, topics }: GroupCoordinatorOptions) {
    this.#log = new GroupLog(log, clock, logger);
    this.#clock = clock;
    this.#logger = logger;
    this.#settings = { ...defaultGroupSettings, ...settings };
    this.#hasPartition = hasPartition;
    this.#topics = topics;
  }

  /**
   * Restores the groups and their offsets from the log. Every member's session starts over, since members could not
   * send heartbeats while the broker was down. Also removes the offsets of deleted partitions, because the broker may
   * have stopped before it logged their removal.
   */
  async load(): Promise<void> {
    const logged = await this.#log.replay(this.#offsets);
    if (this.#phase !== 'loading') return;
    const nowMs = this.#clock.monotonicMs();
    for (const [groupId, { snapshot, sinceMs }] of logged) {
      const entry = this.#add(groupId);
      if (snapshot.consumers !== undefined) entry.group = this.#asConsumerGroup(entry);
      entry.group.restore(snapshot, nowMs);
      if (entry.group.state === 'Empty') entry.emptySinceMs = sinceMs;
      this.#setTimer(entry);
    }
    for (const groupId of this.#offsets.groupIds()) if (!this.#groups.has(groupId)) this.#add(groupId);
    this.#phase = 'active';
    this.#expireLater();
    await this.#removeWhere(({ topic, partition }) => !this.#hasPartition(topic, partition));
  }

  /**
   * Stops the coordinator. Waiting requests fail with NOT_COORDINATOR, which makes their clients look for the
   * coordinator again.
   */
  async stop(): Promise<void> {
    this.#phase = 'stopped';
    this.#cancelExpiry();
    for (const entry of this.#groups.values()) {
      entry.group.dismiss('NOT_COORDINATOR');
      this.#setTimer(entry);
    }
    await this.#log.settled();
  }

  /** Handles JoinGroup. If the join causes a rebalance, resolves when the group has formed its next generation. */
  async join(groupId: string, request: JoinRequest): Promise<JoinReply> {
    this.#assertActive();
    const { memberId, groupInstanceId, clientId, protocolType, protocols, sessionTimeoutMs } = request;
    const { sessionTimeoutMinMs, sessionTimeoutMaxMs } = this.#settings;
    if (groupId === '' || !fitsRecords(groupId)) return joinFailure('INVALID_GROUP_ID', memberId);
    if (!fitsRecords(groupInstanceId, clientId, protocolType, ...protocols.map(({ name }) => name))) {
      return joinFailure('INVALID_REQUEST', memberId);
    }
    if (sessionTimeoutMs < sessionTimeoutMinMs || sessionTimeoutMs > sessionTimeoutMaxMs) {
      return joinFailure('INVALID_SESSION_TIMEOUT', memberId);
    }
    const known = this.#groups.get(groupId);
    if (known === undefined && memberId !== '') return joinFailure('UNKNOWN_MEMBER_ID', memberId);
    const entry = known ?? this.#add(groupId);
    if (entry.group instanceof ConsumerGroup && entry.group.state !== 'Empty') {
      return joinFailure('INCONSISTENT_GROUP_PROTOCOL', memberId);
    }
    const group = this.#asClassicGroup(entry);
    entry.group = group;
    const newMemberId = `${groupInstanceId ?? clientId}-${randomUUID()}`;
    return new Promise((resolve) => {
      group.join(request, newMemberId, this.#clock.monotonicMs(), resolve);
      this.#setTimer(entry);
      if (known === undefined) this.#discardIfVoid(entry);
    });
  }

  /**
   * Handles SyncGroup. Resolves with the member's assignment once the leader has assigned the partitions, or with an
   * error code.
   */
  async sync(groupId: string, request: SyncRequest): Promise<SyncReply> {
    this.#assertActive();
    if (groupId === '') return syncFailure('INVALID_GROUP_ID');
    const entry = this.#groups.get(groupId);
    if (!(entry?.group instanceof Group)) return syncFailure('UNKNOWN_MEMBER_ID');
    const { group } = entry;
    return new Promise((resolve) => {
      group.sync(request, resolve);
      this.#setTimer(entry);
    });
  }

  heartbeat(groupId: string, member: MemberIdentity, generationId: number): KafkaErrorName {
    // The groups are not loaded yet, so accept every heartbeat. The members can then continue without a rebalance.
    if (this.#phase === 'loading') return 'NONE';
    this.#assertActive();
    if (groupId === '') return 'INVALID_GROUP_ID';
    const entry = this.#groups.get(groupId);
    if (!(entry?.group instanceof Group)) return 'UNKNOWN_MEMBER_ID';
    const error = entry.group.heartbeat(member, generationId, this.#clock.monotonicMs());
    this.#setTimer(entry);
    return error;
  }

  /** Handles ConsumerGroupHeartbeat. Resolves once a restart would restore the state that the reply tells of. */
  async consumerHeartbeat(groupId: string, request: ConsumerHeartbeat): Promise<ConsumerReply> {
    this.#assertActive();
    checkHeartbeat(groupId, request);
    const pattern = this.#patternAfter(groupId, request);
    const matches = pattern === '' ? [] : await this.#topicsMatching(pattern);
    this.#dismissIfStopped();
    // Another heartbeat of the member may have changed its pattern during the search.
    if (pattern !== this.#patternAfter(groupId, request)) return this.consumerHeartbeat(groupId, request);
    const entry = this.#groups.get(groupId) ?? this.#add(groupId);
    if (entry.group instanceof Group && entry.group.state !== 'Empty') {
      if (request.memberEpoch !== epochs.join) throw unknownMember();
      // This error makes a client that chooses its protocol by itself go on with the classic one.
      throw new KafkaError(
        'UNSUPPORTED_VERSION',
        'The group has members with the classic protocol. Stop them first, or set group.protocol=classic.',
      );
    }
    const group = this.#asConsumerGroup(entry);
    let reply: ConsumerReply;
    try {
      reply = group.heartbeat(request, matches, this.#clock.monotonicMs());
    } catch (error) {
      this.#discardIfVoid(entry);
      throw error;
    }
    entry.group = group;
    this.#setTimer(entry);
    const error = await new Promise<KafkaErrorName>((resolve) => group.whenLogged(resolve));
    if (error !== 'NONE') throw new KafkaError(error, 'The group may not have been stored. Repeat the heartbeat.');
    return reply;
  }

  /** Removes members from the group. Returns an error code or NONE for each member. */
  leave(groupId: string, leavers: readonly MemberIdentity[]): KafkaErrorName[] {
    this.#assertActive();
    if (groupId === '') throw new KafkaError('INVALID_GROUP_ID', 'The group id is empty.');
    const entry = this.#groups.get(groupId);
    if (entry === undefined) return leavers.map(() => 'UNKNOWN_MEMBER_ID');
    const outcomes = entry.group.leave(leavers, this.#clock.monotonicMs());
    this.#setTimer(entry);
    return outcomes;
  }

  /** Commits offsets. Resolves with an error code or NONE for each offset, once the accepted ones are in the log. */
  async commitOffsets(request: CommitRequest): Promise<KafkaErrorName[]> {
    this.#assertActive();
    const outcomes = request.offsets.map((offset) => this.#checkOffset(offset));
    // If none of the partitions exists, Kafka answers UNKNOWN_TOPIC_OR_PARTITION before it checks whether the client is
    // a member of the group. This broker does the same.
    if (outcomes.every((outcome) => outcome === 'UNKNOWN_TOPIC_OR_PARTITION')) return outcomes;
    const error = this.#checkCommit(request);
    if (error !== 'NONE') {
      return outcomes.map((outcome) => (outcome === 'UNKNOWN_TOPIC_OR_PARTITION' ? outcome : error));
    }
    const accepted = request.offsets.filter((_, index) => outcomes[index] === 'NONE');
    const appended = accepted.length === 0 ? 'NONE' : await this.#commit(request, accepted);
    return outcomes.map((outcome) => (outcome === 'NONE' ? appended : outcome));
  }

  /**
   * Returns the group's committed offsets, for all partitions if `partitions` is null. With `requireStable`, offsets
   * that an open transaction may change are withheld (KIP-447).
   */
  fetchOffsets(
    groupId: string,
    partitions: readonly TopicPartition[] | null,
    { requireStable }: { requireStable: boolean },
  ): FetchedOffset[] {
    this.#assertActive();
    return (partitions ?? this.#offsets.offsetsOf(groupId)).map(({ topic, partition }) => {
      const isUnstable = requireStable && this.#offsets.isPending(groupId, topic, partition);
      const committed = isUnstable ? undefined : this.#offsets.get(groupId, topic, partition);
      return { topic, partition, committed, error: isUnstable ? 'UNSTABLE_OFFSET_COMMIT' : 'NONE' };
    });
  }

  /** Returns NONE if the client may fetch the group's offsets. Only the consumer protocol checks the member. */
  checkFetch(groupId: string, memberId: string, memberEpoch: number): KafkaErrorName {
    const group = this.#groups.get(groupId)?.group;
    return group instanceof ConsumerGroup ? group.checkFetch(memberId, memberEpoch) : 'NONE';
  }

  list(): GroupListing[] {
    this.#assertActive();
    return [...this.#groups.values()].map(listingOf);
  }

  /** Returns the state and members of a group with the consumer protocol, or undefined if there is no such group. */
  describeConsumers(groupId: string): ConsumerGroupDescription | undefined {
    this.#assertActive();
    const group = this.#groups.get(groupId)?.group;
    return group instanceof ConsumerGroup ? group.describe() : undefined;
  }

  /** Returns the state and members of a classic group, or undefined if there is no such group. */
  describe(groupId: string): GroupDescription | undefined {
    this.#assertActive();
    const entry = this.#groups.get(groupId);
    if (!(entry?.group instanceof Group)) return undefined;
    const { group } = entry;
    // Report the protocol and the members' metadata only for a stable group. During a rebalance, they may be out of
    // date.
    const isStable = group.state === 'Stable';
    return {
      ...listingOf(entry),
      protocolName: isStable ? (group.protocolName ?? '') : '',
      members: group.members().map((member) => {
        const { id, groupInstanceId, clientId, clientHost, assignment } = member;
        const metadata = isStable ? group.metadataOf(member) : Buffer.alloc(0);
        return { id, groupInstanceId, clientId, clientHost, assignment, metadata };
      }),
    };
  }

  /** Returns the topics that the group reads, or for which it has committed offsets. */
  topicsOf(groupId: string): ReadonlySet<string> {
    const committed = this.#offsets.partitionsOf(groupId).map(({ topic }) => topic);
    return new Set([...(this.#groups.get(groupId)?.group.topics ?? []), ...committed]);
  }

  /** Removes the group and its offsets unless it has members. */
  async deleteGroup(groupId: string): Promise<KafkaErrorName> {
    this.#assertActive();
    const entry = this.#groups.get(groupId);
    if (entry === undefined) return 'GROUP_ID_NOT_FOUND';
    if (entry.group.state !== 'Empty') return 'NON_EMPTY_GROUP';
    const records = this.#removeOffsets(groupId, this.#offsets.partitionsOf(groupId));
    return this.#log.appendRemovals([...records, ...this.#remove(entry)]);
  }

  /**
   * Deletes committed offsets, and returns an error code or NONE for each partition. Throws a `KafkaError` if the whole
   * request fails.
   */
  async deleteOffsets(groupId: string, partitions: readonly TopicPartition[]): Promise<KafkaErrorName[]> {
    this.#assertActive();
    const entry = this.#groups.get(groupId);
    if (entry === undefined) throw new KafkaError('GROUP_ID_NOT_FOUND', `Group ${groupId} not found.`);
    const { group } = entry;
    // The broker can read subscriptions only in groups of consumers. In any other group, the members may still need
    // every offset.
    if (group.state !== 'Empty' && !group.isOfConsumers) {
      throw new KafkaError('NON_EMPTY_GROUP', `Group ${groupId} has members.`);
    }
    const outcomes = partitions.map(({ topic, partition }): KafkaErrorName => {
      if (!this.#hasPartition(topic, partition)) return 'UNKNOWN_TOPIC_OR_PARTITION';
      return group.isSubscribedTo(topic) ? 'GROUP_SUBSCRIBED_TO_TOPIC' : 'NONE';
    });
    const removed = partitions.filter((_, index) => outcomes[index] === 'NONE');
    const records = this.#removeOffsets(groupId, removed);
    const error = await this.#log.appendRemovals(records);
    if (error !== 'NONE') throw new KafkaError(error, 'The offsets could not be removed.');
    return outcomes;
  }

  /**
   * Makes a transaction's offsets visible if it has committed, or drops them if it has aborted. Call this once its
   * marker is in the log.
   */
  completeTransaction(producerId: number, producerEpoch: number, commit: boolean): void {
    this.#offsets.complete({ producerId, producerEpoch }, commit);
  }

  /** Removes the offsets of a deleted topic, so that a new topic of the same name starts from nothing. */
  async forgetTopic(topic: string): Promise<void> {
    this.#assertActive();
    await this.#removeWhere((each) => each.topic === topic);
  }

  #assertActive(): void {
    if (this.#phase === 'active') return;
    if (this.#phase === 'loading') {
      throw new KafkaError('COORDINATOR_LOAD_IN_PROGRESS', 'The coordinator is reading its log.');
    }
    throw new KafkaError('COORDINATOR_NOT_AVAILABLE', 'The coordinator has stopped.');
  }

  /** Ends a request that has waited, with the error that a stop gives to all waiting requests. */
  #dismissIfStopped(): void {
    if (this.#phase !== 'active') throw new KafkaError('NOT_COORDINATOR', 'The coordinator has stopped.');
  }

  #add(groupId: string): Entry {
    const group = new Group(this.#settings, (...write) => void this.#persist(entry, ...write));
    const entry: Entry = { id: groupId, group, emptySinceMs: undefined, timerAtMs: Infinity, cancelTimer: noTimer };
    this.#groups.set(groupId, entry);
    return entry;
  }

  /** Returns the entry's group if it is classic, or else an empty classic group that can replace it. */
  #asClassicGroup(entry: Entry): Group {
    if (entry.group instanceof Group) return entry.group;
    const group = new Group(this.#settings, (...write) => void this.#persist(entry, ...write));
    group.restore(emptySnapshot(entry.group.generationId), this.#clock.monotonicMs());
    return group;
  }

  /** Returns the entry's group if it has the consumer protocol, or else an empty one that can replace it. */
  #asConsumerGroup(entry: Entry): ConsumerGroup {
    if (entry.group instanceof ConsumerGroup) return entry.group;
    const log: LogState = (...write) => void this.#persist(entry, ...write);
    const group = new ConsumerGroup(this.#settings, log, () => this.#currentCatalog());
    group.restore(emptySnapshot(entry.group.generationId), this.#clock.monotonicMs());
    return group;
  }

  /** Returns the pattern that the member has after this heartbeat, or an empty text. */
  #patternAfter(groupId: string, request: ConsumerHeartbeat): string {
    if (request.memberEpoch < epochs.join) return '';
    const group = this.#groups.get(groupId)?.group;
    const keepsPattern = request.memberEpoch !== epochs.join && group instanceof ConsumerGroup;
    return request.subscribedTopicRegex ?? (keepsPattern ? group.patternOf(request) : '');
  }

  /** Searches the present topics in turns. A topic that is created meanwhile is found at the next heartbeat. */
  #topicsMatching(pattern: string): Promise<readonly string[]> {
    const pace = paced(this.#clock);
    return this.#currentCatalog().matching(pattern, () => {
      this.#dismissIfStopped();
      return pace();
    });
  }

  #currentCatalog(): TopicCatalog {
    const topics = this.#topics();
    if (topics !== this.#catalog.topics) this.#catalog = new TopicCatalog(topics);
    return this.#catalog;
  }

  /**
   * Removes the group from memory. Returns the tombstone to append to the log, or no record if the group never had a
   * generation.
   */
  #remove(entry: Entry): KeyAndValue[] {
    entry.cancelTimer();
    if (this.#groups.get(entry.id) === entry) this.#groups.delete(entry.id);
    return entry.group.generationId > 0 ? [groupRecord(entry.id, undefined)] : [];
  }

  /**
   * Removes the group if it has no members, offsets or logged state. This cleans up a group that was created for a
   * request that then failed.
   */
  #discardIfVoid(entry: Entry): void {
    if (entry.group.isVoid && !this.#offsets.has(entry.id)) this.#remove(entry);
  }

  async #persist(entry: Entry, ...[snapshot, written]: Parameters<LogState>): Promise<void> {
    const sinceMs = this.#clock.nowMs();
    const { generationId } = snapshot;
    const members = snapshot.consumers ?? snapshot.members;
    entry.emptySinceMs = members.length === 0 ? sinceMs : undefined;
    this.#logger.debug({ group: entry.id, generationId, members: members.length }, 'A group has a new generation');
    const error = await this.#log.appendGroup(entry.id, { snapshot, sinceMs });
    this.#guarded(entry, () => written(error, this.#clock.monotonicMs()));
  }

  /**
   * Sets the group's timer for its next deadline, unless the timer already fires by then. A timer that fires too early
   * is just set again.
   */
  #setTimer(entry: Entry): void {
    const dueMs = this.#phase === 'stopped' ? undefined : entry.group.nextDeadlineMs;
    if (dueMs !== undefined && dueMs >= entry.timerAtMs) return;
    entry.cancelTimer();
    entry.cancelTimer = noTimer;
    entry.timerAtMs = dueMs ?? Infinity;
    if (dueMs === undefined) return;
    const delayMs = Math.min(Math.max(Math.ceil(dueMs - this.#clock.monotonicMs()), 0), timerMaxMs);
    entry.cancelTimer = this.#clock.after(delayMs, () => {
      entry.timerAtMs = Infinity;
      this.#guarded(entry, () => entry.group.tick(this.#clock.monotonicMs()));
    });
  }

  /** Runs `act` and sets the group's timer. Logs errors, because no caller awaits the result. */
  #guarded(entry: Entry, act: () => void): void {
    try {
      act();
      this.#setTimer(entry);
    } catch (error) {
      this.#logger.error({ err: error, group: entry.id }, 'A group failed');
    }
  }

  #checkOffset({ topic, partition, offset, metadata }: OffsetToCommit): KafkaErrorName {
    if (!this.#hasPartition(topic, partition)) return 'UNKNOWN_TOPIC_OR_PARTITION';
    if ((metadata?.length ?? 0) > this.#settings.offsetMetadataCharactersMax) return 'OFFSET_METADATA_TOO_LARGE';
    // JavaScript cannot represent larger offsets exactly.
    return Math.abs(offset) > Number.MAX_SAFE_INTEGER ? 'INVALID_COMMIT_OFFSET_SIZE' : 'NONE';
  }

  #checkCommit(request: CommitRequest): KafkaErrorName {
    const { groupId, generationId, memberId, producer } = request;
    const isTransactional = producer !== undefined;
    if ((isTransactional && groupId === '') || !fitsRecords(groupId)) return 'INVALID_GROUP_ID';
    const group = this.#groups.get(groupId)?.group;
    if (group === undefined) return generationId < 0 ? 'NONE' : request.unknownGroup;
    const error = group.checkCommit(request, generationId, { isTransactional });
    if (error === 'NONE' && !isTransactional && group instanceof Group) {
      group.hasCommitted(memberId, this.#clock.monotonicMs());
    }
    return error;
  }

  async #commit(
    { groupId, producer, retentionMs }: CommitRequest,
    offsets: readonly OffsetToCommit[],
  ): Promise<KafkaErrorName> {
    const committedAtMs = this.#clock.nowMs();
    const expiresAtMs =
      retentionMs === undefined ? undefined : Math.min(committedAtMs + retentionMs, Number.MAX_SAFE_INTEGER);
    const undos: Array<() => void> = [];
    const records = offsets.map(({ topic, partition, offset, leaderEpoch, metadata }) => {
      const committed = { offset, leaderEpoch, metadata: metadata ?? '', committedAtMs, expiresAtMs };
      undos.push(
        producer === undefined
          ? this.#offsets.commit(groupId, topic, partition, committed)
          : this.#offsets.commitPending(producer, groupId, topic, partition, committed),
      );
      return offsetRecord(groupId, topic, partition, committed);
    });
    const entry = this.#groups.get(groupId) ?? this.#add(groupId);
    const error = await this.#log.append(records, producer);
    if (error !== 'NONE') {
      for (const undo of undos.reverse()) undo();
      this.#discardIfVoid(entry);
    }
    return error;
  }

  /** Removes the offsets from memory, and returns the tombstones to append to the log. */
  #removeOffsets(groupId: string, partitions: readonly TopicPartition[]): KeyAndValue[] {
    const records: KeyAndValue[] = [];
    for (const { topic, partition } of partitions) {
      if (this.#offsets.remove(groupId, topic, partition)) {
        records.push(offsetRecord(groupId, topic, partition, undefined));
      }
    }
    return records;
  }

  async #removeWhere(isGone: (partition: TopicPartition) => boolean): Promise<void> {
    const records: KeyAndValue[] = [];
    for (const groupId of this.#offsets.groupIds()) {
      records.push(...this.#removeOffsets(groupId, this.#offsets.partitionsOf(groupId).filter(isGone)));
    }
    await this.#log.appendRemovals(records);
  }

  #expireLater(): void {
    this.#cancelExpiry = this.#clock.after(this.#settings.offsetsRetentionCheckMs, () => {
      this.#expireLater();
      const records = [...this.#groups.values()].flatMap((entry) => this.#expireIfOld(entry));
      void this.#log.appendRemovals(records);
    });
  }

  /** Calls `#expire` and logs its errors, because it runs on a timer, where no caller would catch them. */
  #expireIfOld(entry: Entry): KeyAndValue[] {
    try {
      return this.#expire(entry);
    } catch (error) {
      this.#logger.error({ err: error, group: entry.id }, 'Cannot remove expired offsets of a group');
      return [];
    }
  }

  /**
   * Removes a group's expired offsets, and the group itself if it then has no members or offsets. Returns the
   * tombstones to append to the log.
   */
  #expire(entry: Entry): KeyAndValue[] {
    const { id, group, emptySinceMs } = entry;
    const nowMs = this.#clock.nowMs();
    const { offsetsRetentionMs } = this.#settings;
    const expired = this.#offsets.offsetsOf(id).filter(({ topic, partition, committed }) => {
      if (this.#offsets.isPending(id, topic, partition)) return false;
      return isExpired({ group, topic, committed, emptySinceMs }, { nowMs, offsetsRetentionMs });
    });
    const records = this.#removeOffsets(id, expired);
    const isOver = group.state === 'Empty' && !group.hasPendingMembers && !this.#offsets.has(id);
    return isOver ? [...records, ...this.#remove(entry)] : records;
  }
}

function listingOf({ id, group }: Entry): GroupListing {
  const groupType = group instanceof Group ? 'classic' : 'consumer';
  return { groupId: id, groupType, protocolType: group.protocolType ?? '', state: group.state };
}
