import { addToCount } from '../../runtime/maps.ts';
import { type Holding, type User, userShare, type WorkingMemory } from '../../runtime/working-memory.ts';

/** Counts the requests in progress of all connections. */
export class CallMemory {
  readonly #holding: Holding;
  readonly #bytesByUser = new Map<string, number>();

  constructor(account: WorkingMemory) {
    this.#holding = account.open('connections');
  }

  get bytes(): number {
    return this.#holding.bytes;
  }

  add(user: User, bytes: number): void {
    this.#holding.add(bytes);
    if (user !== undefined) addToCount(this.#bytesByUser, user, bytes);
  }

  /**
   * Whether all requests have reached `bytesMax`, or those of this user their share of it. One large call can exceed a
   * share by the rest of the pool, so a user without calls may start one in up to twice `bytesMax`.
   */
  isFullFor(user: User, bytesMax: number): boolean {
    if (user === undefined) return this.bytes >= bytesMax;
    const ownBytes = this.#bytesByUser.get(user) ?? 0;
    return this.bytes >= (ownBytes === 0 ? 2 : 1) * bytesMax || ownBytes >= userShare * bytesMax;
  }
}
