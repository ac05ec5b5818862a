import type { Clock } from '../../runtime/clock.ts';
import { addToCount, getOrAdd } from '../../runtime/maps.ts';
import { nextTurn } from '../../runtime/turns.ts';
import { namesOf, type WatchedKeys } from './change.ts';
import type { Interest } from './interests.ts';
import type { WatchPosition } from './watch-position.ts';

/**
 * Why a wait has ended: a key changed, nothing changed, or memory was cleared. For a change, the outcome is the
 * position right before the first change.
 */
type Outcome = WatchPosition | 'unchanged' | 'cleared';

interface Waiting {
  /**
   * Why the wait ends. It is set as soon as the watcher is woken, while `end` may be called some turns of the event
   * loop later.
   */
  outcome?: Outcome;
  end(): void;
}

/**
 * Indexes the waiting watchers by key and prefix, so that a change finds its watchers without a search through all of
 * them.
 */
export class WaitingWatchers {
  size = 0;
  readonly #byKey = new Map<string, Set<Waiting>>();
  readonly #byPrefix = new Map<string, Set<Waiting>>();
  /** How many prefixes have each length. */
  readonly #prefixLengths = new Map<number, number>();
  readonly #woken: Waiting[] = [];
  /**
   * Groups the waits by their abort signal, because adding a listener for each wait would cost more than the rest of
   * the wait.
   */
  readonly #bySignal = new WeakMap<AbortSignal, Set<Waiting>>();
  readonly #wokenPerTurn: number;

  constructor(wokenPerTurn = 16) {
    this.#wokenPerTurn = wokenPerTurn;
  }

  /**
   * Whether any watcher is waiting for exactly this name. A name is a key or, for live queries, the id of a condition
   * `field = constant`. Watchers of a prefix are ignored.
   */
  has(name: string): boolean {
    return this.#byKey.has(name);
  }

  /**
   * Waits until `wake` is called with a watched key, `waitMs` has passed, or `signal` aborts. Instead of keys, a live
   * query may pass `names`: the ids of its filter's conditions `field = constant`.
   */
  wait(
    watched: WatchedKeys | Pick<Interest, 'names'>,
    clock: Clock,
    waitMs: number,
    signal?: AbortSignal,
  ): Promise<Outcome> {
    const names = 'names' in watched ? watched.names : namesOf(watched);
    const groups = 'prefix' in watched ? this.#byPrefix : this.#byKey;
    return new Promise((resolve) => {
      const end = (): void => {
        cancel();
        ended?.delete(waiting);
        for (const name of names) {
          const group = groups.get(name);
          if (!group?.delete(waiting)) continue;
          this.size -= 1;
          if (group.size === 0) this.#remove(groups, name);
        }
        resolve(waiting.outcome ?? 'unchanged');
      };
      const waiting: Waiting = { end };
      const cancel = clock.after(waitMs, end);
      const ended = signal && this.#endedBy(signal);
      ended?.add(waiting);
      for (const name of names) {
        this.size += 1;
        if (groups === this.#byPrefix && !groups.has(name)) addToCount(this.#prefixLengths, name.length, 1);
        getOrAdd(groups, name, () => new Set()).add(waiting);
      }
    });
  }

  /**
   * Returns the set of waits that end when this signal aborts. The first call for a signal adds its one abort listener.
   */
  #endedBy(signal: AbortSignal): Set<Waiting> {
    return getOrAdd(this.#bySignal, signal, () => {
      signal.addEventListener('abort', () => {
        for (const { end } of this.#bySignal.get(signal)!) end();
      });
      return new Set();
    });
  }

  /** Wakes the watchers of the key. `before` is the position right before its change. */
  wake(key: string, before: WatchPosition): void {
    if (this.size === 0) return;
    this.#wakeGroup(this.#byKey, key, before);
    for (const length of this.#prefixLengths.keys()) {
      if (length <= key.length) this.#wakeGroup(this.#byPrefix, key.slice(0, length), before);
    }
  }

  wakeAll(outcome: Outcome): void {
    for (const groups of [this.#byKey, this.#byPrefix]) {
      for (const name of groups.keys()) this.#wakeGroup(groups, name, outcome);
    }
  }

  #wakeGroup(groups: Map<string, Set<Waiting>>, name: string, outcome: Outcome): void {
    const group = groups.get(name);
    if (group === undefined) return;
    this.#remove(groups, name);
    this.size -= group.size;
    const isIdle = this.#woken.length === 0;
    for (const waiting of group) {
      // A watcher of several keys may already have been woken by another key.
      if (waiting.outcome === undefined) this.#woken.push(waiting);
      if (outcome === 'cleared' || waiting.outcome === undefined) waiting.outcome = outcome;
    }
    if (isIdle) void this.#endInTurns();
  }

  /**
   * Ends the woken waits, a few per turn. Each watcher makes and sends a page, so ending all at once would block the
   * event loop.
   */
  async #endInTurns(): Promise<void> {
    while (this.#woken.length > 0) {
      await nextTurn();
      for (const waiting of this.#woken.splice(0, this.#wokenPerTurn)) waiting.end();
    }
  }

  #remove(groups: Map<string, Set<Waiting>>, name: string): void {
    groups.delete(name);
    if (groups === this.#byPrefix) addToCount(this.#prefixLengths, name.length, -1);
  }
}
