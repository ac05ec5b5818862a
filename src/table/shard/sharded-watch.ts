import { BitacoraError, hasCode, knownError, orThrow } from '../../runtime/errors.ts';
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
import { gone } from '../watch/positions.ts';
import { changesOfMatches, type WatchRequest } from '../watch/watch-filter.ts';
import { endsOf, formatWatchPosition, type WatchPart, type WatchPosition } from '../watch/watch-position.ts';
import { readingOf } from '../write/view-write.ts';
import {
  type HeardPage,
  hasPassed,
  heardChanges,
  isFirstWalk,
  removedAt,
  type Share,
  type Unbegun,
} from './heard-changes.ts';
import { copiesOf, latestChanges } from './latest-changes.ts';
import { PositionPoll } from './position-poll.ts';
import { SentAhead } from './sent-ahead.ts';
import type { ShardParts } from './sharded-reads.ts';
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
      const page = await this.#checkedPage({ ...request, after }, rows);
      if (page === undefined) continue;
      const leftMs = untilMs - clock.monotonicMs();
      if (page.changes.length > 0 || after === 'now' || leftMs <= 0 || signal?.aborted) return page;
      after = page.position;
      const waitMs = after.aged === undefined ? leftMs : Math.min(leftMs, agedEveryMs);
      if (page.isCurrent) await this.#poll.beyond(after, () => this.#onlyHome(request, rows), waitMs, signal);
      if (signal?.aborted) return page;
    }
  }

  /** Works like `#page`, but reports offsets that the topic has lost as `position_gone`. */
  async #checkedPage(request: WatchRequest, rows: WatchedRows | undefined): Promise<ChangePage | undefined> {
    // A lost offset may be only this node's, and `Holders` has then forgotten it. So ask once more.
    for (let attempt = 0; attempt < 2; attempt += 1) {
      const page = await this.#page(request, rows).catch(knownError);
      if (!hasCode(page, 'position_unknown')) return orThrow(page);
    }
    throw gone('the topic has lost records');
  }

  /**
   * Fetches one page of changes from the holders. Returns undefined if stray keys or new spellings have appeared
   * meanwhile; the caller must then try again.
   */
  async #page(
    request: WatchRequest,
    rows: WatchedRows | undefined,
    mayBeExact = true,
  ): Promise<ChangePage | undefined> {
    const { holders } = this.#parts;
    const { after, query, limit } = request;
    const parts = typeof after === 'string' ? [] : this.#knownParts(after);
    const ahead = new SentAhead(typeof after === 'string' ? undefined : after.ahead, parts);
    const finderNow = () =>
      rows !== undefined && this.#table.keys.haveSpellings ? this.#table.keys.finder : undefined;
    const isExactNow = (): boolean =>
      mayBeExact && ahead.earlier === undefined && finderNow() === undefined && holders.strayKeys?.size === 0;
    const [finder, isExact] = [finderNow(), isExactNow()];
    const storedKeys = () => this.#storedKeys(request, finder, rows, this.#session(ahead), removedAt({ parts }));
    const keys = await storedKeys();
    const where = isExact ? query?.filter.json : undefined;
    const asked = { keys, where, isExact, limit, reading: readingOf(this.#table.format) };
    const shares = await this.#ask(after, asked, finder !== undefined, this.#onlyHome(request, rows));
    const heard = heardChanges(shares, limit);
    const { position, isCurrent } = heard;
    if (isExact) {
      if (!isExactNow()) return undefined;
      if (shares.some(({ answer }) => answer.changes!.hasStrays)) return this.#page(request, rows, false);
      const matched = (each: Change): Change => (each.gone ? each : { ...each, match: new Decoded(each.record) });
      return { changes: query === undefined ? heard.changes : heard.changes.map(matched), position, isCurrent };
    }
    if (finder !== finderNow() || hasNewKey(await storedKeys(), keys)) return undefined;
    if (heard.changes.length === 0) return ahead.notedIn({ changes: [], position, isCurrent }, heard.parts);
    const watched = request.keys;
    const isWatched = (key: Buffer): boolean =>
      'prefix' in watched ? beginsWith(key, watched.prefix) : (rows?.view.hasKey(key) ?? true);
    const meant = finder && rows && (await this.#meantRow(heard, finder, rows, this.#session(ahead)));
    const marked = meant === undefined ? heard : { ...heard, changes: heard.changes.map((each) => meant.marked(each)) };
    const showsBytes = rows?.showsBytes ?? true;
    const options = { holders, consistency: this.#session(ahead), finder, showsBytes, isWatched, ahead };
    const latest = { changes: await latestChanges(options, marked), position, isCurrent };
    const extended = meant?.appendedTo(latest, after, (record) => hasPassed(heard.parts, record)) ?? latest;
    const page = ahead.notedIn(extended, heard.parts);
    return query === undefined ? page : { ...page, changes: await changesOfMatches(query, page.changes) };
  }

  /** Splits a position into its parts. Throws if it names a partition in which this node would not look for rows. */
  #knownParts(position: WatchPosition): WatchPart[] {
    const { holders, replica } = this.#parts;
    const count = holders.all.length;
    const parts = partsOf(position, count);
    if (parts.every(({ partitions }) => partitions.every((partition) => partition < count))) return parts;
    replica.changes.positions.recognizeWhole(position);
    throw notCaughtUp('It does not know all partitions of this position yet.');
  }

  /** Returns the row that the watched text means now, if it has a value and a key goes in this page. */
  async #meantRow(
    heard: HeardPage,
    finder: KeyFinder,
    { text, view }: WatchedRows,
    consistency: Consistency,
  ): Promise<MeantRow | undefined> {
    if (text === undefined || heard.changes.every((change) => change.gone === undefined)) return undefined;
    const key = finder.watchedKey(text, view, await finder.gather!([text], [], consistency, removedAt(heard)));
    if (key === undefined) return undefined;
    const [copies] = await copiesOf({ holders: this.#parts.holders, consistency }, [key], heard);
    const record = bestOf(copies!)?.found;
    return record && new MeantRow({ key, record, gone: undefined }, finder.index);
  }

  /** Returns the home of the watched key, if the watch is of one key and no other partition can have a change of it. */
  #onlyHome({ keys }: WatchRequest, rows: WatchedRows | undefined): number | undefined {
    const isOneKey = 'key' in keys && (rows === undefined || !this.#table.keys.haveSpellings);
    return isOneKey && this.#parts.holders.areAtHome([keys.key], false) ? this.#table.homeOf(keys.key) : undefined;
  }

  /**
   * Returns a session with the highest positions in the holders' answers so far, and with the records that the watcher
   * has got ahead. A read with it cannot return an older state of a key than the watcher has.
   */
  #session({ earlier }: SentAhead): Consistency {
    const { holders } = this.#parts;
    const ends = endsOf(earlier);
    const positionIn = (partition: number): number => Math.max(holders.position(partition), ends[partition] ?? 0);
    return { level: 'session', positions: new Map(holders.all.map((each) => [each, positionIn(each)])) };
  }

  /**
   * Returns the stored keys to watch. For a single key, they include every spelling of each row that its text may mean.
   */
  async #storedKeys(
    { keys }: WatchRequest,
    finder: KeyFinder | undefined,
    rows: WatchedRows | undefined,
    consistency: Consistency,
    isRemoved: IsRemoved,
  ) {
    if ('prefix' in keys) return { prefix: keys.prefix };
    if (finder === undefined || rows?.text === undefined) return { key: keys.key, others: [] };
    const lookup = await finder.gather!([rows.text], [keys.key], consistency, isRemoved);
    const named = finder.rowText(rows.text, rows.view, lookup);
    const values = new Set([...meaningsOf(finder.values, named), finder.index.placeOf(keys.key)]);
    const spellings = [...values].flatMap((value) => lookup.spellings(value).map(({ key }) => key));
    return { key: keys.key, others: spellings, named };
  }

  async #ask(
    after: WatchRequest['after'],
    asked: Omit<HolderWatch, 'after'>,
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
      const how = { consistency: local, needsIndexes: true };
      const shares = await holders.ask<HolderAnswer>(part.partitions, how, (send, some) => {
        const from = typeof after === 'string' ? after : formatWatchPosition(narrowedTo(part as WatchPart, some));
        return send({ kind: 'watch', watch: { ...asked, keys, after: from } });
      });
      return shares.map(({ partitions, answer }) => {
        const before = { partitions, position: part.position && narrowedTo(part as WatchPart, partitions) };
        if (!(answer instanceof BitacoraError)) return { before, answer: { ...answer, changes: answer.changes! } };
        // A watch of one key continues even if other partitions are unavailable. Its position in those stays the same.
        const isNeeded = onlyHome === undefined || partitions.includes(onlyHome);
        if (!isNeeded && before.position !== undefined && !hasCode(answer, 'position_gone')) {
          const changes = { items: [], position: formatWatchPosition(before.position), isCurrent: true };
          return { before, answer: { keys: [], copies: [], changes } };
        }
        throw answer;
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
