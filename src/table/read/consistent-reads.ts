import { momentNow } from '../../kafka/follow/age.ts';
import { FreshAnswer } from '../../kafka/fresh-answer.ts';
import { blameQuota, type TopicDescription } from '../../kafka/log.ts';
import { withDeadline } from '../../runtime/clock.ts';
import { BitacoraError, type ErrorCode, hasCode } from '../../runtime/errors.ts';
import { type AgeBound, type Consistency, timed, waitMsOf } from '../consistency.ts';
import type { Replica } from '../replica/replica.ts';
import { provesRecreation, topicIdOf } from '../topic-id.ts';
import type { HolderParts } from './holders.ts';

/** A partition, and the position that it has to reach. */
type Target = readonly [partition: number, position: number];

export type ConsistentReadsOptions = Pick<HolderParts, 'log' | 'replica' | 'placement' | 'readTimeoutMs' | 'clock'>;

export type ReadParts = HolderParts & { readonly reads: ConsistentReads };

/** How often a session read that waits for a position asks Kafka whether there is such a position at all. */
const checkPositionEveryMs = 500;

/** Waits until memory is as current as a read asks for. */
export class ConsistentReads {
  readonly #options: ConsistentReadsOptions;
  /** The last time at which a read made the node check Kafka for new partitions, on the monotonic clock. */
  #lookedAtMs = Number.NEGATIVE_INFINITY;
  /** The ends of the partitions, from the last time that a session read asked Kafka. */
  #ends: { readonly askedAtMs: number; readonly answer: Promise<readonly number[] | undefined> } | undefined;
  /** Asks Kafka for the topic's current id and ends. Concurrent calls of `refuseOtherTopic` share the requests. */
  readonly #present: FreshAnswer<readonly [TopicDescription | undefined, readonly number[]]>;

  constructor(options: ConsistentReadsOptions) {
    const { log } = options;
    this.#options = options;
    this.#present = new FreshAnswer(() => Promise.all([log.describe(), log.highWatermarks()]));
  }

  /** Whether this node has already reached the session's positions, so that the read need not wait. */
  isReached(session: Extract<Consistency, { level: 'session' }>): boolean {
    return this.#missing(this.#targetsOf(session)).length === 0;
  }

  /**
   * Waits until memory meets the consistency level. Rejects with `position_not_reached`, `log_unavailable` or
   * `quota_exceeded` if that takes too long, or with `too_stale` if the read has `maxStaleMs`. If `only` is set, a
   * linearizable read waits for that partition alone.
   */
  async reach(consistency: Consistency, only?: number): Promise<void> {
    if (consistency.level === 'local') return;
    if (consistency.level === 'session') return void (await this.#waitFor(consistency));
    return consistency.bound === undefined
      ? this.#askKafka(consistency, only)
      : this.#reachBound(consistency, consistency.bound, only);
  }

  /**
   * Ensures that memory is no older than `maxStaleMs`. If it is older, this asks Kafka for the ends and waits for them,
   * and rejects with `too_stale` if that fails.
   */
  async #reachBound(asked: Consistency, { maxStaleMs, positions }: AgeBound, only?: number): Promise<void> {
    const { replica, placement } = this.#options;
    const isHeld = (partition: number): boolean => placement.holds(partition);
    const { deadline, age } = timed(asked, this.#options);
    if (positions !== undefined) {
      const held = new Map([...positions].filter(([partition]) => isHeld(partition)));
      await this.#waitFor({ level: 'session', positions: held, deadline });
    }
    const partitions = only === undefined ? [...replica.positions.keys()].filter(isHeld) : [only];
    const unknownMs = replica.partitions === undefined ? Number.POSITIVE_INFINITY : 0;
    const ageMs = partitions.reduce((oldest, each) => Math.max(oldest, replica.ageMs(each)), unknownMs);
    if (ageMs <= maxStaleMs) return age?.note(ageMs);
    try {
      await this.#askKafka({ level: 'linearizable', deadline }, only);
    } catch (error) {
      if (!hasCode(error, 'log_unavailable') && !hasCode(error, 'position_not_reached')) throw error;
      const what = Number.isFinite(ageMs) ? `is ${Math.ceil(ageMs)} ms old` : 'has no known age yet';
      const detail = `The node's data ${what}, and maxStaleMs is ${maxStaleMs}. ${(error as BitacoraError).detail}`;
      throw new BitacoraError('too_stale', detail, { cause: error });
    }
  }

  /** Asks Kafka for the partitions' ends, and waits until memory has reached them. This also resets the data's age. */
  async #askKafka(consistency: Consistency, only?: number): Promise<void> {
    const { replica, clock } = this.#options;
    const { lineage } = replica;
    const askedAt = momentNow(clock);
    const targets = await this.#waitFor(consistency, only);
    // Refuse the read if the node may have missed deletions. Even at the ends, it may still hold deleted keys.
    if (lineage === undefined || lineage !== replica.lineage || lineage.mayBeWrong) {
      replica.follower.look();
      const detail = 'The node may have missed deletions, so it is checking the topic. Try again later.';
      throw new BitacoraError('log_unavailable', detail);
    }
    for (const [partition] of targets) lineage.reached(partition, askedAt);
  }

  /** Waits for the positions of a session, or else for the ends of the partitions. Returns what it has waited for. */
  async #waitFor(consistency: Consistency, only?: number): Promise<readonly Target[]> {
    const { log, replica, clock, readTimeoutMs } = this.#options;
    const timeoutMs = waitMsOf(consistency.deadline, readTimeoutMs);
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const leftMs = () => Math.max(0, deadlineMs - clock.monotonicMs());
    const isSession = consistency.level === 'session';
    const targets = isSession ? this.#targetsOf(consistency) : await this.#latestEnds(only, timeoutMs);
    const patienceMs = isSession ? Math.min(checkPositionEveryMs, readTimeoutMs / 2) : readTimeoutMs;
    const topicId = isSession ? topicIdOf(replica.topic) : undefined;
    for (;;) {
      // Refuse the read if the node has changed to another topic during the wait, where the offsets mean nothing.
      if (topicId !== undefined && topicId !== (topicIdOf(replica.topic) ?? topicId)) {
        return this.refuseOtherTopic(leftMs());
      }
      const missing = this.#missing(targets);
      if (missing.length === 0) return targets;
      const startedMs = clock.monotonicMs();
      const isAhead = missing.some(([partition]) => partition >= replica.positions.length);
      // If the read names a partition that this node does not know, check Kafka for new partitions. For session reads,
      // do so only at intervals: a client can name any partition, and could otherwise cause a request to Kafka with
      // every read.
      if (isAhead && (!isSession || startedMs - this.#lookedAtMs >= patienceMs)) {
        this.#lookedAtMs = startedMs;
        replica.follower.look();
      }
      const waitMs = Math.min(patienceMs, leftMs());
      const reached = await Promise.all(
        missing.map(([partition, position]) => replica.reaches(partition, position, waitMs)),
      );
      const late = missing.filter((_, i) => !reached[i]);
      if (late.length === 0) continue;
      if (isSession && leftMs() > 0) await this.#checkPositions(consistency.positions, late, startedMs, leftMs());
      else {
        const [partition, position] = late[0]!;
        const reason = replica.follower.blockedBy(partition) ?? log.quotaError?.()?.reason;
        const detail = `The node did not reach offset ${position} of partition ${partition} within ${readTimeoutMs} ms${reason === undefined ? '' : `: ${reason}`}.`;
        throw new BitacoraError('position_not_reached', detail);
      }
    }
  }

  /**
   * Refuses a read whose client has named another topic than the one in memory. It first asks Kafka, because the client
   * may be right. If Kafka confirms the node's topic, it rejects with `position_unknown` and the ends of all
   * partitions, from which the client can continue. Otherwise it rejects with `log_unavailable`, and the client keeps
   * its session.
   */
  async refuseOtherTopic(timeoutMs = this.#options.readTimeoutMs): Promise<never> {
    const { replica, clock } = this.#options;
    checkTopic(replica);
    const asked = this.#present.next().catch(() => undefined);
    const [topic, ends] = (await withDeadline(asked, timeoutMs, clock)) ?? [];
    checkTopic(replica);
    if (topic === undefined || provesRecreation(topicIdOf(topic), topicIdOf(replica.topic))) {
      const detail =
        'The request is for another topic than the node has read, and Kafka has not confirmed that the node has the present one. Try again later, or ask another node.';
      throw new BitacoraError('log_unavailable', detail);
    }
    throw otherTopic(
      'The request',
      'Start again, or continue with the topic id and the positions in this response.',
      ends,
    );
  }

  /**
   * Waits up to the read timeout for partitions that were added while the node was serving. They usually take one
   * request to Kafka, whereas the first read of a topic takes too long to wait for.
   */
  async added({ deadline }: Consistency): Promise<void> {
    const { replica, readTimeoutMs } = this.#options;
    const waitMs = waitMsOf(deadline, readTimeoutMs);
    await Promise.all(
      (replica.lineage?.addedBehind ?? []).map((each) => replica.reaches(each, replica.end(each), waitMs)),
    );
  }

  #missing(targets: readonly Target[]): readonly Target[] {
    return targets.filter(([partition, position]) => this.#options.replica.settledPosition(partition) < position);
  }

  /**
   * Rejects with `position_unknown` if a partition ends before the session's position, because the topic was recreated
   * or truncated. Concurrent reads share one request to Kafka.
   */
  async #checkPositions(
    positions: ReadonlyMap<number, number>,
    late: readonly Target[],
    sinceMs: number,
    timeoutMs: number,
  ): Promise<void> {
    const { log, replica, clock } = this.#options;
    if (this.#ends === undefined || this.#ends.askedAtMs <= sinceMs) {
      // Ignore a failure. The partitions' ends serve only to refuse an impossible session position early. Without them,
      // the read just goes on waiting.
      this.#ends = { askedAtMs: clock.monotonicMs(), answer: log.highWatermarks().catch(() => undefined) };
    }
    const ends = await withDeadline(this.#ends.answer, timeoutMs, clock);
    if (ends === undefined) return;
    const lost = [...positions].filter(([partition, seen]) => seen > (ends[partition] ?? 0));
    // `lost` has the partitions that end before the client's position. Report such a partition only if this node's own
    // position is not beyond the end too. If it is, the node has yet to notice that the topic was recreated or
    // truncated, and its memory is outdated.
    const isLost = ([partition]: Target): boolean => (ends[partition] ?? 0) >= replica.position(partition);
    const latePartitions = new Set(late.map(([partition]) => partition));
    const first = lost.find((each) => isLost(each) && latePartitions.has(each[0]));
    if (first === undefined) return;
    const detail =
      `Partition ${first[0]} ends at offset ${ends[first[0]] ?? 0}, but the session has seen ${first[1]}: the topic was recreated or has ` +
      'lost records. Start a new session, or continue with the positions in this response.';
    throw new BitacoraError('position_unknown', detail, {
      ends: new Map(lost.map(([each]) => [each, ends[each] ?? 0])),
    });
  }

  /**
   * Returns the positions that this node must reach before it serves a session's read. There is one for each partition
   * of the session, because the key may have a record in any of them. In a partition in which the node has not caught
   * up, the target is at least that partition's last known end. The reason is that compaction may have replaced a
   * record that the client has seen by a later one.
   */
  #targetsOf({ positions }: { readonly positions: ReadonlyMap<number, number> }): readonly Target[] {
    const { replica } = this.#options;
    return [...positions].map(([partition, position]) => {
      // At position 0 the client has seen nothing of the partition, so it need not wait for the node to catch up.
      if (position === 0 || replica.isCaughtUp(partition)) return [partition, position];
      return [partition, Math.max(position, replica.end(partition))];
    });
  }

  async #latestEnds(only: number | undefined, timeoutMs: number): Promise<readonly Target[]> {
    const { log, replica, placement, clock } = this.#options;
    checkTopic(replica);
    const before = [...replica.positions];
    const ends = await withDeadline(log.latestEnds(only), timeoutMs, clock).catch((error: unknown) => {
      throw blameQuota(log, error);
    });
    if (ends === undefined) {
      const detail = 'Kafka did not say in time where the topic ends. Try again later.';
      throw blameQuota(log, new BitacoraError('log_unavailable', detail));
    }
    // Partitions were added, so the key may have another home.
    if (only !== undefined && ends.length !== before.length) return this.#latestEnds(undefined, timeoutMs);
    const targets = ends.flatMap((end, partition) => {
      return end === undefined || !placement.holds(partition) ? [] : [[partition, end] as const];
    });
    if (targets.some(([partition, end]) => end < (before[partition] ?? 0))) {
      const detail = 'The topic has fewer records than the node has read, so the node is checking it. Try again later.';
      throw new BitacoraError('log_unavailable', detail);
    }
    return targets;
  }
}

/**
 * Throws `log_unavailable` if the node has not opened the topic in Kafka yet. That includes the time in which it serves
 * only its snapshot, because Kafka has not answered.
 */
export function checkTopic(replica: Replica): void {
  if (replica.partitions === undefined || replica.isFromSnapshot) throw notYet(replica, 'log_unavailable');
}

/** Returns the error for a request or a cursor that carries the id of another topic. */
export function otherTopic(subject: string, advice: string, ends?: readonly number[]): BitacoraError {
  const detail = `${subject} is for another topic than the table has now: the topic was recreated or swapped, or is on another Kafka. ${advice}`;
  return new BitacoraError('position_unknown', detail, ends && { ends: new Map(ends.entries()) });
}

export function notYet(replica: Replica, code: ErrorCode): BitacoraError {
  return new BitacoraError(code, `Not possible yet: ${replica.status().reason}.`);
}
