import { BitacoraError, hasCode, orThrow } from '../../runtime/errors.ts';
import { bestOf } from '../../store/copies.ts';
import { type Consistency, local } from '../consistency.ts';
import { meaningsOf } from '../keys/departed-keys.ts';
import type { IsRemoved, KeyFinder } from '../keys/key-finder.ts';
import { MeantRow } from '../keys/meant-row.ts';
import type { WatchedRows } from '../keys/row-watch.ts';
import type { HolderAnswer, HolderWatch } from '../peers.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { Table } from '../table.ts';
import { beginsWith } from '../view.ts';
import { type Change, type ChangePage, namesOf } from '../watch/change.ts';
import { Decoded } from '../watch/decoded.ts';
import { changesOfMatches, type WatchRequest } from '../watch/watch-filter.ts';
import { formatWatchPosition, type WatchPart } from '../watch/watch-position.ts';
import { readingOf } from '../write/view-write.ts';
import {
  type HeardPage,
  hasPassed,
  heardChanges,
  isFirstWalk,
  knowsRemoved,
  type Share,
  type Unbegun,
} from './heard-changes.ts';
import { latestChanges, type StoredRows } from './latest-changes.ts';
import { PositionPoll } from './position-poll.ts';
import type { ShardParts } from './sharded-reads.ts';
import { OlderNodeError } from './share-questions.ts';
import { narrowedTo, partsOf } from './watch-parts.ts';

const noPrefix = { prefix: Buffer.alloc(0) };
/**
 * A watcher of a table with `maxAge` asks the holders again after this time, because no offset moves when a row
 * expires.
 */
const agedEveryMs = 1_000;

/**
 * Watches all partitions of a divided table, by asking one holder of each for its changes. The watcher's position
 * contains the whole state of the watch, so any node can continue it. See docs/adr/0085-divided-like-whole.md.
 */
export class ShardedWatch {
  readonly #parts: ShardParts;
  readonly #table: Table;
  readonly #poll: PositionPoll;

  constructor(parts: ShardParts, table: Table) {
    this.#parts = parts;
    this.#table = table;
    this.#poll = new PositionPoll(parts.holders, parts.clock);
  }

  /**
   * Waits for the next page of changes. Rejects at once if the table leaves its topic, as in a swap, because no
   * holder's position would show that.
   */
  async next(request: WatchRequest, rows: WatchedRows | undefined): Promise<ChangePage> {
    const { store, replica } = this.#table;
    const ended = new AbortController();
    const end = (): void => ended.abort();
    let stopListening = (): void => {};
    const withdrawn = new Promise<never>((_, reject) => {
      stopListening = store.listeners.add({ withdrawn: () => reject(replica.changes.positions.withdrawal) });
    });
    request.signal?.addEventListener('abort', end);
    if (request.signal?.aborted) end();
    try {
      return await Promise.race([withdrawn, this.#next({ ...request, signal: ended.signal }, rows)]);
    } finally {
      stopListening();
      request.signal?.removeEventListener('abort', end);
      end();
    }
  }

  async #next(request: WatchRequest, rows: WatchedRows | undefined): Promise<ChangePage> {
    const { clock, replica } = this.#parts;
    const { signal } = request;
    const untilMs = clock.monotonicMs() + request.waitMs;
    for (let { after } = request; ; ) {
      if (replica.changes.positions.withdrawal !== undefined) throw replica.changes.positions.withdrawal;
      if (replica.partitions === undefined) throw notCaughtUp('A watch would leave keys out.');
      if (replica.topic!.topicId === undefined) {
        throw new BitacoraError('watch_partial', 'A watch of all parts needs topic ids, which Kafka has from 2.8 on.');
      }
      if (rows?.view.hidesRows && this.#table.keys.haveSpellings) throw mayShowHiddenKeys();
      const nextPage = () => this.#page({ ...request, after }, rows);
      // If the topic has lost offsets that this node has heard of, `Holders` has now forgotten them. The holders then
      // judge whether the watcher's own position is still valid.
      const page = await nextPage().catch((error: unknown) =>
        hasCode(error, 'position_unknown') ? nextPage() : Promise.reject(error),
      );
      if (page === undefined) continue;
      const leftMs = untilMs - clock.monotonicMs();
      if (page.changes.length > 0 || after === 'now' || leftMs <= 0 || signal?.aborted) return page;
      after = page.position;
      const waitMs = after.aged === undefined ? leftMs : Math.min(leftMs, agedEveryMs);
      if (page.isCurrent) await this.#poll.beyond(after, () => this.#onlyHome(request, rows), waitMs, signal);
      if (signal?.aborted) return page;
    }
  }

  /**
   * Fetches one page of changes from the holders. Returns undefined if stray keys or new spellings have appeared
   * meanwhile; the caller must then try again. `again` is set on a repeat within this method, which is never exact.
   * `earlier` has the rows that the previous attempt has found.
   */
  async #page(
    request: WatchRequest,
    rows: WatchedRows | undefined,
    again?: { readonly earlier: StoredRows | undefined },
  ): Promise<ChangePage | undefined> {
    const { holders, replica } = this.#parts;
    const { query, limit } = request;
    const finderNow = () =>
      rows !== undefined && this.#table.keys.haveSpellings ? this.#table.keys.finder : undefined;
    const isExactNow = (): boolean => again === undefined && finderNow() === undefined && holders.strayKeys?.size === 0;
    const [finder, isExact] = [finderNow(), isExactNow()];
    const keys = await this.#storedKeys(request, finder, rows);
    const where = isExact ? query?.filter.json : undefined;
    const asked = { keys, where, isExact, limit, reading: readingOf(this.#table.format) };
    const onlyHome = this.#onlyHome(request, rows);
    // With retention, a page may leave a row to a later one, which needs a replica that has its record.
    const mayAwaitRow = replica.changes.keepsLosers && (again !== undefined || (!isExact && onlyHome === undefined));
    const consistency = mayAwaitRow ? this.#heard : local;
    const shares = await this.#ask(request.after, asked, consistency, finder !== undefined, onlyHome);
    const heard = heardChanges(shares, limit);
    const { position, isCurrent } = heard;
    if (isExact) {
      if (!isExactNow()) return undefined;
      if (shares.some(({ answer }) => answer.changes!.hasStrays)) {
        return this.#page(request, rows, { earlier: undefined });
      }
      const matched = (each: Change): Change => (each.gone ? each : { ...each, match: new Decoded(each.record) });
      return { changes: query === undefined ? heard.changes : heard.changes.map(matched), position, isCurrent };
    }
    if (finder !== finderNow() || hasNewKey(await this.#storedKeys(request, finder, rows), keys)) return undefined;
    if (heard.changes.length === 0) return { changes: [], position, isCurrent };
    const watched = request.keys;
    const isWatched = (key: Buffer): boolean =>
      'prefix' in watched ? beginsWith(key, watched.prefix) : (rows?.view.hasKey(key) ?? true);
    const meant = finder && rows && (await this.#meantRow(heard, finder, rows));
    const marked = meant === undefined ? heard : { ...heard, changes: heard.changes.map((each) => meant.marked(each)) };
    const options = {
      holders,
      consistency: this.#heard,
      finder,
      query,
      showsBytes: rows?.showsBytes ?? true,
      isWatched,
      mayPostpone: shares.every(({ answer }) => answer.changes!.sendsLosers),
      earlier: again?.earlier,
    };
    const latest = await latestChanges(options, marked);
    // A current page tells the watcher that it has every row. So ask again for a record that has arrived only just now.
    if (latest.isIncomplete && isCurrent && again?.earlier === undefined) {
      return this.#page(request, rows, { earlier: latest.rows });
    }
    const plain = { changes: latest.changes, position, isCurrent };
    const page = meant?.appendedTo(plain, request.after, (record) => hasPassed(heard.parts, record)) ?? plain;
    return query === undefined ? page : { ...page, changes: await changesOfMatches(query, page.changes) };
  }

  /** Returns the row that the watched text means now, if it has a value and a key goes in this page. */
  async #meantRow({ changes, parts }: HeardPage, finder: KeyFinder, rows: WatchedRows): Promise<MeantRow | undefined> {
    if (rows.text === undefined || changes.every(({ gone }) => gone === undefined)) return undefined;
    const { holders } = this.#parts;
    const isRemoved: IsRemoved = (copy) => knowsRemoved(parts, copy);
    const lookup = await finder.gather!([rows.text], [], this.#heard, isRemoved);
    const key = finder.watchedKey(rows.text, rows.view, lookup);
    if (key === undefined) return undefined;
    const how = { partitions: holders.all, consistency: this.#heard, valueBytesMax: Number.POSITIVE_INFINITY };
    const { copies } = await holders.copies([key], how);
    const record = bestOf(orThrow(copies[0]!).filter((copy) => !isRemoved(copy)))?.found;
    return record && new MeantRow({ key, record, gone: undefined }, finder.index);
  }

  /** Returns the home of the watched key, if the watch is of one key and no other partition can have a change of it. */
  #onlyHome({ keys }: WatchRequest, rows: WatchedRows | undefined): number | undefined {
    const isOneKey = 'key' in keys && (rows === undefined || !this.#table.keys.haveSpellings);
    return isOneKey && this.#parts.holders.areAtHome([keys.key], false) ? this.#table.homeOf(keys.key) : undefined;
  }

  /**
   * A session with the highest positions in the holders' answers so far. A read with it cannot return an older state of
   * a key than this node has already sent.
   */
  get #heard(): Consistency {
    const { holders } = this.#parts;
    return { level: 'session', positions: new Map(holders.all.map((each) => [each, holders.position(each)])) };
  }

  /**
   * Returns the stored keys to watch. For a single key, they include every spelling of each row that its text may mean.
   */
  async #storedKeys({ keys, after }: WatchRequest, finder: KeyFinder | undefined, rows: WatchedRows | undefined) {
    if ('prefix' in keys) return { prefix: keys.prefix };
    if (finder === undefined || rows?.text === undefined) return { key: keys.key, others: [] };
    const parts = typeof after === 'string' ? [] : partsOf(after, this.#parts.holders.all.length);
    const lookup = await finder.gather!([rows.text], [keys.key], this.#heard, (copy) => knowsRemoved(parts, copy));
    const named = finder.rowText(rows.text, rows.view, lookup);
    const values = new Set([...meaningsOf(finder.values, named), finder.index.placeOf(keys.key)]);
    const spellings = [...values].flatMap((value) => lookup.spellings(value).map(({ key }) => key));
    return { key: keys.key, others: spellings, named };
  }

  async #ask(
    after: WatchRequest['after'],
    asked: Omit<HolderWatch, 'after'>,
    consistency: Consistency,
    haveSpellings: boolean,
    onlyHome: number | undefined,
  ): Promise<Share[]> {
    const { holders } = this.#parts;
    const parts = typeof after === 'string' ? [{ partitions: holders.all }] : partsOf(after, holders.all.length);
    const askPart = async (part: Unbegun): Promise<Share[]> => {
      const isListing = part.position === undefined || isFirstWalk(part.position);
      // If keys have several spellings, ask for the changes of all keys after the first listing. A row leaves the
      // prefix when it is written under a spelling outside the prefix, perhaps at another node.
      const keys = haveSpellings && !isListing && 'prefix' in asked.keys ? noPrefix : asked.keys;
      const how = { consistency, needsIndexes: true, retriesBriefly: true };
      const shares = await holders.ask<HolderAnswer>(part.partitions, how, (send, some) => {
        const from = typeof after === 'string' ? after : formatWatchPosition(narrowedTo(part as WatchPart, some));
        return send({ kind: 'watch', watch: { ...asked, keys, after: from } });
      });
      return shares.map(({ partitions, answer }) => {
        const before = { partitions, position: part.position && narrowedTo(part as WatchPart, partitions) };
        if (!(answer instanceof BitacoraError) && answer.changes !== undefined) {
          return { before, answer: { ...answer, changes: answer.changes } };
        }
        // A watch of one key continues even if other partitions are unavailable. Its position in those stays the same.
        const isNeeded = onlyHome === undefined || partitions.includes(onlyHome);
        if (!isNeeded && before.position !== undefined && !hasCode(answer, 'position_gone')) {
          const changes = { items: [], position: formatWatchPosition(before.position), isCurrent: true };
          return { before, answer: { keys: [], copies: [], changes } };
        }
        orThrow(answer);
        const detail = `The node with partition ${partitions[0]} is too old for a watch of all parts. Upgrade it.`;
        throw new OlderNodeError('partition_unavailable', detail);
      });
    };
    return (await Promise.all(parts.map(askPart))).flat();
  }
}

/**
 * Returns the error for a client that may read only some rows of a table whose keys have several spellings. Its watch
 * would have to follow spellings that the client may not see, and the position could reveal one.
 */
function mayShowHiddenKeys(): BitacoraError {
  const detail =
    'Keys of this divided table have several spellings, so a watch of all parts needs the right to read all of them. Use a live query.';
  return new BitacoraError('watch_partial', detail);
}

/** Whether `now` names a spelling that `asked` has not. */
function hasNewKey(now: HolderWatch['keys'], asked: HolderWatch['keys']): boolean {
  const names = new Set(namesOf(asked));
  return namesOf(now).some((name) => !names.has(name));
}
