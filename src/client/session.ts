import { DatabaseError } from './errors.ts';
import type { PositionData } from './wire/database-data.ts';

/** The most positions that a node accepts with a read. */
const partitionsMax = 4_096;

interface Seen {
  readonly partition: number;
  position: number;
  /** '' stands for the name of the table. */
  topic: string;
  /** `topicChanges` when the position got its topic. */
  since: number;
}

/** How much of each partition this client has seen, by its reads and writes. Session reads return nothing older. */
export class SessionPositions {
  readonly #byPartition = new Map<number, Seen>();
  readonly #list: Seen[] = [];
  #hasOverflowed = false;
  #topicChanges = 0;

  /** Grows whenever a position gets another topic. */
  get topicChanges(): number {
    return this.#topicChanges;
  }

  /** `topic` is what the response names. */
  saw(partition: number, position: number, topic: string | null): void {
    // No node would accept such a position.
    if (position <= 0 || partition < 0) return;
    const known = this.#byPartition.get(partition);
    if (known !== undefined) {
      if (known.topic !== (topic ?? '')) this.#move(known, position, topic);
      else if (position > known.position) known.position = position;
    } else if (this.#list.length >= partitionsMax) {
      this.#hasOverflowed = true;
    } else {
      const first = { partition, position, topic: topic ?? '', since: 0 };
      this.#byPartition.set(partition, first);
      this.#list.push(first);
    }
  }

  /**
   * Forgets positions that no longer exist: these partitions have been recreated, truncated or swapped, and end here now. `topicChanges`
   * is from before the failed call was sent.
   */
  restart(ends: readonly PositionData[], topicChanges: number): void {
    for (const { partition, position, topic } of ends) {
      const known = this.#byPartition.get(partition);
      // The call did not fail for a position that it did not have, and that one may be past these ends.
      if (known === undefined || known.since > topicChanges) continue;
      // All that is in the partition now counts as seen, so that the client's own latest writes do.
      if (known.topic !== (topic ?? '')) this.#move(known, Math.max(0, position), topic);
      else known.position = Math.max(0, Math.min(known.position, position));
    }
  }

  #move(known: Seen, position: number, topic: string | null): void {
    this.#topicChanges += 1;
    known.position = position;
    known.topic = topic ?? '';
    known.since = this.#topicChanges;
  }

  /** The array stays in use: encode it at once. Throws a `DatabaseError` when it is incomplete, since reads could go back in time. */
  data(): readonly PositionData[] {
    if (!this.#hasOverflowed) return this.#list;
    const detail = `A session covers at most ${partitionsMax} partitions; read with another consistency.`;
    throw new DatabaseError('parameter_invalid', detail, 400);
  }
}

/** One write, of one key or of several. */
export interface Ticket {
  readonly number: number;
  /** The keys in latin1, which can represent any bytes. */
  readonly names: readonly string[];
  /** Whether it was sent to a node that the client has left. */
  isLeft: boolean;
}

/**
 * Keeps the writes of each key in order while the client moves between nodes. A refused write is retried only if it is the latest
 * of its keys, or else it would bring back an older value. A write that a left node has not answered yet delays later writes of
 * its keys, which could overtake it at the next node.
 */
export class WriteOrder {
  /** The number of each key's latest write in progress. */
  readonly #latest = new Map<string, number>();
  /** How many writes of each key are in progress at nodes that the client has left. */
  readonly #left = new Map<string, number>();
  #count = 0;

  begin(keys: readonly Buffer[]): Ticket {
    this.#count += 1;
    const names = keys.map((key) => key.toString('latin1'));
    for (const name of names) this.#latest.set(name, this.#count);
    return { number: this.#count, names, isLeft: false };
  }

  isLatest({ number, names }: Ticket): boolean {
    return names.every((name) => this.#latest.get(name) === number);
  }

  /** Whether the write must wait for an earlier one. */
  isBlocked({ names }: Ticket): boolean {
    return this.#left.size > 0 && names.some((name) => this.#left.has(name));
  }

  /** The client leaves the node that the write was sent to. */
  leave(ticket: Ticket): void {
    ticket.isLeft = true;
    for (const name of ticket.names) this.#left.set(name, (this.#left.get(name) ?? 0) + 1);
  }

  /** The write is no longer in progress at a node that was left. Returns whether that may unblock others. */
  rejoin(ticket: Ticket): boolean {
    if (!ticket.isLeft) return false;
    ticket.isLeft = false;
    for (const name of ticket.names) {
      const count = this.#left.get(name)! - 1;
      if (count > 0) this.#left.set(name, count);
      else this.#left.delete(name);
    }
    return true;
  }

  /** The write has its outcome. Returns whether that may unblock others. */
  end(ticket: Ticket): boolean {
    for (const name of ticket.names) if (this.#latest.get(name) === ticket.number) this.#latest.delete(name);
    return this.rejoin(ticket);
  }
}
