import { type Clock, workMs } from '../runtime/clock.ts';
import { raisePosition } from '../runtime/positions.ts';
import type { KeyCopy } from '../store/store.ts';

/** The time of one request. All of its waits and all of its work share it. */
export class Deadline {
  readonly clock: Clock;
  readonly timeoutMs: number;
  /** It aborts when the client has left, which ends a running query. */
  readonly signal: AbortSignal | undefined;
  readonly #endMs: number;

  constructor(clock: Clock, timeoutMs: number, signal?: AbortSignal) {
    this.clock = clock;
    this.signal = signal;
    this.timeoutMs = timeoutMs;
    this.#endMs = workMs(clock) + timeoutMs;
  }

  /** Negative once the time is over. */
  get leftMs(): number {
    return this.#endMs - workMs(this.clock);
  }
}

/** How long one wait of a request may take. A request without a deadline has only this wait. */
export function waitMsOf(deadline: Deadline | undefined, readTimeoutMs: number): number {
  return Math.max(0, deadline?.leftMs ?? readTimeoutMs);
}

/**
 * - `local`: this node's memory as it is.
 * - `session`: at least as new as the positions that the client has seen.
 * - `linearizable`: with everything that was in the topic when the request came.
 *
 * Whatever a read waits for ends at `deadline`. `timed` gives `signal` to the deadline that it makes.
 */
export type Consistency = (
  | { readonly level: 'local' }
  | { readonly level: 'session'; readonly positions: ReadonlyMap<number, number> }
  | { readonly level: 'linearizable' }
) & { readonly deadline?: Deadline | undefined; readonly signal?: AbortSignal };

export type Timed = Consistency & { readonly deadline: Deadline };

/** Starts the time of a request that may wait more than once, unless it has a deadline already. */
export function timed(asked: Consistency, limit: { readonly clock: Clock; readonly readTimeoutMs: number }): Timed {
  if (asked.deadline !== undefined) return asked as Timed;
  const deadline = new Deadline(limit.clock, limit.readTimeoutMs, asked.signal);
  const { level } = asked;
  return level === 'session' ? { level, positions: asked.positions, deadline } : { level, deadline };
}

export const local = { level: 'local' } as const;
export const linearizable = { level: 'linearizable' } as const;

/** A read that sees these records. */
export function sessionAfter(records: readonly Pick<KeyCopy, 'partition' | 'offset'>[]) {
  const positions = new Map<number, number>();
  for (const { partition, offset } of records) raisePosition(positions, partition, offset + 1);
  return { level: 'session', positions } as const;
}
