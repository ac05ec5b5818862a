import { type Clock, workMs } from '../runtime/clock.ts';
import { raisePosition } from '../runtime/positions.ts';
import type { KeyCopy } from '../store/store.ts';

/** The time limit of one request. All waits and all work of the request count against it. */
export class Deadline {
  readonly clock: Clock;
  readonly timeoutMs: number;
  /** Aborts when the client has left, which ends a running query. */
  readonly signal: AbortSignal | undefined;
  #endMs: number;

  constructor(clock: Clock, timeoutMs: number, signal?: AbortSignal) {
    this.clock = clock;
    this.signal = signal;
    this.timeoutMs = timeoutMs;
    this.#endMs = workMs(clock) + timeoutMs;
  }

  /** The time that is left. It is negative once the deadline has passed. */
  get leftMs(): number {
    return this.#endMs - workMs(this.clock);
  }

  /** Moves the deadline so that this much time is left. */
  postpone(leftMs: number): void {
    this.#endMs = workMs(this.clock) + leftMs;
  }
}

/**
 * Returns the timeout for one wait of a request: the time left until the deadline. A request without a deadline waits
 * only once, and gets all of `readTimeoutMs`.
 */
export function waitMsOf(deadline: Deadline | undefined, readTimeoutMs: number): number {
  return Math.max(0, deadline?.leftMs ?? readTimeoutMs);
}

/** Collects the age of each node's data that a read uses. */
export interface AgeNotes {
  note(ageMs: number): void;
}

/**
 * A limit on the age of a read's data. The read need not ask Kafka if memory is at most `maxStaleMs` old, and has
 * reached the `positions` of the client's session.
 */
export interface AgeBound {
  readonly maxStaleMs: number;
  readonly positions?: ReadonlyMap<number, number> | undefined;
}

/**
 * Says how recent the data of a read must be:
 *
 * - `local`: the read uses this node's memory as it is.
 * - `session`: the read is at least as new as the positions that the client has seen.
 * - `linearizable`: the read includes everything that was in the topic when the request came. With a `bound`, it may
 *   lack the records of the last `maxStaleMs`. Code that ignores the bound thus errs on the safe side.
 *
 * Every wait of the read ends at `deadline`. `signal` stops a running query when the client has left. If `deadline` is
 * given, its own signal is used instead.
 */
export type Consistency = (
  | { readonly level: 'local' }
  | { readonly level: 'session'; readonly positions: ReadonlyMap<number, number> }
  | { readonly level: 'linearizable'; readonly bound?: AgeBound | undefined }
) & { readonly deadline?: Deadline | undefined; readonly signal?: AbortSignal; readonly age?: AgeNotes | undefined };

export type Timed = Consistency & { readonly deadline: Deadline };

/**
 * Returns the consistency with a deadline, and creates one if it has none. Requests that wait more than once use this
 * to share one time limit.
 */
export function timed(asked: Consistency, limit: { readonly clock: Clock; readonly readTimeoutMs: number }): Timed {
  if (asked.deadline !== undefined) return asked as Timed;
  const deadline = new Deadline(limit.clock, limit.readTimeoutMs, asked.signal);
  const { level, age } = asked;
  if (level === 'session') return { level, positions: asked.positions, deadline, age };
  return level === 'local' ? { level, deadline, age } : { level, bound: asked.bound, deadline, age };
}

/** The highest `maxStaleMs`, which is about 24 days. */
export const maxStaleMsMax = 2 ** 31 - 1;

/** Returns a consistency that also limits the age of the data. Without `maxStaleMs`, it returns `asked`. */
export function bounded(asked: Consistency, maxStaleMs: number | undefined): Consistency {
  if (maxStaleMs === undefined || asked.level === 'linearizable') return asked;
  return {
    level: 'linearizable',
    bound: { maxStaleMs, positions: asked.level === 'session' ? asked.positions : undefined },
  };
}

/** Returns the positions of the client's session. They come from a session read, or from a linearizable `bound`. */
export function sessionOf(consistency: Consistency): ReadonlyMap<number, number> | undefined {
  if (consistency.level === 'session') return consistency.positions;
  return consistency.level === 'linearizable' ? consistency.bound?.positions : undefined;
}

export const local = { level: 'local' } as const;
export const linearizable = { level: 'linearizable' } as const;

/** Returns a session consistency that makes a read wait until these records are applied. */
export function sessionAfter(records: readonly Pick<KeyCopy, 'partition' | 'offset'>[]) {
  const positions = new Map<number, number>();
  for (const { partition, offset } of records) raisePosition(positions, partition, offset + 1);
  return { level: 'session', positions } as const;
}
