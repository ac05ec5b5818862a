import type { Clock } from '../../runtime/clock.ts';
import type { KeyWrite, Streak } from '../protocol/operation.ts';

/** The sender of an operation has this long to read the log, and to try again. */
const keptMs = 30_000;
const lengthMax = 1024 * 1024;
/** The memory of a streak besides its texts. */
const entryLength = 300;

/**
 * Remembers for some rows since when all writes of one owner have passed a test. A forgotten streak begins anew, which
 * costs its operation another try.
 */
export class Streaks {
  readonly #clock: Clock;
  readonly #byRow = new Map<string, { readonly streak: Streak; cancelExpiry(): void }>();
  #length = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the row's running streak if it has the same terms. Otherwise the given one begins. */
  join(row: string, streak: Streak): Streak {
    const running = this.#byRow.get(row)?.streak;
    if (running?.terms === streak.terms) return running;
    this.#end(row);
    if (this.#length >= lengthMax) return streak;
    this.#byRow.set(row, { streak, cancelExpiry: this.#clock.after(keptMs, () => this.#end(row)) });
    this.#length += lengthOf(row, streak);
    return streak;
  }

  get isEmpty(): boolean {
    return this.#byRow.size === 0;
  }

  note(row: string, write: KeyWrite): void {
    if (this.#byRow.get(row)?.streak.admits(write) === false) this.#end(row);
  }

  #end(row: string): void {
    const kept = this.#byRow.get(row);
    if (kept === undefined) return;
    kept.cancelExpiry();
    this.#byRow.delete(row);
    this.#length -= lengthOf(row, kept.streak);
  }
}

function lengthOf(row: string, { terms }: Streak): number {
  return entryLength + row.length + terms.length;
}
