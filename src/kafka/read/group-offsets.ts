import { type Clock, pause, unlessAborted } from '../../runtime/clock.ts';
import { rootMessage } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { apis } from '../connection/apis.ts';
import type { Brokers } from '../connection/brokers.ts';
import { refusalOf } from '../groups.ts';
import { kafkaErrorName, kafkaErrors } from '../protocol/errors.ts';

export interface GroupOffsetsOptions {
  readonly brokers: Brokers;
  readonly topic: string;
  readonly groupId: string;
  readonly positions: () => readonly CommittedPosition[];
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface CommittedPosition {
  readonly partition: number;
  readonly offset: number;
  readonly leaderEpoch: number;
}

const commitEveryMs = 5_000;
/**
 * Unchanged offsets are committed again this often, because brokers forget them after `offsets.retention.minutes`, by
 * default a week.
 */
const commitAgainMs = 30 * 60_000;
const commitWithinMs = 10_000;
/** This generation id tells Kafka that the node is not a member of the group. */
const noGeneration = -1;

/**
 * Commits the node's positions so that Kafka's tools show its lag. They are never read back. The node chooses its
 * partitions itself, so it does not join the group, and no start waits for a rebalance.
 */
export class GroupOffsets {
  readonly #options: GroupOffsetsOptions;
  /** The last committed offset of each partition. */
  #committed: ReadonlyMap<number, number> = new Map();
  #committedAtMs = Number.NEGATIVE_INFINITY;
  #coordinator: number | undefined;
  /** Why the last commit was refused, so that it is logged once. */
  #refusal: string | undefined;

  constructor(options: GroupOffsetsOptions) {
    this.#options = options;
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    while (!signal.aborted) {
      await pause(clock, commitEveryMs, signal);
      if (!signal.aborted) await unlessAborted(this.commit(), signal);
    }
  }

  /** Commits the positions that have changed. Never rejects, because the next commit makes up for one that failed. */
  async commit(): Promise<void> {
    const { brokers, groupId, clock, logger } = this.#options;
    const positions = this.#options.positions();
    const isDue = clock.monotonicMs() - this.#committedAtMs >= commitAgainMs;
    const changed = positions.filter(({ offset, partition }) => isDue || offset !== this.#committed.get(partition));
    if (changed.length === 0) return;
    try {
      this.#coordinator ??= await brokers.coordinator(groupId);
      const connection = await brokers.node(this.#coordinator, 'commits');
      const { topics } = await connection.request(apis.offsetCommit, this.#request(changed), {
        timeoutMs: commitWithinMs,
      });
      const failed = topics.flatMap(({ partitions }) => partitions).find(({ errorCode }) => errorCode !== 0);
      if (failed === undefined) {
        this.#committed = new Map(positions.map(({ partition, offset }) => [partition, offset]));
        if (isDue) this.#committedAtMs = clock.monotonicMs();
        this.#refusal = undefined;
      } else this.#refused(failed.errorCode);
    } catch (error) {
      this.#coordinator = undefined;
      logger.debug({ err: error }, `could not commit the offsets of group ${groupId}: ${rootMessage(error)}`);
    }
  }

  #request(changed: readonly CommittedPosition[]) {
    const { topic, groupId } = this.#options;
    const partitions = changed.map(({ partition, offset, leaderEpoch }) => ({
      partitionIndex: partition,
      committedOffset: offset,
      committedLeaderEpoch: leaderEpoch,
      committedMetadata: '',
    }));
    return { groupId, generationIdOrMemberEpoch: noGeneration, memberId: '', topics: [{ name: topic, partitions }] };
  }

  #refused(errorCode: number): void {
    const { groupId, logger } = this.#options;
    this.#coordinator = undefined;
    const name = kafkaErrorName(errorCode) ?? `error ${errorCode}`;
    if (name in kafkaErrors && kafkaErrors[name as keyof typeof kafkaErrors].retriable) {
      logger.debug(`could not commit the offsets of group ${groupId}: ${name}`);
      return;
    }
    if (this.#refusal === name) return;
    this.#refusal = name;
    const why = refusalOf(name) ?? 'this user may not commit them';
    logger.warn(
      `Kafka refused the offsets of group ${groupId} (${name}: ${why}), so its tools do not show this node's lag`,
    );
  }
}
