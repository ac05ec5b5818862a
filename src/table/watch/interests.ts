import type { DocumentReader } from '../../formats/documents/documents.ts';
import { firstWhere } from '../../runtime/first-where.ts';
import { ConstantIndex } from './constant-index.ts';
import type { Decoded, Transition } from './decoded.ts';
import type { WatchFilter } from './watch-filter.ts';

/**
 * A live query reads one list of recent changes for each condition `field = constant` that can select its rows. For
 * example, an `$in` with 20 values gives 20 lists. If a query has more lists than this, they are merged into one, so
 * that finding its next change does not take a search in every list.
 */
const listsMax = 16;

/**
 * Lists the recent changes for one condition `field = constant` of a live query, such as `status = "open"`. A change is
 * listed if the row met the condition before or after it.
 */
interface Posting {
  /**
   * A unique name for the condition `field = constant` that this object stands for. Watchers wait under this name, and
   * are woken when a row that meets the condition changes.
   */
  readonly name: string;
  /**
   * The sequence numbers in `RecentChanges` of the changes whose old or new value meets this object's condition
   * `field = constant`, ascending.
   */
  readonly numbers: number[];
}

/** The changes that may concern one live query. */
export interface Interest {
  /**
   * The sequence number of the first change after the query was registered. Earlier changes were not indexed for this
   * query, so any of them may concern it.
   */
  readonly since: number;
  readonly names: readonly string[];
  readonly lists: readonly (readonly number[])[];
}

/**
 * Saves a table's live queries from looking at every change. It indexes each query by conditions `field = constant` of
 * its filter, and keeps a list of the recent changes that meet each condition. A change then wakes only the queries
 * whose conditions it meets, and a query reads only the changes in its lists.
 */
export class Interests {
  /**
   * Maps each live query to the changes that may concern it. The value is undefined if the filter does not require any
   * field to equal a constant; any change may then concern the query.
   */
  readonly #queries = new Map<WatchFilter, Interest | undefined>();
  readonly #constants = new ConstantIndex<Posting>(
    () => ({ name: String(this.#nextName++), numbers: [] }),
    ({ name, numbers }) => {
      if (numbers.at(-1) === this.#number) return;
      numbers.push(this.#number);
      this.#wake(name);
    },
  );
  /** The numbers of the changes that could not be decoded when they came, and so may concern any query. */
  readonly #undecoded: number[] = [];
  readonly #wake: (name: string | undefined) => void;
  #reader: DocumentReader | undefined;
  #nextName = 0;
  #number = 0;

  /**
   * `wake` is called to wake the waiting live queries that a new change may concern. It gets the name of a condition
   * `field = constant` that the changed row meets or met, or undefined to wake all queries.
   */
  constructor(wake: (name: string | undefined) => void) {
    this.#wake = wake;
  }

  /** How many live queries there are. */
  get size(): number {
    return this.#queries.size;
  }

  /**
   * Returns the recent changes that may concern the query, as one list for each condition `field = constant` under
   * which its filter is indexed. Returns undefined if the filter has no such condition, so that any change may concern
   * it. A new query is registered first; `next` is the sequence number that the next change will have.
   */
  of(query: WatchFilter, next: number): Interest | undefined {
    const known = this.#queries.get(query);
    if (known !== undefined || this.#queries.has(query) || query.signal.aborted) return known;
    this.#reader = query.reader;
    const entered = this.#constants.enter(query.filter);
    const postings = entered?.postings;
    const interest = postings && {
      since: next,
      names: [...new Set(postings.map(({ name }) => name))],
      lists: [this.#undecoded, ...postings.map(({ numbers }) => numbers)],
    };
    this.#queries.set(query, interest);
    query.signal.addEventListener('abort', () => {
      this.#queries.delete(query);
      entered?.leave();
    });
    return interest;
  }

  /**
   * Adds a change to the list of each indexed condition `field = constant` that the row's old or new value meets, and
   * wakes the live queries with that condition. If the values are unknown or cannot be decoded yet, the change counts
   * for all queries.
   */
  add(number: number, transition: Transition | undefined, key: Buffer): void {
    if (this.#constants.isEmpty) return;
    this.#number = number;
    if (transition !== undefined && this.#post(key, transition.value) && this.#post(key, transition.former)) return;
    this.#undecoded.push(number);
    this.#wake(undefined);
  }

  dropBefore(number: number): void {
    const drop = (numbers: number[]): void => {
      if (numbers.length > 0 && numbers[0]! < number) {
        numbers.splice(
          0,
          firstWhere(numbers, (each) => each >= number),
        );
      }
    };
    drop(this.#undecoded);
    for (const { numbers } of this.#constants.postings()) drop(numbers);
  }

  /**
   * Finds the indexed conditions `field = constant` that `value` meets. Each has a list of recent changes, which gets
   * the current change's number. Returns false if a needed schema has not been fetched yet.
   */
  #post(key: Buffer, value: Decoded | undefined): boolean {
    const document = value?.peek(this.#reader!);
    if (typeof document !== 'object') return document !== 'lacking';
    this.#constants.search(this.#reader!.withKey(document, key));
    return !(document.key?.wasRead && document.key.fault === 'lacking');
  }
}

/**
 * Merges a live query's lists of recent changes into one if there are more than `listsMax`, so that its next change is
 * found faster. The merged list begins at the sequence number `from`. It is a copy that gets no later changes, so use
 * it for one page only.
 */
export function merged(interest: Interest, from: number): Interest {
  if (interest.lists.length <= listsMax) return interest;
  const all = new Set<number>();
  for (const numbers of interest.lists) {
    for (let i = firstWhere(numbers, (each) => each >= from); i < numbers.length; i += 1) all.add(numbers[i]!);
  }
  return { ...interest, lists: [[...all].sort((a, b) => a - b)] };
}

/**
 * Returns the number of the first change from `from` on that may concern the query, or infinity if there is none yet.
 */
export function nextOfInterest({ since, lists }: Interest, from: number): number {
  if (from < since) return from;
  let next = Number.POSITIVE_INFINITY;
  for (const numbers of lists) next = Math.min(next, numbers[firstWhere(numbers, (each) => each >= from)] ?? next);
  return next;
}
