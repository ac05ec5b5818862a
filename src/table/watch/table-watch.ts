import { BitacoraError } from '../../runtime/errors.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import { type WatchedRows, watchRows } from '../keys/row-watch.ts';
import type { ConsistentReads } from '../read/consistent-reads.ts';
import { Scan } from '../read/scan.ts';
import type { TableParts } from '../table.ts';
import { type ChangePage, gone, type WatchRequest } from './changes.ts';
import { watchMatches } from './watch-filter.ts';

/** A client can send a position with any number of partitions, and the wait for each takes a timer. */
const waitsAtOnceMax = 1_000;

export interface WatchedTable {
  readonly parts: TableParts;
  readonly finder: KeyFinder | undefined;
  readonly reads: ConsistentReads;
  /** Throws if the key is not allowed. */
  check(key: Buffer): void;
}

/** A watch has up to three layers: the bytes of keys, the rows that they spell, and a live query. Without `rows`, keys are bytes. */
export function watchTable(table: WatchedTable, request: WatchRequest, rows?: WatchedRows): Promise<ChangePage> {
  const { finder, parts } = table;
  const ofBytes = (each: WatchRequest): Promise<ChangePage> => watchBytes(table, each);
  const watch =
    rows === undefined || finder === undefined || finder.values.areUnique
      ? ofBytes
      : (each: WatchRequest) =>
          watchRows({ ...rows, finder, store: parts.store, clock: parts.clock, watch: ofBytes }, each);
  return request.query === undefined ? watch(request) : watchMatches(watch, request, parts.clock);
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
    const behind = [...reached.keys()].filter((partition) => replica.position(partition) < reached[partition]!);
    for (let from = 0; from < behind.length; from += waitsAtOnceMax) {
      changes.recognize(after);
      const positions = new Map(behind.slice(from, from + waitsAtOnceMax).map((each) => [each, reached[each]!]));
      await table.reads.reach({ level: 'session', positions }).catch((error: unknown) => {
        const isLost = error instanceof BitacoraError && error.code === 'position_unknown';
        throw isLost ? gone('the topic has lost records') : error;
      });
      scan.check();
    }
  }
  return changes.next(request);
}
