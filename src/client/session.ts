import { DatabaseError } from './errors.ts';
import type { PositionData } from './wire/database-data.ts';

/** The most positions that a node accepts with a read. */
const partitionsMax = 4_096;

interface SeenPosition {
  readonly partition: number;
  position: number;
  /** The position's topic, or '' if the topic has the table's name. */
  topic: string;
  /**
   * When `topic` last changed, as it does after a swap, given as a value of the counter
   * `SessionPositions.topicChanges`. It is 0 if `topic` has never changed. It keeps the refusal of an earlier request
   * from resetting a position in the new topic.
   */
  since: number;
}

/**
 * Tracks the highest position that this client has seen in each partition, through its reads and writes. A session read
 * returns no older data.
 */
export class SessionPositions {
  readonly #byPartition = new Map<number, SeenPosition>();
  readonly #list: SeenPosition[] = [];
  #hasOverflowed = false;
  #topicChanges = 0;

  /**
   * Counts how often the session has replaced a position with one in another topic. That happens when a table switches
   * to a new topic, as in a swap.
   */
  get topicChanges(): number {
    return this.#topicChanges;
  }

  /** Records a position from a response, with the topic that the response names. */
  saw(partition: number, position: number, topic: string | null): void {
    // Ignore an invalid position, because nodes would refuse every read that carries it.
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
   * Resets the session after a node has refused its positions, because the topic was recreated, truncated or swapped.
   * `ends` has the current ends of the affected partitions. Pass as `topicChanges` the value that `this.topicChanges`
   * had before the refused call was sent.
   */
  restart(ends: readonly PositionData[], topicChanges: number): void {
    for (const { partition, position, topic } of ends) {
      const known = this.#byPartition.get(partition);
      // Keep the known position if the client has seen the table switch to another topic since it sent the refused
      // read. That position is already in the new topic, so the refusal does not concern it. It may even be newer than
      // the end that the node reported.
      if (known === undefined || known.since > topicChanges) continue;
      // `position` is the partition's end, as the node reports it. If the table has switched to another topic, continue
      // from that topic's end. Otherwise the topic was recreated or truncated, and the known position may lie beyond
      // the end. Lower it only as far as the end, so that later reads still include the client's latest writes.
      if (known.topic !== (topic ?? '')) this.#move(known, Math.max(0, position), topic);
      else known.position = Math.max(0, Math.min(known.position, position));
    }
  }

  #move(known: SeenPosition, position: number, topic: string | null): void {
    this.#topicChanges += 1;
    known.position = position;
    known.topic = topic ?? '';
    known.since = this.#topicChanges;
  }

  /**
   * Returns the positions to send with a read. The array is not a copy and changes later, so encode it immediately.
   * Throws a `DatabaseError` if the client has seen more than `partitionsMax` partitions, because a read of an
   * untracked partition could return older data.
   */
  data(): readonly PositionData[] {
    if (!this.#hasOverflowed) return this.#list;
    const detail = `A session covers at most ${partitionsMax} partitions; read with another consistency.`;
    throw new DatabaseError('parameter_invalid', detail, 400);
  }
}

/** Identifies one write call, which may have several keys, in a `WriteOrder`. */
export interface Ticket {
  readonly number: number;
  /** The keys that the call writes, as latin1 strings, which can represent any bytes. */
  readonly names: readonly string[];
  /** Whether the write is still unanswered at a node from which the client has switched away. */
  isLeft: boolean;
}

/**
 * Keeps the writes of each key in order while the client moves between nodes. A refused write is retried only if it is
 * the latest write of its keys, because it would otherwise restore an older value. While a write is unanswered at a
 * node that the client has left, later writes of its keys wait, because they could overtake it at the next node.
 */
export class WriteOrder {
  /**
   * For each key, the `Ticket.number` of its latest write that is still in progress. Writes are numbered in the order
   * in which they are made.
   */
  readonly #latest = new Map<string, number>();
  /** For each key, how many writes are still unanswered at nodes from which the client has switched away. */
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

  /** Whether any write has begun. */
  get hasWritten(): boolean {
    return this.#count > 0;
  }

  isWriting(key: Buffer): boolean {
    return this.#latest.size > 0 && this.#latest.has(key.toString('latin1'));
  }

  /** Whether the write must wait for an earlier one. */
  isBlocked({ names }: Ticket): boolean {
    return this.#left.size > 0 && names.some((name) => this.#left.has(name));
  }

  /**
   * Records that the client has switched to another node while this write is still unanswered. Later writes of the same
   * keys must now wait until this write has ended, so that they cannot overtake it.
   */
  leave(ticket: Ticket): void {
    ticket.isLeft = true;
    for (const name of ticket.names) this.#left.set(name, (this.#left.get(name) ?? 0) + 1);
  }

  /**
   * Stops a write from blocking later writes of its keys. A write blocks them while it is unanswered at a node from
   * which the client has switched away. Call this when the write has ended, or when that node has refused it and it is
   * queued again. Returns true if the write was blocking its keys, so that the caller can send the writes that waited.
   */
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

  /**
   * Forgets a write that has succeeded or failed. Returns true if it was blocking its keys, so that the caller can send
   * the writes that waited.
   */
  end(ticket: Ticket): boolean {
    for (const name of ticket.names) if (this.#latest.get(name) === ticket.number) this.#latest.delete(name);
    return this.rejoin(ticket);
  }
}
