import type { Place } from '../../query/order.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { User, WorkingMemory } from '../../runtime/working-memory.ts';
import type { Rows } from '../../store/rows.ts';
import { SavedRows } from '../memory/saved-rows.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { PinnedMatches } from '../view.ts';
import type { QueryEntry } from './result.ts';

/**
 * Holds the matches of a page that are too large to be copied at once, as they were when the query ended. A row stays
 * in the store until the caller takes it, and is saved earlier only if it is about to change. The caller creates this
 * object before the query, and must call `release`.
 */
export class PinnedRows implements PinnedMatches {
  readonly #account: WorkingMemory;
  readonly #user: User;
  #rows: Rows | undefined;
  /** The matches that have not been taken, last first. */
  #matches: (readonly [id: number, place: Place])[] = [];
  /** The places of the matches that have neither been taken nor changed, by row id. */
  #unchanged: Map<number, Place> | undefined;
  /** The indexes in `#saved` of the matches that have changed, by row id. */
  #changed: Map<number, number> | undefined;
  #saved: SavedRows<QueryEntry> | undefined;
  #isReleased = false;
  #stopListening: (() => void) | undefined;

  constructor(account: WorkingMemory, user: User) {
    this.#account = account;
    this.#user = user;
  }

  /** The number of matches that have not been taken. */
  get size(): number {
    return this.#matches.length;
  }

  pin(rows: Rows, matches: readonly (readonly [id: number, place: Place])[]): void {
    if (this.#isReleased) return;
    this.#rows = rows;
    this.#matches = matches.toReversed();
    this.#unchanged = new Map(matches);
    this.#changed = new Map();
    this.#saved = new SavedRows(this.#account, () => this.#changed!.clear(), this.#user);
    this.#stopListening = rows.listeners.add({ rowChanging: (id) => this.#save(id), emptied: () => this.release() });
  }

  /**
   * Returns the next match. Throws `query_too_slow` if its row has changed and there was no room to save it, and
   * `not_caught_up` if the store has been cleared.
   */
  take(): QueryEntry {
    if (this.#isReleased) throw notCaughtUp('The page would leave rows out.');
    const [id, place] = this.#matches.at(-1)!;
    const index = this.#changed!.get(id);
    if (index === undefined && !this.#unchanged!.delete(id)) {
      throw new BitacoraError(
        'query_too_slow',
        'Large rows change faster than the query can read them. Try again, or give it a lower "limit".',
      );
    }
    this.#matches.pop();
    return index === undefined ? this.#copy(id, place) : this.#saved!.take(index)!;
  }

  release(): void {
    this.#isReleased = true;
    this.#saved?.clear();
    this.#stopListening?.();
  }

  #save(id: number): void {
    const place = this.#unchanged!.get(id);
    if (place === undefined) return;
    this.#unchanged!.delete(id);
    const saved = this.#copy(id, place);
    if (!this.#isReleased) this.#changed!.set(id, this.#saved!.push(saved, saved[0].length + saved[1].latin1.length));
  }

  #copy(id: number, place: Place): QueryEntry {
    const entry = this.#rows!.valueOf(id)!;
    return [entry.copyKey(), entry.copy(), place];
  }
}
