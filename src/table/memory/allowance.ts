import { withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { addToCount } from '../../runtime/maps.ts';
import { queryPoolBytes, workingBytes } from '../../runtime/memory-limits.ts';
import { deferred } from '../../runtime/promises.ts';
import { type Holding, type Part, type User, userShare, WorkingMemory } from '../../runtime/working-memory.ts';
import type { Deadline } from '../consistency.ts';

/** A query that uses at most this much memory never has to wait for memory. */
const lightBytesMax = 64 * 1024;

/** Returns whether a query may go on while it holds this many bytes. */
export type Fits = (bytes: number) => boolean;

/** The memory of one request in an `Allowance`. */
export interface Reservation {
  /** Takes this many bytes if the pool has them, and returns whether it did. */
  take(bytes: number): boolean;
  /** Reports that the request holds this many bytes. If it gets a promise, it must wait for that before it goes on. */
  hold(bytes: number): Promise<void> | undefined;
  /** Leaves the pool and the turn for good. The bytes stay in the account, which calls `giveWay` if it needs them. */
  stepAside(giveWay: () => void): void;
  release(): void;
}

/** A reservation's claim to the turn. */
interface Claim {
  readonly user: User;
  readonly given: Promise<void>;
  give(): void;
  /** Moves the bytes that the request has asked for out of the pool. */
  onTurn?: () => void;
}

/**
 * The allowances of a node, and the account in which they count. Work of one kind waits for work of another, so with a
 * shared pool they could deadlock. And a read of the log waits for its client, which must hold up no query.
 */
export interface Allowances {
  readonly account: WorkingMemory;
  /** Limits queries on this node's rows. */
  readonly local: Allowance;
  /** Limits queries that merge the results of several nodes. */
  readonly merging: Allowance;
  /** Limits large responses while they are made. */
  readonly pages: Allowance;
  /** Limits queries over the log, diffs and undos. */
  readonly log: Allowance;
}

export function allowancesOf(memoryMax = Number.POSITIVE_INFINITY): Allowances {
  const account = new WorkingMemory(workingBytes(memoryMax));
  const of = (part: Part): Allowance => new Allowance(memoryMax, account, part);
  return { account, local: of('queries'), merging: of('queries'), pages: of('pages'), log: of('log') };
}

/**
 * Limits the memory of concurrent requests of one kind, which share a fixed pool. In addition, one request at a time
 * holds the *turn*, a lock that exempts it from the pool's limit. Users who wait for the turn get it in rotation.
 */
export class Allowance {
  readonly poolBytes: number;
  readonly account: WorkingMemory;
  readonly #part: Part;
  #freeBytes: number;
  readonly #bytesByUser = new Map<User, number>();
  #turn: Claim | undefined;
  #waiting: Claim[] = [];

  /** The pool is a sixteenth of `memoryMax`, within the bounds that docs/PRODUCTION.md states. */
  constructor(memoryMax = Number.POSITIVE_INFINITY, account = new WorkingMemory(), part: Part = 'queries') {
    this.poolBytes = queryPoolBytes(memoryMax);
    this.account = account;
    this.#part = part;
    this.#freeBytes = this.poolBytes;
  }

  /**
   * Runs a query within the memory limit, by calling `attempt` until it returns a result. `attempt` must report its
   * memory use to `fits` as it goes, and discard its work and return undefined as soon as `fits` returns false. It is
   * called again when it has the turn, which it then keeps.
   */
  async run<Result>(
    deadline: Deadline,
    attempt: (fits: Fits) => Promise<Result | undefined>,
    user?: User,
  ): Promise<Result> {
    const own: { memory?: Reservation; waiting?: Promise<void> | undefined } = {};
    const fits = (bytes: number): boolean => {
      if (bytes > lightBytesMax) own.memory ??= this.reserve(user, { restarts: true });
      own.waiting ??= own.memory?.hold(bytes);
      return own.waiting === undefined;
    };
    try {
      for (;;) {
        const result = await attempt(fits);
        if (result !== undefined) return result;
        if (own.waiting !== undefined) await turnWithin(own.waiting, deadline);
        own.waiting = undefined;
      }
    } finally {
      own.memory?.release();
    }
  }

  /**
   * Returns a reservation in the pool. If it outgrows the pool, its request keeps what it has and waits for the turn.
   * It passes the turn on once it fits into the pool again. A request that `restarts` holds nothing while it waits, and
   * keeps the turn to its end. `giveWay` ends the request if the account needs its memory.
   */
  reserve(user?: User, { restarts = false, giveWay }: ReservationOptions = {}): Reservation {
    const holding = this.account.open(this.#part, { user: () => user, giveWay, mayExceedAlone: true });
    // A turn with a deadline is over soon, so nobody has to give way to it.
    const inTurn = this.#part === 'log' ? holding : this.account.open(this.#part, { isExempt: true });
    let pooledBytes = 0;
    let claim: Claim | undefined;
    const pool = (bytes: number): void => {
      this.#freeBytes -= bytes - pooledBytes;
      addToCount(this.#bytesByUser, user, bytes - pooledBytes);
      pooledBytes = bytes;
    };
    const count = (bytes: number): void => {
      const [counted, other] = claim !== undefined && claim === this.#turn ? [inTurn, holding] : [holding, inTurn];
      if (other !== counted) other.release();
      counted.resize(bytes);
    };
    const take = (bytes: number): boolean => {
      if (Math.floor(bytes) - pooledBytes > this.#roomFor(user)) return false;
      pool(Math.floor(bytes));
      if (claim !== undefined) this.#withdraw(claim);
      claim = undefined;
      count(bytes);
      return true;
    };
    const hold = (bytes: number): Promise<void> | undefined => {
      if (!(restarts && claim !== undefined) && take(bytes)) return undefined;
      claim ??= this.#claim(user);
      const enter = (): void => {
        pool(0);
        count(bytes);
      };
      if (claim === this.#turn) return void enter();
      claim.onTurn = enter;
      if (restarts) pool(0);
      count(pooledBytes);
      return claim.given;
    };
    let aside: Holding | undefined;
    const stepAside = (giveWay: () => void): void => {
      aside = this.account.open(this.#part, { user: () => user, giveWay, mayExceedAlone: true });
      aside.resize(Math.max(holding.bytes, inTurn.bytes));
      take(0);
    };
    const release = (): void => {
      aside?.release();
      take(0);
    };
    return { take, hold, stepAside, release };
  }

  #roomFor(user: User): number {
    if (user === undefined) return this.#freeBytes;
    return Math.min(this.#freeBytes, this.poolBytes * userShare - (this.#bytesByUser.get(user) ?? 0));
  }

  #claim(user: User): Claim {
    const { promise: given, resolve: give } = deferred();
    const claim = { user, given, give };
    if (this.#turn === undefined) this.#turn = claim;
    else this.#waiting.push(claim);
    return claim;
  }

  #withdraw(claim: Claim): void {
    if (claim !== this.#turn) {
      this.#waiting = this.#waiting.filter((each) => each !== claim);
      return;
    }
    // The further claims of the user who has had the turn move behind all others. The sort is stable.
    this.#waiting.sort((a, b) => Number(a.user === claim.user) - Number(b.user === claim.user));
    this.#turn = this.#waiting.shift();
    this.#turn?.onTurn?.();
    this.#turn?.give();
  }
}

interface ReservationOptions {
  readonly restarts?: boolean;
  readonly giveWay?: (() => void) | undefined;
}

/** Waits for the promise of `Reservation.hold`. Rejects with `query_too_slow` at the deadline. */
async function turnWithin(given: Promise<void>, { leftMs, timeoutMs, clock }: Deadline): Promise<void> {
  const isGiven = given.then(() => true);
  if (await withDeadline(isGiven, Math.max(0, leftMs), clock)) return;
  const detail = `The query needs much memory, and others like it have kept it waiting for ${timeoutMs} ms. Try again later, ask for fewer groups or entries, or raise READ_TIMEOUT_MS.`;
  throw new BitacoraError('query_too_slow', detail);
}
