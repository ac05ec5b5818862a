import type { Rows } from '../../store/rows.ts';
import type { View } from '../view.ts';
import { pageBits, pageRows } from './column.ts';

export const unknown = 0;
export const seen = 1;
export const hidden = 2;
/**
 * `HiddenRows` remembers the hidden rows of at most this many views. Each write has to invalidate its row's flag in
 * every remembered view, so more views would slow writes down.
 */
const viewsMax = 16;

/** Caches which rows the most recent views hide, with a byte for each id. */
export class HiddenRows {
  bytes = 0;
  readonly #rows: Rows;
  /**
   * Maps a view's name to flags that say which rows the view hides. The flags are one byte per row, in one Buffer for
   * each page of `pageRows` row ids. The map is ordered from the least to the most recently used view.
   */
  readonly #views = new Map<string, Map<number, Buffer>>();

  constructor(rows: Rows) {
    this.#rows = rows;
  }

  mark(id: number): void {
    if (this.#views.size === 0) return;
    for (const pages of this.#views.values()) {
      const flags = pages.get(id >>> pageBits);
      if (flags !== undefined) flags[id & (pageRows - 1)] = unknown;
    }
  }

  /**
   * Computes which rows with ids from `from` up to `to` the view hides. The ids must lie in one page of `pageRows` ids.
   * Returns one byte for each id of that page, in which the value `hidden` marks a hidden row. Returns undefined if the
   * view hides no row in the range.
   */
  flagsOf(view: View, from: number, to: number): Buffer | undefined {
    const pages = this.#pagesOf(view.name);
    const number = from >>> pageBits;
    const flags = pages.get(number) ?? Buffer.alloc(pageRows);
    if (!pages.has(number)) this.bytes += pageRows;
    pages.set(number, flags);
    const range = flags.subarray(from - (number << pageBits), to - (number << pageBits));
    for (let at = range.indexOf(unknown); at >= 0 && at < range.length; at += 1) {
      if (range[at] !== unknown) continue;
      const entry = this.#rows.valueOf(from + at);
      range[at] = entry === undefined || view.sees(entry) ? seen : hidden;
    }
    return range.includes(hidden) ? flags : undefined;
  }

  #pagesOf(name: string): Map<number, Buffer> {
    const pages = this.#views.get(name) ?? new Map<number, Buffer>();
    this.#views.delete(name);
    this.#views.set(name, pages);
    if (this.#views.size > viewsMax) {
      const [oldest, { size }] = this.#views.entries().next().value!;
      this.#views.delete(oldest);
      this.bytes -= size * pageRows;
    }
    return pages;
  }
}
