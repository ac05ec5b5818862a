import { awaitRowSchemas, DocumentReader } from '../../formats/documents/documents.ts';
import { lacksKeySchema } from '../../formats/documents/row-key.ts';
import type { RowFormat } from '../../formats/documents/shown-row.ts';
import type { Format } from '../../formats/format.ts';
import type { Filter } from '../../query/filter.ts';
import type { Clock } from '../../runtime/clock.ts';
import { nextTurn, paced } from '../../runtime/turns.ts';
import type { Change, ChangePage, WatchedKeys } from './change.ts';
import { Decoded } from './decoded.ts';
import type { Expiries } from './expiries.ts';
import type { WatchPosition } from './watch-position.ts';

export interface WatchRequest {
  readonly keys: WatchedKeys;
  /**
   * Where to continue. `start` sends all keys that have a value, and then changes. `now` sends only the changes from
   * now on.
   */
  readonly after: WatchPosition | 'start' | 'now';
  /** The filter of a live query. Only values that match it count. */
  readonly query?: WatchFilter | undefined;
  /**
   * Turns off a shortcut for live queries. If `query` requires a field to equal a constant, the node normally skips the
   * changes of rows that have no such value, before or after the change. If this flag is true, no change is skipped in
   * that way. The caller applies the filter in either case.
   */
  readonly needsAll?: boolean;
  /** Whether a divided table is to send the changes of all partitions, and not only of those that this node keeps. */
  readonly hasAllParts?: boolean | undefined;
  /** Adds the expiry of values whose tombstones have not come. */
  readonly expiries?: Expiries | undefined;
  /** The most changes in a page. */
  readonly limit: number;
  /** How long to wait for a change before returning an empty page. */
  readonly waitMs: number;
  /** If this signal aborts, the request stops waiting for a change and returns at once. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Before a watcher filters a value of at least this size, it yields to the event loop. One change may wake hundreds of
 * watchers, which would otherwise block the loop together.
 */
const largeValueBytes = 64 * 1024;

/** The filter of one watcher, for all of its requests. */
export class WatchFilter {
  readonly filter: Filter;
  readonly rowFormat: RowFormat;
  /** The format of the table's values. */
  readonly format: Format;
  readonly reader: DocumentReader;
  /**
   * A signal that the caller must abort when the watcher leaves. Until then, the node tracks which changes concern this
   * filter. It also keeps each changed key's previous value, to tell whether the row matched the filter before the
   * change.
   */
  readonly signal: AbortSignal;

  constructor(filter: Filter, format: RowFormat, signal: AbortSignal) {
    this.filter = filter;
    this.rowFormat = format;
    this.format = format.value;
    this.reader = new DocumentReader(format.value);
    this.signal = signal;
  }
}

export type Watch = (request: WatchRequest) => Promise<ChangePage>;

/**
 * Calls `watch` and passes its changes through `select`. It keeps watching until `select` returns a change or the wait
 * is over.
 */
export async function watchSelected(
  watch: Watch,
  request: WatchRequest,
  clock: Clock,
  select: (changes: readonly Change[]) => readonly Change[] | Promise<readonly Change[]>,
): Promise<ChangePage> {
  const untilMs = clock.monotonicMs() + request.waitMs;
  for (let next = request; ; ) {
    const page = await watch(next);
    if (page.changes.length === 0) return page;
    const { position, isCurrent } = page;
    const changes = await select(page.changes);
    const waitMs = untilMs - clock.monotonicMs();
    if (changes.length > 0 || waitMs <= 0 || request.signal?.aborted) return { changes, position, isCurrent };
    next = { ...request, after: position, waitMs };
  }
}

/**
 * Turns changes of keys into changes of the query's result. A key whose value no longer matches is reported as deleted.
 */
export async function changesOfMatches(query: WatchFilter, all: readonly Change[]): Promise<Change[]> {
  const changes: Change[] = [];
  const pace = paced();
  for (const { key, record, gone, position, transition } of all) {
    const bytes = record.latin1.length + (transition?.former?.stored.latin1.length ?? 0);
    const turn = bytes >= largeValueBytes ? nextTurn() : pace();
    if (turn !== undefined) await turn;
    // A search reads the key as it is shown, which may need a schema.
    if (query.filter.hasSearch) await query.rowFormat.key.prepare?.(key.toString('latin1'));
    const value = gone === undefined ? (transition?.value ?? new Decoded(record)) : undefined;
    const isMatch = value !== undefined && matches(query, key, value);
    if (isMatch === true || (isMatch !== false && (await isMatch))) {
      changes.push({ key, record, gone, position, match: value });
      continue;
    }
    const wasMatch =
      transition === undefined || (transition.former !== undefined && matches(query, key, transition.former));
    if (wasMatch === true || (wasMatch !== false && (await wasMatch))) {
      changes.push({ key, record, gone: gone ?? 'deleted', position, isUnmatched: gone === undefined });
    }
  }
  return changes;
}

/** Tests the value against the query. It returns a promise only if it has to wait, which is rare. */
function matches(query: WatchFilter, key: Buffer, value: Decoded): boolean | Promise<boolean> {
  const { filter, rowFormat, reader } = query;
  const document = reader.withKey(value.document(reader), key);
  if (document === 'lacking' || lacksKeySchema(document, filter.fields)) {
    return awaitRowSchemas(query.format, key, value.stored).then(() => matches(query, key, value));
  }
  return document !== 'not JSON' && filter.matchesInTurns(document, filter.rowOf(rowFormat, key, value.stored));
}
