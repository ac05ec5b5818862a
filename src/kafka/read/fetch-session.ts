import type { PartitionCursor } from './partition-cursor.ts';

/** The offset, leader epoch and size limit that the client last sent to the broker for a partition. */
export interface Asked {
  readonly cursor: PartitionCursor;
  readonly fetchOffset: number;
  readonly leaderEpoch: number;
  readonly bytesMax: number;
}

export interface SessionRequest {
  readonly sessionId: number;
  readonly sessionEpoch: number;
  /** The partitions that the request must name. */
  readonly named: readonly PartitionCursor[];
  readonly forgotten: number[];
}

/**
 * A session is only opened for at least this many partitions. With fewer it saves nothing, and a broker has room for a
 * limited number of sessions.
 */
const partitionsMin = 8;
const opening = 0;
const sessionless = -1;
const epochMax = 0x7fff_ffff;

/**
 * The client's side of a fetch session (KIP-227). The broker remembers the partitions. So a request names only those
 * whose offset, epoch or limit has changed, and a response names only those with new data. If the broker grants no
 * session, every request names all partitions.
 */
export class FetchSession {
  #id = 0;
  #epoch = opening;
  /** The values last sent to the broker, by partition. */
  #asked: (Asked | undefined)[] = [];
  #cursors: readonly PartitionCursor[] = [];

  /** Whether the next request continues a session. */
  get isOpen(): boolean {
    return this.#epoch > opening;
  }

  asked(partition: number): Asked | undefined {
    return this.#asked[partition];
  }

  /**
   * Returns the session fields of the next Fetch for these partitions. Pass the same array object while the partitions
   * stay the same, which saves a comparison.
   */
  request(
    cursors: readonly PartitionCursor[],
    bytesMaxOf: (cursor: PartitionCursor) => number = () => 0,
  ): SessionRequest {
    const { isOpen } = this;
    const forgotten: number[] = [];
    if (!isOpen) this.#asked = [];
    else if (cursors !== this.#cursors) {
      const kept = new Set(cursors);
      for (const cursor of this.#cursors) if (!kept.has(cursor)) forgotten.push(cursor.partition);
      for (const partition of forgotten) this.#asked[partition] = undefined;
    }
    this.#cursors = cursors;
    const named: PartitionCursor[] = [];
    for (const cursor of cursors) {
      const { partition, fetchOffset, leaderEpoch } = cursor;
      const asked = this.#asked[partition];
      const bytesMax = bytesMaxOf(cursor);
      if (asked?.fetchOffset === fetchOffset && asked.leaderEpoch === leaderEpoch && asked.bytesMax === bytesMax) {
        continue;
      }
      this.#asked[partition] = { cursor, fetchOffset, leaderEpoch, bytesMax };
      named.push(cursor);
    }
    const sessionEpoch = isOpen || cursors.length >= partitionsMin ? this.#epoch : sessionless;
    return { sessionId: this.#id, sessionEpoch, named, forgotten };
  }

  /** Advances the session after an answer without an error. `sessionId` is 0 if the broker keeps no session. */
  answered(sessionId: number): void {
    this.#id = sessionId;
    this.#epoch = sessionId === 0 ? opening : (this.#epoch % epochMax) + 1;
  }

  /**
   * Restarts the session. The next request names all partitions, and replaces the old session if the broker still has
   * it.
   */
  reset(): void {
    this.#epoch = opening;
  }
}
