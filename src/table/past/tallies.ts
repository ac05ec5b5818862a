import { unshared } from '../../formats/documents/unshared.ts';
import type { Tally } from '../../query/past.ts';

/** A new name is counted only if it fits into both limits. */
const namesMax = 10_000;
const charactersMax = 2_000_000;
const talliesMax = 100;

/** Counts the rows of a diff by the names of their fields or authors. */
export class Tallies {
  readonly #rows = new Map<string, number>();
  #characters = 0;

  count(name: string): void {
    const rows = this.#rows.get(name);
    if (rows !== undefined) this.#rows.set(name, rows + 1);
    else if (this.#rows.size < namesMax && this.#characters + name.length <= charactersMax) {
      this.#characters += name.length;
      // A slice would keep the text of its whole row in memory.
      this.#rows.set(unshared(name), 1);
    }
  }

  rowsOf(name: string): number {
    return this.#rows.get(name) ?? 0;
  }

  get mostFrequent(): Tally[] {
    const all = [...this.#rows].map(([name, rows]) => ({ name, rows }));
    return all.sort((a, b) => b.rows - a.rows || (a.name < b.name ? -1 : 1)).slice(0, talliesMax);
  }
}
