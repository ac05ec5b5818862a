import { BitacoraError, orThrow } from '../../runtime/errors.ts';
import { type Consistency, local } from '../consistency.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import type { WatchedRows } from '../keys/row-watch.ts';
import type { HolderAnswer, HolderWatch } from '../peers.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { Table } from '../table.ts';
import { beginsWith } from '../view.ts';
import type { Change, ChangePage } from '../watch/change.ts';
import { Decoded } from '../watch/decoded.ts';
import { changesOfMatches, type WatchRequest } from '../watch/watch-filter.ts';
import {
  formatWatchPosition,
  parseWatchPosition,
  type WatchPart,
  type WatchPosition,
} from '../watch/watch-position.ts';
import { type HeardChange, latestChanges } from './latest-changes.ts';
import { PositionPoll } from './position-poll.ts';
import type { ShardParts } from './sharded-reads.ts';
import { OlderNodeError } from './share-questions.ts';
import { narrowedTo, partsOf, positionOf } from './watch-parts.ts';

/** A new watcher has no position yet. */
type Unbegun = Pick<WatchPart, 'partitions'> & { readonly position?: WatchPosition | undefined };

/** One holder's page for some partitions. `before` is where the watcher was in them. */
interface Share {
  readonly before: Unbegun;
  readonly answer: HolderAnswer & Required<Pick<HolderAnswer, 'changes'>>;
}

const noPrefix = { prefix: Buffer.alloc(0) };

/**
 * Watches all partitions of a divided table, by asking one holder of each for its changes. The position has all that a
 * watch needs, so it continues at any node. See docs/adr/0085-divided-like-whole.md.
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

  /** Rejects at once if the table leaves its topic, as in a swap, because no holder's position would show that. */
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
      const page = await this.#page({ ...request, after }, rows);
      if (page === undefined) continue;
      const leftMs = untilMs - clock.monotonicMs();
      if (page.changes.length > 0 || after === 'now' || leftMs <= 0 || signal?.aborted) return page;
      after = page.position;
      if (page.isCurrent) await this.#poll.beyond(after, leftMs, signal);
      if (signal?.aborted) return page;
    }
  }

  /** Returns undefined if what the request has assumed about the keys has changed, so that it has to be repeated. */
  async #page(request: WatchRequest, rows: WatchedRows | undefined): Promise<ChangePage | undefined> {
    const { holders } = this.#parts;
    const { query, limit } = request;
    const finderNow = () =>
      rows !== undefined && this.#table.keys.haveSpellings ? this.#table.keys.finder : undefined;
    const isExactNow = (): boolean => finderNow() === undefined && holders.strayKeys?.size === 0;
    const [finder, isExact] = [finderNow(), isExactNow()];
    const keys = await this.#storedKeys(request, finder, rows);
    const where = isExact ? query?.filter.json : undefined;
    const shares = await this.#ask(request.after, { keys, where, isExact, limit }, finder !== undefined);
    const heard = heardChanges(shares, limit);
    if (isExact) {
      if (!isExactNow()) return undefined;
      const matched = (each: Change): Change => (each.gone ? each : { ...each, match: new Decoded(each.record) });
      return { ...heard, changes: query === undefined ? heard.changes : heard.changes.map(matched) };
    }
    if (finder !== finderNow() || countOf(await this.#storedKeys(request, finder, rows)) > countOf(keys)) {
      return undefined;
    }
    if (heard.changes.length === 0) return heard;
    const watched = request.keys;
    const isWatched = (key: Buffer): boolean =>
      'prefix' in watched ? beginsWith(key, watched.prefix) : (rows?.view.hasKey(key) ?? true);
    const options = { holders, consistency: this.#heard, finder, showsBytes: rows?.showsBytes ?? true, isWatched };
    const latest = await latestChanges(options, heard.changes);
    return { ...heard, changes: query === undefined ? latest : await changesOfMatches(query, latest) };
  }

  /** The positions of all answers so far. No later state of a key is older than one that this node has sent. */
  get #heard(): Consistency {
    const { holders } = this.#parts;
    return { level: 'session', positions: new Map(holders.all.map((each) => [each, holders.position(each)])) };
  }

  /** Adds to a watched key the spellings of all rows that its text may mean. */
  async #storedKeys({ keys }: WatchRequest, finder: KeyFinder | undefined, rows: WatchedRows | undefined) {
    if ('prefix' in keys) return { prefix: keys.prefix };
    if (finder === undefined || rows?.text === undefined) return { key: keys.key, others: [] };
    const lookup = await finder.gather!([rows.text], [keys.key], this.#heard);
    const values = new Set([...finder.candidates(rows.text, rows.view, lookup), finder.index.placeOf(keys.key)]);
    const spellings = [...values].flatMap((value) => lookup.spellings(value).map(({ key }) => key));
    return { key: keys.key, others: spellings };
  }

  async #ask(
    after: WatchRequest['after'],
    asked: Omit<HolderWatch, 'after'>,
    haveSpellings: boolean,
  ): Promise<Share[]> {
    const { holders } = this.#parts;
    const parts = typeof after === 'string' ? [{ partitions: holders.all }] : partsOf(after, holders.all.length);
    const askPart = async (part: Unbegun): Promise<Share[]> => {
      const isListing = part.position === undefined || isFirstWalk(part.position);
      // A row leaves a prefix when it is written under a spelling outside of it, perhaps at another node.
      const keys = haveSpellings && !isListing && 'prefix' in asked.keys ? noPrefix : asked.keys;
      const how = { consistency: local, needsIndexes: true };
      const shares = await holders.ask<HolderAnswer>(part.partitions, how, (send, some) => {
        const from = typeof after === 'string' ? after : formatWatchPosition(narrowedTo(part as WatchPart, some));
        return send({ watch: { ...asked, keys, after: from } });
      });
      return shares.map(({ partitions, answer }) => {
        const sound = orThrow(answer);
        const before = { partitions, position: part.position && narrowedTo(part as WatchPart, partitions) };
        if (sound.changes !== undefined) return { before, answer: { ...sound, changes: sound.changes } };
        const detail = `The node with partition ${partitions[0]} is too old for a watch of all parts. Upgrade it.`;
        throw new OlderNodeError('partition_unavailable', detail);
      });
    };
    return (await Promise.all(parts.map(askPart))).flat();
  }
}

/**
 * Puts the holders' pages one after the other. Each gets an equal part of `limit`, so that none waits for a busy one.
 */
function heardChanges(shares: readonly Share[], limit: number): ChangePage & { changes: HeardChange[] } {
  const parts = shares.map(({ before, answer }) => ({ ...before, position: before.position ?? beginningOf(answer) }));
  const changes: HeardChange[] = [];
  let isCurrent = true;
  const busy = shares.filter(({ answer }) => answer.keys.length > 0).length;
  for (const [at, { before, answer }] of shares.entries()) {
    const { items, position, isCurrent: isPartCurrent } = answer.changes!;
    const count = Math.min(items.length, Math.ceil(limit / busy), limit - changes.length);
    const moveTo = (text: string): void => {
      parts[at] = { partitions: before.partitions, position: parseWatchPosition(text) };
    };
    for (const [i, { gone, isUnmatched = false, position: text }] of items.slice(0, count).entries()) {
      const former = changes.at(-1)?.position ?? positionOf(parts);
      moveTo(text);
      const state = { key: answer.keys[i]!, record: answer.copies[i]![0]!.found!, gone, isUnmatched };
      const isListed = isFirstWalk(parts[at]!.position);
      const isAsked = before.partitions.includes(state.record.partition);
      const elsewhere = isAsked
        ? undefined
        : state.record.offset < seenIn(parts, state.record.partition)
          ? 'passed'
          : 'ahead';
      changes.push({ ...state, position: positionOf(parts), before: former, isListed, elsewhere });
    }
    if (count === items.length) moveTo(position);
    isCurrent &&= count === items.length && isPartCurrent;
  }
  return { changes, position: positionOf(parts), isCurrent };
}

/** Returns the position at which a holder has begun its first walk, before any key. */
function beginningOf({ changes }: Share['answer']): WatchPosition {
  const first = parseWatchPosition(changes!.items[0]?.position ?? changes!.position);
  if (changes!.items.length === 0) return first;
  return { ...first, walk: { after: undefined, since: undefined, reached: first.walk?.reached } };
}

function seenIn(parts: readonly WatchPart[], partition: number): number {
  const part = parts.find(({ partitions }) => partitions.includes(partition));
  return part?.position.seen[part.partitions.indexOf(partition)] ?? 0;
}

function isFirstWalk({ walk }: WatchPosition): boolean {
  return walk !== undefined && walk.since === undefined;
}

/** Such a watch has to follow spellings that its client may not see, and its position could name one. */
function mayShowHiddenKeys(): BitacoraError {
  const detail =
    'Keys of this divided table have several spellings, so a watch of all parts needs the right to read all of them. Use a live query.';
  return new BitacoraError('watch_partial', detail);
}

function countOf(keys: HolderWatch['keys']): number {
  return 'key' in keys ? keys.others.length : 0;
}
