import type { User } from '../../runtime/working-memory.ts';
import type { Deadline } from '../consistency.ts';
import { type Allowance, type Reservation, turnWithin } from './allowance.ts';

/** A response with at most this many characters never waits for memory. */
const lightLengthMax = 128 * 1024;
/** A character is in memory in its row's text, and again in the text that joins the rows. */
const bytesPerCharacter = 2;

/** The memory of one response while it is made. Its creator must call `release` before it waits for a client. */
export class PageMemory {
  readonly #allowance: Allowance;
  readonly #user: User;
  readonly #deadline: Deadline;
  #reservation: Reservation | undefined;
  #length = 0;

  constructor(allowance: Allowance, user: User, deadline: Deadline) {
    this.#allowance = allowance;
    this.#user = user;
    this.#deadline = deadline;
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
    return given && turnWithin(given, this.#deadline);
  }

  release(): void {
    this.#reservation?.release();
  }
}
