import { Follower } from '../../../kafka/follow/follower.ts';
import type { Lineage } from '../../../kafka/follow/lineage.ts';
import type { Log, RecordSlices } from '../../../kafka/log.ts';
import { isCopy, originHeaders } from '../../../kafka/origin.ts';
import { sideKeyPrefix, sideSettings } from '../../../kafka/side-topic.ts';
import { type Clock, pause } from '../../../runtime/clock.ts';
import { BitacoraError, FatalError, rootMessage } from '../../../runtime/errors.ts';
import type { Logger } from '../../../runtime/logger.ts';
import { topicName } from '../../../table/peers.ts';
import { MemberSet } from '../member-set.ts';
import { type Membership, type Self, takenMessage } from '../membership.ts';
import { IdClaim } from './claim.ts';
import { formatHeartbeat, type Heartbeat, parseHeartbeat, type Signing } from './heartbeat.ts';
import { Roster } from './roster.ts';

export interface LogMembershipOptions {
  /** The client for the topic with the heartbeats. `LogMembership` starts and stops it. */
  readonly log: Log;
  /** CLUSTER_SECRET. If it is set, only heartbeats that are signed with it count. */
  readonly secret?: string | undefined;
  readonly clock: Clock;
  /** A logger that names the topic in each line. */
  readonly logger: Logger;
  /** Called if another node is alive under this node's id. */
  readonly onFatal: (error: FatalError) => void;
}

const heartbeatEveryMs = 1_000;
const lookEveryMs = 250;
const expireAfterMs = 5_000;
const claimWaitMs = 3 * heartbeatEveryMs;
/**
 * The last heartbeat of a silent node, such as a killed one, is deleted from the topic after this time. A starting node
 * cannot tell how old a heartbeat is. So as long as the heartbeat exists, each starting node lists the silent node as
 * alive for a few seconds.
 */
const forgetAfterMs = 600_000;
const nodesMax = 1_000;
/**
 * The most keys with invalid heartbeats that a node remembers, and the length to which keys are cut. Both keep a
 * flooded topic from filling memory.
 */
const ignoredMax = 10_000;
const keyLengthMax = 300;
/**
 * The most dead nodes whose last heartbeats this node deletes after each of its own heartbeats. Deleting more could
 * delay its next heartbeat.
 */
const removedAtOnceMax = 16;
const leaveWithinMs = 1_000;

/**
 * Finds members by their heartbeats in a compacted topic. The key is a node's id, the value is JSON, and a node that
 * leaves writes a tombstone. A node is alive while its heartbeats arrive. Timestamps are ignored, because a node's
 * clock may be hours off.
 *
 * A node exits if heartbeats show that another live process had its id first. So an attacker could try to stop a node
 * by replaying old heartbeats. With CLUSTER_SECRET, that fails. Each heartbeat is signed, and includes its sender's
 * read position in the topic. This node compares that with its own read position of five to ten seconds ago, and
 * ignores the heartbeat if the sender's is lower.
 *
 * At worst, a replay keeps a departed node listed for ten more seconds. A starting node has no earlier position to
 * compare with, so it may list a departed node until the replayed heartbeat expires after five seconds.
 *
 * Tombstones cannot be signed. A forged tombstone hides a node until its next heartbeat, a second later.
 */
export class LogMembership implements Membership {
  readonly registry = 'topic';
  readonly members = new MemberSet();
  readonly #options: LogMembershipOptions;
  readonly #roster = new Roster({ expireAfterMs, forgetAfterMs, nodesMax });
  readonly #follower: Follower;
  /** The last heartbeat under this node's id. */
  #own: Heartbeat | undefined;
  /** The keys whose last record is not a heartbeat, or lacks a valid signature. */
  readonly #ignored = new Set<string>();
  /**
   * This node's read position in the topic as of a few seconds ago, used to detect replayed heartbeats. A signed
   * heartbeat includes its sender's read position, and a live sender keeps up with the topic. So a heartbeat with a
   * lower position is an old one that somebody has written again, and is ignored.
   */
  #freshFrom = 0;
  /**
   * This node's read position in the topic at the time `atMs`. A few seconds later, it becomes `#freshFrom`, the
   * threshold for detecting replayed heartbeats.
   */
  #mark: { readonly position: number; readonly atMs: number } | undefined;
  readonly #withdrawing = new AbortController();
  readonly #stopping = new AbortController();
  #self: Self | undefined;
  #claim: IdClaim | undefined;
  /**
   * When the last heartbeat of any node arrived, and when this node's own last one did. Both are times of the monotonic
   * clock.
   */
  #heardAtMs = Number.NEGATIVE_INFINITY;
  #ownHeardAtMs = Number.NEGATIVE_INFINITY;
  /**
   * The nodes that have been silent for longer than `forgetAfterMs`. Their last heartbeats are to be deleted from the
   * topic.
   */
  readonly #dead = new Set<string>();
  /** Why Kafka refuses this node's heartbeats. */
  #heartbeatRefusal: string | undefined;
  #hasRemarked = false;
  #complaint: string | undefined;
  #beating: Promise<void> = Promise.resolve();
  #watching: Promise<void> = Promise.resolve();
  #withdrawn: Promise<void> | undefined;
  #left: Promise<void> | undefined;

  constructor(options: LogMembershipOptions) {
    this.#options = options;
    const { log, clock, logger } = options;
    this.#follower = new Follower({
      log,
      settings: sideSettings,
      recreates: true,
      memory: {
        apply: (records, lineage) => this.#apply(records, lineage),
        // Publish the first list of members as soon as the topic has been read, because a starting node waits for that
        // list.
        caughtUp: () => {
          if (!this.members.isListed) this.members.replace(this.#roster.alive(), this.#self!.id, this.#ignored.size);
        },
        clear: () => {
          this.#own = undefined;
          this.#ignored.clear();
          this.#freshFrom = 0;
          this.#mark = undefined;
          this.#claim?.restart();
        },
      },
      clock,
      // Silence the logger, because the reader of the table's own topic already logs outages of Kafka.
      logger: logger.child({}, { level: 'silent' }),
    });
  }

  async join(self: Self): Promise<void> {
    this.#self = self;
    this.#claim = new IdClaim(self.instance, claimWaitMs);
    await this.#options.log.run();
    await this.#follower.run();
    this.#watching = this.#watch(self, this.#claim);
    this.#beating = this.#beat(self, this.#claim);
  }

  withdraw(): Promise<void> {
    this.#withdrawing.abort();
    this.#withdrawn ??= Promise.race([this.#sayGoodbye(), pause(this.#options.clock, leaveWithinMs)]);
    return this.#withdrawn;
  }

  leave(): Promise<void> {
    this.#left ??= this.#end();
    return this.#left;
  }

  get isRegistered(): boolean {
    if (this.#withdrawing.signal.aborted) return false;
    return this.#options.clock.monotonicMs() - this.#ownHeardAtMs <= expireAfterMs;
  }

  get refusal(): string | undefined {
    return this.#follower.refusal ?? this.#heartbeatRefusal;
  }

  get isThrottled(): boolean {
    return this.#options.log.quotaError?.() !== undefined;
  }

  excuse(id: string): void {
    if (this.#roster.knows(id)) this.#roster.heard(id);
  }

  #apply(records: RecordSlices, lineage: Lineage): void {
    const { partition, count, buffer, offsets, keyStarts, keyLengths, valueStarts, valueLengths } = records;
    if (partition !== 0) return;
    if (lineage.hasCaughtUp) this.#moveMark(lineage.positions[0]!);
    const signing = this.#signing(lineage);
    for (let i = 0; i < count; i += 1) {
      const offset = offsets[i]!;
      // A reader that had to start over may deliver a record twice.
      if (offset < lineage.positions[0]! || keyLengths[i]! <= 0) continue;
      const key = buffer.toString('latin1', keyStarts[i], keyStarts[i]! + Math.min(keyLengths[i]!, keyLengthMax));
      if (key.startsWith(sideKeyPrefix)) continue;
      const value =
        valueLengths[i]! < 0
          ? undefined
          : buffer.toString('latin1', valueStarts[i], valueStarts[i]! + valueLengths[i]!);
      if (isCopy(lineage.topic, value, records.headers?.get(i))) continue;
      this.#ignored.delete(key);
      if (value === undefined) {
        if (key === this.#self?.id) this.#own = undefined;
        this.#roster.gone(key);
        continue;
      }
      const heartbeat = parseHeartbeat(key, value, offset, signing && { ...signing, freshFrom: this.#freshFrom });
      if (heartbeat === undefined && this.#ignored.size < ignoredMax) this.#ignored.add(key);
      if (typeof heartbeat === 'object') this.#heard(heartbeat);
    }
  }

  #signing({ topic }: Lineage): Signing | undefined {
    const { secret } = this.#options;
    return secret === undefined ? undefined : { secret, topic: topicName(topic) };
  }

  #moveMark(position: number): void {
    const atMs = this.#options.clock.monotonicMs();
    if (this.#mark !== undefined && atMs - this.#mark.atMs < expireAfterMs) return;
    this.#freshFrom = this.#mark?.position ?? position;
    this.#mark = { position, atMs };
  }

  #heard(heartbeat: Heartbeat): void {
    const { id, instance } = heartbeat;
    this.#roster.heard(id);
    this.#heardAtMs = this.#options.clock.monotonicMs();
    if (id !== this.#self?.id) return;
    this.#own = heartbeat;
    if (instance === this.#self.instance) this.#ownHeardAtMs = this.#heardAtMs;
    // A heartbeat with this node's id has arrived. Check immediately whether it shows that another process uses the
    // same id. Only the latest heartbeat with this id is remembered, so this node's next heartbeat could replace it
    // before the periodic check runs.
    if (this.#follower.lineage?.hasCaughtUp) this.#observe(this.#self, this.#claim!, 0);
  }

  async #watch(self: Self, claim: IdClaim): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#stopping;
    let lookedAtMs = clock.monotonicMs();
    while (!signal.aborted) {
      await pause(clock, lookEveryMs, signal);
      const nowMs = clock.monotonicMs();
      // Cap the elapsed time. If this process was frozen, it read no heartbeats, and that must not count as silence of
      // the other nodes.
      const elapsedMs = Math.min(nowMs - lookedAtMs, 2 * lookEveryMs);
      lookedAtMs = nowMs;
      const { lineage, refusal } = this.#follower;
      if (refusal !== undefined) this.#complain(refusal);
      if (signal.aborted || refusal !== undefined || !lineage?.hasCaughtUp) continue;
      this.#complain(undefined);
      this.#warnOfIgnored();
      // Count a node as silent only while heartbeats arrive, which shows that Kafka works. Heartbeats of any node will
      // do, so that a node that is not allowed to write its own still notices who is gone.
      const areHeartbeatsArriving = nowMs - this.#heardAtMs < 3 * heartbeatEveryMs;
      for (const id of this.#roster.pass(areHeartbeatsArriving ? elapsedMs : 0)) if (id !== self.id) this.#dead.add(id);
      this.members.replace(this.#roster.alive(), self.id, this.#ignored.size);
      this.#observe(self, claim, elapsedMs);
    }
  }

  #observe(self: Self, claim: IdClaim, elapsedMs: number): void {
    const before = claim.state;
    claim.observe(this.#own, elapsedMs);
    if (claim.state === 'taken' && before !== 'taken') this.#options.onFatal(new FatalError(takenMessage(self.id)));
  }

  async #beat(self: Self, claim: IdClaim): Promise<void> {
    const { clock, logger } = this.#options;
    const { signal } = this.#withdrawing;
    while (!signal.aborted && claim.state !== 'taken') {
      if (claim.state === 'claimed') {
        try {
          const offset = await this.#append(self.id, this.#heartbeat(self, claim));
          claim.since ??= offset;
          if (this.#heartbeatRefusal !== undefined) logger.info('other nodes can find this node again');
          this.#heartbeatRefusal = undefined;
          await this.#removeDead(self);
        } catch (error) {
          // Only a refusal is logged here. The reader of the table's topic logs outages of Kafka.
          const isRefused = error instanceof BitacoraError && error.code === 'log_rejected';
          if (isRefused && this.#heartbeatRefusal === undefined) {
            this.#heartbeatRefusal = error.detail;
            logger.warn(`other nodes cannot find this node: ${rootMessage(error)}`);
          }
        }
      }
      await pause(clock, heartbeatEveryMs, signal);
    }
  }

  #heartbeat(self: Self, { since }: IdClaim): Buffer {
    const { lineage } = this.#follower;
    const signing = lineage && this.#signing(lineage);
    return formatHeartbeat(self, since, signing && { ...signing, read: lineage.positions[0]! }, lineage?.topic);
  }

  /**
   * Deletes the last heartbeats of nodes that have long been silent, so that a starting node does not treat those nodes
   * as alive. Only the node with the lowest id writes these tombstones. If a deleted node comes back, its next
   * heartbeat lists it again.
   */
  async #removeDead(self: Self): Promise<void> {
    const isFirst = [...this.members.ids].every((id) => self.id < id);
    const dead = [...this.#dead].slice(0, isFirst ? removedAtOnceMax : Number.POSITIVE_INFINITY);
    for (const id of dead) this.#dead.delete(id);
    if (!isFirst) return;
    await Promise.all(dead.filter((id) => !this.#roster.knows(id)).map((id) => this.#append(id, null)));
  }

  async #append(id: string, value: Buffer | null): Promise<number> {
    const topic = this.#follower.lineage?.topic;
    const headers = value === null && topic !== undefined ? originHeaders(topic) : undefined;
    const record = { partition: 0, key: Buffer.from(id), value, headers, timestampMs: this.#options.clock.nowMs() };
    return (await this.#options.log.append(record)).offset;
  }

  /** Waits for a heartbeat that is being written, and then writes a tombstone under this node's id. */
  async #sayGoodbye(): Promise<void> {
    await this.#beating;
    if (this.#claim?.state !== 'claimed' || this.#claim.since === undefined) return;
    await this.#append(this.#self!.id, null).catch(() => {});
  }

  async #end(): Promise<void> {
    this.members.silence();
    await this.withdraw();
    this.#stopping.abort();
    await this.#follower.stop();
    await this.#watching;
    await this.#options.log.stop();
  }

  /**
   * Logs one warning if the topic has records that are not valid heartbeats. The topic is then used for something else,
   * or the nodes' secrets differ.
   */
  #warnOfIgnored(): void {
    const { secret, logger } = this.#options;
    const count = this.#ignored.size;
    if (this.#hasRemarked) return;
    this.#hasRemarked = secret === undefined || count > 0;
    if (count === 0) return;
    logger.warn(
      secret === undefined
        ? `ignoring ${count} entries of this topic that no node has written: if the topic is in use for something else, ` +
            'set another CLUSTER_NAME, or let nodes find each other by PEERS or ZOOKEEPER_HOST'
        : `ignoring entries of this topic that are not signed with this node's CLUSTER_SECRET (${count} so far): ` +
            'set the same secret on all nodes; if they have it, somebody else writes to this topic',
    );
  }

  #complain(reason: string | undefined): void {
    if (reason === this.#complaint) return;
    this.#complaint = reason;
    const { logger } = this.#options;
    if (reason === undefined) logger.info('nodes can find each other again');
    else logger.error(`${reason}; this node works alone until this is fixed`);
  }
}
