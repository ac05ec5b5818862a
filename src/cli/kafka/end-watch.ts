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
  /** Where to stop. */
  readonly end: number;
}

/** A position at which a partition was found by `examine`. */
interface Halt {
  readonly position: number;
  /** When to look at what follows, by the monotonic clock. */
  lookAtMs: number;
  /** Since when Kafka cannot tell whether a record follows, by the monotonic clock. */
  failsSinceMs: number | undefined;
}

const giveUpAfterMs = 30_000;
/** If a record follows, the consumer will move on, unless Kafka deletes the record first. */
const lookAgainMs = 10_000;

export function keyOf(topic: string, partition: number): string {
  return `${topic}:${partition}`;
}

/**
 * Knows when a kafkajs consumer has reached the end of its partitions. Positions come from the records that it delivers, and from its
 * instrumentation events if a batch has no readable records. It stays silent in front of batches that compaction has emptied, and also while
 * tiered storage withholds records. So the node's client looks at what follows a position that does not move.
 */
export class EndWatch {
  readonly #partitions: ReadonlyMap<string, WatchedPartition>;
  readonly #brokers: Brokers;
  readonly #isolation: IsolationLevel;
  readonly #halts = new Map<WatchedPartition, Halt>();
  /** The partitions of this member. undefined before the first join. */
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

  /** The member has joined its group, and has these partitions by topic. */
  assign(assignment: Readonly<Record<string, readonly number[]>>): void {
    const keys = Object.entries(assignment).flatMap(([topic, ids]) => ids.map((id) => keyOf(topic, id)));
    this.#assigned = new Set(keys);
  }

  /** Everything below `position` has been processed. */
  advance(topic: string, partition: number, position: number): void {
    const watched = this.#partitions.get(keyOf(topic, partition));
    if (watched !== undefined && position > watched.position) watched.position = position;
  }

  /** Whether this member has reached the end of all its partitions. */
  get done(): boolean {
    return this.#assigned !== undefined && this.#unread().length === 0;
  }

  /** Checks the partitions that have not moved since the last call. Call it repeatedly until `done`. Rejects if one stays unreadable. */
  async examine(): Promise<void> {
    const { clock } = this.#brokers;
    for (const watched of this.#unread()) {
      const { position } = watched;
      const halt = this.#halts.get(watched);
      if (halt?.position !== position)
        this.#halts.set(watched, { position, lookAtMs: Number.NEGATIVE_INFINITY, failsSinceMs: undefined });
      else if (clock.monotonicMs() >= halt.lookAtMs) {
        const startedMs = clock.monotonicMs();
        try {
          await this.#lookAhead(watched, halt);
          halt.failsSinceMs = undefined;
        } catch (error) {
          halt.failsSinceMs ??= startedMs;
          if (watched.position === position && clock.monotonicMs() - halt.failsSinceMs >= giveUpAfterMs) throw error;
          // The other partitions would probably take as long.
          return;
        }
      }
    }
  }

  async #lookAhead({ topic, partition, end }: WatchedPartition, halt: Halt): Promise<void> {
    const brokers = this.#brokers;
    const { errorCode, partitions } = brokers.known(topic) ?? (await brokers.metadata(topic));
    if (errorCode !== 0) throw kafkaErrorOf(errorCode, `topic ${topic}`);
    // Like the consumer, this waits for a leader however long it takes.
    if (partitions[partition]?.leader === -1) return void (await brokers.metadata(topic));
    const admin = new TopicAdmin({ brokers, topic, clock: brokers.clock });
    if (await admin.hasRecords(partition, halt.position, end, this.#isolation))
      halt.lookAtMs = brokers.clock.monotonicMs() + lookAgainMs;
    else this.advance(topic, partition, end);
  }

  #unread(): WatchedPartition[] {
    return [...this.#partitions]
      .filter(([key, { position, end }]) => this.#assigned?.has(key) && position < end)
      .map(([, watched]) => watched);
  }
}
