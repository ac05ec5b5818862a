import { BitacoraError } from '../../runtime/errors.ts';
import { deferred } from '../../runtime/promises.ts';
import { nextTurn } from '../../runtime/turns.ts';
import type { Holding, User } from '../../runtime/working-memory.ts';
import type { Deadline } from '../consistency.ts';
import type { Allowance, Reservation } from './allowance.ts';

/** A response with at most this many characters never waits for memory. */
const lightLengthMax = 128 * 1024;
/** A character is in memory in its row's text, and again in the text that joins the rows. */
const bytesPerCharacter = 2;
/** The estimated memory of any request that waits. */
const waitingRequestBytes = 4 * 1024;
const tooManyWaiting = 'Too many large responses are waiting for working memory. Ask for fewer at a time.';

/** The request for which a response is made. */
export interface PageRequest {
  /** The time that the request waits for memory does not count toward this deadline. */
  readonly deadline?: Deadline | undefined;
  /** Whether the client has left. The default is to ask the deadline's signal. */
  hasLeft?(): boolean;
}

/** Reserves memory for the values of these keys. If it returns a promise, the read waits for that before it copies. */
export type ReserveValues = (keys: readonly Buffer[]) => Promise<void> | undefined;

/** The memory of one response while it is made. Its creator must call `release` before it waits for a client. */
export class PageMemory {
  readonly #allowance: Allowance;
  readonly #user: User;
  readonly #request: PageRequest;
  #reservation: Reservation | undefined;
  /** Counts the response in place of its reservation, from `stepAside` on. It is empty if it has had to give way. */
  #aside: Holding | undefined;
  #length = 0;
  /** The memory that the request keeps beside its response, such as the matches of a query. */
  keptBytes = 0;

  constructor(allowance: Allowance, user: User, request: PageRequest) {
    this.#allowance = allowance;
    this.#user = user;
    this.#request = request;
  }

  /**
   * Counts further characters, of which `madeLength` are in memory already. If it returns a promise, the caller must
   * wait for that. It rejects with `query_too_slow` if the client has left, or the waiting request has to give way,
   * and with `overloaded` if no room comes in time.
   */
  add(length: number, madeLength = length): Promise<void> | undefined {
    this.#length += length;
    if (this.#length <= lightLengthMax) return undefined;
    if (this.#aside?.bytes === 0) return Promise.reject(new BitacoraError('overloaded', tooManyWaiting));
    if (this.#aside !== undefined) this.release();
    const given = (this.#reservation === undefined ? this.#room() : undefined) ?? this.#hold();
    return given && this.#wait(given, this.#length - length + madeLength);
  }

  /** Counts as `add` does, if the response has turned out to be longer than was counted. */
  reach(length: number): Promise<void> | undefined {
    return length > this.#length ? this.add(length - this.#length) : undefined;
  }

  /** Leaves the pool and the turn to others until the next `add`. Call it before a wait for another node. */
  stepAside(): void {
    if (this.#reservation === undefined) return;
    this.release();
    this.#aside = this.#keep(bytesPerCharacter * this.#length, () => {});
  }

  release(): void {
    this.#aside?.release();
    this.#aside = undefined;
    this.#reservation?.release();
  }

  /** Counts the memory of a request that waits. */
  #keep(bytes: number, giveWay: () => void): Holding {
    const kept = this.#allowance.account.open('pages', { user: () => this.#user, activity: () => 'working', giveWay });
    kept.resize(bytes);
    return kept;
  }

  #hasLeft(): boolean {
    return this.#request.hasLeft?.() ?? this.#request.deadline?.signal?.aborted ?? false;
  }

  #hold(): Promise<void> | undefined {
    this.#reservation ??= this.#allowance.reserve(this.#user);
    // The pause lets the connection count the response that had the turn before.
    return this.#reservation.hold(bytesPerCharacter * this.#length)?.then(() => nextTurn());
  }

  /** Returns a promise if the user has to read earlier responses first. Others get the reservation meanwhile. */
  #room(): Promise<void> | undefined {
    const room = this.#allowance.account.room(this.#user, 'response', () => this.#hasLeft());
    if (room !== undefined) this.release();
    return room;
  }

  async #wait(first: Promise<void>, madeLength: number): Promise<void> {
    const { deadline } = this.#request;
    const leftMs = deadline?.leftMs ?? 0;
    const ended = deferred();
    const kept = this.#keep(waitingRequestBytes + madeLength + this.keptBytes, () => ended.resolve());
    try {
      for (let given: Promise<void> | undefined = first; given !== undefined; given = this.#room() ?? this.#hold()) {
        await Promise.race([given, ended.promise]);
        if (kept.bytes === 0 || this.#hasLeft()) throw new BitacoraError('query_too_slow', tooManyWaiting);
      }
    } finally {
      kept.release();
      deadline?.postpone(leftMs);
    }
  }
}
