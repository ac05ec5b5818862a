import type { Bytes } from '../../formats/format.ts';
import type { Clock } from '../../runtime/clock.ts';
import { SharedWork } from '../../runtime/promises.ts';
import { nextTurn, stepUnits, WorkBudget } from '../../runtime/turns.ts';
import type { Rows } from '../../store/rows.ts';

/** Indexes follow changes at once for so long in one turn. Only a large batch takes longer. */
const turnMsMax = 15;
/** Each query depends on the whole backlog, so it holds little more than the largest request. The bytes are those of earlier and new values. */
const keysMax = 2_000;
const bytesMax = 16 * 1024 * 1024;
/** A full backlog means that changes come faster than they are indexed. It takes no more until no turn has been long for this time. */
const restMs = 1_000;

interface Waiting {
  /** The value whose entries the indexes have. undefined: the key had none. */
  readonly earlier: Bytes | undefined;
  newBytes: number;
}

/** Keys that have changed, and whose entries in the indexes are still those of an earlier value. A query waits for them, and examines those that are left. */
export class Backlog {
  /** The backlog has been full, and has turned the last key away. */
  isOverrun = false;
  /** By id. */
  readonly #waiting = new Map<number, Waiting>();
  readonly #rows: Rows;
  readonly #clock: Clock;
  #bytes = 0;
  #taken = 0;
  /** All queries that wait share one turn. With one each, they would take the turns that work the backlog off. */
  readonly #turn = new SharedWork();
  /** Begins with the first change of a turn. */
  #budget: WorkBudget | undefined;
  #restsUntilMs = Number.NEGATIVE_INFINITY;

  constructor(rows: Rows, clock: Clock) {
    this.#rows = rows;
    this.#clock = clock;
  }

  get ids(): Iterable<number> {
    return this.#waiting.keys();
  }

  get size(): number {
    return this.#waiting.size;
  }

  has(id: number): boolean {
    return this.#waiting.size > 0 && this.#waiting.has(id);
  }

  /** Adds the key if this turn has been long. Unless the key is new, call this before it changes. */
  offer(id: number, isNew: boolean): boolean {
    const isLong = this.#budget?.spend(stepUnits) === false;
    if (this.#budget === undefined) {
      this.#budget = new WorkBudget(this.#clock, turnMsMax);
      setImmediate(() => {
        this.#budget = undefined;
      });
    }
    this.isOverrun = false;
    if (!isLong) return false;
    const nowMs = this.#clock.monotonicMs();
    if (this.size >= keysMax || this.#bytes > bytesMax || nowMs < this.#restsUntilMs) {
      this.isOverrun = true;
      this.#restsUntilMs = nowMs + restMs;
      return false;
    }
    const earlier = isNew ? undefined : this.#rows.valueOf(id)?.copy();
    this.#waiting.set(id, { earlier, newBytes: 0 });
    this.#bytes += earlier?.latin1.length ?? 0;
    return true;
  }

  /** Call this after a key of the backlog has changed. */
  changed(id: number): void {
    const waiting = this.#waiting.get(id)!;
    const newBytes = this.#rows.valueOf(id)?.bytes ?? 0;
    this.#bytes += newBytes - waiting.newBytes;
    waiting.newBytes = newBytes;
  }

  /** Waits until the keys that are here now are gone, but no longer than `msMax`. */
  async workedOff(msMax: number): Promise<void> {
    const [takenThen, budget] = [this.#taken + this.size, new WorkBudget(this.#clock, msMax)];
    while (this.size > 0 && this.#taken < takenThen && budget.spend(stepUnits)) await this.#turn.join(nextTurn);
    // The queries must not all begin in one turn.
    await nextTurn();
  }

  /** Removes each key as it is passed. */
  *take(): Generator<[id: number, earlier: Bytes | undefined], void> {
    for (const [id, { earlier, newBytes }] of this.#waiting) {
      this.#waiting.delete(id);
      this.#taken += 1;
      this.#bytes -= (earlier?.latin1.length ?? 0) + newBytes;
      yield [id, earlier];
    }
  }

  clear(): void {
    this.#waiting.clear();
    this.#bytes = 0;
  }
}
