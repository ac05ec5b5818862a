import { withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { queryPoolBytes } from '../../runtime/memory-limits.ts';
import { deferred } from '../../runtime/promises.ts';
import type { Deadline } from '../consistency.ts';

/** A query that uses at most this much memory never has to wait for memory. */
const lightBytesMax = 64 * 1024;

/** Returns whether a query may go on while it holds this many bytes. */
export type Fits = (bytes: number) => boolean;

/** The memory of a query that cannot begin again, because it runs for long. */
export interface Reservation {
  /** Takes this many bytes if the pool has them, and returns whether it did. */
  take(bytes: number): boolean;
  /** Reports that the query holds this many bytes. If it gets a promise, it must wait for that before it goes on. */
  hold(bytes: number): Promise<void> | undefined;
  release(): void;
}

/**
 * Limits the memory of concurrent queries, which share a fixed pool. In addition, one query at a time holds the *turn*,
 * a lock that exempts it from the pool's limit. If a query does not fit into the pool and the turn is taken, it
 * discards its work, waits for the turn, and restarts.
 */
export class Allowance {
  readonly poolBytes: number;
  #freeBytes: number;
  #isTurnTaken = false;
  readonly #waiting = new Set<() => void>();

  /** Queries share a sixteenth of `memoryMax`, within the bounds that docs/PRODUCTION.md states. */
  constructor(memoryMax = Number.POSITIVE_INFINITY) {
    this.poolBytes = queryPoolBytes(memoryMax);
    this.#freeBytes = this.poolBytes;
  }

  /**
   * Runs a query within the memory limit, by calling `attempt` until it returns a result. `attempt` must report its
   * memory use to `fits` as it goes, and return undefined as soon as `fits` returns false. It is called again when it
   * may use more memory.
   */
  async run<Result>(deadline: Deadline, attempt: (fits: Fits) => Promise<Result | undefined>): Promise<Result> {
    const own = { bytes: 0, hasTurn: false, needsTurn: false };
    const hold = (bytes: number): void => {
      this.#freeBytes += own.bytes - bytes;
      own.bytes = bytes;
    };
    const fits = (bytes: number): boolean => {
      if (own.hasTurn || bytes <= lightBytesMax) hold(0);
      else if (bytes - own.bytes <= this.#freeBytes) hold(bytes);
      else {
        hold(0);
        own.hasTurn = !this.#isTurnTaken;
        own.needsTurn = this.#isTurnTaken;
        this.#isTurnTaken = true;
      }
      return !own.needsTurn;
    };
    try {
      for (;;) {
        const result = await attempt(fits);
        if (result !== undefined) return result;
        hold(0);
        if (own.needsTurn) await this.#takeTurn(deadline);
        own.hasTurn = own.hasTurn || own.needsTurn;
        own.needsTurn = false;
      }
    } finally {
      hold(0);
      if (own.hasTurn) this.#passTurn();
    }
  }

  /**
   * Returns a reservation in the pool. If it outgrows the pool, its query keeps what it has and waits for the turn,
   * however long that takes. It passes the turn on once it fits into the pool again.
   */
  reserve(): Reservation {
    let held = 0;
    /** It is defined while the reservation has the turn or waits for it. */
    let turn: { readonly promise: Promise<void>; give(): void } | undefined;
    const take = (bytes: number): boolean => {
      if (bytes - held > this.#freeBytes) return false;
      this.#freeBytes += held - bytes;
      held = bytes;
      if (turn !== undefined && !this.#waiting.delete(turn.give)) this.#passTurn();
      turn = undefined;
      return true;
    };
    const askForTurn = (): NonNullable<typeof turn> => {
      const { promise, resolve } = deferred();
      const give = (): void => {
        this.#freeBytes += held;
        held = 0;
        resolve();
      };
      if (this.#isTurnTaken) this.#waiting.add(give);
      else give();
      this.#isTurnTaken = true;
      return { promise, give };
    };
    return {
      take,
      hold: (bytes) => {
        if (take(bytes)) return undefined;
        turn ??= askForTurn();
        return turn.promise;
      },
      release: () => void take(0),
    };
  }

  async #takeTurn({ leftMs, timeoutMs, clock }: Deadline): Promise<void> {
    if (this.#isTurnTaken) {
      const { promise: given, resolve: give } = deferred();
      this.#waiting.add(give);
      await withDeadline(given, Math.max(0, leftMs), clock);
      if (this.#waiting.delete(give)) {
        const detail = `The query needs much memory, and others like it have kept it waiting for ${timeoutMs} ms. Try again later, ask for fewer groups or entries, or raise READ_TIMEOUT_MS.`;
        throw new BitacoraError('query_too_slow', detail);
      }
    }
    this.#isTurnTaken = true;
  }

  #passTurn(): void {
    const [next] = this.#waiting;
    this.#isTurnTaken = next !== undefined && this.#waiting.delete(next);
    next?.();
  }
}
