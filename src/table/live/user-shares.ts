import { BitacoraError } from '../../runtime/errors.ts';
import { addToCount } from '../../runtime/maps.ts';

/**
 * One user may take at most this share of the node's memory for live queries. The cap applies only to users who have a
 * `limit:live`, as users with a JWT have by default. docs/reference/LOGINS.md states the share.
 */
const share = 1 / 8;

/** The name of a user who has a `limit:live` (see docs/ACCESS.md). It is undefined for all other clients. */
export type User = string | undefined;

interface Bytes {
  readonly textBytes: number;
  readonly resultBytes: number;
}

/**
 * The memory that one live query uses. Each of its users is charged the full amount once, however many subscriptions
 * that user has.
 */
export interface Charge {
  readonly textBytes: number;
  resultBytes: number;
  readonly subscriptions: Map<User, number>;
}

/** Keeps one user from taking all of the node's room for live queries. */
export class UserShares {
  readonly #max: Bytes;
  readonly #textBytes = new Map<User, number>();
  readonly #resultBytes = new Map<User, number>();

  constructor({ textBytes, resultBytes }: Bytes) {
    this.#max = { textBytes: Math.floor(textBytes * share), resultBytes: Math.floor(resultBytes * share) };
  }

  /** Returns `too_many_requests` if the user has no room for the text of a new query. */
  refusalOfText(user: User, bytes: number): BitacoraError | undefined {
    if (user === undefined || (this.#textBytes.get(user) ?? 0) + bytes <= this.#max.textBytes) return undefined;
    return refusal('texts', this.#max.textBytes, 'shorten them');
  }

  /** Notes that the user has one subscription more, or one fewer. */
  count({ subscriptions, textBytes, resultBytes }: Charge, user: User, change: 1 | -1): void {
    const had = subscriptions.has(user);
    addToCount(subscriptions, user, change);
    if (had === subscriptions.has(user)) return;
    addToCount(this.#textBytes, user, change * textBytes);
    addToCount(this.#resultBytes, user, change * resultBytes);
  }

  /**
   * Charges a change in a result's size to all of the query's users. Throws `too_many_requests` only if none of them
   * has room, so that one user at the limit cannot make a shared query fail for the others.
   */
  resize(charge: Charge, moreBytes: number): void {
    if (moreBytes === 0) return;
    const users = [...charge.subscriptions.keys()];
    const hasRoom = (user: User): boolean =>
      user === undefined || (this.#resultBytes.get(user) ?? 0) + moreBytes <= this.#max.resultBytes;
    if (moreBytes > 0 && !users.some(hasRoom)) {
      throw refusal('results', this.#max.resultBytes, 'ask for fewer rows or fields');
    }
    charge.resultBytes += moreBytes;
    for (const user of users) addToCount(this.#resultBytes, user, moreBytes);
  }
}

function refusal(what: string, bytesMax: number, cure: string): BitacoraError {
  const detail = `The ${what} of your live queries would take more than ${bytesMax} bytes at this node. Close some of them, or ${cure}.`;
  return new BitacoraError('too_many_requests', detail);
}
