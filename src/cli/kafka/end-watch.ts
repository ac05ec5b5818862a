import type { Consumer } from 'kafkajs';
import { TopicAdmin } from '../../kafka/admin.ts';
import type { Brokers } from '../../kafka/connection/brokers.ts';
import { kafkaErrorOf } from '../../kafka/protocol/errors.ts';
import type { IsolationLevel } from '../../kafka/read/single-fetch.ts';

export interface WatchedPartition {
  readonly topic: string;
  readonly partition: number;
  /** The next offset to read. */
  position: number;
  /** The offset at which reading stops. */
  readonly end: number;
}

/**
 * The state of a partition in which the consumer may have stopped advancing. `position` is the consumer's last known
 * position. The other fields time the requests that ask Kafka whether the partition has any record left to read.
 */
interface Halt {
  readonly position: number;
  /** When to next ask Kafka whether a record is left after `position`, by the monotonic clock. */
  lookAtMs: number;
  /**
   * When the requests to Kafka about this partition began to fail, by the monotonic clock. It is undefined if the last
   * one did not fail.
   */
  failsSinceMs: number | undefined;
}

const giveUpAfterMs = 30_000;
/**
 * If a check finds an unread record, the partition is checked again after this time. Kafka may delete the record before
 * the consumer gets it, and without another check, the command would wait for that record forever.
 */
const lookAgainMs = 10_000;

export function keyOf(topic: string, partition: number): string {
  return `${topic}:${partition}`;
}

/**
 * Detects when a kafkajs consumer has reached the end of its partitions. Positions come from the records that the
 * consumer delivers, and from its instrumentation events if a batch has no readable records. The consumer reports
 * nothing if compaction has emptied the next batches, or while tiered storage withholds records. So if a position stops
 * advancing, bitacora's own Kafka client checks whether any record is left to read.
 */
export class EndWatch {
  readonly #partitions: ReadonlyMap<string, WatchedPartition>;
  readonly #brokers: Brokers;
  readonly #isolation: IsolationLevel;
  readonly #halts = new Map<WatchedPartition, Halt>();
  /** The partitions that are assigned to this consumer, or undefined until it has joined its group. */
  #assigned: ReadonlySet<string> | undefined;

  constructor(partitions: readonly WatchedPartition[], brokers: Brokers, isolation: IsolationLevel) {
    this.#partitions = new Map(partitions.map((each) => [keyOf(each.topic, each.partition), each]));
    this.#brokers = brokers;
    this.#isolation = isolation;
  }

  observe(consumer: Consumer): void {
    consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => this.assign(payload.memberAssignment));
    consumer.on(consumer.events.END_BATCH_PROCESS, ({ payload: { topic, partition, batchSize, lastOffset } }) => {
      if (batchSize === 0) this.advance(topic, partition, Number(lastOffset) + 1);
    });
  }

  /** Records the partitions, by topic, that the consumer got when it joined its group. */
  assign(assignment: Readonly<Record<string, readonly number[]>>): void {
    const keys = Object.entries(assignment).flatMap(([topic, ids]) => ids.map((id) => keyOf(topic, id)));
    this.#assigned = new Set(keys);
  }

  /** Records that all offsets of the partition below `position` have been processed. */
  advance(topic: string, partition: number, position: number): void {
    const watched = this.#partitions.get(keyOf(topic, partition));
    if (watched !== undefined && position > watched.position) watched.position = position;
  }

  /** Whether the consumer has reached the end of all partitions that are assigned to it. */
  get done(): boolean {
    return this.#assigned !== undefined && this.#unread().length === 0;
  }

  /**
   * Asks Kafka whether records are left in each partition whose position has not advanced since the last call. If none
   * are left, the partition counts as read. Call it repeatedly until `done`. Rejects if the checks of a partition keep
   * failing for `giveUpAfterMs`.
   */
  async examine(): Promise<void> {
    const { clock } = this.#brokers;
    for (const watched of this.#unread()) {
      const { position } = watched;
      const halt = this.#halts.get(watched);
      if (halt?.position !== position) {
        this.#halts.set(watched, { position, lookAtMs: Number.NEGATIVE_INFINITY, failsSinceMs: undefined });
      } else if (clock.monotonicMs() >= halt.lookAtMs) {
        const startedMs = clock.monotonicMs();
        try {
          await this.#lookAhead(watched, halt);
          halt.failsSinceMs = undefined;
        } catch (error) {
          halt.failsSinceMs ??= startedMs;
          if (watched.position === position && clock.monotonicMs() - halt.failsSinceMs >= giveUpAfterMs) throw error;
          // After one failure, leave the other partitions for the next call. Their checks would probably fail too, each
          // after a long wait.
          return;
        }
      }
    }
  }

  async #lookAhead({ topic, partition, end }: WatchedPartition, halt: Halt): Promise<void> {
    const brokers = this.#brokers;
    const { errorCode, partitions } = brokers.known(topic) ?? (await brokers.metadata(topic));
    if (errorCode !== 0) throw kafkaErrorOf(errorCode, `topic ${topic}`);
    // If the partition has no leader, skip this check for remaining records, and refresh the metadata for the next
    // attempt. Do not throw: repeated errors would end the command, whereas the consumer itself waits for a leader
    // indefinitely.
    if (partitions[partition]?.leader === -1) return void (await brokers.metadata(topic));
    const admin = new TopicAdmin({ brokers, topic, clock: brokers.clock });
    if (await admin.hasRecords(partition, halt.position, end, this.#isolation)) {
      halt.lookAtMs = brokers.clock.monotonicMs() + lookAgainMs;
    } else {
      this.advance(topic, partition, end);
    }
  }

  #unread(): WatchedPartition[] {
    return [...this.#partitions]
      .filter(([key, { position, end }]) => this.#assigned?.has(key) && position < end)
      .map(([, watched]) => watched);
  }
}
