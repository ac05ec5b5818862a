import { Backoff } from '../../runtime/clock.ts';
import type { ReadFrom } from '../log.ts';

/** How far one partition has been read, and which broker to ask for more. */
export class PartitionCursor {
  readonly partition: number;
  /** The next offset to deliver. */
  position: number;
  /**
   * The offset up to which memory may already hold records. It can be beyond `position` after a start from a snapshot
   * that was written while reading went on.
   */
  knownTo: number;
  /**
   * The leader epoch of the newest record that has been read, or -1 if it is unknown. After an election, it is used to
   * detect that the log was truncated.
   */
  readEpoch: number;
  /** The next offset to fetch. It is ahead of the position while an answer is being delivered. */
  fetchOffset: number;
  /** The leader's node id, or undefined if it is unknown. */
  leader: number | undefined;
  /** The node id of the follower that the leader has named for reading (KIP-392), if there is one. */
  follower: number | undefined;
  /** The current leader epoch, or -1 if the broker does not report it. */
  leaderEpoch = -1;
  /** Whether the leader has yet to confirm that it has the records that were read before (KIP-320). */
  isUnchecked = false;
  /**
   * The fetch loop that has requested or is delivering records of this partition. No other loop fetches the partition
   * meanwhile.
   */
  holder: object | undefined;
  /** Nothing is fetched before this time, by the monotonic clock. */
  readyAtMs = Number.NEGATIVE_INFINITY;
  /** How many attempts in a row have found no leader. */
  misses = 0;
  /** Identifies the last unreadable batch, so that it is logged only once. */
  unreadable: string | undefined;
  readonly #backoff = new Backoff(250, 10_000);

  constructor(partition: number, { offset, leaderEpoch, knownTo = offset }: ReadFrom) {
    this.partition = partition;
    this.position = offset;
    this.fetchOffset = offset;
    this.knownTo = knownTo;
    this.readEpoch = leaderEpoch;
  }

  /** The broker to fetch from, or undefined if it is unknown. */
  get source(): number | undefined {
    return this.follower ?? this.leader;
  }

  ledBy(leader: number, leaderEpoch: number): void {
    // After an election, read from the leader again, because only it can confirm that the records that were read so far
    // still exist.
    if (leaderEpoch !== this.leaderEpoch || leader !== this.leader) this.follower = undefined;
    if (leaderEpoch !== this.leaderEpoch && this.readEpoch >= 0) this.isUnchecked = true;
    this.leader = leader;
    this.leaderEpoch = leaderEpoch;
  }

  moved(position: number, readEpoch: number): void {
    this.position = position;
    // After a start from a snapshot, the records up to `knownTo` are read a second time. They must not update
    // `readEpoch`, the leader epoch of the newest record ever read, because their epoch may be older.
    if (position < this.knownTo) return;
    this.knownTo = position;
    if (readEpoch >= 0) this.readEpoch = readEpoch;
  }

  /** Makes the next Fetch start at the position again, without a delay. */
  rewind(): void {
    this.fetchOffset = this.position;
    this.readyAtMs = Number.NEGATIVE_INFINITY;
  }

  /** Makes the next Fetch start at the position again, after a pause that grows with each retry. */
  retryLater(nowMs: number): void {
    this.rewind();
    this.readyAtMs = nowMs + this.#backoff.nextMs();
  }

  recovered(): void {
    this.misses = 0;
    this.unreadable = undefined;
    this.#backoff.reset();
  }
}
