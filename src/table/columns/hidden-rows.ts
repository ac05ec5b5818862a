import type { Rows } from '../../store/rows.ts';
import type { View } from '../view.ts';
import { pageBits, pageRows } from './column.ts';

export const [unknown, seen, hidden] = [0, 1, 2];
/** The cache keeps at most this many views, because each write has to mark its row in all of them. */
const viewsMax = 16;

/** Caches which rows the most recent views hide, with a byte for each id. */
export class HiddenRows {
  bytes = 0;
  readonly #rows: Rows;
  /** The pages of each view by its name. The view that was used last comes last. */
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
   * Computes which of the ids from `from` up to `to` the view hides. The ids must be in one page. Returns that page's flags by offset, with `hidden`
   * for each hidden row. Returns undefined if the view hides no row in the range.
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
