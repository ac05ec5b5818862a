import { type Clock, unlessAborted, withDeadline } from '../../runtime/clock.ts';
import { isOutOfMemory } from '../sql-error.ts';
import type { KeptRead } from './kept-read.ts';

const readsMax = 8;
/** This process learns of erased records only at a use, so an unused read must not stay for long. */
export const keptForMs = 10 * 60_000;
/** Reads are kept only while DuckDB uses no more than this share of its memory. */
const usedShareMax = 1 / 2;
/** Unused reads may hold only this share beside a result that has begun, because one allocation outruns any check. */
const unusedShareMax = 1 / 16;
/** While DuckDB works on a result that has begun, its memory is checked at this interval. */
export const checkEveryMs = 10;

/**
 * Holds the last reads of the log in one SQL process, for all of its sessions. A statement pins the rows that it uses,
 * so a read may be dropped at any time. See docs/adr/0056-sql-over-the-log.md.
 */
export class KeptReads {
  /** Holds each read with its size and the function that cancels its expiry, the least recently used one first. */
  readonly #reads = new Map<KeptRead, { readonly bytes: number; cancelExpiry(): void }>();
  readonly #loans = new Set<Promise<void>>();
  readonly #usedBytes: () => Promise<number>;
  readonly #bytesMax: number;
  readonly #clock: Clock;
  #spendingCount = 0;
  #checkAtMs = 0;
  #dropping: Promise<unknown> = Promise.resolve();

  /** `bytesMax` is DuckDB's memory limit, and `usedBytes` tells how much of it is in use. */
  constructor(usedBytes: () => Promise<number>, bytesMax: number, clock: Clock) {
    this.#usedBytes = usedBytes;
    this.#bytesMax = bytesMax;
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#reads.size + this.#loans.size === 0;
  }

  /** Lists the reads of a table, the most recently used one first. */
  of(table: string): KeptRead[] {
    return [...this.#reads.keys()].filter((read) => read.table === table).reverse();
  }

  /** Takes over a read's rows. Never rejects. */
  async add(read: KeptRead): Promise<void> {
    this.noteSpending();
    const bytes = await read.stored.measure().catch(() => this.#bytesMax);
    while ((await this.#isCrowded()) || this.#reads.size >= readsMax) {
      if (this.#reads.size === 0) return free(read);
      const [oldest] = this.#reads.keys();
      await this.drop((each) => each === oldest);
    }
    const expire = (): void => void this.drop((each) => each === read);
    this.#reads.set(read, { bytes, cancelExpiry: this.#clock.after(keptForMs, expire) });
  }

  /** Hands a read's rows to `use`, which must add them again or drop them, and must not leave them pinned. */
  lend(read: KeptRead, use: () => Promise<void>): Promise<void> {
    this.#take(read);
    const loan = use().finally(() => this.#loans.delete(loan));
    this.#loans.add(loan);
    return loan;
  }

  #take(read: KeptRead): void {
    this.#reads.get(read)!.cancelExpiry();
    this.#reads.delete(read);
  }

  /** Drops the chosen reads, and waits also for those that others are dropping. Never rejects. */
  async drop(isChosen: (read: KeptRead) => boolean): Promise<void> {
    for (const read of [...this.#reads.keys()].filter(isChosen)) {
      this.#take(read);
      this.#dropping = this.#dropping.then(() => free(read));
    }
    await this.#dropping;
  }

  /** Notes that memory is spent for the sake of later statements. */
  noteSpending(): void {
    this.#spendingCount += 1;
  }

  /** Runs `work`. If kept reads may have made it run out of memory, drops them all, and runs `again`. */
  async givingWay<T>(signal: AbortSignal, work: () => Promise<T>, again = work): Promise<T> {
    const countIfInnocent = this.isEmpty ? this.#spendingCount : undefined;
    try {
      return await work();
    } catch (error) {
      if (!isOutOfMemory(error) || this.#spendingCount === countIfInnocent) throw error;
      do {
        await unlessAborted(Promise.allSettled(this.#loans), signal);
        signal.throwIfAborted();
        await this.drop(() => true);
      } while (this.#loans.size > 0);
      return again();
    }
  }

  /**
   * Runs `work` for a statement that has sent rows, and so cannot run again. The unused reads are dropped as soon as
   * memory gets short, before it runs out.
   */
  async givingWayEarly<T>(work: () => Promise<T>, isUnused: (read: KeptRead) => boolean): Promise<T> {
    const hasUnused = (): boolean => [...this.#reads.keys()].some(isUnused);
    const check = async (): Promise<void> => {
      if (await this.#isCrowded()) await this.drop(isUnused);
      this.#checkAtMs = this.#clock.monotonicMs() + checkEveryMs;
    };
    await this.#trim(isUnused);
    if (hasUnused() && this.#clock.monotonicMs() >= this.#checkAtMs) await check();
    const working = work();
    const ended = Promise.allSettled([working]);
    while (hasUnused() && !(await withDeadline(ended, checkEveryMs, this.#clock))) await check();
    return working.catch(async (error: unknown) => {
      // The client's next attempt must not fail for the same reason.
      if (isOutOfMemory(error)) await this.drop(() => true);
      throw error;
    });
  }

  /** Drops the unused reads that do not fit into their share. The most recently used ones get room first. */
  #trim(isUnused: (read: KeptRead) => boolean): Promise<void> {
    let roomBytes = this.#bytesMax * unusedShareMax;
    const surplus = new Set<KeptRead>();
    for (const [read, { bytes }] of [...this.#reads].filter(([each]) => isUnused(each)).reverse()) {
      if (bytes > roomBytes) surplus.add(read);
      else roomBytes -= bytes;
    }
    return this.drop((read) => surplus.has(read));
  }

  async #isCrowded(): Promise<boolean> {
    return (await this.#usedBytes().catch(() => this.#bytesMax)) > this.#bytesMax * usedShareMax;
  }
}

/** If DuckDB cannot even drop a table, the next statement fails too and reports the cause. */
function free({ stored }: KeptRead): Promise<void> {
  return stored.drop().catch(() => {});
}
