import { randomUUID } from 'node:crypto';
import type { Clock } from '../../runtime/clock.ts';
import type { Log, PartitionEnds, TopicDescription } from '../log.ts';
import { copyAgeMsMax, isYounger, lastingIdentityOf, whyNotKept } from './lasting.ts';

/** A topic, and the answers that Kafka has just given about it. */
export interface SeenTopic {
  readonly log: Pick<Log, 'describe'>;
  readonly description: TopicDescription;
  readonly ends: readonly PartitionEnds[];
}

/** Kafka's cleaner sleeps for 15 seconds, so hardly any compaction fits between two looks. */
const lookEveryMs = 10_000;
const unseenMsMax = 30_000;

/** The permission to keep a topic's records in memory. It looks at the topic in the background until `end`. */
export class KeepingLease {
  readonly id = randomUUID();
  readonly #first: SeenTopic;
  readonly #clock: Clock;
  readonly #onLost: () => void;
  readonly #grantedAtMs: number;
  #seenAtMs: number;
  #cancelLook: (() => void) | undefined;

  /** Returns undefined if nothing of the topic may be kept. A look that does not confirm the lease calls `onLost`. */
  static of(seen: SeenTopic, clock: Clock, onLost: () => void): KeepingLease | undefined {
    return whyNotKept(seen.description, seen.ends) === undefined ? new KeepingLease(seen, clock, onLost) : undefined;
  }

  private constructor(seen: SeenTopic, clock: Clock, onLost: () => void) {
    this.#first = seen;
    this.#clock = clock;
    this.#onLost = onLost;
    this.#grantedAtMs = clock.nowMs();
    this.#seenAtMs = this.#grantedAtMs;
    this.#lookLater();
  }

  /** Whether each offset that the topic still has can be trusted to have the record that was kept. */
  holdsFor({ description, ends }: SeenTopic): boolean {
    return (
      lastingIdentityOf(description) === lastingIdentityOf(this.#first.description) &&
      epochsOf(ends) === epochsOf(this.#first.ends) &&
      isYounger(this.#seenAtMs, unseenMsMax, this.#clock) &&
      isYounger(this.#grantedAtMs, copyAgeMsMax.inMemory, this.#clock)
    );
  }

  end(): void {
    this.#cancelLook?.();
    this.#cancelLook = undefined;
  }

  #lookLater(): void {
    this.#cancelLook = this.#clock.after(lookEveryMs, () => void this.#look());
  }

  async #look(): Promise<void> {
    const askedAtMs = this.#clock.nowMs();
    const description = await this.#first.log.describe().catch(() => undefined);
    if (this.#cancelLook === undefined) return;
    if (description === undefined || !this.holdsFor({ ...this.#first, description })) return this.#onLost();
    this.#seenAtMs = askedAtMs;
    this.#lookLater();
  }
}

function epochsOf(ends: readonly PartitionEnds[]): string {
  return ends.map(({ leaderEpoch }) => leaderEpoch).join();
}
