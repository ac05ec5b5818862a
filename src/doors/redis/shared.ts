import { randomInt } from 'node:crypto';
import type { Clock } from '../../runtime/clock.ts';
import type { WorkingMemory } from '../../runtime/working-memory.ts';
import type { Table } from '../../table/table.ts';
import { defaultTransactionMsMax } from './data/keyspace.ts';
import { runOperationOf } from './operations.ts';
import type { Prefixes } from './prefixes.ts';
import { Scripts } from './script-cache.ts';
import { type TrackedTable, Tracker } from './tracking.ts';

export interface SharedOptions {
  /** Whether a transaction may have keys in several partitions. It is then atomic within each partition. */
  readonly splitsTransactions: boolean;
  /**
   * Whether FLUSHDB may delete all keys of any topic (REDIS_ALLOW_FLUSH). Otherwise it works only on `bitacora`, the
   * topic that a node serves by default.
   */
  readonly allowsFlush: boolean;
  /** Whether an MSET that cannot be atomic is refused (REDIS_ATOMIC_MSET). Otherwise it sets each key by itself. */
  readonly isMsetAtomic: boolean;
  /** Finds the table that a key names. It is undefined without BITACORA_REDIS_PREFIXES. */
  readonly prefixes?: Prefixes | undefined;
  /** The time limit of a transaction, from REDIS_TRANSACTION_MAX_MS. */
  readonly transactionMsMax?: number | undefined;
  /** Returns statistics of the port. `commands` says how often each command was sent, by name. */
  use(): { readonly clients: number; readonly accepted: number; readonly commands: ReadonlyMap<string, number> };
}

/** The state that the commands of all connections share. */
export class Shared {
  readonly clock: Clock;
  readonly cursors = new Cursors();
  readonly scripts = new Scripts();
  readonly tracker: Tracker;
  readonly options: SharedOptions;
  readonly prefixes: Prefixes | undefined;
  readonly transactionMsMax: number;
  readonly runOperation: ReturnType<typeof runOperationOf>;

  constructor(
    clock: Clock,
    table: TrackedTable & Pick<Table, 'valueBytesMax'>,
    options: SharedOptions,
    memory: WorkingMemory,
  ) {
    this.options = options;
    this.prefixes = options.prefixes;
    this.transactionMsMax = options.transactionMsMax ?? defaultTransactionMsMax;
    this.runOperation = runOperationOf({ msMax: this.transactionMsMax, valueBytesMax: table.valueBytesMax });
    this.clock = clock;
    this.tracker = new Tracker(table, undefined, memory);
  }
}

/** Maps SCAN cursors to keys. Clients expect a number as a cursor, but a scan continues after a key. */
class Cursors {
  readonly #places = new Map<string, { readonly after: Buffer; readonly before: string }>();
  /**
   * Limits the number of stored cursors. A scan keeps at most two. Above the limit, the oldest cursor is dropped, which
   * is likely that of an abandoned scan.
   */
  readonly #countMax = 1_000;
  /**
   * The last cursor given out. It starts at random, so that a cursor from another node, or from before a restart, is
   * not mistaken for a valid one.
   */
  #last = randomInt(2 ** 47);

  /**
   * Returns a new cursor that continues after the key. `before` is the cursor with which the client asked for this
   * page.
   */
  keep(after: Buffer, before: string): string {
    this.#last += 1;
    const cursor = String(this.#last);
    // The key is copied, because it may be a view of a larger buffer.
    this.#places.set(cursor, { after: Buffer.from(after), before });
    const [oldest] = this.#places.keys();
    if (this.#places.size > this.#countMax) this.#places.delete(oldest!);
    return cursor;
  }

  /**
   * Returns the key after which a SCAN with this cursor resumes, or undefined if the cursor is unknown. Also frees the
   * cursor of the previous page.
   */
  continue(cursor: string): Buffer | undefined {
    const place = this.#places.get(cursor);
    if (place !== undefined) this.#places.delete(place.before);
    return place?.after;
  }
}
