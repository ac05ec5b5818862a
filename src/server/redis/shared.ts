import { randomInt } from 'node:crypto';
import type { Clock } from '../../runtime/clock.ts';
import type { Table } from '../../table/table.ts';
import { defaultTransactionMsMax } from './data/keyspace.ts';
import { runOperationOf } from './operations.ts';
import { Scripts } from './scripts.ts';
import { Tracker } from './tracking.ts';

export interface SharedOptions {
  /** A transaction may have keys in several partitions, and is atomic in each. */
  readonly splitsTransactions: boolean;
  /** FLUSHDB works on any topic. */
  readonly allowsFlush: boolean;
  /** REDIS_TRANSACTION_MAX_MS. */
  readonly transactionMsMax?: number | undefined;
  /** How clients have used the port. `commands`: how often each was sent, by name. */
  use(): { readonly clients: number; readonly accepted: number; readonly commands: ReadonlyMap<string, number> };
}

/** What the commands of all connections share. */
export class Shared {
  readonly clock: Clock;
  readonly cursors = new Cursors();
  readonly scripts = new Scripts();
  readonly tracker: Tracker;
  readonly options: SharedOptions;
  readonly transactionMsMax: number;
  readonly runOperation: ReturnType<typeof runOperationOf>;

  constructor(clock: Clock, table: Pick<Table, 'listen' | 'valueBytesMax'>, options: SharedOptions) {
    this.options = options;
    this.transactionMsMax = options.transactionMsMax ?? defaultTransactionMsMax;
    this.runOperation = runOperationOf({ msMax: this.transactionMsMax, valueBytesMax: table.valueBytesMax });
    this.clock = clock;
    this.tracker = new Tracker(table);
  }
}

/** Clients expect numbers as cursors, but a scan continues after a key. */
class Cursors {
  readonly #places = new Map<string, { readonly after: Buffer; readonly before: string }>();
  /** Each scan has two at most, and one that goes on has the latest. */
  readonly #countMax = 1_000;
  /** So that a cursor of another node, or from before a restart, is not taken for one of these. */
  #last = randomInt(2 ** 47);

  /** Returns a cursor that continues after the key. `before`: the cursor that led here. */
  keep(after: Buffer, before: string): string {
    this.#last += 1;
    const cursor = String(this.#last);
    // A copy, because the key may be a view of something larger.
    this.#places.set(cursor, { after: Buffer.from(after), before });
    const [oldest] = this.#places.keys();
    if (this.#places.size > this.#countMax) this.#places.delete(oldest!);
    return cursor;
  }

  /** Returns the key after which to continue. A client that uses a cursor has no need of the one before. */
  continue(cursor: string): Buffer | undefined {
    const place = this.#places.get(cursor);
    if (place !== undefined) this.#places.delete(place.before);
    return place?.after;
  }
}
