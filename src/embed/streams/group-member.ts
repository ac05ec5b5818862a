import type { Consumer } from 'kafkajs';
import { kafkajsClient } from '../../kafka/kafkajs-client.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { systemClock, withDeadline } from '../../runtime/clock.ts';
import { rootMessage } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';

export interface GroupMemberOptions {
  readonly connection: KafkaConnection;
  readonly groupId: string;
  readonly topics: readonly string[];
  /** Called with this member's partitions, by topic, after each change in the group. */
  readonly onAssigned: (partitions: Readonly<Record<string, readonly number[]>>) => void;
  /** Called if Kafka refuses this member after it has joined. */
  readonly onRefused: (error: unknown) => void;
  readonly logger: Logger;
}

/** Other members take over after this time without a heartbeat. */
const sessionTimeoutMs = 10_000;
const heartbeatEveryMs = 1_000;
const leaveWithinMs = 5_000;
/**
 * How many times kafkajs retries a failed request. After that, it joins the group again and looks up the coordinator,
 * which may be another broker by now.
 */
const retries = 5;

/** Shares the partitions of some topics with the other members of a consumer group. It reads nothing itself. */
export class GroupMember {
  readonly #consumer: Consumer;
  readonly #options: GroupMemberOptions;
  #isLeaving = false;

  constructor(options: GroupMemberOptions) {
    this.#options = options;
    this.#consumer = kafkajsClient(options.connection, retries).consumer({
      groupId: options.groupId,
      sessionTimeout: sessionTimeoutMs,
      rebalanceTimeout: sessionTimeoutMs,
      heartbeatInterval: heartbeatEveryMs,
      // This consumer only holds the membership in the group. Its partitions are paused, so it fetches no records. But
      // kafkajs sends heartbeats only between fetches, so the wait of a fetch must be shorter than the heartbeat
      // interval.
      maxWaitTimeInMs: heartbeatEveryMs / 2,
      metadataMaxAge: 30_000,
      allowAutoTopicCreation: false,
      retry: { retries, maxRetryTime: 2_000, restartOnFailure: async () => !this.#isLeaving },
    });
  }

  /** Resolves when this member has its partitions. Rejects if Kafka refuses. */
  async join(): Promise<void> {
    const { groupId, topics, onAssigned, onRefused, logger } = this.#options;
    const consumer = this.#consumer;
    let failure: unknown;
    let hasJoined = false;
    consumer.on(consumer.events.CRASH, ({ payload }) => {
      failure = payload.error;
      if (!hasJoined || this.#isLeaving) return;
      if (!payload.restart) onRefused(failure);
      else logger.warn(`left the consumer group ${groupId}, and joins again: ${rootMessage(failure)}`);
    });
    consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
      hasJoined = true;
      consumer.pause(topics.map((topic) => ({ topic })));
      onAssigned(payload.memberAssignment);
    });
    await consumer.connect();
    await consumer.subscribe({ topics: [...topics] });
    await consumer.run({ autoCommit: false, eachBatch: async () => {} });
    if (!hasJoined) throw failure;
  }

  async leave(): Promise<void> {
    this.#isLeaving = true;
    await withDeadline(
      this.#consumer.disconnect().catch(() => {}),
      leaveWithinMs,
      systemClock,
    );
  }
}
