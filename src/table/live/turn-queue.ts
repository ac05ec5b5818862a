import { getOrAdd } from '../../runtime/maps.ts';

/** A queue in which users take turns, so that the many items of one user do not hold up the few of another. */
export class TurnQueue<Item extends { readonly user: string | undefined }> {
  /** The items of each user. The user whose turn is next comes first. */
  readonly #byUser = new Map<Item['user'], Set<Item>>();

  /** Returns false if the item is in the queue already. */
  add(item: Item): boolean {
    const own = getOrAdd(this.#byUser, item.user, () => new Set<Item>());
    return own.size < own.add(item).size;
  }

  delete(item: Item): void {
    const own = this.#byUser.get(item.user);
    if (own?.delete(item) && own.size === 0) this.#byUser.delete(item.user);
  }

  /** Removes an item, and lets the other users go before its user's next one. */
  take(item: Item): void {
    const own = this.#byUser.get(item.user)!;
    own.delete(item);
    this.#byUser.delete(item.user);
    if (own.size > 0) this.#byUser.set(item.user, own);
  }

  /** Yields the first item of each user, in the order of their turns. */
  *heads(): Generator<Item, void> {
    for (const [first] of this.#byUser.values()) yield first!;
  }
}
