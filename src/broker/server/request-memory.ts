import type { Clock } from '../../runtime/clock.ts';

/** A connection with incomplete requests, or with requests that wait for earlier ones. */
export interface RequestHolder {
  /**
   * Whether the connection is still handling an earlier request. If so, it could not start on its next request even if
   * that were complete.
   */
  readonly isBusy: boolean;
  /**
   * Tells the connection to check again whether it may read. It calls `RequestMemory.hold`, and pauses or resumes its
   * socket according to the result.
   */
  steer(): void;
  close(): void;
}

interface Holding {
  readonly heldBytes: number;
  /** How many bytes the incomplete request still lacks. */
  readonly missingBytes: number;
  /** Bytes that the connection has received since it was opened. */
  readonly arrivedBytes: number;
}

const heldBytesMax = 8 * 1024 * 1024;
/**
 * The hard limit on the request bytes that all connections buffer together. Beyond it, the broker closes the connection
 * that buffers the most. That connection's own bytes do not count toward the limit, because a single valid request may
 * be as large as a topic allows.
 *
 * Reading already pauses at the lower limit `heldBytesMax`. This limit is higher, because thousands of connections may
 * each still buffer a small part of a request.
 */
const heldBytesLimit = 64 * 1024 * 1024;
const nothing = { heldBytes: 0, missingBytes: 0, arrivedBytes: 0 };
const checkEveryMs = 1_000;
const bytesPerCheckMin = 64 * 1024;

/**
 * Limits the total memory of incomplete and queued requests on all connections. Otherwise a few clients could exhaust
 * the memory by sending most of a large request and never the rest.
 *
 * When the memory is full, the connections with buffered bytes are paused. Only the one whose request is closest to
 * complete keeps reading, so that memory gets freed. If it sends too slowly while others wait, it is closed.
 */
export class RequestMemory {
  readonly #clock: Clock;
  readonly #holdings = new Map<RequestHolder, Holding>();
  readonly #waiting = new Set<RequestHolder>();
  #heldBytes = 0;
  /**
   * How many bytes each connection had received at the last periodic check, to detect slow senders. A connection that
   * is paused for lack of memory is removed, because its slowness is not its fault.
   */
  #checked = new Map<RequestHolder, number>();
  #cancelCheck: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Records how many bytes a connection has buffered, and returns whether it may keep reading its socket. If not,
   * `holder.steer` is called once it may resume.
   */
  hold(holder: RequestHolder, holding: Holding): boolean {
    const { heldBytes } = holding;
    this.#heldBytes += heldBytes - (this.#holdings.get(holder)?.heldBytes ?? 0);
    this.#waiting.delete(holder);
    if (heldBytes === 0) this.#holdings.delete(holder);
    else this.#holdings.set(holder, holding);
    if (this.#heldBytes > heldBytesLimit) this.#keepLimit();
    const isFull = this.#heldBytes > heldBytesMax;
    const next = isFull ? this.#next() : undefined;
    const mayRead = !isFull || heldBytes === 0 || next === holder;
    if (!mayRead) {
      this.#waiting.add(holder);
      this.#checked.delete(holder);
    }
    const woken = isFull ? [next] : [...this.#waiting];
    for (const each of woken) if (each !== undefined && this.#waiting.delete(each)) each.steer();
    if (this.#waiting.size > 0) this.#cancelCheck ??= this.#clock.after(checkEveryMs, () => this.#check());
    return mayRead;
  }

  /** Frees the memory of a connection that has ended. */
  release(holder: RequestHolder): void {
    this.hold(holder, nothing);
  }

  #keepLimit(): void {
    const [[largest, { heldBytes }]] = [...this.#holdings].sort(
      ([, one], [, other]) => other.heldBytes - one.heldBytes,
    ) as [[RequestHolder, Holding]];
    if (this.#heldBytes - heldBytes <= heldBytesLimit) return;
    this.release(largest);
    largest.close();
  }

  #next(): RequestHolder | undefined {
    let next: RequestHolder | undefined;
    let leastBytes = Number.POSITIVE_INFINITY;
    for (const [holder, { missingBytes }] of this.#holdings) {
      if (holder.isBusy || missingBytes >= leastBytes) continue;
      next = holder;
      leastBytes = missingBytes;
    }
    return next;
  }

  #check(): void {
    this.#cancelCheck = undefined;
    const reading = [...this.#holdings].filter(([holder]) => !holder.isBusy && !this.#waiting.has(holder));
    const before = this.#checked;
    this.#checked = new Map(reading.map(([holder, { arrivedBytes }]) => [holder, arrivedBytes]));
    for (const [holder, { arrivedBytes }] of reading) {
      if (arrivedBytes - (before.get(holder) ?? Number.NEGATIVE_INFINITY) < bytesPerCheckMin) holder.close();
    }
    if (this.#waiting.size > 0) this.#cancelCheck ??= this.#clock.after(checkEveryMs, () => this.#check());
    else this.#checked = new Map();
  }
}
