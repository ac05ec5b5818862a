import type { Deadline } from '../deadline.ts';
import type { Includes } from '../include/includes.ts';
import type { Inclusion } from '../include/inclusion.ts';
import type { Table } from '../table.ts';
import type { Concerns } from './concerns.ts';
import { Reader } from './included-reads.ts';

/** The includes of one live query, and what its last run has read of their tables. */
export class LiveIncludes {
  /** When the first of the included rows expires. */
  expiresAtMs = Number.POSITIVE_INFINITY;
  readonly #includes: Includes;
  readonly #concerns: ReadonlyMap<Table, Concerns>;
  readonly #readers = new Map<Table, Reader>();

  constructor(includes: Includes, concerns: ReadonlyMap<Table, Concerns>) {
    this.#includes = includes;
    this.#concerns = concerns;
  }

  get bytes(): number {
    return [...this.#readers.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Forgets the last run. From now on, a change to what the new one reads calls `outdate`. */
  arm(outdate: () => void): void {
    this.forget();
    for (const table of this.#includes.tables) {
      const reader = new Reader(this.#concerns.get(table)!.included, outdate);
      this.#readers.set(table, reader);
      reader.reads.armed.add(reader);
    }
  }

  /** Unlike `forget`, this takes little time, so it may be called inside a write. */
  disarm(): void {
    for (const reader of this.#readers.values()) reader.reads.armed.delete(reader);
  }

  forget(): void {
    this.disarm();
    for (const reader of this.#readers.values()) reader.leave();
    this.expiresAtMs = Number.POSITIVE_INFINITY;
  }

  /** Rejects with `not_caught_up` or `schema_unavailable`. */
  async begin(deadline: Deadline): Promise<Inclusion> {
    for (const source of this.#includes.sources) {
      source.checkWhole();
      await source.reach({ level: 'local', deadline });
    }
    return this.#includes.begin(deadline, {
      key: ({ table, view }, text) => {
        const reader = this.#readers.get(table)!;
        reader.reads.noteRow(reader, text, view);
      },
      children: ({ table }, equal) => {
        const reader = this.#readers.get(table)!;
        reader.reads.noteChildren(reader, equal.conditions);
      },
      found: (_, { expiresAtMs }) => {
        this.expiresAtMs = Math.min(this.expiresAtMs, expiresAtMs ?? this.expiresAtMs);
      },
    });
  }
}
