import { canonicalHostPort } from '../../runtime/host-port.ts';

/**
 * The most peers that a node tracks, which is more than any cluster has. Without a limit, anybody who can write to the
 * heartbeat topic or ZooKeeper could make a node connect to the whole network.
 */
export const membersMax = 256;

/** Reports that another node has joined or left. */
export type MembershipEvent = { readonly kind: 'joined' | 'left'; readonly id: string };

/**
 * The ids of the other nodes, as the heartbeat topic, ZooKeeper or PEERS lists them. This class validates the ids, and
 * notifies listeners of changes.
 */
export class MemberSet {
  /** Whether a list of members has arrived at least once from the heartbeat topic, ZooKeeper or PEERS. */
  isListed = false;
  #ids: ReadonlySet<string> = new Set();
  #ignored = 0;
  readonly #listeners: ((event: MembershipEvent) => void)[] = [];

  get ids(): ReadonlySet<string> {
    return this.#ids;
  }

  /**
   * How many ids in the last list of members were ignored, because they were invalid or there were more than
   * `membersMax`.
   */
  get ignored(): number {
    return this.#ignored;
  }

  /** Calls `listener` after each change of `ids`. */
  subscribe(listener: (event: MembershipEvent) => void): void {
    this.#listeners.push(listener);
  }

  /**
   * Replaces the members with `entries`, leaving out `ownId`. `invalidCount` is the number of entries that the caller
   * has already rejected. If there are more than `membersMax` entries, existing members take priority.
   */
  replace(entries: Iterable<string>, ownId: string, invalidCount = 0): void {
    const before = this.#ids;
    this.isListed = true;
    let ignored = invalidCount;
    const sound = new Set<string>();
    for (const entry of entries) {
      const id = canonicalHostPort(entry);
      if (id === undefined) ignored += 1;
      else if (id !== ownId) sound.add(id);
    }
    const known = [...sound].filter((id) => before.has(id));
    const others = [...sound].filter((id) => !before.has(id));
    this.#ids = new Set([...known, ...others.sort()].slice(0, membersMax).sort());
    this.#ignored = ignored + sound.size - this.#ids.size;
    for (const id of before) if (!this.#ids.has(id)) this.#notify({ kind: 'left', id });
    for (const id of this.#ids) if (!before.has(id)) this.#notify({ kind: 'joined', id });
  }

  /** Ends all subscriptions. */
  silence(): void {
    this.#listeners.length = 0;
  }

  #notify(event: MembershipEvent): void {
    for (const listener of this.#listeners) listener(event);
  }
}
