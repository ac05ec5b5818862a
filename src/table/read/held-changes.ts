import { Filter } from '../../query/filter.ts';
import { nextTurn } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import type { HeldChanges, HolderWatch, RowText } from '../peers.ts';
import type { Change, FormerSpellings, WatchedKeys } from '../watch/change.ts';
import { KeptFilters } from '../watch/kept-filters.ts';
import { changesOfMatches, WatchFilter, type WatchRequest } from '../watch/watch-filter.ts';
import { formatWatchPosition, inPartitions, parseWatchPosition, type WatchPosition } from '../watch/watch-position.ts';
import { reachWatcher, type WatchedTable, watchStoredKeys } from './stored-keys.ts';

/** How long an unused filter is kept. This is enough for an idle watcher, which asks again after a minute at most. */
const filterKeptMs = 90_000;

interface HeldTable extends WatchedTable {
  readonly keys: { formerSpellings(keys: readonly Buffer[], named: RowText): FormerSpellings | undefined };
  homeOf(key: Buffer): number;
}

export interface ChangesForNode {
  readonly changes: readonly Change[];
  readonly facts: HeldChanges;
}

/**
 * Gives another node the changes in some partitions, for a watch of a whole divided table. It never waits for new
 * changes.
 */
export class HeldWatches {
  readonly #table: HeldTable;
  readonly #filters: KeptFilters;

  constructor(table: HeldTable) {
    this.#table = table;
    this.#filters = new KeptFilters(table.clock, filterKeptMs);
    table.replica.stopping.addEventListener('abort', () => this.#filters.clear());
  }

  next(watch: HolderWatch, partitions: readonly number[]): Promise<ChangesForNode> {
    const { format } = this.#table;
    const { where } = watch;
    if (where === undefined) return this.#next(watch, partitions, undefined);
    const make = (signal: AbortSignal) =>
      new WatchFilter(Filter.parse(where).typed(format.value.types), format, signal);
    return this.#filters.use(where, make, (query) => this.#next(watch, partitions, query));
  }

  async #next(watch: HolderWatch, partitions: readonly number[], query: WatchFilter | undefined) {
    const { limit, isExact } = watch;
    const { store, clock } = this.#table;
    const { changes: source } = this.#table.replica;
    const asked = new Set(partitions);
    // An exact watch relies on each key lying only in its home. The asking node may not know of a stray record, because
    // the record is new or already gone. `hasStrays` makes it ask again without `isExact`.
    let hasStrays = false;
    const noteStray = (key: Buffer, { partition }: StoredValue): void => {
      hasStrays ||= asked.has(partition) && partition !== this.#table.homeOf(key);
    };
    const mayUncover: WatchedKeys['mayUncover'] = ({ name, record }, isMatched) => {
      if (isMatched && isExact) noteStray(Buffer.from(name, 'latin1'), record);
      return isMatched && !isExact;
    };
    const keys = { ...this.#keysOf(watch), mayUncover };
    // Selects the changes to send. If a key may lie in several partitions, changes in the other partitions count too,
    // because they may uncover the key's record in a requested partition. The first listing needs only keys that also
    // have a record in a requested partition. The node that is asked for the winner may not have read it yet.
    const isAsked = ({ key, record, position: { walk } }: Change): boolean => {
      if (asked.has(record.partition) || isExact) return asked.has(record.partition);
      const isListing = walk !== undefined && walk.since === undefined;
      return !isListing || store.copies(key, clock.nowMs()).some(({ partition }) => asked.has(partition));
    };
    let after = await this.#ownPosition(watch, partitions);
    let page = await watchStoredKeys(this.#table, { keys, after, query, limit, waitMs: 0 });
    // Read on until there is a change to send, or a requested partition's offset has moved. The answer has only those
    // offsets, so the other node would otherwise repeat the same question.
    while (!page.isCurrent && !page.changes.some(isAsked) && standsStill(after, page.position, partitions)) {
      after = page.position;
      await nextTurn();
      page = await watchStoredKeys(this.#table, { keys, after, query, limit, waitMs: 0 });
    }
    const own = page.changes.filter(isAsked);
    if (isExact) for (const { key, record } of own) noteStray(key, record);
    const changes = query === undefined ? own : await changesOfMatches(query, own);
    const topic = source.positions.wholeName;
    const textOf = (position: WatchPosition) => formatWatchPosition({ ...inPartitions(position, partitions), topic });
    const items = changes.map(({ gone, isUnmatched, isIdle, position }) => ({
      gone,
      isUnmatched,
      isIdle,
      position: textOf(position),
    }));
    const { position, isCurrent } = page;
    return { changes, facts: { items, position: textOf(position), isCurrent, hasStrays } };
  }

  #keysOf({ keys }: HolderWatch): WatchedKeys {
    if ('prefix' in keys) return keys;
    const { key, others, named } = keys;
    return { key, others, former: named && this.#table.keys.formerSpellings([key], named) };
  }

  /**
   * Converts the watcher's position into a position of this node. Without `isExact`, the first walk through the keys is
   * followed by a second one, which sends all keys that have changed meanwhile. That is needed because the asking node
   * may show a key's value before this node's walk has come to that key.
   */
  async #ownPosition({ after, isExact }: HolderWatch, partitions: readonly number[]): Promise<WatchRequest['after']> {
    const { changes } = this.#table.replica;
    const { positions } = changes;
    if (after === 'now' || (after === 'start' && isExact)) return after;
    const given = after === 'start' ? undefined : parseWatchPosition(after);
    const now = (): WatchPosition => positions.now(positions.caughtUp());
    if (given === undefined) return { ...now(), walk: { after: undefined, since: undefined, reached: now().seen } };
    await reachWatcher(this.#table, changes.ownPosition(given, partitions));
    const own = changes.ownPosition(given, partitions);
    const { walk } = own;
    const isListing = walk !== undefined && walk.since === undefined;
    return isListing && !isExact ? { ...own, walk: { ...walk, reached: walk.reached ?? own.seen } } : own;
  }
}

function standsStill(before: WatchRequest['after'], after: WatchPosition, partitions: readonly number[]): boolean {
  if (typeof before === 'string' || before.walk !== undefined || after.walk !== undefined) return false;
  return partitions.every((partition) => (before.seen[partition] ?? 0) === (after.seen[partition] ?? 0));
}
