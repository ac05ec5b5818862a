import { firstWhere } from '../../runtime/first-where.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import type { KeyState, StoredValue } from '../../store/store.ts';
import type { Version } from '../protocol/operation.ts';
import type { Change, ChangePage, Matcher, WatchedKeys } from './change.ts';
import type { Transition } from './decoded.ts';
import { type Interest, merged, nextOfInterest } from './interests.ts';
import type { WatchPosition } from './watch-position.ts';

/** Which changes a watcher wants. */
export interface Selection {
  readonly keys: WatchedKeys;
  readonly matches: Matcher;
  /** The most changes in a page. */
  readonly limit: number;
  /** Whether the watcher has a live query. Each change then comes with the row's values before and after it. */
  readonly isLive: boolean;
  /** The changes that may concern the watcher's query, or undefined if any change may. */
  readonly interest: Interest | undefined;
}

export const pageBytesMax = 64 * 1024;
/** Memory that a change takes besides its key and value. */
const changeBytes = 400;
/** The extra memory, besides the values themselves, for keeping a row's values before and after a change. */
const transitionBytes = 400;

/**
 * One of the recent changes. There may be fifty thousand in a second, and the garbage collector copies each one, so the
 * object is small: the key's buffer and the position are made only on demand.
 */
export class Recorded implements Version {
  /** The key, one character for each byte. */
  readonly name: string;
  readonly record: StoredValue;
  readonly gone: KeyState['gone'];
  /** The partition and offset of the record that caused the change. */
  readonly partition: number;
  readonly offset: number;
  readonly bytes: number;
  /** The values before and after the change. They are kept only while there are live queries. */
  readonly transition: Transition | undefined;
  /** The node's position before it applied the batch of records that has this change. */
  readonly #base: WatchPosition;
  #position: WatchPosition | undefined;

  constructor(
    name: string,
    { record, gone }: KeyState,
    { partition, offset }: Version,
    base: WatchPosition,
    transition: Transition | undefined,
  ) {
    this.name = name;
    this.record = record;
    this.gone = gone;
    this.partition = partition;
    this.offset = offset;
    this.bytes = changeBytes + 2 * name.length + record.latin1.length + 8 * base.seen.length;
    // For live queries, a change also keeps the row's old and new value (`transition`). Both count twice toward the
    // memory limit of recent changes, because each is kept as bytes and in decoded form.
    if (transition !== undefined) {
      this.bytes += transitionBytes + record.latin1.length + 2 * (transition.former?.stored.latin1.length ?? 0);
    }
    this.transition = transition;
    this.#base = base;
  }

  /**
   * The watch position after this change. Every call returns the same object. Watchers at the same position share
   * cached responses, and that cache compares positions by identity.
   */
  get position(): WatchPosition {
    if (this.#position !== undefined) return this.#position;
    const { topic, timeMs, starts } = this.#base;
    const seen = this.#base.seen.with(this.partition, this.offset + 1);
    this.#position = starts === undefined ? { topic, timeMs, seen } : { topic, timeMs, seen, starts };
    return this.#position;
  }

  /** Whether this node, right after this change, had read further than `seen` in some partition. */
  isBeyond(seen: readonly number[]): boolean {
    for (let i = 0; i < this.#base.seen.length; i += 1) if (this.#seenIn(i) > (seen[i] ?? 0)) return true;
    return false;
  }

  /** Whether this node, right after this change, had read at least as far as `seen` in all partitions. */
  covers(seen: readonly number[]): boolean {
    for (let i = 0; i < seen.length; i += 1) if (this.#seenIn(i) < seen[i]!) return false;
    return true;
  }

  #seenIn(partition: number): number {
    return partition === this.partition ? this.offset + 1 : (this.#base.seen[partition] ?? 0);
  }

  at(position: WatchPosition, withTransition: boolean): Change {
    const { record, gone, transition } = this;
    const key = Buffer.from(this.name, 'latin1');
    return withTransition ? { key, record, gone, position, transition } : { key, record, gone, position };
  }
}

/**
 * The last changes of a table, in the order in which they were applied. Each has a number, which is one more than that
 * of the one before.
 */
export class RecentChanges {
  /** The list has every change since these positions. */
  since: readonly number[] = [];
  bytes = 0;
  /** The number of the oldest change. */
  first = 0;
  #changes: Recorded[] = [];

  /** The number that the next change will have. */
  get next(): number {
    return this.first + this.#changes.length;
  }

  get last(): Recorded | undefined {
    return this.#changes.at(-1);
  }

  push(change: Recorded): void {
    this.#changes.push(change);
    this.bytes += change.bytes;
  }

  /** Drops the oldest quarter of the changes at once, which is cheaper than dropping them one by one. */
  trim(): void {
    const dropped = this.#changes.splice(0, Math.ceil(this.#changes.length / 4));
    this.first += dropped.length;
    this.since = dropped.at(-1)!.position.seen;
    for (const { bytes } of dropped) this.bytes -= bytes;
  }

  clear(): void {
    this.first = this.next;
    this.#changes = [];
    this.bytes = 0;
  }

  /**
   * Returns this node's position just before its first change that is beyond `seen`, or undefined if there is no such
   * change.
   */
  before(seen: readonly number[]): readonly number[] | undefined {
    const first = firstWhere(this.#changes, (change) => change.isBeyond(seen));
    if (first === this.#changes.length) return undefined;
    return first === 0 ? this.since : this.#changes[first - 1]!.position.seen;
  }

  /** Returns whether the list still has every change since the positions `seen`. */
  hasAllSince(seen: readonly number[]): boolean {
    return this.since.every((position, partition) => (seen[partition] ?? 0) >= position);
  }

  /**
   * Returns a page of the selected changes that are new to a watcher, which has read each partition up to `seen`.
   *
   * The watcher may come from a node that applied the partitions in another order. For example, this node applied
   * change A in partition 0 and then change B in partition 1, but the watcher has seen only B. The page then omits B.
   * If A and B have the same key, the page sends A's change with the key's state after B, so that the key does not go
   * back to an older value.
   */
  page(seen: readonly number[], now: WatchPosition, { matches, limit, isLive, interest }: Selection): ChangePage {
    const recent = this.#changes;
    const isNew = ({ partition, offset }: Recorded): boolean => offset >= (seen[partition] ?? 0);
    const first = firstWhere(recent, (change) => change.isBeyond(seen));
    const meeting = firstWhere(recent, (change) => change.covers(seen));
    // Nodes may apply the partitions in different orders, so changes that the watcher has seen may be mixed with new
    // ones here. `first` is the first new change, and `meeting` is the first change after which this node had applied
    // all that the watcher has seen. `inStep` is the index at which the mixed part is over. From there on, a key's
    // value before a change is the value that the watcher has, so a live query can rely on it.
    const inStep = first >= meeting ? first : meeting + 1;
    const mixed = first < meeting ? mixedChanges(recent.slice(first, inStep), first, isNew) : undefined;
    const changes: Change[] = [];
    const wanted = interest && merged(interest, this.first + inStep);
    const known = [...seen];
    let bytes = 0;
    for (let i = first; i < recent.length; i += 1) {
      if (wanted !== undefined && i >= inStep) i = nextOfInterest(wanted, this.first + i) - this.first;
      if (i >= recent.length) break;
      const change = recent[i]!;
      if (!isNew(change)) continue;
      known[change.partition] = change.offset + 1;
      if (!matches(change.name, change.gone && change)) continue;
      if (i >= meeting) changes.push(change.at(change.position, isLive && i >= inStep));
      else {
        const { last, lastNew, lastSeen } = mixed!.get(change.name)!;
        // The watcher comes from a node that applied these changes in another order, and has seen some of them. Send
        // each key once: at its last unseen change (`lastNew`), but with its latest state among these changes (`last`).
        //
        // A live query also gets each unseen change after the key's last seen one (`lastSeen`), because the page may
        // end before `lastNew`. If such a change took the row out of the result and were left out, the watcher would
        // never learn of it. The next page would omit the key's later change, in which neither the old nor the new
        // value matches.
        const shown = change === lastNew ? last : isLive && i > lastSeen ? change : undefined;
        if (shown === undefined) continue;
        changes.push(shown.at({ ...change.position, seen: [...known] }, false));
      }
      bytes += change.bytes;
      if (changes.length >= limit || bytes >= pageBytesMax) {
        return { changes, position: changes.at(-1)!.position, isCurrent: false };
      }
    }
    return { changes, position: now, isCurrent: true };
  }
}

/**
 * Sums up one key's recent changes for a watcher that comes from another node. That node may have applied the
 * partitions in another order, so the watcher may have seen some of these changes and missed earlier ones.
 */
interface Mixed {
  last: Recorded;
  lastNew: Recorded | undefined;
  /** The index of the last change that the watcher has seen, or -1 if it has seen none. */
  lastSeen: number;
}

/** Groups the changes by key. `first` is the index of `changes[0]` among all recent changes. */
function mixedChanges(changes: Recorded[], first: number, isNew: (change: Recorded) => boolean): Map<string, Mixed> {
  const byName = new Map<string, Mixed>();
  for (const [i, change] of changes.entries()) {
    const mixed = getOrAdd(byName, change.name, () => ({ last: change, lastNew: undefined, lastSeen: -1 }));
    mixed.last = change;
    if (isNew(change)) mixed.lastNew = change;
    else mixed.lastSeen = first + i;
  }
  return byName;
}
