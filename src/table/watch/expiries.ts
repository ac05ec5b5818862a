import type { Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import type { StoredValue } from '../../store/store.ts';
import type { Basics } from '../parts.ts';
import { beginsWith } from '../view.ts';
import type { Change, ChangePage } from './change.ts';
import { Decoded } from './decoded.ts';
import { gone } from './positions.ts';
import type { WatchPosition } from './watch-position.ts';

/** Limits the memory for the expiries that one watcher has yet to get, and again for those that it has got. */
const bytesMax = 16 * 1024 * 1024;
/** The memory that an expiry takes besides its key. */
const itemBytes = 140;
/** A page takes no more expiries once their former values have this many bytes. */
const pageBytesMax = 64 * 1024;

interface ExpiriesParts extends Pick<Basics, 'store' | 'clock'> {
  readonly account: WorkingMemory;
  /** Returns the key as the watcher gets it. Spellings that differ in this text need a deletion each. */
  textOf(key: Buffer): string;
}

interface Request {
  readonly after: WatchPosition | 'start' | 'now';
  /** The watcher's filter, if it has one. */
  readonly query?: unknown;
  readonly limit: number;
  readonly waitMs: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Tells one watcher of expired values without waiting for their tombstones, which never come if no node serves the
 * topic. A position cannot say which expiries a watcher has got, so this suits only a watcher in the table's process.
 */
export class Expiries {
  readonly #parts: ExpiriesParts;
  /** The expired records that the watcher has yet to get, without their values, by key. */
  readonly #due = new Map<string, StoredValue>();
  readonly #heldDue: Holding;
  /** The records in `#due` that the store has dropped. */
  readonly #dropped = new WeakSet<StoredValue>();
  /** The expiries in the last page. They stay due until the watcher continues after that page, which it may discard. */
  #sent: { readonly position: WatchPosition; readonly records: ReadonlyMap<string, StoredValue> } | undefined;
  /** The texts of the keys whose last event was an expiry, oldest first. */
  readonly #told = new Set<string>();
  readonly #heldTold: Holding;
  #wake: (() => void) | undefined;

  /** Collects the expiries of the keys with the prefix, from now until `signal` aborts. */
  constructor(parts: ExpiriesParts, prefix: Buffer, signal: AbortSignal) {
    this.#parts = parts;
    this.#heldDue = parts.account.open('bookkeeping');
    this.#heldTold = parts.account.open('bookkeeping');
    const startedMs = parts.clock.nowMs();
    const expired = (key: Buffer, id: number): void => {
      const record = beginsWith(key, prefix) ? parts.store.rows?.valueOf(id)?.copy(false) : undefined;
      if (record === undefined || record.expiresAtMs! <= startedMs || this.#heldDue.bytes > bytesMax) return;
      const name = key.toString('latin1');
      if (!this.#due.has(name)) this.#heldDue.add(itemBytes + name.length);
      this.#due.set(name, record);
      this.#wake?.();
    };
    const keyRemoved = (key: Buffer): void => {
      const record = this.#due.size > 0 ? this.#due.get(key.toString('latin1')) : undefined;
      if (record !== undefined) this.#dropped.add(record);
    };
    const emptied = (): void => this.#forgetDue();
    const stopListening = parts.store.listeners.add({ expired, keyRemoved, emptied });
    signal.addEventListener('abort', () => {
      stopListening();
      this.#forgetDue();
      this.#told.clear();
      this.#heldTold.release();
    });
  }

  /**
   * Calls `watch` for the next changes of stored keys, and adds the expiries once the watcher has all other changes.
   * Rejects with `position_gone` if the watcher is too slow.
   */
  async next<R extends Request>(request: R, watch: (request: R) => Promise<ChangePage>): Promise<ChangePage> {
    const { after, signal, limit, query } = request;
    if (after === this.#sent?.position) for (const [name, record] of this.#sent.records) this.#settle(name, record);
    this.#sent = undefined;
    if (this.#heldDue.bytes > bytesMax) {
      this.#forgetDue();
      throw gone('more values have expired than the table can keep for a slow watcher');
    }
    const woken = new AbortController();
    const wake = (): void => woken.abort();
    this.#wake = wake;
    signal?.addEventListener('abort', wake);
    if (this.#due.size > 0 || signal?.aborted) wake();
    try {
      const page = await watch({ ...request, signal: woken.signal });
      return page.isCurrent && this.#due.size > 0 ? this.#extended(page, limit, query !== undefined) : page;
    } finally {
      this.#wake = undefined;
      signal?.removeEventListener('abort', wake);
    }
  }

  /** Leaves out each expiry that the watcher has got already, such as the tombstone that a node writes afterwards. */
  withoutRepeats(page: ChangePage): ChangePage {
    const changes = page.changes.filter(({ key, gone }) => {
      if (gone !== 'expired' && this.#told.size === 0) return true;
      const row = this.#parts.textOf(key);
      const wasTold = this.#told.delete(row);
      if (wasTold) this.#heldTold.add(-(itemBytes + row.length));
      if (gone !== 'expired') return true;
      this.#told.add(row);
      this.#heldTold.add(itemBytes + row.length);
      return !wasTold;
    });
    for (const row of this.#told) {
      if (this.#heldTold.bytes <= bytesMax) break;
      this.#told.delete(row);
      this.#heldTold.add(-(itemBytes + row.length));
    }
    return { ...page, changes };
  }

  #extended(page: ChangePage, limit: number, isFiltered: boolean): ChangePage {
    const { store, clock } = this.#parts;
    const changes: Change[] = [...page.changes];
    const position = { ...page.position };
    const records = new Map<string, StoredValue>();
    let bytes = 0;
    for (const [name, record] of this.#due) {
      if (page.changes.length + records.size >= limit || bytes >= pageBytesMax) break;
      records.set(name, record);
      const key = Buffer.from(name, 'latin1');
      const stored = store.state(key, Number.NEGATIVE_INFINITY)?.record;
      if (stored === undefined || (stored.partition === record.partition && stored.offset === record.offset)) {
        const transition = stored && { former: new Decoded(stored), value: undefined };
        changes.push({ key, record, gone: 'expired', position, transition });
      } else if (isFiltered && this.#dropped.has(record)) {
        // A later record of the key reaches the watcher as an ordinary change. But after a drop the key seemed new, so
        // the filter has skipped that change unless the new value matches. The watcher may still have the expired one.
        changes.push({ ...store.state(key, clock.nowMs())!, position });
      }
      bytes += stored?.latin1.length ?? 0;
    }
    this.#sent = { position, records };
    return { changes, position, isCurrent: true };
  }

  #settle(name: string, record: StoredValue): void {
    if (this.#due.get(name) !== record) return;
    this.#due.delete(name);
    this.#heldDue.add(-(itemBytes + name.length));
  }

  #forgetDue(): void {
    this.#due.clear();
    this.#heldDue.release();
  }
}
