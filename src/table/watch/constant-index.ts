import type { Document } from '../../formats/json/bytes.ts';
import type { Clause } from '../../formats/query/expr.ts';
import { filterLimits } from '../../formats/query/filter.ts';
import type { Path, Visitor } from '../../formats/query/path.ts';
import { textAt } from '../../formats/query/value-text.ts';
import { getOrAdd } from '../../runtime/maps.ts';

/** Limits the bytes that are searched for one change. The search for each field may pass over the whole value. */
const searchedBytesMax = 2 * 1024 * 1024;
/** A field's value is encoded only up to this length before it is looked up, because no constant in a filter has a longer encoding (sort text). */
const textLengthMax = 4 * filterLimits.bytes;

/** A field and the sort text of a constant that a filter compares it with. */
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
  /** The index entries under which the filter is listed. If a document matches the filter, `search` reports at least one of them. */
  readonly postings: readonly Posting[];
  leave(): void;
}

/**
 * Finds the filters that a document may match. It has one posting (an entry that the caller defines) for each pair of field and constant that a filter needs.
 */
export class ConstantIndex<Posting> {
  readonly #fields = new Map<string, Field<Posting>>();
  readonly #newPosting: () => Posting;
  readonly #found: (posting: Posting) => void;

  /** `found` is called in the middle of a search, so it must not evaluate a filter. It may get the same posting twice. */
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

  /** Adds the filter to the index. Returns undefined if the filter needs no constant, so that any document may match it. */
  enter(filter: Clause): Entered<Posting> | undefined {
    const points = this.#pointsOf(filter);
    if (points === undefined) return undefined;
    const leave = (): void => {
      for (const point of points) this.#leave(point);
    };
    return { postings: points.map((point) => this.#enter(point)), leave };
  }

  /**
   * Calls `found` for each posting whose constant the document has in the posting's field. If the document is too large to search for every field, the
   * fields with the fewest constants are not searched, and all their postings count as found.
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
   * Chooses the points (pairs of field and constant) under which to index a filter. Every matching document has at least one of them. If several lists
   * qualify, it takes the one that the fewest filters share, as likely the most selective. Returns undefined if no list qualifies.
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
