import type { Clock } from '../../runtime/clock.ts';
import { type Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import type { KeyWrite, Streak } from '../protocol/operation.ts';

/** The sender of an operation has this long to read the log, and to try again. */
const keptMs = 30_000;
/** The memory of a streak besides its texts. */
const entryLength = 300;

/**
 * Remembers for some rows since when all writes of one owner have passed a test. A forgotten streak begins anew, which
 * costs its operation another try.
 */
export class Streaks {
  readonly #clock: Clock;
  readonly #byRow = new Map<string, { readonly streak: Streak; cancelExpiry(): void }>();
  readonly #held: Holding;

  constructor(clock: Clock, account = new WorkingMemory()) {
    this.#clock = clock;
    this.#held = account.open('caches', { giveWay: () => this.#clear() });
  }

  /** Returns the row's running streak if it has the same terms. Otherwise the given one begins. */
  join(row: string, streak: Streak): Streak {
    const running = this.#byRow.get(row)?.streak;
    if (running?.terms === streak.terms) return running;
    this.#end(row);
    this.#byRow.set(row, { streak, cancelExpiry: this.#clock.after(keptMs, () => this.#end(row)) });
    this.#held.add(lengthOf(row, streak));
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
    this.#held.add(-lengthOf(row, kept.streak));
  }

  #clear(): void {
    for (const { cancelExpiry } of this.#byRow.values()) cancelExpiry();
    this.#byRow.clear();
  }
}

function lengthOf(row: string, { terms }: Streak): number {
  return entryLength + row.length + terms.length;
}
