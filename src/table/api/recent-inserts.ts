import { pause } from '../../runtime/clock.ts';
import { paced } from '../../runtime/turns.ts';
import type { Counted } from '../memory/store-sizes.ts';
import type { Table } from '../table.ts';

interface Period {
  readonly untilMs: number;
  count: number;
}

/** A view's inserts are counted in this many periods, so that their number costs no memory. */
const periodCount = 16;
const sweepEveryMs = 60_000;
/** These are estimates of the memory of a view's entry besides its name, and of a period. */
const entryBytes = 150;
const periodBytes = 70;
const byTable = new WeakMap<Table, RecentInserts>();

/**
 * Counts the inserts through each client's view of one table, for as long as the tombstone of such a row could stay.
 * Each recent user has a counter, so the counters are charged to `MEMORY_MAX` like rows. The object lasts until it
 * has no counts or the table stops.
 */
export class RecentInserts implements Counted {
  readonly memory = { tableBytes: 0, liveBytes: 0, indexBytes: 0 };
  readonly #table: Table;
  /** The periods of each view by its name, the oldest first. */
  readonly #periods = new Map<string, readonly Period[]>();

  static countOf(table: Table, name: string): number {
    const inserts = byTable.get(table);
    return inserts === undefined ? 0 : inserts.#recent(name).reduce((all, { count }) => all + count, 0);
  }

  /** Counts an insert. Returns a function that takes it back, for a write that has inserted nothing. */
  static add(table: Table, name: string): () => void {
    return (byTable.get(table) ?? new RecentInserts(table)).#add(name);
  }

  private constructor(table: Table) {
    this.#table = table;
    void this.#keep();
  }

  #add(name: string): () => void {
    const { clock, replica } = this.#table;
    const nowMs = clock.monotonicMs();
    const periods = this.#recent(name);
    const present = periods.find(({ untilMs }) => nowMs < untilMs);
    const period = present ?? { untilMs: nowMs + replica.deleteRetentionMs / periodCount, count: 0 };
    period.count += 1;
    if (present === undefined) this.#set(name, [...periods, period]);
    return () => {
      period.count -= 1;
      this.#set(name, this.#recent(name));
    };
  }

  #recent(name: string): Period[] {
    const { clock, replica } = this.#table;
    const sinceMs = clock.monotonicMs() - replica.deleteRetentionMs;
    return this.#periods.get(name)?.filter(({ untilMs, count }) => untilMs > sinceMs && count > 0) ?? [];
  }

  #set(name: string, periods: readonly Period[]): void {
    const bytesOf = (count = 0): number => (count === 0 ? 0 : entryBytes + name.length + count * periodBytes);
    this.memory.liveBytes += bytesOf(periods.length) - bytesOf(this.#periods.get(name)?.length);
    if (periods.length === 0) this.#periods.delete(name);
    // The copy has no spare room, unlike a list that has grown.
    else this.#periods.set(name, periods.slice());
  }

  async #keep(): Promise<void> {
    const { clock, memory, replica } = this.#table;
    byTable.set(this.#table, this);
    memory?.add(this);
    do {
      await pause(clock, sweepEveryMs, replica.stopping);
      if (replica.stopping.aborted) break;
      const pace = paced(clock);
      for (const name of this.#periods.keys()) {
        this.#set(name, this.#recent(name));
        await pace();
      }
    } while (this.#periods.size > 0);
    memory?.remove(this);
    byTable.delete(this.#table);
  }
}
