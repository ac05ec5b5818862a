import { systemClock } from '../runtime/clock.ts';
import type { Ticket } from './session.ts';

export interface CallOptions {
  /** A message of `schemas/database.avdl`. Empty for Avro's ping, which every node answers with null. */
  readonly message:
    | 'get'
    | 'put'
    | 'remove'
    | 'expire'
    | 'multiGet'
    | 'multiPut'
    | 'scan'
    | 'watch'
    | 'watchMatches'
    | 'query'
    | 'queryIncluding'
    | 'count'
    | 'groups'
    | 'placement'
    | '';
  /** Builds the parameters. It runs for each attempt, because the session's positions advance. */
  readonly parameters: () => unknown;
  /** Returns the id of the topic for which a read is meant, if any. It runs for each attempt, as `parameters` does. */
  readonly topicId?: (() => string | undefined) | undefined;
  /** The id of the topic from which the previous page came, if the call continues a scan or a query. */
  readonly cursorTopicId?: string | undefined;
  /** The total size of the call's keys and values. */
  readonly bytes: number;
  /** The key, if the call reads one key and may be sent straight to any node that keeps that key. */
  readonly key?: Buffer | undefined;
  /** The keys that the call writes. Absent for a read, which may be sent any number of times. */
  readonly writes?: readonly Buffer[];
}

/** The state of one call, from when it is made until it resolves or rejects. */
export class Call {
  readonly options: CallOptions;
  /** The write's place in the `WriteOrder`. A read has none. */
  readonly ticket: Ticket | undefined;
  readonly outcome: Promise<unknown>;
  /** How often nodes have refused the call without doing anything. */
  refusals = 0;
  /** How often the call was sent again because the session had to be restarted. */
  restarts = 0;
  /**
   * The value of `SessionPositions.topicChanges` when the call was last queued. If a node refuses the call's positions,
   * the session resets them, except those that have switched to another topic since then, as in a swap.
   */
  topicChanges = 0;
  /** The topic id with which the call was last sent. */
  topicId: string | undefined;
  /** The connection on which the call was last sent, and its serial there. */
  sent: { readonly node: { forget(call: Call): void }; readonly serial: number } | undefined;
  resolve!: (value: unknown) => void;
  reject!: (error: unknown) => void;
  /** The call's place in the list of calls that wait to be sent. */
  waiting: Place | undefined;
  deadlineMs = 0;
  /** The call's place in the list of `Deadlines`. */
  timed: Place | undefined;

  constructor(options: CallOptions, ticket: Ticket | undefined) {
    this.options = options;
    this.ticket = ticket;
    this.outcome = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  }

  get isRead(): boolean {
    return this.ticket === undefined;
  }
}

/** A call's place in a `CallList`. */
interface Place {
  readonly call: Call;
  before: Place | undefined;
  after: Place | undefined;
}

/**
 * A doubly linked list of calls. It is used instead of a Set for speed: under constant adds and deletes, V8 keeps a
 * Set's old hash tables in memory until a full garbage collection, which would be the largest cost of a call. A removed
 * list element clears its links, so that it does not keep the later elements in memory.
 */
export class CallList implements Iterable<Call> {
  #first: Place | undefined;
  #last: Place | undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get first(): Call | undefined {
    return this.#first?.call;
  }

  add(call: Call): Place {
    const place: Place = { call, before: this.#last, after: undefined };
    if (this.#last === undefined) this.#first = place;
    else this.#last.after = place;
    this.#last = place;
    this.#size += 1;
    return place;
  }

  /** Removes a place that `add` returned. Call it only once for each place. */
  delete(place: Place): void {
    const { before, after } = place;
    if (before === undefined) this.#first = after;
    else before.after = after;
    if (after === undefined) this.#last = before;
    else after.before = before;
    place.before = undefined;
    place.after = undefined;
    this.#size -= 1;
  }

  /** While iterating, the caller may delete the current call. */
  *[Symbol.iterator](): IterableIterator<Call> {
    for (let place = this.#first; place !== undefined; ) {
      const { call, after }: Place = place;
      yield call;
      place = after;
    }
  }
}

/**
 * Reports calls that have run out of time. All calls have the same timeout, so they expire in the order in which they
 * were made, and one timer is enough; a timer for each call would be a third of what a read costs the client. The timer
 * keeps the program alive while a call is in progress.
 */
export class Deadlines {
  readonly #timeoutMs: number;
  readonly #onExpired: (call: Call) => void;
  readonly #calls = new CallList();
  #timer: NodeJS.Timeout | undefined;

  /** `onExpired` must call `stop` for the expired call. Otherwise the same call is reported forever. */
  constructor(timeoutMs: number, onExpired: (call: Call) => void) {
    this.#timeoutMs = timeoutMs;
    this.#onExpired = onExpired;
  }

  get size(): number {
    return this.#calls.size;
  }

  start(call: Call): void {
    call.deadlineMs = systemClock.monotonicMs() + this.#timeoutMs;
    call.timed = this.#calls.add(call);
    this.#timer ??= setTimeout(() => this.#check(), this.#timeoutMs);
  }

  stop(call: Call): void {
    if (call.timed === undefined) return;
    this.#calls.delete(call.timed);
    call.timed = undefined;
    if (this.#calls.size > 0) return;
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #check(): void {
    this.#timer = undefined;
    const nowMs = systemClock.monotonicMs();
    let next = this.#calls.first;
    for (; next !== undefined && next.deadlineMs <= nowMs; next = this.#calls.first) this.#onExpired(next);
    if (next !== undefined) this.#timer ??= setTimeout(() => this.#check(), Math.ceil(next.deadlineMs - nowMs));
  }
}

/**
 * The size of the array in `PendingCalls`. It is a power of two, so that the low bits of a call's serial number are its
 * index.
 */
const slots = 1_024;
/**
 * The most unanswered calls on one connection. A node stops reading from a connection that has 1,024 calls in progress,
 * so this limit is lower, and the node still reads pings. `PendingCalls` keeps the calls in an array of fixed size, and
 * the limit also leaves enough of that array free.
 */
export const pendingCallsMax = 1_000;

/**
 * The unanswered calls of a connection, by serial number. This class assigns the serials. A serial's low bits are the
 * call's index in an array.
 *
 * A Map would be simpler, but it took a fifth of the client's time. V8 replaces a Map's hash table after a number of
 * deletions, and each old table points to the next. When one of them reaches the heap's old generation, all later
 * tables and their calls stay in memory until the next full garbage collection.
 */
export class PendingCalls {
  readonly #calls: (Call | undefined)[] = new Array(slots).fill(undefined);
  readonly #serials = new Int32Array(slots);
  #size = 0;
  #serial = 0;

  get size(): number {
    return this.#size;
  }

  /** Returns the calls in the order in which they were sent. */
  get calls(): Call[] {
    const ageOf = (slot: number): number => (this.#serial - this.#serials[slot]!) & 0x7fff_ffff;
    const taken = [...this.#calls.keys()].filter((slot) => this.#calls[slot] !== undefined);
    return taken.sort((a, b) => ageOf(b) - ageOf(a)).map((slot) => this.#calls[slot]!);
  }

  /**
   * Returns the serial number for the next call. A pending call is stored in an array, at the index `serial % slots`,
   * so serials whose index is still in use are skipped. The serial wraps to 0 after 2^31 - 1.
   */
  nextSerial(): number {
    do this.#serial = (this.#serial + 1) & 0x7fff_ffff;
    while (this.#calls[this.#serial % slots] !== undefined);
    return this.#serial;
  }

  /** Stores a call that was sent. `serial` must be the last result of `nextSerial`. */
  add(serial: number, call: Call): void {
    const slot = serial % slots;
    this.#calls[slot] = call;
    this.#serials[slot] = serial;
    this.#size += 1;
  }

  /** Returns undefined if no pending call has this serial. Any number is safe to pass. */
  get(serial: number): Call | undefined {
    const slot = serial & (slots - 1);
    return this.#serials[slot] === serial ? this.#calls[slot] : undefined;
  }

  /** Returns whether a call with this serial was pending. */
  delete(serial: number): boolean {
    if (this.get(serial) === undefined) return false;
    this.#calls[serial % slots] = undefined;
    this.#size -= 1;
    return true;
  }

  clear(): void {
    this.#calls.fill(undefined);
    this.#size = 0;
  }
}
