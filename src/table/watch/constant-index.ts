import type { Document } from '../../formats/json/bytes.ts';
import type { Clause } from '../../formats/query/expr.ts';
import { filterLimits } from '../../formats/query/filter.ts';
import type { Path, Visitor } from '../../formats/query/path.ts';
import { textAt } from '../../formats/query/value-text.ts';
import { getOrAdd } from '../../runtime/maps.ts';

/** Limits the bytes that are searched for one change. The search for each field may pass over the whole value. */
const searchedBytesMax = 2 * 1024 * 1024;
/**
 * A field's value is compared with the filters' constants by its sort text, a string that encodes the value. That text may be cut at this length, because even
 * a constant that fills a whole filter has a shorter one.
 */
const textLengthMax = 4 * filterLimits.bytes;

/** A condition that a field equals a constant. The constant is given as its sort text, a string that is the same for equal values. */
type Point = readonly [path: Path, text: string];

interface Shared<Posting> {
  readonly posting: Posting;
  filters: number;
}

interface Field<Posting> {
  readonly path: Path;
  readonly byText: Map<string, Shared<Posting>>;
  readonly visit: Visitor;
}

export interface Entered<Posting> {
  /**
   * The caller's objects for the conditions `field = constant` under which the filter is indexed. If a row matches the filter, `search` reports at least one of
   * them.
   */
  readonly postings: readonly Posting[];
  leave(): void;
}

/**
 * Finds the filters that a row may match, without evaluating them all. Each filter is indexed under conditions of the form `field = constant`, one of which
 * every matching row must meet. For each such condition, the index keeps one `Posting`: an object of the caller's, which a search reports if the row meets the
 * condition.
 */
export class ConstantIndex<Posting> {
  readonly #fields = new Map<string, Field<Posting>>();
  readonly #newPosting: () => Posting;
  readonly #found: (posting: Posting) => void;

  /**
   * `newPosting` creates the caller's object for a new condition `field = constant`. A search calls `found` with that object if the row meets the condition,
   * possibly twice. `found` must not evaluate a filter, because that would overwrite the state of the running search, which is kept in shared `Path` objects.
   */
  constructor(newPosting: () => Posting, found: (posting: Posting) => void) {
    this.#newPosting = newPosting;
    this.#found = found;
  }

  get isEmpty(): boolean {
    return this.#fields.size === 0;
  }

  *postings(): Generator<Posting, void> {
    for (const { byText } of this.#fields.values()) for (const { posting } of byText.values()) yield posting;
  }

  /**
   * Indexes the filter under conditions of the form `field = constant`, one of which every matching row must meet. Returns undefined if the filter has no such
   * conditions; the index then cannot rule out any row for it.
   */
  enter(filter: Clause): Entered<Posting> | undefined {
    const points = this.#pointsOf(filter);
    if (points === undefined) return undefined;
    const leave = (): void => {
      for (const point of points) this.#leave(point);
    };
    return { postings: points.map((point) => this.#enter(point)), leave };
  }

  /**
   * Finds the indexed conditions `field = constant` that this decoded row meets, and passes the caller's object for each to the callback `found`. If the row is
   * too large to search for every field, the fields with the fewest constants are skipped, and all their conditions count as met.
   */
  search(document: Document): void {
    let searchesLeft = Math.max(1, Math.floor(searchedBytesMax / (document.end - document.start)));
    const all = this.#fields.values();
    const fields = this.#fields.size <= searchesLeft ? all : [...all].sort((a, b) => b.byText.size - a.byText.size);
    for (const { path, visit, byText } of fields) {
      if (searchesLeft > 0) path.some(document, visit);
      else for (const { posting } of byText.values()) this.#found(posting);
      searchesLeft -= 1;
    }
  }

  /**
   * Chooses the conditions `field = constant` under which to index a filter. Every row that matches the filter meets at least one of them. Returns undefined if
   * there is no such list.
   *
   * Each `$eq` or `$in` of the filter offers a list, and so does an `$or` whose branches all have one. The list that the fewest other filters share is chosen,
   * because it is likely the most selective.
   */
  #pointsOf({ conditions, alternatives }: Clause): readonly Point[] | undefined {
    const choices: (readonly Point[])[] = [];
    for (const { path, points } of conditions) if (points?.length) choices.push(points.map((text) => [path, text]));
    for (const clauses of alternatives) {
      const lists = clauses.map((clause) => this.#pointsOf(clause));
      if (lists.every((list) => list !== undefined)) choices.push(lists.flat());
    }
    const costs = choices.map((points) =>
      points.reduce((sum, [path, text]) => sum + 1 + (this.#fields.get(path.name)?.byText.get(text)?.filters ?? 0), 0),
    );
    return choices[costs.indexOf(Math.min(...costs))];
  }

  #enter([path, text]: Point): Posting {
    const { byText } = getOrAdd(this.#fields, path.name, () => this.#newField(path));
    const shared = getOrAdd(byText, text, () => ({ posting: this.#newPosting(), filters: 0 }));
    shared.filters += 1;
    return shared.posting;
  }

  #leave([path, text]: Point): void {
    const { byText } = this.#fields.get(path.name)!;
    const shared = byText.get(text)!;
    shared.filters -= 1;
    if (shared.filters === 0) byText.delete(text);
    if (byText.size === 0) this.#fields.delete(path.name);
  }

  #newField(path: Path): Field<Posting> {
    const byText = new Map<string, Shared<Posting>>();
    const visit: Visitor = (document, at, isSpread) => {
      const shared = isSpread ? undefined : byText.get(textAt(document, at, textLengthMax));
      if (shared !== undefined) this.#found(shared.posting);
      return false;
    };
    return { path, byText, visit };
  }
}
