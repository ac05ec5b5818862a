import type { KafkaErrorName } from '../../kafka/protocol/errors.ts';
import {
  type GroupSnapshot,
  type GroupState,
  type JoinedMember,
  type JoinReply,
  type JoinRequest,
  joinFailure,
  type LogState,
  type MemberIdentity,
  noAssignment,
  type SyncReply,
  type SyncRequest,
  syncFailure,
} from './group-messages.ts';
import {
  completeJoin,
  completeSync,
  distinctProtocols,
  failWaits,
  type Member,
  Members,
  metadataFor,
  sameProtocols,
  snapshotOf,
} from './members.ts';
import { consumerProtocolType, subscribedTopics } from './subscription.ts';

export interface GroupTimes {
  /**
   * How long an empty group waits for more members after the first one joins. If more members join meanwhile, the wait
   * is extended.
   */
  readonly initialRebalanceDelayMs: number;
  /**
   * The session timeout of a new member until its join is answered. Before that response, the member cannot send
   * heartbeats.
   */
  readonly newMemberJoinTimeoutMs: number;
}

/**
 * A member may have only one request waiting at a time. If it sends a new one, the earlier request fails with this
 * error.
 */
const superseded = 'REBALANCE_IN_PROGRESS';

type JoinWaiter = (reply: JoinReply) => void;

interface JoinTimer {
  readonly atMs: number;
  /**
   * Set only for the first rebalance of a group that was empty, which waits in rounds for more members. `delayMs` is
   * the length of the current round, and `remainingMs` limits the further rounds.
   */
  readonly initial: { readonly delayMs: number; readonly remainingMs: number } | undefined;
}

/**
 * The state machine of one group in Kafka's classic protocol. It does no I/O and has no clock: callers pass the
 * monotonic time as `nowMs`. Call `tick` at `nextDeadlineMs`, which may change with every request and tick.
 *
 * A group without members is Empty. In PreparingRebalance, it waits for all members to join. In CompletingRebalance, it
 * waits for the leader's assignment. It becomes Stable once the assignment is stored in `__consumer_offsets`.
 */
export class Group {
  readonly #times: GroupTimes;
  readonly #log: LogState;
  readonly #members = new Members();
  /** Member ids that were given out but not yet used to join (KIP-394), and when they expire. */
  readonly #pendingMembers = new Map<string, number>();
  /** Members that have not asked for their assignment yet. */
  readonly #pendingSync = new Set<string>();
  #state: GroupState = 'Empty';
  #stateBefore: GroupState = 'Empty';
  #generationId = 0;
  #protocolType: string | undefined;
  #protocolName: string | undefined;
  #topics: ReadonlySet<string> | undefined;
  #joinTimer: JoinTimer | undefined;
  #syncDeadlineMs: number | undefined;
  #hasGrown = false;

  constructor(times: GroupTimes, log: LogState) {
    this.#times = times;
    this.#log = log;
  }

  /**
   * Restores the state that was stored in `__consumer_offsets`. The members stay if they send a request within their
   * session timeout.
   */
  restore(snapshot: GroupSnapshot, nowMs: number): void {
    this.#generationId = snapshot.generationId;
    this.#protocolType = snapshot.protocolType;
    this.#protocolName = snapshot.protocolName;
    this.#state = snapshot.members.length === 0 ? 'Empty' : 'Stable';
    for (const { memberId, subscription, ...member } of snapshot.members) {
      this.#members.add({
        ...member,
        id: memberId,
        protocols: [{ name: snapshot.protocolName ?? '', metadata: subscription }],
        isNew: false,
        join: undefined,
        sync: undefined,
        sessionDeadlineMs: nowMs + member.sessionTimeoutMs,
      });
    }
    this.#members.restoreLeader(snapshot.leaderId ?? null);
    this.#topics = this.#subscribedTopics();
  }

  get state(): GroupState {
    return this.#state;
  }

  get generationId(): number {
    return this.#generationId;
  }

  /** The members' protocol type, or undefined if no member has ever joined and the group only has offsets. */
  get protocolType(): string | undefined {
    return this.#protocolType;
  }

  get protocolName(): string | undefined {
    return this.#protocolName;
  }

  get leaderId(): string | undefined {
    return this.#members.leaderId;
  }

  /** Whether the group has no members, none about to join, and no state stored in `__consumer_offsets`. */
  get isVoid(): boolean {
    return this.#state === 'Empty' && this.#generationId === 0 && this.#pendingMembers.size === 0;
  }

  get hasPendingMembers(): boolean {
    return this.#pendingMembers.size > 0;
  }

  members(): readonly Readonly<Member>[] {
    return this.#members.all();
  }

  metadataOf(member: Readonly<Member>): Buffer {
    return metadataFor(member, this.#protocolName);
  }

  /** Whether the members use Kafka's consumer protocol, in which the broker can read their subscriptions. */
  get isOfConsumers(): boolean {
    return this.#protocolType === consumerProtocolType;
  }

  /** The topics to which the members subscribe, as far as their metadata can be read. */
  get topics(): ReadonlySet<string> {
    return this.#topics ?? new Set();
  }

  /**
   * Whether a member subscribes to the topic. Consumers whose subscriptions cannot be read count as subscribed to every
   * topic.
   */
  isSubscribedTo(topic: string): boolean {
    return this.#topics?.has(topic) ?? this.isOfConsumers;
  }

  /** When to call `tick`, or undefined if no tick is needed before the next request. */
  get nextDeadlineMs(): number | undefined {
    let nextMs = Math.min(this.#joinTimer?.atMs ?? Infinity, this.#syncDeadlineMs ?? Infinity);
    for (const atMs of this.#pendingMembers.values()) nextMs = Math.min(nextMs, atMs);
    for (const { sessionDeadlineMs } of this.#members) nextMs = Math.min(nextMs, sessionDeadlineMs ?? Infinity);
    return nextMs === Infinity ? undefined : nextMs;
  }

  /**
   * Handles a member's request to join. Calls `reply` with the response, either before it returns or later. A new
   * member gets the id `newMemberId`.
   */
  join(request: JoinRequest, newMemberId: string, nowMs: number, reply: JoinWaiter): void {
    const { memberId, groupInstanceId } = request;
    const protocols = distinctProtocols(request.protocols);
    const asked = { ...request, protocols };
    if (!this.#supports(asked)) {
      reply(joinFailure('INCONSISTENT_GROUP_PROTOCOL', memberId));
    } else if (memberId !== '') {
      this.#rejoin(asked, nowMs, reply);
    } else if (groupInstanceId !== null) {
      const old = this.#members.get(this.#members.idOfInstance(groupInstanceId) ?? '');
      if (old === undefined) this.#admit(asked, newMemberId, nowMs, reply);
      else this.#replaceStatic(old, asked, newMemberId, nowMs, reply);
    } else if (request.knowsMemberIds) {
      // Give the client an id, and let it join again with that id. Otherwise each retry of a join would create another
      // member.
      this.#pendingMembers.set(newMemberId, nowMs + request.sessionTimeoutMs);
      reply(joinFailure('MEMBER_ID_REQUIRED', newMemberId));
    } else {
      this.#admit(asked, newMemberId, nowMs, reply);
    }
    this.#tickJoin(nowMs);
  }

  sync(request: SyncRequest, reply: (reply: SyncReply) => void): void {
    const error = this.#checkSync(request);
    if (error !== 'NONE') {
      reply(syncFailure(error));
      return;
    }
    const member = this.#members.get(request.memberId)!;
    this.#pendingSync.delete(member.id);
    if (this.#pendingSync.size === 0) this.#syncDeadlineMs = undefined;
    if (this.#state === 'Stable') {
      reply(this.#assignmentOf(member));
      return;
    }
    failWaits(member, superseded);
    member.sync = reply;
    if (this.#members.leaderId !== member.id) return;
    const assignments = new Map(
      this.#members.all().map(({ id }) => [id, request.assignments.get(id) ?? noAssignment] as const),
    );
    const { generationId } = this;
    this.#log(this.#snapshot(assignments), (outcome, nowMs) => {
      // Discard the assignment if a member joined or left while the assignment was being written to
      // `__consumer_offsets`, because it no longer fits the group.
      if (this.#state !== 'CompletingRebalance' || generationId !== this.#generationId) return;
      this.#assign(assignments, outcome, nowMs);
    });
  }

  heartbeat({ memberId, groupInstanceId }: MemberIdentity, generationId: number, nowMs: number): KafkaErrorName {
    const error = this.#members.check(memberId, groupInstanceId);
    if (error !== 'NONE') return error;
    if (generationId !== this.#generationId) return 'ILLEGAL_GENERATION';
    this.#extendSession(this.#members.get(memberId)!, nowMs);
    return this.#state === 'PreparingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE';
  }

  /** Removes members from the group and starts a rebalance. Returns an error code or NONE for each member. */
  leave(leavers: readonly MemberIdentity[], nowMs: number): KafkaErrorName[] {
    const outcomes = leavers.map((leaver) => this.#leaveOne(leaver));
    if (outcomes.includes('NONE')) this.#rebalanceAfterLeave(nowMs);
    return outcomes;
  }

  /**
   * Returns NONE if the client may commit offsets, or else an error code. A negative generation without a member id
   * comes from a client that assigns partitions itself, or from an old transactional producer.
   */
  checkCommit(
    { memberId, groupInstanceId }: MemberIdentity,
    generationId: number,
    { isTransactional }: { isTransactional: boolean },
  ): KafkaErrorName {
    if (generationId < 0 && this.#state === 'Empty') return 'NONE';
    if (generationId >= 0 || memberId !== '' || groupInstanceId !== null) {
      const error = this.#members.check(memberId, groupInstanceId);
      if (error !== 'NONE') return error;
      if (generationId !== this.#generationId) return 'ILLEGAL_GENERATION';
    } else if (!isTransactional && this.#state !== 'Empty') {
      return 'UNKNOWN_MEMBER_ID';
    }
    return !isTransactional && this.#state === 'CompletingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE';
  }

  /** Notes that a member has committed offsets, which extends its session. */
  hasCommitted(memberId: string, nowMs: number): void {
    const member = this.#members.get(memberId);
    if (member !== undefined) this.#extendSession(member, nowMs);
  }

  /**
   * Handles all deadlines that have passed. Drops unused member ids, removes members that have timed out, and ends the
   * wait for joins if it is due.
   */
  tick(nowMs: number): void {
    for (const [memberId, atMs] of [...this.#pendingMembers]) {
      if (atMs > nowMs) continue;
      this.#pendingMembers.delete(memberId);
      this.#completeIfAllJoined(nowMs);
    }
    for (const member of this.#members.all()) this.#tickSession(member, nowMs);
    if (this.#syncDeadlineMs !== undefined && this.#syncDeadlineMs <= nowMs) this.#expirePendingSyncs(nowMs);
    // Joins are checked last, because removing members above may complete the rebalance.
    this.#tickJoin(nowMs);
  }

  /** Fails all waiting join and sync requests with this error. */
  dismiss(error: KafkaErrorName): void {
    for (const member of this.#members) failWaits(member, error);
  }

  #rejoin(request: JoinRequest, nowMs: number, reply: JoinWaiter): void {
    const { memberId, groupInstanceId } = request;
    // A new dynamic member joins a second time with the id that its first attempt got (KIP-394). Static members skip
    // that step.
    if (groupInstanceId === null && this.#pendingMembers.delete(memberId)) {
      this.#admit(request, memberId, nowMs, reply);
      return;
    }
    const error = this.#members.check(memberId, groupInstanceId);
    if (error !== 'NONE') {
      reply(joinFailure(error, memberId));
      return;
    }
    const member = this.#members.get(memberId)!;
    const isLeader = this.#members.leaderId === memberId;
    const hasChanged = !sameProtocols(member.protocols, request.protocols);
    // An unchanged join needs no rebalance, since the member has probably just lost a response. The exception is the
    // leader of a stable group: it joins in order to assign partitions again, for example because a topic has grown.
    const isUnchanged =
      !hasChanged && (this.#state === 'CompletingRebalance' || (this.#state === 'Stable' && !isLeader));
    if (isUnchanged) {
      reply(this.#generationFor(member));
      return;
    }
    this.#update(member, request, reply);
    this.#rebalance(nowMs);
  }

  #admit(request: JoinRequest, memberId: string, nowMs: number, reply: JoinWaiter): void {
    if (this.#members.size === 0) this.#protocolType = request.protocolType;
    const { groupInstanceId, clientId, clientHost, rebalanceTimeoutMs, sessionTimeoutMs, protocols } = request;
    this.#members.add({
      id: memberId,
      groupInstanceId,
      clientId,
      clientHost,
      rebalanceTimeoutMs,
      sessionTimeoutMs,
      protocols,
      assignment: noAssignment,
      isNew: true,
      join: reply,
      sync: undefined,
      sessionDeadlineMs: nowMs + this.#times.newMemberJoinTimeoutMs,
    });
    if (this.#state === 'PreparingRebalance' && this.#stateBefore === 'Empty') this.#hasGrown = true;
    this.#rebalance(nowMs);
  }

  /** Replaces a static member that has restarted. The member gets a new id, which fences its old id (KIP-345). */
  #replaceStatic(old: Member, request: JoinRequest, newMemberId: string, nowMs: number, reply: JoinWaiter): void {
    failWaits(old, 'FENCED_INSTANCE_ID');
    const next: Member = { ...old, id: newMemberId, isNew: false };
    this.#replace(old, next, nowMs);
    this.#update(next, request, reply);
    if (this.#state === 'Stable' && this.#members.selectProtocol() === this.#protocolName) {
      // A restarted static member keeps its assignment, so the group needs no rebalance. Store the group with the
      // member's new id in `__consumer_offsets`, and then answer the member's join request.
      this.#log(this.#snapshot(), (outcome, writtenAtMs) => {
        // If a rebalance has begun meanwhile, that rebalance will reply to the join request.
        if (this.#state !== 'Stable' || this.#members.get(next.id) !== next || next.join === undefined) return;
        this.#completeReplacement(old, next, request, outcome, writtenAtMs);
      });
      return;
    }
    // A static member has restarted and got a new member id, and the group must rebalance. Either the group would now
    // choose another protocol, or it is not stable. In an unstable group, the leader may be assigning partitions to the
    // id that the member had before its restart.
    this.#rebalance(nowMs);
  }

  #replace(old: Member, next: Member, nowMs: number): void {
    if (this.#pendingSync.delete(old.id)) this.#pendingSync.add(next.id);
    this.#members.replace(old, next);
    this.#extendSession(next, nowMs);
  }

  #update(member: Member, request: JoinRequest, reply: JoinWaiter): void {
    failWaits(member, superseded);
    member.protocols = request.protocols;
    member.rebalanceTimeoutMs = request.rebalanceTimeoutMs;
    member.sessionTimeoutMs = request.sessionTimeoutMs;
    member.join = reply;
  }

  #rebalance(nowMs: number): void {
    if (this.#state === 'PreparingRebalance') this.#completeIfAllJoined(nowMs);
    else this.#prepareRebalance(nowMs);
  }

  #prepareRebalance(nowMs: number): void {
    if (this.#state === 'CompletingRebalance') this.#failSyncs('REBALANCE_IN_PROGRESS', nowMs);
    this.#syncDeadlineMs = undefined;
    this.#pendingSync.clear();
    const wasEmpty = this.#state === 'Empty';
    this.#enter('PreparingRebalance');
    if (wasEmpty) {
      const { initialRebalanceDelayMs: delayMs } = this.#times;
      const remainingMs = Math.max(this.#members.rebalanceTimeoutMs() - delayMs, 0);
      this.#hasGrown = false;
      this.#joinTimer = { atMs: nowMs + delayMs, initial: { delayMs, remainingMs } };
    } else if (this.#hasAllJoined()) {
      this.#completeRebalance(nowMs);
    } else {
      this.#waitForJoins(nowMs);
    }
  }

  #waitForJoins(nowMs: number): void {
    this.#joinTimer = { atMs: nowMs + this.#members.rebalanceTimeoutMs(), initial: undefined };
  }

  /**
   * Completes the rebalance if all members have joined. A group that was empty always waits for its whole initial
   * delay.
   */
  #completeIfAllJoined(nowMs: number): void {
    const isWaiting = this.#state === 'PreparingRebalance' && this.#stateBefore !== 'Empty';
    if (isWaiting && this.#hasAllJoined()) this.#completeRebalance(nowMs);
  }

  #hasAllJoined(): boolean {
    return this.#pendingMembers.size === 0 && this.#members.haveJoined;
  }

  #tickJoin(nowMs: number): void {
    const timer = this.#joinTimer;
    if (timer === undefined || timer.atMs > nowMs) return;
    const { initial } = timer;
    if (initial === undefined || !this.#hasGrown || initial.remainingMs === 0) {
      this.#completeRebalance(nowMs);
      return;
    }
    this.#hasGrown = false;
    const delayMs = Math.min(this.#times.initialRebalanceDelayMs, initial.remainingMs);
    const remainingMs = Math.max(initial.remainingMs - initial.delayMs, 0);
    this.#joinTimer = { atMs: nowMs + delayMs, initial: { delayMs, remainingMs } };
  }

  /**
   * Ends the wait for joins, when all members have joined or time is up. Dynamic members that have not joined are
   * removed; static ones stay until their session expires.
   */
  #completeRebalance(nowMs: number): void {
    this.#joinTimer = undefined;
    for (const member of this.#members.all()) {
      if (member.join === undefined && member.groupInstanceId === null) this.#members.remove(member);
    }
    if (this.#members.size > 0 && !this.#members.electJoinedLeader()) {
      this.#waitForJoins(nowMs);
      return;
    }
    this.#generationId += 1;
    if (this.#members.size === 0) {
      this.#protocolName = undefined;
      this.#enter('Empty');
      this.#topics = this.#subscribedTopics();
      // Store the empty group in `__consumer_offsets`. A failed write does no harm: a restarted broker would restore
      // the old members, and remove them when their sessions expire.
      this.#log(this.#snapshot(), () => {});
      return;
    }
    this.#protocolName = this.#members.selectProtocol();
    this.#enter('CompletingRebalance');
    this.#topics = this.#subscribedTopics();
    for (const member of this.#members.all()) {
      completeJoin(member, this.#generationFor(member));
      this.#extendSession(member, nowMs);
      member.isNew = false;
      this.#pendingSync.add(member.id);
    }
    this.#syncDeadlineMs = nowMs + this.#members.rebalanceTimeoutMs();
  }

  #checkSync(request: SyncRequest): KafkaErrorName {
    const error = this.#members.check(request.memberId, request.groupInstanceId);
    if (error !== 'NONE') return error;
    if (request.generationId !== this.#generationId) return 'ILLEGAL_GENERATION';
    const { protocolType, protocolName } = request;
    const isOther =
      (protocolType !== null && this.#protocolType !== undefined && protocolType !== this.#protocolType) ||
      (protocolName !== null && this.#protocolName !== undefined && protocolName !== this.#protocolName);
    if (isOther) return 'INCONSISTENT_GROUP_PROTOCOL';
    return this.#state === 'PreparingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE';
  }

  /** Removes members that never asked for their assignment. */
  #expirePendingSyncs(nowMs: number): void {
    this.#syncDeadlineMs = undefined;
    for (const memberId of this.#pendingSync) {
      const member = this.#members.get(memberId);
      if (member !== undefined) this.#dismissMember(member);
    }
    this.#rebalance(nowMs);
  }

  #assign(assignments: ReadonlyMap<string, Buffer>, error: KafkaErrorName, nowMs: number): void {
    if (error !== 'NONE') {
      this.#failSyncs(error, nowMs);
      this.#rebalance(nowMs);
      return;
    }
    this.#enter('Stable');
    for (const member of this.#members.all()) {
      member.assignment = assignments.get(member.id) ?? noAssignment;
      if (completeSync(member, this.#assignmentOf(member))) this.#extendSession(member, nowMs);
    }
  }

  #completeReplacement(
    old: Member,
    next: Member,
    { canSkipAssignment }: JoinRequest,
    error: KafkaErrorName,
    nowMs: number,
  ): void {
    if (error !== 'NONE') {
      const reply = { ...this.#generationFor(next), error, memberId: '', members: [] };
      completeJoin(next, reply);
      this.#replace(next, old, nowMs);
      return;
    }
    const reply = this.#generationFor(next);
    const isLeader = this.#members.leaderId === next.id;
    // Restart the member's session timeout, because it may have run out while the group's state was being written to
    // `__consumer_offsets`.
    this.#extendSession(next, nowMs);
    // Keep a restarted leader from assigning the partitions again. A newer client is told to skip that step. An older
    // client has no such flag, so the reply names its old id as the leader, which makes it act as an ordinary member.
    if (canSkipAssignment) completeJoin(next, { ...reply, skipAssignment: isLeader });
    else completeJoin(next, { ...reply, leader: isLeader ? old.id : reply.leader, members: [] });
  }

  #failSyncs(error: KafkaErrorName, nowMs: number): void {
    for (const member of this.#members.all()) {
      member.assignment = noAssignment;
      if (completeSync(member, syncFailure(error))) this.#extendSession(member, nowMs);
    }
  }

  #leaveOne({ memberId, groupInstanceId }: MemberIdentity): KafkaErrorName {
    // An administrator who removes a static member sends only its instance id.
    const isByInstance = memberId === '' && groupInstanceId !== null;
    const id = isByInstance ? (this.#members.idOfInstance(groupInstanceId) ?? '') : memberId;
    if (groupInstanceId === null && this.#pendingMembers.delete(id)) return 'NONE';
    const error = this.#members.check(id, groupInstanceId);
    if (error === 'NONE') this.#dismissMember(this.#members.get(id)!);
    return error;
  }

  #tickSession(member: Member, nowMs: number): void {
    const { sessionDeadlineMs } = member;
    if (sessionDeadlineMs === undefined || sessionDeadlineMs > nowMs) return;
    if (this.#members.get(member.id) !== member) return;
    member.sessionDeadlineMs = undefined;
    // Keep a member whose request the group has not answered yet, because it cannot send heartbeats while it waits. The
    // reply restarts its session timeout.
    if (!member.isNew && (member.join !== undefined || member.sync !== undefined)) return;
    this.#dismissMember(member);
    this.#rebalanceAfterLeave(nowMs);
  }

  /**
   * Removes a member. If it has a waiting request, that request fails with UNKNOWN_MEMBER_ID, which makes the client
   * join again.
   */
  #dismissMember(member: Member): void {
    failWaits(member, 'UNKNOWN_MEMBER_ID', '');
    this.#members.remove(member);
    this.#pendingSync.delete(member.id);
  }

  #rebalanceAfterLeave(nowMs: number): void {
    if (this.#state !== 'Empty') this.#rebalance(nowMs);
  }

  #supports({ protocolType, protocols }: JoinRequest): boolean {
    if (this.#state === 'Empty') return protocolType !== '' && protocols.length > 0;
    return protocolType === this.#protocolType && this.#members.support(protocols.map(({ name }) => name));
  }

  #extendSession(member: Member, nowMs: number): void {
    member.sessionDeadlineMs = nowMs + member.sessionTimeoutMs;
  }

  #enter(state: GroupState): void {
    this.#stateBefore = this.#state;
    this.#state = state;
  }

  #generationFor(member: Member): JoinReply {
    const { leaderId } = this.#members;
    return {
      error: 'NONE',
      memberId: member.id,
      generationId: this.#generationId,
      protocolType: this.#protocolType ?? null,
      protocolName: this.#protocolName ?? null,
      leader: leaderId ?? '',
      skipAssignment: false,
      members: leaderId === member.id ? this.#joinedMembers() : [],
    };
  }

  #joinedMembers(): JoinedMember[] {
    return this.#members.all().map((member) => {
      const { id, groupInstanceId } = member;
      return { memberId: id, groupInstanceId, metadata: this.metadataOf(member) };
    });
  }

  #assignmentOf({ assignment }: Member): SyncReply {
    const { protocolType = null, protocolName = null } = this;
    return { error: 'NONE', protocolType, protocolName, assignment };
  }

  #snapshot(assignments?: ReadonlyMap<string, Buffer>): GroupSnapshot {
    return {
      protocolType: this.#protocolType,
      generationId: this.#generationId,
      protocolName: this.#protocolName,
      leaderId: this.#members.leaderId,
      members: this.#members.all().map((member) => {
        return snapshotOf(member, this.#protocolName, assignments?.get(member.id) ?? member.assignment);
      }),
    };
  }

  #subscribedTopics(): ReadonlySet<string> | undefined {
    if (!this.isOfConsumers) return undefined;
    return subscribedTopics(this.#members.all().map((member) => this.metadataOf(member)));
  }
}
