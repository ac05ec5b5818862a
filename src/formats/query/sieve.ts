import { backslash, type Document } from '../json/bytes.ts';
import { tags } from '../sort-text.ts';
import type { Clause } from './expr.ts';

/** How many bytes the sieve scans in one search, starting at the current document. A longer document is scanned whole. */
const searchBytes = 32 * 1024;
/** The sieve is used only for documents that lie close together in a buffer: each must begin at most this many bytes after the previous one's end. */
const gapBytesMax = 1_024;
/** The sieve turns itself off if it does not pay: when the number of its searches exceeds the number of documents that it has ruled out by more than this. */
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

  /**
   * Creates a sieve: a quick byte search that rules out rows before they are parsed. The filter must require a field to equal a string, and the sieve searches
   * for the longest such string. Returns undefined for any other filter.
   */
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
  /** How far the buffer is known not to contain `sought`. A following document that ends by this position needs no new search. */
  absentTo: number;
}
