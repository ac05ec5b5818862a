import type { Clock } from '../../runtime/clock.ts';
import type { OpenTables } from '../copy/copies.ts';
import type { Rows } from '../dialect/dialect.ts';
import { lostPins } from '../link.ts';
import { isOutOfMemory, SqlError } from '../sql-error.ts';

/** A result counts as idle if nobody has asked for its next rows for this long. */
export const idleAfterMs = 2_000;
/** Closing a result for its outdated copies of tables is worthwhile only if they take more than this. */
const outdatedBytesMax = 2 ** 20;
/** Idle results are suspected of filling the memory if sorts, joins and groups hold more than this share of it. */
const workShareMax = 1 / 8;
/** Interrupts are repeated at this interval, because DuckDB forgets one that comes before a query has begun. */
const interruptEveryMs = 20;

/** Keeps versions of tables in memory, and can give them up. */
export interface MemoryHolder {
  readonly isIdle: boolean;
  outdatedBytes(): number;
  close(reason: unknown): Promise<void>;
}

/**
 * Keeps track of the results that are open in DuckDB, and of the transactions that pin tables, so that idle ones can
 * give way when memory runs out.
 */
export class OpenResults {
  readonly #results = new Set<MemoryHolder>();
  readonly #workBytes: () => Promise<number>;
  readonly #bytesMax: number;
  readonly #clock: Clock;

  /** `bytesMax` is DuckDB's memory limit, and `workBytes` tells how much it uses for anything but tables. */
  constructor(workBytes: () => Promise<number>, bytesMax: number, clock: Clock) {
    this.#workBytes = workBytes;
    this.#bytesMax = bytesMax;
    this.#clock = clock;
  }

  /**
   * Waits until a statement has its first rows, and returns them all. The rows and the tables are freed when the signal
   * aborts, or before this method rejects. The first rows have more than `aheadBytes`, unless they are all.
   * `later` wraps each call that makes DuckDB work on further rows.
   */
  async add(
    tables: OpenTables,
    running: Promise<Rows>,
    signal: AbortSignal,
    { aheadBytes = 0, later = (next: Rows['next']) => next() } = {},
  ): Promise<Omit<Rows, 'close'>> {
    const result = new OpenResult(tables, running, this.#clock);
    this.#results.add(result);
    const close = (): Promise<void> => this.#close(result, signal.reason);
    if (signal.aborted) void close();
    else signal.addEventListener('abort', close);
    try {
      const { columns } = await running;
      // DuckDB may do most of a statement's work for its first chunk. Fetch that now, so that the caller can still run
      // the statement again if memory runs out.
      const first = [await result.next()];
      for (let bytes = 0; first.at(-1) !== undefined; first.push(await result.next())) {
        bytes += first.at(-1)!.length;
        if (bytes > aheadBytes) break;
      }
      return { columns, next: async () => (first.length > 0 ? first.shift() : later(() => result.next())) };
    } catch (error) {
      signal.removeEventListener('abort', close);
      await close();
      throw error;
    }
  }

  /** Keeps track of a transaction's tables, and frees them when the signal aborts. */
  addTransaction(tables: MemoryHolder, signal: AbortSignal): void {
    this.#results.add(tables);
    signal.addEventListener('abort', () => this.#close(tables, signal.reason));
  }

  /** Runs `work`. If memory runs out, it closes the idle results that hold memory, and runs `work` again. */
  async withRoom<T>(work: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await work();
      } catch (error) {
        if (!isOutOfMemory(error) || !(await this.#closeIdle())) throw error;
      }
    }
  }

  /**
   * Closes idle results that hold memory, and returns whether there were any. It prefers those that hold outdated
   * copies of tables. Otherwise it closes all idle results if sorts, joins and groups take much memory, because DuckDB
   * reports that memory only as a total.
   */
  async #closeIdle(): Promise<boolean> {
    if (this.#idle.length === 0) return false;
    let costly = this.#idle.filter((each) => each.outdatedBytes() > outdatedBytesMax);
    if (costly.length === 0 && (await this.#workBytes()) > this.#bytesMax * workShareMax) {
      costly = this.#idle.filter((each) => each instanceof OpenResult);
    }
    const reasonFor = (each: MemoryHolder) =>
      each instanceof OpenResult ? displaced() : lostPins(displaced().message);
    await Promise.all(costly.map((each) => this.#close(each, reasonFor(each))));
    return costly.length > 0;
  }

  get #idle(): MemoryHolder[] {
    return [...this.#results].filter(({ isIdle }) => isIdle);
  }

  async #close(result: MemoryHolder, reason: unknown): Promise<void> {
    if (this.#results.delete(result)) await result.close(reason);
  }
}

/** The result of one statement, with the transaction in which it reads its tables. */
class OpenResult implements MemoryHolder {
  readonly #tables: OpenTables;
  readonly #running: Promise<Rows>;
  readonly #clock: Clock;
  readonly #closing = new AbortController();
  #work: Promise<unknown>;
  /** The time at which the last chunk was returned. It is infinity while DuckDB works on the result. */
  #waitsSinceMs = Number.POSITIVE_INFINITY;
  #isRead = false;

  constructor(tables: OpenTables, running: Promise<Rows>, clock: Clock) {
    this.#tables = tables;
    this.#running = running;
    this.#work = running;
    this.#clock = clock;
  }

  get isIdle(): boolean {
    return this.#clock.monotonicMs() - this.#waitsSinceMs >= idleAfterMs;
  }

  outdatedBytes(): number {
    return this.#tables.outdatedBytes();
  }

  async next(): ReturnType<Rows['next']> {
    this.#closing.signal.throwIfAborted();
    this.#waitsSinceMs = Number.POSITIVE_INFINITY;
    const work = this.#running.then((rows) => rows.next());
    this.#work = work;
    const chunk = await work;
    this.#isRead = chunk === undefined;
    this.#waitsSinceMs = this.#clock.monotonicMs();
    return chunk;
  }

  /** Interrupts the work if it is under way, and frees the result and its transaction. `next` then throws `reason`. */
  async close(reason: unknown): Promise<void> {
    this.#closing.abort(reason);
    const { connection } = this.#tables;
    const isRead = this.#isRead;
    const timer = setInterval(() => connection.interrupt(), interruptEveryMs);
    const [, rows] = await Promise.allSettled([this.#work, this.#running]);
    // Interrupt and fetch until the result ends, before closing it. DuckDB's threads may still be working on it, and
    // may be waiting for this thread to call PGlite. `close` would wait for them on this thread, which is a deadlock.
    // An interrupted fetch waits for them on another thread.
    if (rows.status === 'fulfilled' && !isRead) {
      do {
        connection.interrupt();
      } while (await rows.value.next().catch(() => undefined));
    }
    clearInterval(timer);
    if (rows.status === 'fulfilled') rows.value.close();
    await this.#tables.close(isRead);
  }
}

function displaced(): SqlError {
  return new SqlError({
    state: '40001',
    message: 'The result was closed, because nobody was reading it and another statement needed its memory.',
    hint: 'Run the statement again, and read its rows without a pause, or raise BITACORA_SQL_MEMORY_MAX.',
  });
}
