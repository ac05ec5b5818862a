import { BitacoraError } from '../../runtime/errors.ts';
import type { ConsistentReads } from '../read/consistent-reads.ts';
import { Scan } from '../read/scan.ts';
import type { KeyFinder } from '../rows/key-finder.ts';
import { watchRows } from '../rows/row-watch.ts';
import type { TableParts } from '../table.ts';
import { type ChangePage, gone, type WatchRequest } from './changes.ts';
import { watchMatches } from './live-query.ts';

export interface WatchedTable {
  readonly parts: TableParts;
  readonly finder: KeyFinder | undefined;
  readonly reads: ConsistentReads;
  /** Throws if the key is not allowed. */
  check(key: Buffer): void;
}

/** A watch has up to three layers: the bytes of keys, keys by their values, and a live query. */
export function watchTable(table: WatchedTable, request: WatchRequest): Promise<ChangePage> {
  if (request.query === undefined) return watchKeys(table, request);
  return watchMatches((each) => watchKeys(table, each), request, table.parts.clock);
}

function watchKeys(table: WatchedTable, request: WatchRequest): Promise<ChangePage> {
  const { finder, parts } = table;
  if (!request.asRows || finder === undefined) return watchBytes(table, request);
  return watchRows(
    { finder, store: parts.store, clock: parts.clock, watch: (each) => watchBytes(table, each) },
    request,
  );
}

async function watchBytes(table: WatchedTable, request: WatchRequest): Promise<ChangePage> {
  const { parts } = table;
  const { replica } = parts;
  const { changes } = replica;
  const scan = new Scan(parts);
  const sorted = scan.sorted(request.signal);
  if (sorted !== undefined) await sorted;
  scan.check();
  const { keys, after } = request;
  if ('key' in keys) table.check(keys.key);
  if (typeof after === 'object') {
    const reached = after.walk?.reached ?? after.seen;
    if (reached.some((position, partition) => replica.position(partition) < position)) {
      changes.recognize(after);
      const positions = new Map(reached.entries());
      await table.reads.reach({ level: 'session', positions }).catch((error: unknown) => {
        const isLost = error instanceof BitacoraError && error.code === 'position_unknown';
        throw isLost ? gone('the topic has lost records') : error;
      });
      scan.check();
    }
  }
  return changes.next(request);
}
