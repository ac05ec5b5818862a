import type { Filter } from '../../query/filter.ts';
import { local } from '../consistency.ts';
import { isWithin } from '../keys/row.ts';
import type { WatchedRows } from '../keys/row-watch.ts';
import { checkLimit } from '../read/scan.ts';
import type { View } from '../view.ts';
import type { ChangePage } from '../watch/change.ts';
import { Expiries } from '../watch/expiries.ts';
import type { KeyListener } from '../watch/key-listeners.ts';
import { WatchFilter, type WatchRequest, watchSelected } from '../watch/watch-filter.ts';
import { ApiGroup } from './api-group.ts';

/** Returns the next page of a watch. Rejects as `Table.watch` does. */
export type NextChanges = (request: Omit<WatchRequest, 'keys' | 'needsAll'>) => Promise<ChangePage>;

type Prefix = { readonly prefix: Buffer };

/** Watches a table for changes. A client gets no more changes once it has lost its rights. */
export class WatchApi extends ApiGroup {
  /** Creates the filter for one watcher. The node tracks changes for the filter until `signal` aborts. */
  filter(filter: Filter, signal: AbortSignal): WatchFilter {
    const { kind, format } = this.table;
    kind.checkQuery?.({ filter });
    return new WatchFilter(filter.fixedFor('A watch').typed(format.value.types), format, signal);
  }

  /** Collects the expiries of the keys with the prefix for one watcher of their rows, until `signal` aborts. */
  expiries(prefix: Buffer, signal: AbortSignal): Expiries {
    const { store, clock, format, working } = this.table;
    const textOf = (key: Buffer): string => format.keyValues?.members(key.toString('latin1')) ?? key.toString('latin1');
    return new Expiries({ store, clock, account: working.account, textOf }, prefix, signal);
  }

  /**
   * Counts a stream or a long poll among the user's watches, until the returned function is called. Throws
   * `too_many_requests`.
   */
  hold(): (() => void) | undefined {
    return this.rights.client?.hold?.('live');
  }

  /**
   * Watches one key or a prefix. Keys are matched by their raw bytes, not by their decoded values, so each spelling of
   * a row counts as a separate key.
   */
  bytes(watched: { readonly key: Buffer } | Prefix): NextChanges {
    return this.#watch(watched, undefined);
  }

  /**
   * Watches one row by its key text, or all rows with a prefix. Set `showsBytes` if the watcher receives key bytes, and
   * so tells spellings apart.
   */
  async rows(watched: { readonly text: Buffer } | Prefix, showsBytes = false): Promise<NextChanges> {
    if ('prefix' in watched) return this.#watch(watched, { text: undefined, showsBytes });
    const view = this.rights.view('read');
    const [row] = (await this.table.keys.rowsToRead([watched], view, local)).rows;
    if (!isWithin(view, row!)) throw this.rights.refusal('read');
    return this.#watch({ key: row!.key }, { text: watched.text, showsBytes });
  }

  /**
   * Calls the listener for each change of a key with the prefix, until the returned function is called or the client
   * loses its right to read these keys.
   */
  listen(prefix: Buffer, listener: KeyListener): () => void {
    const rights = this.rights;
    if (rights.client === undefined) return this.table.listen(prefix, listener);
    rights.check('read', prefix);
    const release = this.hold();
    const stop = (): void => {
      release?.();
      stopListening();
    };
    const stopListening = this.table.listen(prefix, {
      changed: (key, record) => {
        if (rights.renew().allow('read', prefix)) return listener.changed(key, record);
        // This call only logs the refusal.
        rights.refusal('read');
        stop();
        listener.refused?.();
      },
      cleared: () => listener.cleared(),
      refused: () => listener.refused?.(),
    });
    return stop;
  }

  /** Returns a watch that checks the client's rights before and after each wait. */
  #watch(keys: WatchRequest['keys'], rows: Omit<WatchedRows, 'view'> | undefined): NextChanges {
    const { rights, table } = this;
    const latestView = (): View => {
      const view = rights.renew().view('read');
      if (!view.hasKey('key' in keys ? keys.key : keys.prefix)) throw rights.refusal('read');
      return view;
    };
    const next = async (request: WatchRequest): Promise<ChangePage> => {
      const before = latestView();
      const page = await table.watch(request, rows && { text: rows.text, showsBytes: rows.showsBytes, view: before });
      const view = latestView();
      // Check the key of each change as well. The watched key text may match stored keys under several of the client's
      // prefixes, and the client's right to one of those prefixes may have been revoked during the wait.
      if ('key' in keys && page.changes.some(({ key }) => !view.hasKey(key))) throw rights.refusal('read');
      return request.expiries?.withoutRepeats(page) ?? page;
    };
    return async ({ after, query, expiries, hasAllParts, limit, waitMs, signal }) => {
      checkLimit(limit);
      if ('prefix' in keys && keys.prefix.length > 0) table.kind.refuse?.('prefix', table.name);
      const request = { keys, after, query, expiries, hasAllParts, limit, waitMs, signal };
      if (!table.kind.hasRecords) return next(request);
      return watchSelected(next, request, table.clock, (changes) =>
        changes.filter(({ gone, record }) => gone === undefined && rights.view('read').seesRecord(record)),
      );
    };
  }
}
