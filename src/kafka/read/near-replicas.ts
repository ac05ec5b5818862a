import { type Clock, pause, unlessAborted, withDeadline } from '../../runtime/clock.ts';
import type { Logger } from '../../runtime/logger.ts';
import { apis } from '../connection/apis.ts';
import type { Brokers } from '../connection/brokers.ts';
import { kafkaErrorName, kafkaErrors } from '../protocol/errors.ts';
import { noUuid } from '../protocol/schema.ts';
import type { PartitionCursor } from './partition-cursor.ts';

export interface NearReplicasOptions {
  readonly brokers: Brokers;
  readonly topic: string;
  readonly rack: string | undefined;
  /**
   * The label (`Purpose`) of the reader's connections to brokers. This class labels its own connections by appending "
   * checks". `Brokers.end` closes connections by the prefix of their label, so closing the reader's connections closes
   * these too.
   */
  readonly connection: `fetch ${string}`;
  readonly cursors: readonly PartitionCursor[];
  /** Called when a partition has to be fetched from another broker. */
  readonly moved: () => void;
  readonly seekLeaders: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/**
 * A target that a follower replica must reach by the next health check. `end` is the partition's end as its leader
 * reported it. `position` is how far the partition had been read when that report arrived.
 */
interface Mark {
  readonly cursor: PartitionCursor;
  readonly leaderEpoch: number;
  readonly end: number;
  readonly position: number;
}

interface Failure {
  readonly nodeId: number;
  /** The follower is not tried before this time, by the monotonic clock. */
  readonly retryAtMs: number;
}

/**
 * How often followers are checked. A healthy one learns the leader's high watermark within `replica.fetch.wait.max.ms`,
 * 500 ms by default.
 */
const checkEveryMs = 1_000;
const answerWithinMs = 1_500;
const avoidMs = 10_000;
/**
 * If the client's rack is configured, leaders should redirect its Fetches to a replica in that rack (KIP-392). If no
 * redirect has come after this long, the node logs advice about the rack's configuration.
 */
const adviseAfterMs = 10_000;
/** The last version of Fetch that identifies topics by name. Later versions use ids (KIP-516). */
const byNameVersionMax = 12;
const latest = -1;
const consumerReplicaId = -1;

/**
 * Decides which partitions are read from a follower (KIP-392). The leader names the follower. A follower that has lost
 * its connection to the leader keeps answering that there are no new records. To detect that, this class compares the
 * follower's high watermark with the leader's. After any fault, the partition is read from its leader until the
 * follower passes that comparison again.
 */
export class NearReplicas {
  readonly #options: NearReplicasOptions;
  readonly #failures = new Map<PartitionCursor, Failure>();
  #wasRedirected = false;
  #onRedirect = (): void => {};

  constructor(options: NearReplicasOptions) {
    this.#options = options;
  }

  /**
   * Returns the rack to send in a Fetch of these partitions. Returns "" if one of them has a failed follower, because a
   * leader that is told the rack would redirect the reader to that follower again instead of sending records.
   */
  rackFor(cursors: readonly PartitionCursor[]): string {
    const avoids = this.#failures.size > 0 && cursors.some((cursor) => this.#failures.has(cursor));
    return avoids ? '' : (this.#options.rack ?? '');
  }

  /**
   * Switches the partition to the follower `nodeId`. Call this when the leader has answered a Fetch with a redirect.
   */
  follow(cursor: PartitionCursor, nodeId: number): void {
    const { topic, logger, moved } = this.#options;
    if (!this.#wasRedirected) {
      logger.info(`reading topic "${topic}" from the nearest replicas, first from broker ${nodeId}`);
    }
    this.#wasRedirected = true;
    this.#onRedirect();
    cursor.follower = nodeId;
    moved();
  }

  /**
   * Whether the reader has given up on this follower for the partition because of a fault. If so, the fault has been
   * logged already.
   */
  hasLeft(cursor: PartitionCursor, nodeId: number): boolean {
    return cursor.leader !== nodeId && this.#failures.get(cursor)?.nodeId === nodeId;
  }

  /** Reads the partition from its leader, because its follower has failed. */
  leave(cursor: PartitionCursor, reason: string): void {
    const { topic, clock, logger, signal, moved, seekLeaders } = this.#options;
    const nodeId = cursor.follower;
    if (nodeId === undefined || signal.aborted) return;
    const line = `reading partition ${cursor.partition} of topic "${topic}" from its leader until the nearest replica, broker ${nodeId}, recovers: ${reason}`;
    if (this.#failures.size === 0) logger.warn(line);
    else logger.debug(line);
    this.#failures.set(cursor, { nodeId, retryAtMs: clock.monotonicMs() + avoidMs });
    cursor.follower = undefined;
    seekLeaders();
    moved();
  }

  /**
   * Checks every second that the follower replicas from which partitions are read keep up with their leaders, and
   * whether failed ones have recovered. Runs until `signal` is aborted. Never rejects.
   */
  async run(): Promise<void> {
    const { clock, signal, rack } = this.#options;
    const cancelAdvice = rack ? clock.after(adviseAfterMs, () => void this.#advise(rack)) : undefined;
    await unlessAborted(
      new Promise<void>((resolve) => {
        this.#onRedirect = resolve;
      }),
      signal,
    );
    cancelAdvice?.();
    let marks: readonly Mark[] = [];
    while (!signal.aborted) {
      await pause(clock, checkEveryMs, signal);
      if (signal.aborted) return;
      this.#forgetRemoved();
      const checks = [...byBroker(marks, (mark) => this.#followerToCheck(mark))].map(([id, some]) =>
        this.#check(id, some),
      );
      const [next] = (await unlessAborted(Promise.all([this.#mark(), ...checks]), signal)) ?? [];
      marks = next ?? [];
    }
  }

  /**
   * The reader may fetch a partition from a nearby follower, which could have fallen behind its leader. Returns the id
   * of the broker to check for such a lag, or undefined if no check is needed. That is the current follower if the
   * reader has not reached `end`, the leader's last known end. Otherwise it is a follower that was given up after a
   * fault and is due for another try.
   */
  #followerToCheck({ cursor, leaderEpoch, end }: Mark): number | undefined {
    if (leaderEpoch !== cursor.leaderEpoch) return undefined;
    if (cursor.follower !== undefined && cursor.position < end) return cursor.follower;
    const failure = this.#failures.get(cursor);
    // Do not go back to a failed follower while the leader returns an unreadable batch for this partition. The follower
    // probably has the same batch, so the reader would only alternate between the two brokers.
    if (failure === undefined || cursor.unreadable !== undefined) return undefined;
    return failure.retryAtMs <= this.#options.clock.monotonicMs() ? failure.nodeId : undefined;
  }

  /**
   * Removes brokers from the list of followers to avoid if they have become the partition's leader, or are no longer
   * one of its replicas. The leader will not redirect Fetches to those brokers again.
   */
  #forgetRemoved(): void {
    const { brokers, topic } = this.#options;
    for (const [cursor, { nodeId }] of this.#failures) {
      const replicas = brokers.known(topic)?.partitions[cursor.partition]?.replicas;
      if (cursor.leader === nodeId || replicas?.includes(nodeId) === false) this.#forget(cursor);
    }
  }

  #forget(cursor: PartitionCursor): void {
    const { topic, logger } = this.#options;
    if (!this.#failures.delete(cursor) || this.#failures.size > 0) return;
    logger.info(`reading topic "${topic}" from the nearest replicas again`);
  }

  /**
   * Asks the leaders for the partitions' current ends, and returns them as targets that the followers must reach by the
   * next health check. It asks only for partitions that are read from a follower, or that went back to their leader
   * after a fault of the follower.
   */
  async #mark(): Promise<Mark[]> {
    const { cursors, clock, seekLeaders } = this.#options;
    const watched = cursors.filter((cursor) => cursor.follower !== undefined || this.#failures.has(cursor));
    const asked = [...byBroker(watched, ({ leader }) => leader)].map(async ([leader, led]) => {
      const marks = await withDeadline(this.#marksAt(leader, led), answerWithinMs, clock).catch(() => undefined);
      // If the leader did not return an end for each of its partitions, it may have been replaced, so look up the
      // leaders again. The node would not notice an election otherwise: it fetches from a follower, which may be cut
      // off from the cluster and know nothing of the election.
      if (marks?.length !== led.length) seekLeaders();
      return marks ?? [];
    });
    return (await Promise.all(asked)).flat();
  }

  async #marksAt(leader: number, led: readonly PartitionCursor[]): Promise<Mark[]> {
    const { brokers, topic } = this.#options;
    const partitions = led.map(({ partition, leaderEpoch }) => {
      return { partitionIndex: partition, currentLeaderEpoch: leaderEpoch, timestamp: latest };
    });
    const connection = await brokers.node(leader);
    const { topics } = await connection.request(apis.listOffsets, {
      replicaId: consumerReplicaId,
      topics: [{ name: topic, partitions }],
    });
    const answers = new Map(topics.flatMap((each) => each.partitions).map((each) => [each.partitionIndex, each]));
    return led.flatMap((cursor, i) => {
      const answer = answers.get(cursor.partition);
      if (answer?.errorCode !== 0) return [];
      return { cursor, leaderEpoch: partitions[i]!.currentLeaderEpoch, end: answer.offset, position: cursor.position };
    });
  }

  async #check(nodeId: number, marks: readonly Mark[]): Promise<void> {
    let faults: ReadonlyMap<Mark, string | undefined>;
    try {
      const answered = await withDeadline(this.#faultsAt(nodeId, marks), answerWithinMs, this.#options.clock);
      if (answered === undefined) throw new Error(`it did not answer within ${answerWithinMs} ms`);
      faults = answered;
    } catch (error) {
      // The request for the follower's high watermark failed or timed out. Ignore that while Kafka throttles reads,
      // because reading from the leader would be just as slow. Otherwise, blame the follower only for the partitions in
      // which reading has made no progress.
      if (this.#options.brokers.throttles.current(['reads']) !== undefined) return;
      const stalled = marks.filter(({ cursor, position }) => cursor.position === position);
      faults = new Map(stalled.map((mark) => [mark, (error as Error).message]));
    }
    for (const [{ cursor, leaderEpoch }, fault] of faults) {
      if (leaderEpoch !== cursor.leaderEpoch) continue;
      if (fault === undefined) this.#forget(cursor);
      else if (cursor.follower === nodeId) this.leave(cursor, fault);
    }
  }

  /**
   * Checks whether a follower has caught up with the leader. Each of `marks` holds the leader's end of one partition.
   * The result maps each mark to the follower's fault, or to undefined if there is none. It omits the marks that a
   * throttle or a leader election left unchecked.
   *
   * The check uses a Fetch, because no other request tells consumers a follower's high watermark.
   */
  async #faultsAt(nodeId: number, marks: readonly Mark[]): Promise<Map<Mark, string | undefined>> {
    const { brokers, topic, connection: purpose } = this.#options;
    const partitions = marks.map(({ cursor: { partition }, leaderEpoch, end }) => {
      return { partition, currentLeaderEpoch: leaderEpoch, fetchOffset: end, partitionMaxBytes: 1 };
    });
    const request = { replicaId: consumerReplicaId, maxWaitMs: 0, minBytes: 0, maxBytes: 1 };
    const connection = await brokers.node(nodeId, `${purpose} checks`);
    const { responses } = await connection.request(
      apis.fetch,
      { ...request, topics: [{ topic, topicId: noUuid, partitions }] },
      { versionMax: byNameVersionMax },
    );
    const answers = new Map(responses.flatMap((each) => each.partitions).map((each) => [each.partitionIndex, each]));
    const faults = new Map<Mark, string | undefined>();
    for (const mark of marks) {
      const answer = answers.get(mark.cursor.partition);
      // Draw no conclusion about the follower's health if the response omits the partition, as a throttled response
      // does, or if FENCED_LEADER_EPOCH shows that a new leader was elected. Neither is the follower's fault.
      if (answer === undefined || answer.errorCode === kafkaErrors.FENCED_LEADER_EPOCH.code) continue;
      faults.set(mark, faultOf(answer, mark.end));
    }
    return faults;
  }

  /**
   * Warns if the configured rack has no effect. The rack should make the node fetch from replicas in its own zone,
   * which saves the fees for traffic between zones. Kafka silently ignores a rack that it cannot use, so nothing else
   * would tell the user.
   */
  async #advise(rack: string): Promise<void> {
    const { brokers, topic, cursors, logger, signal } = this.#options;
    const question = { topics: [], allowAutoTopicCreation: false };
    const all = (await brokers.ask(apis.metadata, question).catch(() => undefined))?.brokers;
    if (all === undefined || this.#wasRedirected || signal.aborted) return;
    const near = new Set(all.filter((broker) => broker.rack === rack).map(({ nodeId }) => nodeId));
    const start = `reading topic "${topic}" from its leaders, not from rack "${rack}"`;
    if (near.size === 0) {
      const racks = [...new Set(all.flatMap((broker) => broker.rack ?? []))].sort();
      const cure = racks.length === 0 ? 'set broker.rack on the brokers' : `their racks are ${racks.join(', ')}`;
      logger.warn(`${start}: no broker is in that rack; ${cure}`);
      return;
    }
    const couldBeNearer = ({ partition }: PartitionCursor): boolean => {
      const { leader = -1, inSync = [] } = brokers.known(topic)?.partitions[partition] ?? {};
      return !near.has(leader) && inSync.some((nodeId) => near.has(nodeId));
    };
    if (!cursors.some(couldBeNearer)) return;
    logger.warn(
      `${start}: set replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector on the brokers`,
    );
  }
}

function faultOf(answer: { errorCode: number; highWatermark: number }, end: number): string | undefined {
  const { errorCode, highWatermark } = answer;
  if (errorCode === 0 && highWatermark >= end) return undefined;
  const name = kafkaErrorName(errorCode) ?? `error ${errorCode}`;
  const lags = errorCode === 0 || name === 'OFFSET_OUT_OF_RANGE' || name === 'OFFSET_NOT_AVAILABLE';
  return lags ? `it lags behind the leader, which has reached offset ${end}` : `it answered ${name}`;
}

/** Groups items by their broker, and leaves out the items without one. */
function byBroker<T>(items: readonly T[], brokerOf: (item: T) => number | undefined): Map<number, T[]> {
  const groups = new Map<number, T[]>();
  for (const item of items) {
    const nodeId = brokerOf(item);
    if (nodeId === undefined) continue;
    if (!groups.has(nodeId)) groups.set(nodeId, []);
    groups.get(nodeId)!.push(item);
  }
  return groups;
}
