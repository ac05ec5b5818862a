import type { DocumentReader } from '../../formats/query/documents.ts';
import { type Clause, filterLimits } from '../../formats/query/filter.ts';
import type { Path, Visitor } from '../../formats/query/path.ts';
import { textAt } from '../../formats/query/value-text.ts';
import type { Decoded, Transition } from './decoded.ts';
import type { LiveQuery } from './live-query.ts';

/** The search for each field may pass over the whole value. A change waits for searches through this many bytes at most. */
const searchedBytesMax = 2 * 1024 * 1024;
/** With more lists, it is cheaper to merge them once than to look into each for every change. */
const listsMax = 16;
/** No constant of a filter has a longer sort text. */
const textLengthMax = 4 * filterLimits.bytes;

/** A field and the sort text of a constant that a filter compares it with. */
type Point = readonly [path: Path, text: string];

/** The recent changes whose former or new value has one constant in one field. */
interface Posting {
  /** Watchers wait under this name. */
  readonly name: string;
  /** The numbers of the changes, ascending. */
  readonly numbers: number[];
  queries: number;
}

interface Field {
  readonly path: Path;
  readonly postings: Map<string, Posting>;
  readonly visit: Visitor;
}

/** The changes that may concern one live query. */
export interface Interest {
  /** The number of the first change that the lists cover. */
  readonly since: number;
  readonly names: readonly string[];
  readonly lists: readonly (readonly number[])[];
}

/** The live queries of a table by the constants that they compare with, so that a change finds its watchers and a watcher its changes. */
export class Interests {
  /** undefined: the filter needs no constant, so any change may concern it. */
  readonly #queries = new Map<LiveQuery, Interest | undefined>();
  readonly #fields = new Map<string, Field>();
  /** Changes that could not be decoded when they came. */
  readonly #unsorted: number[] = [];
  readonly #wake: (name: string | undefined) => void;
  #reader: DocumentReader | undefined;
  #names = 0;
  #number = 0;

  /** `wake` gets the name of each posting that `add` adds to, or undefined for all. */
  constructor(wake: (name: string | undefined) => void) {
    this.#wake = wake;
  }

  /** How many live queries there are. */
  get size(): number {
    return this.#queries.size;
  }

  /** Enters the query if it is new. `next` is the number that the next change will have. */
  of(query: LiveQuery, next: number): Interest | undefined {
    const known = this.#queries.get(query);
    if (known !== undefined || this.#queries.has(query) || query.signal.aborted) return known;
    this.#reader = query.reader;
    const points = this.#pointsOf(query.filter);
    const postings = points?.map((point) => this.#enter(point));
    const interest = postings && {
      since: next,
      names: [...new Set(postings.map(({ name }) => name))],
      lists: [this.#unsorted, ...postings.map(({ numbers }) => numbers)],
    };
    this.#queries.set(query, interest);
    query.signal.addEventListener('abort', () => {
      this.#queries.delete(query);
      for (const point of points ?? []) this.#leave(point);
    });
    return interest;
  }

  /** Notes a change. Without a transition, it concerns all. */
  add(number: number, transition: Transition | undefined): void {
    if (this.#fields.size === 0) return;
    this.#number = number;
    if (transition !== undefined && this.#post(transition.value) && this.#post(transition.former)) return;
    this.#unsorted.push(number);
    this.#wake(undefined);
  }

  dropBefore(number: number): void {
    const drop = (numbers: number[]): void => {
      if (numbers.length > 0 && numbers[0]! < number) numbers.splice(0, firstFrom(numbers, number));
    };
    drop(this.#unsorted);
    for (const { postings } of this.#fields.values()) for (const { numbers } of postings.values()) drop(numbers);
  }

  /** Returns false if the value's schema is not here. */
  #post(value: Decoded | undefined): boolean {
    const document = value?.peek(this.#reader!);
    if (typeof document !== 'object') return document !== 'lacking';
    let searchesLeft = Math.max(1, Math.floor(searchedBytesMax / (document.end - document.start)));
    const all = this.#fields.values();
    const fields = this.#fields.size <= searchesLeft ? all : [...all].sort((a, b) => b.postings.size - a.postings.size);
    for (const { path, visit, postings } of fields) {
      // The watchers of the remaining fields try their filters themselves, each in a turn of its own.
      if (searchesLeft > 0) path.some(document, visit);
      else for (const posting of postings.values()) this.#note(posting);
      searchesLeft -= 1;
    }
    return true;
  }

  #note({ name, numbers }: Posting): void {
    if (numbers.at(-1) === this.#number) return;
    numbers.push(this.#number);
    this.#wake(name);
  }

  /** A match has one of these points. Of several such lists, it takes the one that the fewest queries share, which is likely the most selective. */
  #pointsOf({ conditions, alternatives }: Clause): readonly Point[] | undefined {
    const choices: (readonly Point[])[] = [];
    for (const { path, points } of conditions) if (points?.length) choices.push(points.map((text) => [path, text]));
    for (const clauses of alternatives) {
      const lists = clauses.map((clause) => this.#pointsOf(clause));
      if (lists.every((list) => list !== undefined)) choices.push(lists.flat());
    }
    const costs = choices.map((points) =>
      points.reduce(
        (sum, [path, text]) => sum + 1 + (this.#fields.get(path.name)?.postings.get(text)?.queries ?? 0),
        0,
      ),
    );
    return choices[costs.indexOf(Math.min(...costs))];
  }

  #enter([path, text]: Point): Posting {
    const field = this.#fields.get(path.name) ?? this.#newField(path);
    const posting = field.postings.get(text) ?? { name: String(this.#names++), numbers: [], queries: 0 };
    field.postings.set(text, posting);
    posting.queries += 1;
    return posting;
  }

  #leave([path, text]: Point): void {
    const { postings } = this.#fields.get(path.name)!;
    const posting = postings.get(text)!;
    posting.queries -= 1;
    if (posting.queries === 0) postings.delete(text);
    if (postings.size === 0) this.#fields.delete(path.name);
  }

  #newField(path: Path): Field {
    const postings = new Map<string, Posting>();
    const visit: Visitor = (document, at, isSpread) => {
      const posting = isSpread ? undefined : postings.get(textAt(document, at, textLengthMax));
      if (posting !== undefined) this.#note(posting);
      return false;
    };
    const field = { path, postings, visit };
    this.#fields.set(path.name, field);
    return field;
  }
}

/** The same interest for the changes from `from` on that exist now, with few lists. */
export function merged(interest: Interest, from: number): Interest {
  if (interest.lists.length <= listsMax) return interest;
  const all = new Set<number>();
  for (const numbers of interest.lists) {
    for (let i = firstFrom(numbers, from); i < numbers.length; i += 1) all.add(numbers[i]!);
  }
  return { ...interest, lists: [[...all].sort((a, b) => a - b)] };
}

/** The number of the first change from `from` on that may concern the query; infinite: there is none yet. */
export function nextOfInterest({ since, lists }: Interest, from: number): number {
  if (from < since) return from;
  let next = Number.POSITIVE_INFINITY;
  for (const numbers of lists) next = Math.min(next, numbers[firstFrom(numbers, from)] ?? next);
  return next;
}

function firstFrom(numbers: readonly number[], from: number): number {
  let [low, high] = [0, numbers.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (numbers[middle]! >= from) high = middle;
    else low = middle + 1;
  }
  return low;
}
