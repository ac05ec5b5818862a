import { backslash, type Document } from '../json/bytes.ts';
import { tags } from '../sort-text.ts';
import type { Clause } from './expr.ts';

/** One search covers this many bytes, unless the document is longer. */
const searchBytes = 32 * 1024;
/** A document counts as a neighbor of the previous one if it begins at most this many bytes after that one's end. */
const gapBytesMax = 1_024;
/** The sieve turns itself off when its searches outnumber the documents that it has ruled out by more than this. */
const patience = 64;

/**
 * A quick pre-filter that rules out documents which lack a text that the filter needs. One search covers many adjacent documents in a buffer, which is
 * faster than finding the field in each.
 */
export class Sieve {
  /** One search looks for the text. The other looks for a backslash, because an escape may hide the text. */
  readonly #searches: readonly Search[];
  #bytes: Buffer | undefined;
  #lastEnd = 0;
  #credit = patience;

  /** Returns a sieve for the longest text that a field must equal, or undefined if the filter has no such condition. */
  static of({ conditions }: Clause): Sieve | undefined {
    const texts = conditions.flatMap(({ points }) =>
      points?.length === 1 && points[0]![0] === tags.string ? points : [],
    );
    const [longest] = texts.sort((a, b) => b.length - a.length);
    return longest === undefined ? undefined : new Sieve(Buffer.from(`${longest.slice(1, -2)}"`, 'latin1'));
  }

  private constructor(text: Buffer) {
    this.#searches = [text, Buffer.of(backslash)].map((sought) => ({ sought, absentTo: 0 }));
  }

  /** Resets the sieve. Call it when the buffers may have changed, because earlier search results are then invalid. */
  forget(): void {
    this.#bytes = undefined;
    this.#credit = patience;
  }

  mayMatch({ bytes, start, end }: Document): boolean {
    if (this.#credit < 0) return true;
    const isNeighbor = bytes === this.#bytes && start >= this.#lastEnd && start <= this.#lastEnd + gapBytesMax;
    this.#bytes = bytes;
    this.#lastEnd = end;
    for (const search of this.#searches) {
      if (!isNeighbor) search.absentTo = 0;
      else if (end > search.absentTo) {
        const searched = bytes.subarray(start, Math.max(end, start + searchBytes));
        const at = searched.indexOf(search.sought);
        search.absentTo = start + (at < 0 ? searched.length : at + search.sought.length - 1);
        this.#credit -= 1;
        if (end > search.absentTo) return true;
      }
    }
    if (isNeighbor) this.#credit += 1;
    return !isNeighbor;
  }
}

interface Search {
  readonly sought: Buffer;
  /** The bytes from the last document up to this position do not contain `sought`. */
  absentTo: number;
}
