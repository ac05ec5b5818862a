import { setMaxListeners } from 'node:events';
import type { Stretch, StretchRequest } from '../../kafka/log.ts';
import { Patience, type ReadLog } from '../../kafka/read/patience.ts';
import { ReadAhead, windowBytesMax } from '../../kafka/read/read-ahead.ts';
import { type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import type { ThreadPool } from '../../runtime/thread-pool.ts';
import type { Holding, User } from '../../runtime/working-memory.ts';
import type { Allowance, Reservation } from '../memory/allowance.ts';
import type { Excerpts } from './excerpts/excerpts.ts';

export interface LogLimitsOptions {
  /** One query ends early once it has fetched this many bytes. */
  readonly bytesMax: number;
  /** All queries together fetch at most this many bytes in a second. */
  readonly bytesPerSecond: number | undefined;
  readonly allowance: Allowance;
  /** Returns whether a table of this process has fallen behind its topic. */
  readonly isLagging?: (() => boolean) | undefined;
  /** Whether the main thread shares the work of the other threads in a large read, because no look-ups wait for it. */
  readonly usesMainThread?: boolean;
  /** Keeps matches for later queries. A command that asks one question has none. */
  readonly excerpts?: Excerpts | undefined;
  /** By default, queries use the threads of the process. */
  readonly threads?: ThreadPool;
  readonly clock: Clock;
}

/** The client of a read of the log. */
export interface LogClient {
  readonly user?: User;
  /** Ends the read with this error, even while it waits for its client. Without it, the read never gives way. */
  readonly cancel?: ((error: BitacoraError) => void) | undefined;
}

const queriesMax = 4;
/** A user who runs no query yet may start one up to this number, so that one user cannot take all places. */
const firstQueriesMax = 2 * queriesMax;
/** Kafka throttles for as long as a client has exceeded its quota, so a small window means short throttles. */
const throttledWindowBytes = 192 * 1024;
const lookEveryMs = 250;
/** A table may lag for a reason that never ends, such as a full memory. So a query fetches once in this time. */
const lagPauseMsMax = 2_000;

/** Keeps all queries over the log of one process from crowding out its other work, and Kafka's other clients. */
export class LogLimits {
  readonly options: LogLimitsOptions;
  /** The time before which the limit on the rate allows no fetch. */
  restUntilMs = 0;
  /** The bytes that all queries have fetched ahead beyond their own room. */
  readonly borrowed: Holding;
  /** The blocks that all queries have unpacked, their spare buffers, and their columns. */
  readonly unpacked: Holding;
  /** The user of each running query. */
  readonly #users: User[] = [];

  constructor(options: LogLimitsOptions) {
    this.options = options;
    this.borrowed = options.allowance.account.open('log');
    this.unpacked = options.allowance.account.open('log');
  }

  get runningCount(): number {
    return this.#users.length;
  }

  /** Runs one query with a reservation of memory. Rejects with `too_many_log_queries`. */
  async run<Result>(client: LogClient, work: (memory: Reservation) => Promise<Result>): Promise<Result> {
    const { user, cancel } = client;
    const users = this.#users;
    if (users.length >= (user === undefined || users.includes(user) ? queriesMax : firstQueriesMax)) {
      const detail = `The node runs ${users.length} queries over the log already. Try again when one has ended.`;
      throw new BitacoraError('too_many_log_queries', detail);
    }
    const memory = this.options.allowance.reserve(user, { giveWay: cancel && (() => cancel(outOfMemory())) });
    users.push(user);
    try {
      return await work(memory);
    } finally {
      memory.release();
      users.splice(users.indexOf(user), 1);
    }
  }
}

export function outOfMemory(): BitacoraError {
  const detail =
    "The node's working memory is full, and this request held much of it. Try again later, or ask for fewer rows or groups.";
  return new BitacoraError('too_many_log_queries', detail);
}

/** Counts the bytes that one query fetches, and delays its fetches as the limits demand. */
export class Meter {
  bytes = 0;
  /** Whether so much comes from disk that the rest should stay far below the limit on bytes. */
  isSparedByDisk = false;
  /** Fetches the query's pieces. It is closed when the signal aborts. */
  readonly ahead: ReadAhead;
  /** The memory that the query sets aside for fetched bytes and waiting matches. */
  readonly roomBytes: number;
  readonly #limits: LogLimits;
  readonly #signal: AbortSignal;
  readonly #patience: Patience;
  #whyPaused: string | undefined;
  #windowBytesMax: number;
  #aheadBytes = 0;
  /** When the query last found that no table lags. */
  #withoutLagAtMs = Number.NEGATIVE_INFINITY;

  constructor(limits: LogLimits, signal: AbortSignal) {
    const { allowance, clock, bytesPerSecond = Number.POSITIVE_INFINITY } = limits.options;
    this.#limits = limits;
    this.#signal = signal;
    this.roomBytes = allowance.poolBytes / firstQueriesMax;
    this.#windowBytesMax = Math.min(windowBytesMax, bytesPerSecond / 2);
    this.#patience = new Patience({ clock, signal });
    this.ahead = new ReadAhead({ bytesMax: () => this.#windowBytes, onChange: (more) => this.#countAhead(more) });
    // Each partition may wait on the signal.
    setMaxListeners(0, signal);
    // Node.js keeps a signal of `AbortSignal.any` for as long as it has a listener, even after the abort.
    signal.addEventListener('abort', () => this.ahead.close(), { once: true });
  }

  /** Says why the query is waiting, unless it waits only for a response or for the limit on the rate. */
  get whyPaused(): string | undefined {
    return this.#whyPaused ?? (this.#patience.isWaiting ? 'a broker does not answer, and is asked again' : undefined);
  }

  get bytesMax(): number {
    return this.#limits.options.bytesMax;
  }

  get isSpent(): boolean {
    return this.bytes >= this.bytesMax;
  }

  /**
   * Returns the log with requests that outlast faults, and with fetches that count and wait. They reject with the
   * signal's reason after an abort.
   */
  limited(log: ReadLog): ReadLog {
    const patient = this.#patience.with(log);
    return { ...patient, fetchStretch: (request) => this.#fetch(patient, request) };
  }

  /** Half of the query's room is for pieces. All queries together may borrow half as much as their pool has. */
  get #windowBytes(): number {
    const { options, borrowed, runningCount } = this.#limits;
    const sharedBytes = options.allowance.poolBytes / 2;
    const freeBytes = Math.max(0, sharedBytes - borrowed.bytes + this.#borrowedBytes);
    const memoryBytes = this.roomBytes / 2 + Math.min(freeBytes, sharedBytes / runningCount);
    const leftBytes = this.isSparedByDisk ? Number.POSITIVE_INFINITY : options.bytesMax - this.bytes;
    return Math.max(1, Math.min(this.#windowBytesMax, memoryBytes, leftBytes / 2));
  }

  get #borrowedBytes(): number {
    return Math.max(0, this.#aheadBytes - Math.floor(this.roomBytes / 2));
  }

  #countAhead(moreBytes: number): void {
    const before = this.#borrowedBytes;
    this.#aheadBytes += moreBytes;
    this.#limits.borrowed.add(this.#borrowedBytes - before);
  }

  async #fetch(log: ReadLog, request: StretchRequest): Promise<Stretch | undefined> {
    const limits = this.#limits;
    const { clock, bytesPerSecond = Number.POSITIVE_INFINITY } = limits.options;
    for (;;) {
      await this.#giveWay(log);
      const startMs = clock.monotonicMs();
      try {
        const stretch = await log.fetchStretch(request);
        const bytes = stretch?.fetchedBytes ?? 0;
        this.bytes += bytes;
        limits.restUntilMs = Math.max(limits.restUntilMs, startMs) + (1_000 * bytes) / bytesPerSecond;
        return stretch;
      } catch (error) {
        if (!hasCode(error, 'quota_exceeded')) throw error;
      }
    }
  }

  /** Returns whether a table lags. A check visits every partition of every table, so it serves many fetches. */
  #lagsAt(nowMs: number): boolean {
    if (nowMs < this.#withoutLagAtMs + lookEveryMs) return false;
    if (this.#limits.options.isLagging?.()) return true;
    this.#withoutLagAtMs = nowMs;
    return false;
  }

  /**
   * Waits until a fetch harms nobody. All connections of a process share one quota, so a query that went on while Kafka
   * throttles them would leave the tables stale.
   */
  async #giveWay(log: ReadLog): Promise<void> {
    const { clock } = this.#limits.options;
    const lagEndMs = clock.monotonicMs() + lagPauseMsMax;
    for (;;) {
      this.#signal.throwIfAborted();
      const nowMs = clock.monotonicMs();
      const throttle = log.quotaError?.()?.reason;
      const lags = nowMs < lagEndMs && this.#lagsAt(nowMs);
      this.#whyPaused = throttle ?? (lags ? 'a table has fallen behind its topic, and goes first' : undefined);
      if (this.#whyPaused === undefined && nowMs >= this.#limits.restUntilMs) return;
      if (throttle !== undefined) this.#windowBytesMax = Math.min(this.#windowBytesMax, throttledWindowBytes);
      const restMs = this.#whyPaused === undefined ? this.#limits.restUntilMs - nowMs : lookEveryMs;
      await pause(clock, Math.min(lookEveryMs, Math.ceil(restMs)), this.#signal);
    }
  }
}
