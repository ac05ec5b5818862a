import type { DocumentReader } from '../../formats/query/documents.ts';
import { firstWhere } from '../../runtime/first-where.ts';
import { ConstantIndex } from './constant-index.ts';
import type { Decoded, Transition } from './decoded.ts';
import type { WatchFilter } from './watch-filter.ts';

/** An interest with more lists than this is merged into one list, which is cheaper than searching each list for every change. */
const listsMax = 16;

/**
 * An index entry for one field and one constant, such as `status` and "open". It lists the recent changes whose old or new value has that constant in
 * that field.
 */
interface Posting {
  /** Watchers wait under this name. */
  readonly name: string;
  /** The numbers of the changes, ascending. */
  readonly numbers: number[];
}

/** The changes that may concern one live query. */
export interface Interest {
  /** The number of the first change that the lists cover. */
  readonly since: number;
  readonly names: readonly string[];
  readonly lists: readonly (readonly number[])[];
}

/** Indexes a table's live queries by the constants that they compare with, so that a change finds its watchers and a watcher finds its changes. */
export class Interests {
  /** Maps each live query to its interest, or to undefined if its filter needs no constant, so that any change may concern it. */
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

  /** `add` calls `wake` with the name of each posting that gets the change, or with undefined to wake all watchers. */
  constructor(wake: (name: string | undefined) => void) {
    this.#wake = wake;
  }

  /** How many live queries there are. */
  get size(): number {
    return this.#queries.size;
  }

  /** Returns the query's interest, and registers the query if it is new. `next` is the number that the next change will have. */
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

  /** Adds a change to the postings of its old and new values. A change without a transition concerns all queries. */
  add(number: number, transition: Transition | undefined): void {
    if (this.#constants.isEmpty) return;
    this.#number = number;
    if (transition !== undefined && this.#post(transition.value) && this.#post(transition.former)) return;
    this.#undecoded.push(number);
    this.#wake(undefined);
  }

  dropBefore(number: number): void {
    const drop = (numbers: number[]): void => {
      if (numbers.length > 0 && numbers[0]! < number)
        numbers.splice(
          0,
          firstWhere(numbers, (each) => each >= number),
        );
    };
    drop(this.#undecoded);
    for (const { numbers } of this.#constants.postings()) drop(numbers);
  }

  /** Adds the current change to the postings of the value's constants. Returns false if the value's schema has not been fetched yet. */
  #post(value: Decoded | undefined): boolean {
    const document = value?.peek(this.#reader!);
    if (typeof document !== 'object') return document !== 'lacking';
    this.#constants.search(document);
    return true;
  }
}

/** Merges the interest's lists into one if there are many. A merged list covers only the changes that exist now, from the number `from` on. */
export function merged(interest: Interest, from: number): Interest {
  if (interest.lists.length <= listsMax) return interest;
  const all = new Set<number>();
  for (const numbers of interest.lists)
    for (let i = firstWhere(numbers, (each) => each >= from); i < numbers.length; i += 1) all.add(numbers[i]!);
  return { ...interest, lists: [[...all].sort((a, b) => a - b)] };
}

/** Returns the number of the first change from `from` on that may concern the query, or infinity if there is none yet. */
export function nextOfInterest({ since, lists }: Interest, from: number): number {
  if (from < since) return from;
  let next = Number.POSITIVE_INFINITY;
  for (const numbers of lists) next = Math.min(next, numbers[firstWhere(numbers, (each) => each >= from)] ?? next);
  return next;
}
