import type { Row } from './key-kinds.ts';
import { shown, type Value } from './value-kinds.ts';

/** What a row is after a write. */
export interface State {
  /** undefined: the row has no value. */
  readonly value: Value | undefined;
  /** Whether the value has an expiry, which is far away. */
  readonly expires?: boolean;
  /** Whether a foreign producer has deleted one spelling only, so that others may come back after compaction. */
  readonly mayReturn?: boolean;
}

/** The table as its acknowledged writes have made it, and the faults of those who say otherwise. */
export class Model {
  readonly #states = new Map<string, State>();
  readonly #histories = new Map<string, string[]>();
  /** By row, and then by disagreement: the readers that have it. */
  readonly #disagreements = new Map<string, Map<string, Set<string>>>();
  readonly #faults: string[] = [];

  get({ name }: Row): State {
    return this.#states.get(name) ?? { value: undefined };
  }

  set(row: Row, state: State, how: string): void {
    this.#states.set(row.name, state);
    this.note(row, `${how} -> ${shown(state.value)}`);
  }

  /** Adds a line to the history of the row. */
  note({ name }: Row, line: string): void {
    this.#histories.set(name, [...(this.#histories.get(name) ?? []), line]);
  }

  /** `subject` is the name of a row, or says what else is wrong. */
  disagree(subject: string, reader: string, complaint: string): void {
    const complaints = this.#disagreements.get(subject) ?? new Map<string, Set<string>>();
    complaints.set(complaint, (complaints.get(complaint) ?? new Set<string>()).add(reader));
    this.#disagreements.set(subject, complaints);
  }

  /** Turns the disagreements so far into faults, each with the history of its row. */
  report(moment: string, recordsOf: (name: string) => readonly string[]): void {
    for (const [subject, complaints] of this.#disagreements) {
      const lines = [...complaints].map(([complaint, readers]) => `  ${complaint}: ${[...readers].join('; ')}`);
      const section = (title: string, items: readonly string[]): string[] =>
        items.length === 0 ? [] : [`  ${title}:`, ...items.map((item) => `    ${item}`)];
      const history = section('history', this.#histories.get(subject) ?? []);
      const records = section('records', recordsOf(subject));
      this.#faults.push([`FAULT ${moment}: ${subject}`, ...lines, ...history, ...records].join('\n'));
    }
    this.#disagreements.clear();
  }

  get faults(): readonly string[] {
    return this.#faults;
  }
}
