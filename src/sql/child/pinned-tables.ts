import type { Clock } from '../../runtime/clock.ts';
import type { Copies, OpenTables, Pin } from '../copy/copies.ts';
import type { Ask } from '../copy/messages.ts';
import type { TableShape } from '../copy/shape.ts';
import type { PinnedCounts } from '../log/pinned-counts.ts';
import { idleAfterMs, type MemoryHolder } from './open-results.ts';

/** The SQL process's side of `Pins`. It keeps each table of one transaction as it was at its first use. */
export class PinnedTables implements MemoryHolder {
  /** Counts, for each table, the records that the transaction has read from the log. */
  readonly logCounts = new Map<string, PinnedCounts>();
  readonly #pins = new Map<string, Pin>();
  readonly #clock: Clock;
  readonly #closing = new AbortController();
  #callCount = 0;
  #usedAtMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isIdle(): boolean {
    return this.#callCount === 0 && this.#clock.monotonicMs() - this.#usedAtMs >= idleAfterMs;
  }

  outdatedBytes(): number {
    return [...this.#pins.values()].reduce((sum, pin) => sum + pin.outdatedBytes(), 0);
  }

  /** Runs a call of one of the transaction's statements. The transaction is not idle meanwhile. */
  during<T>(call: () => Promise<T>): Promise<T> {
    this.#callCount += 1;
    return call().finally(() => {
      this.#callCount -= 1;
      this.#usedAtMs = this.#clock.monotonicMs();
    });
  }

  /** Returns the columns of a table, or undefined if it is not pinned. */
  shapeOf(name: string): TableShape | undefined {
    this.#closing.signal.throwIfAborted();
    return this.#pins.get(name)?.table;
  }

  /** Opens the tables for one statement, and pins those that the transaction has not used yet. */
  async open(copies: Copies, names: readonly string[], ask: Ask, signal?: AbortSignal): Promise<OpenTables> {
    const fresh = names.filter((name) => this.shapeOf(name) === undefined);
    for (const pin of await copies.pin(fresh, ask, signal)) {
      // A canceled statement may have pinned the table meanwhile.
      if (this.#closing.signal.aborted || this.#pins.has(pin.table.name)) void pin.release();
      else this.#pins.set(pin.table.name, pin);
    }
    this.#closing.signal.throwIfAborted();
    return copies.openPinned(names.map((name) => this.#pins.get(name)!));
  }

  /** Frees the rows. Further statements on tables fail with `reason`. */
  async close(reason: unknown): Promise<void> {
    this.#closing.abort(reason);
    const pins = [...this.#pins.values()];
    this.#pins.clear();
    await Promise.all(pins.map((pin) => pin.release()));
  }
}
