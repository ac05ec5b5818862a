import { unlessAborted, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { nextTurn } from '../../runtime/turns.ts';
import type { KeyRange, ScanPage, Store } from '../../store/store.ts';
import { type Deadline, waitMsOf } from '../consistency.ts';
import type { ReplicaParts } from '../replica/replica.ts';
import { notCaughtUp } from './lookup.ts';

/** The most entries in one response. */
export const scanLimitMax = 10_000;
/**
 * The most entries in one page. Such a page takes a millisecond or two, including the time to encode it for the client.
 */
export const pageEntriesMax = 500;
/**
 * A response ends after the page with which its keys and values reach this many bytes. The limit is needed because a
 * response stays in memory until a slow client has read it.
 */
const responseBytesMax = 1024 * 1024;
/** A response ends after this many pages, even if most entries were expired or deleted. */
const responsePagesMax = 64;

/** Throws `parameter_invalid` unless `limit` is from 1 to `scanLimitMax`. */
export function checkLimit(limit: number): void {
  if (limit >= 1 && limit <= scanLimitMax) return;
  throw new BitacoraError('parameter_invalid', `limit must be from 1 to ${scanLimitMax}.`);
}

export type ScanOptions = Pick<ReplicaParts, 'store' | 'replica' | 'readTimeoutMs' | 'clock'>;

/** Reads the keys of all partitions in byte order, from this node's memory. Any method may throw a `BitacoraError`. */
export class Scan {
  protected readonly options: ScanOptions;

  constructor(options: ScanOptions) {
    this.options = options;
  }

  /** Throws `scan_disabled`, `not_caught_up` or `scan_not_ready` while a scan would leave keys out. */
  check(): void {
    if (this.#completeStore().isOrdered) return;
    const detail = 'The node has read the topic and is ordering its keys. Try again later, or ask another node.';
    throw new BitacoraError('scan_not_ready', detail);
  }

  /**
   * Waits up to the read timeout for the keys to be sorted; `check` then tells whether they are. Returns undefined if
   * there is nothing to wait for. Throws `scan_disabled` and `not_caught_up` at once.
   */
  sorted(signal?: AbortSignal, deadline?: Deadline): Promise<unknown> | undefined {
    if (this.#completeStore().isOrdered) return undefined;
    const { replica, readTimeoutMs, clock } = this.options;
    const sorting = signal === undefined ? replica.sorting : unlessAborted(replica.sorting, signal);
    return withDeadline(sorting, waitMsOf(deadline, readTimeoutMs), clock);
  }

  /** The applied position of each partition. No entry scanned so far is newer than these positions. */
  get positions(): readonly number[] {
    return [...this.options.replica.positions];
  }

  /**
   * Lets a subclass fetch the next page from other nodes before `page` is called. This class reads from memory, so it
   * does nothing.
   */
  fetch(_range: KeyRange, _deadline?: Deadline): Promise<void> | undefined {
    return undefined;
  }

  /**
   * Returns the next page, as `Store.scan` does, with at most `pageEntriesMax` entries. A page with fewer than `limit`
   * entries need not be the last.
   */
  page(range: KeyRange): ScanPage {
    const limit = Math.min(range.limit, pageEntriesMax);
    this.check();
    return this.options.store.scan({ ...range, limit }, this.options.clock.nowMs());
  }

  /**
   * Yields the pages of one response, one per turn of the event loop, until there are `limit` entries or the response
   * is large enough. The last page says where to continue. The deadline applies only to the first page, because a slow
   * client delays the later ones.
   */
  async *pages(range: KeyRange, deadline?: Deadline): AsyncGenerator<ScanPage, void, undefined> {
    let { after, limit } = range;
    let bytesLeft = responseBytesMax;
    for (let pagesLeft = responsePagesMax - 1; ; pagesLeft -= 1) {
      await nextTurn();
      const part = { ...range, after, limit };
      await this.fetch(part, pagesLeft === responsePagesMax - 1 ? deadline : undefined);
      const page = this.page(part);
      yield page;
      limit -= page.entries.length;
      for (const [key, value] of page.entries) bytesLeft -= key.length + value.latin1.length;
      after = page.after;
      if (after === undefined || limit === 0 || bytesLeft <= 0 || pagesLeft === 0) return;
    }
  }

  /** Yields all pages of the range, one per turn of the event loop. */
  async *all(range: Omit<KeyRange, 'limit' | 'after'>): AsyncGenerator<ScanPage['entries'], void, undefined> {
    let after: Buffer | undefined;
    do {
      for await (const page of this.pages({ ...range, after, limit: scanLimitMax })) {
        yield page.entries;
        after = page.after;
      }
    } while (after !== undefined);
  }

  #completeStore(): Store {
    const { store, replica } = this.options;
    if (!store.keepsOrder) {
      const detail =
        'This node does not keep its keys in order. Ask another node, or start this one with ORDERED_INDEX=on.';
      throw new BitacoraError('scan_disabled', detail);
    }
    if (!replica.hasCaughtUp) throw notCaughtUp('A scan would leave keys out.');
    return store;
  }
}
