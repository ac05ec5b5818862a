import type { Clock } from '../../runtime/clock.ts';
import { perClient } from '../connection/brokers.ts';

export interface Place {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

interface Withheld {
  readonly offset: number;
  /** The size limit of the next Fetch at `offset`. */
  readonly bytesMax: number;
  /** When the partition's Fetches get their full size again, by the monotonic clock. */
  readonly untilMs: number;
}

/**
 * The usual size of a Fetch from one partition. It is the default of Java's consumer, so operators tune their remote
 * stores for it.
 */
const usualBytes = 1024 * 1024;
const bytesMin = 64 * 1024;
const rememberMs = 60_000;

/**
 * Makes Fetches smaller while Kafka withholds a partition's records. Kafka drops a read of its remote store that takes
 * longer than `remote.fetch.max.wait.ms`, so a Fetch of the same size might never succeed.
 */
export class FetchSizes {
  readonly #clock: Clock;
  readonly #withheld = new Map<string, Withheld>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns how many of the wanted bytes a Fetch should ask for. */
  bytesAt({ topic, partition, offset }: Place, wantedBytes: number): number {
    if (this.#withheld.size === 0) return wantedBytes;
    const key = `${topic} ${partition}`;
    const last = this.#withheld.get(key);
    if (last !== undefined && last.untilMs > this.#clock.monotonicMs()) {
      return Math.min(wantedBytes, last.offset === offset ? last.bytesMax : usualBytes);
    }
    this.#withheld.delete(key);
    return wantedBytes;
  }

  /** Notes that a Fetch was empty, although the partition may have records at this offset. */
  noteWithheld(place: Place): void {
    const { topic, partition, offset } = place;
    const bytesMax = Math.max(bytesMin, this.bytesAt(place, 4 * usualBytes) / 4);
    this.#withheld.set(`${topic} ${partition}`, { offset, bytesMax, untilMs: this.#clock.monotonicMs() + rememberMs });
  }
}

export const fetchSizesOf = perClient(({ clock }) => new FetchSizes(clock));
