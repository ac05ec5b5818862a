import type { User } from '../../runtime/working-memory.ts';
import type { Deadline } from '../consistency.ts';
import { type Allowance, type Reservation, turnWithin } from './allowance.ts';

/** A response with at most this many characters never waits for memory. */
const lightLengthMax = 128 * 1024;
/** A character is in memory in its row's text, and again in the text that joins the rows. */
const bytesPerCharacter = 2;

/** Limits the wait for memory: a deadline, or a function that waits for the promise and rejects if it gives up. */
export type Patience = Deadline | ((given: Promise<void>) => Promise<void>);

/** Reserves memory for the values of these keys. If it returns a promise, the read waits for that before it copies. */
export type ReserveValues = (keys: readonly Buffer[]) => Promise<void> | undefined;

/** The memory of one response while it is made. Its creator must call `release` before it waits for a client. */
export class PageMemory {
  readonly #allowance: Allowance;
  readonly #user: User;
  readonly #patience: Patience;
  #reservation: Reservation | undefined;
  #length = 0;

  constructor(allowance: Allowance, user: User, patience: Patience) {
    this.#allowance = allowance;
    this.#user = user;
    this.#patience = patience;
  }

  /**
   * Counts further characters. If it returns a promise, the caller must wait for that, which rejects with
   * `query_too_slow` at the deadline.
   */
  add(length: number): Promise<void> | undefined {
    this.#length += length;
    if (this.#length <= lightLengthMax) return undefined;
    this.#reservation ??= this.#allowance.reserve(this.#user);
    const given = this.#reservation.hold(bytesPerCharacter * this.#length);
    if (given === undefined) return undefined;
    return typeof this.#patience === 'function' ? this.#patience(given) : turnWithin(given, this.#patience);
  }

  release(): void {
    this.#reservation?.release();
  }
}
