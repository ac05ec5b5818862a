import type { Deadline } from '../consistency.ts';
import type { Includes } from '../include/includes.ts';
import { Inclusion, type ReadListener } from '../include/inclusion.ts';
import type { Table } from '../table.ts';
import { type IncludedReads, Reader } from './included-reads.ts';

/**
 * Fetches the related rows that one live query adds to its result with `include`. It remembers which rows the query's
 * last run has looked up, so that a change to one of them makes the query run again.
 */
export class LiveIncludes {
  readonly #includes: Includes;
  readonly #readsOf: (table: Table) => IncludedReads;
  readonly #readers = new Map<Table, Reader>();

  constructor(includes: Includes, readsOf: (table: Table) => IncludedReads) {
    this.#includes = includes;
    this.#readsOf = readsOf;
  }

  /** Whether other nodes keep parts of the joined tables. */
  get areDivided(): boolean {
    return this.#includes.tables.some(({ placement }) => !placement.isWhole);
  }

  get bytes(): number {
    return [...this.#readers.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /**
   * Prepares for a new run of the live query, and forgets which included rows the previous run has looked up. `outdate`
   * will be called when a row that the new run looks up changes.
   */
  arm(outdate: () => void): void {
    this.forget();
    for (const table of this.#includes.tables) {
      const reader = new Reader(outdate);
      this.#readers.set(table, reader);
      this.#readsOf(table).armed.add(reader);
    }
  }

  /**
   * Stops listening for changes to the joined tables. It leaves freeing the remembered look-ups to the method `forget`,
   * and so is quick enough to be called while the store applies a record.
   */
  disarm(): void {
    for (const [table, reader] of this.#readers) this.#readsOf(table).armed.delete(reader);
  }

  forget(): void {
    this.disarm();
    for (const reader of this.#readers.values()) reader.leave();
  }

  /**
   * Returns the object that fetches the joined rows (`include`) for one execution of the live query. That object
   * records each look-up, so that a later change to a joined row makes the query run again. Rejects with
   * `not_caught_up` or `schema_unavailable`.
   */
  async begin(deadline: Deadline): Promise<Inclusion> {
    for (const source of this.#includes.sources) {
      source.checkWhole();
      await source.reach({ level: 'local', deadline });
    }
    const onRead: ReadListener = {
      key: ({ table, view }, text) => this.#readsOf(table).noteRow(this.#readers.get(table)!, text, view),
      children: ({ table }, equal) => this.#readsOf(table).noteChildren(this.#readers.get(table)!, equal.conditions),
    };
    return new Inclusion(this.#includes, deadline, { onRead });
  }
}
