import type { Bytes } from '../../formats/format.ts';
import type { Clock } from '../../runtime/clock.ts';
import { SharedWork } from '../../runtime/promises.ts';
import { nextTurn, stepUnits, WorkBudget } from '../../runtime/turns.ts';
import type { Rows } from '../../store/rows.ts';

/**
 * In each turn of the event loop, changes are indexed immediately for this long. Further changes go to the backlog.
 * Only a large batch takes that long.
 */
const turnMsMax = 15;
/**
 * The next two constants limit the backlog of changed rows that wait to be indexed: by count, and by the bytes of their
 * old and new values. The limits are low, because every query must wait for these rows or read them one by one. They
 * are just above the size of the largest write request.
 */
const keysMax = 2_000;
const bytesMax = 16 * 1024 * 1024;
/**
 * A full backlog means that rows change faster than they are indexed. It then refuses further rows, so they are indexed
 * at once. It accepts rows again when indexing has stayed within `turnMsMax` in every turn of the event loop for this
 * long.
 */
const restMs = 1_000;

interface EarlierRow {
  readonly keyText: string;
  readonly value: Bytes;
}

interface Waiting {
  /** The row whose entries are in the indexes, or undefined if the key had no value. */
  readonly earlier: EarlierRow | undefined;
  newBytes: number;
}

/**
 * Holds the changed rows that wait to be indexed. Their index entries still belong to an earlier value. A query
 * therefore waits briefly for these rows to be indexed, and then reads the remaining ones itself.
 */
export class Backlog {
  /**
   * Whether the last call of `offer` was refused because of overload. The backlog refuses rows while it is full, and
   * for a while afterwards.
   */
  isOverrun = false;
  /** The changed rows that wait to be indexed, by row id. */
  readonly #waiting = new Map<number, Waiting>();
  readonly #rows: Rows;
  readonly #clock: Clock;
  #bytes = 0;
  #taken = 0;
  /**
   * Lets all waiting queries share one wait for the next turn of the event loop. If each took a turn of its own, the
   * indexing would get too few turns to empty the backlog.
   */
  readonly #turn = new SharedWork();
  /** The time budget of this turn. It starts with the turn's first change. */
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

  /**
   * Puts off indexing a changed row, if this turn of the event loop has used up its time for indexing. Returns whether
   * the row was added to the backlog. For an existing key, call this before the change, so that the old value can be
   * saved.
   */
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
    const entry = isNew ? undefined : this.#rows.valueOf(id);
    const earlier = entry && { keyText: entry.keyText, value: entry.copy() };
    this.#waiting.set(id, { earlier, newBytes: 0 });
    this.#bytes += earlier?.value.latin1.length ?? 0;
    return true;
  }

  /** Call this after a key of the backlog has changed. */
  changed(id: number): void {
    const waiting = this.#waiting.get(id)!;
    const newBytes = this.#rows.valueOf(id)?.bytes ?? 0;
    this.#bytes += newBytes - waiting.newBytes;
    waiting.newBytes = newBytes;
  }

  /** Waits until the keys that are in the backlog now have been indexed, but no longer than `msMax`. */
  async workedOff(msMax: number): Promise<void> {
    const takenThen = this.#taken + this.size;
    const budget = new WorkBudget(this.#clock, msMax);
    while (this.size > 0 && this.#taken < takenThen && budget.spend(stepUnits)) await this.#turn.join(nextTurn);
    // Each query waits for a turn of its own, so that they do not all start at once and block the event loop.
    await nextTurn();
  }

  /** Yields the waiting keys, and removes each one from the backlog as it does so. */
  *take(): Generator<[id: number, earlier: EarlierRow | undefined], void> {
    for (const [id, { earlier, newBytes }] of this.#waiting) {
      this.#waiting.delete(id);
      this.#taken += 1;
      this.#bytes -= (earlier?.value.latin1.length ?? 0) + newBytes;
      yield [id, earlier];
    }
  }

  clear(): void {
    this.#waiting.clear();
    this.#bytes = 0;
  }
}
