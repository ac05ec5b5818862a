import type { Lineage } from '../../kafka/follow/lineage.ts';
import type { BitacoraError } from '../../runtime/errors.ts';
import { nextTurn } from '../../runtime/turns.ts';
import { type Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import type { KeyState, StoredValue } from '../../store/store.ts';
import type { MemoryBudget } from '../memory/memory-budget.ts';
import type { Version } from '../protocol/operation.ts';
import { Agings } from './agings.ts';
import { type ChangePage, matcher, namesOf } from './change.ts';
import { Decoded, type Transition } from './decoded.ts';
import { Interests } from './interests.ts';
import { Positions, type PositionsOptions } from './positions.ts';
import { RecentChanges, Recorded, type Selection } from './recent-changes.ts';
import { Removals } from './removals.ts';
import { WaitingWatchers } from './waiting-watchers.ts';
import { newWalk, walkPage, withRemovals } from './walks.ts';
import type { WatchRequest } from './watch-filter.ts';
import { endsOf, type WatchPosition, withinPartitions, withOffsets, withStarts } from './watch-position.ts';

export interface ChangesOptions extends PositionsOptions {
  /** How many bytes of recent changes to keep, for all watchers together. */
  readonly recentBytesMax?: number | undefined;
  readonly memory?: Pick<MemoryBudget, 'working'> | undefined;
  /** Returns the spellings of a changed key, so that their watchers are woken too. Undefined wakes all watchers. */
  readonly spellingsOf: (key: Buffer) => readonly { readonly key: Buffer }[] | undefined;
  /** Whether a key may have several spellings, so that a tombstone may hide a value under other bytes. */
  readonly haveSpellings?: () => boolean;
  /**
   * Whether a record counts as a change although it loses to one in another partition. A divided table with retention
   * needs that: once the winner is removed, its holder leaves it to the loser's holder to send the uncovered record.
   */
  readonly keepsLosers?: () => boolean;
}

interface SharedPage {
  readonly after: WatchPosition;
  /**
   * Identifies the request that this cached page of changes answers. It encodes the watched keys, the most changes in a
   * page, and whether the watcher filters the changes by a query.
   */
  readonly name: string;
  readonly page: ChangePage;
}

const defaultRecentBytesMax = 8 * 1024 * 1024;
/** How long to keep recent changes after the last watcher has left, so that watchers can reconnect. */
const keptWithoutWatchersMs = 120_000;
/** The most pages in the cache of shared pages. Watchers that keep pace with each other need no more. */
const sharedPagesMax = 32;
/**
 * How many waiting live queries are woken in one turn of the event loop, among those whose filter requires a field to
 * equal a constant. The number can be high, because only a change of a row with that constant wakes such a query, so
 * each usually has just one change to send.
 */
const interestedPerTurn = 256;
/** If more rows than this have aged at once, all watchers are woken. */
const agedWakesMax = 1_000;

/**
 * The changes of a table, for any number of watchers. It keeps no state for them: a watcher brings its position and
 * gets what has changed since. Recent changes are kept once for all watchers. For older ones, it walks through the keys
 * of the store and returns the latest state of each that has changed. See docs/adr/0017-watches-without-state.md.
 */
export class Changes {
  readonly positions: Positions;
  /** The rows that have recently become older than `maxAge`. It is undefined if the table has no `maxAge`. */
  readonly agings: Agings | undefined;
  readonly #options: ChangesOptions;
  readonly #recent = new RecentChanges();
  readonly #heldRecent: Holding;
  #lastBase: WatchPosition | undefined;
  #isKept = false;
  #usedAtMs = 0;
  readonly #removals: Removals;
  readonly #waits = new WaitingWatchers();
  /**
   * The waiting watchers whose filter requires a field to equal a constant, such as `status = "open"`. Such a watcher
   * is woken only if a changed row has that field value, before or after the change (see `Interests`). Other watchers
   * are woken by any change of a watched key.
   */
  readonly #interested = new WaitingWatchers(interestedPerTurn);
  readonly #interests = new Interests((name) => {
    if (name === undefined) this.#interested.wakeAll(this.#beforeNext());
    else if (this.#interested.has(name)) this.#interested.wake(name, this.#beforeNext());
  });
  /** Caches the latest pages, newest first, because thousands of watchers of the same keys get the same pages. */
  readonly #sharedPages: SharedPage[] = [];

  constructor(options: ChangesOptions) {
    this.#options = options;
    this.positions = new Positions(options);
    const account = options.memory?.working.account ?? new WorkingMemory();
    this.#removals = new Removals(undefined, account);
    this.agings = options.store.maxAgeMs === undefined ? undefined : new Agings(options, account);
    const giveWay = (): void => {
      while (this.#recent.bytes > 0) this.#recent.trim();
      this.#dropped();
    };
    this.#heldRecent = account.open('caches', { giveWay });
  }

  /**
   * Whether watchers or listeners need the changes. If so, the caller must call `applied` for each record that changes
   * the store.
   */
  get isWatched(): boolean {
    const { store, clock } = this.#options;
    if (this.#isKept && !this.#isWaitedFor && clock.monotonicMs() - this.#usedAtMs >= keptWithoutWatchersMs) {
      this.#forget();
    }
    return this.#isKept || store.listeners.withChanged.length > 0;
  }

  get #isWaitedFor(): boolean {
    return this.#waits.size > 0 || this.#interested.size > 0;
  }

  /**
   * Returns the key's state before a record is applied, to be passed to `applied`. It includes the value only while
   * there are live queries.
   */
  before(key: Buffer, nowMs: number): Version | KeyState | undefined {
    const { store } = this.#options;
    return this.#interests.size > 0 ? store.state(key, Number.NEGATIVE_INFINITY) : store.copies(key, nowMs)[0];
  }

  /** Records the change and wakes its watchers. Call it after the store has applied the record. */
  applied(key: Buffer, { partition, offset }: Version, former: Version | KeyState | undefined): void {
    const formerState = former !== undefined && 'record' in former ? former : undefined;
    const before = formerState?.record ?? (former as Version | undefined);
    const { store, lineage, clock, recentBytesMax = defaultRecentBytesMax } = this.#options;
    const state = store.state(key, clock.nowMs())!;
    // The key's state is unchanged if the record lost to a newer copy in another partition.
    const isSame = before?.partition === state.record.partition && before.offset === state.record.offset;
    // Ignore a record that changes nothing here, but only if Kafka has never deleted records of the topic. Otherwise a
    // watcher may come from a node that still had the deleted records. Its state of the key may differ, so it needs
    // this change.
    if (isSame && !this.#options.keepsLosers?.() && !lineage()!.logStarts.some((start) => start > 0)) return;
    const name = key.toString('latin1');
    if (!isSame) this.#tell(name, state.record);
    if (!this.#isKept) return;
    const base = this.#base(lineage()!);
    if (this.#waits.size > 0) this.#wake(key, name, this.#beforeNext());
    let transition: Transition | undefined;
    if (this.#interests.size > 0) {
      // If memory had already dropped the expired value before its tombstone came, the former value is unknown, and so
      // is which live queries it matched.
      const isFormerLost =
        formerState === undefined &&
        state.gone === 'expired' &&
        store.state(key, Number.NEGATIVE_INFINITY)!.gone === 'expired';
      if (!isSame && !isFormerLost) transition = { former: decodedOf(formerState), value: decodedOf(state) };
      this.#interests.add(this.#recent.next, transition, key);
    }
    this.#recent.push(new Recorded(name, state, { partition, offset }, base, transition));
    this.#heldRecent.resize(this.#recent.bytes);
    if (this.#recent.bytes <= recentBytesMax) return;
    this.#recent.trim();
    this.#dropped();
  }

  /** The position right before the change that is being recorded. */
  #beforeNext(): WatchPosition {
    const position = this.#recent.last?.position ?? { ...this.#lastBase!, seen: this.#recent.since };
    return this.agings?.told(position) ?? position;
  }

  #wake(key: Buffer, name: string, before: WatchPosition): void {
    this.#waits.wake(name, before);
    const spellings = this.#options.spellingsOf(key);
    if (spellings === undefined) this.#waits.wakeAll(before);
    for (const each of spellings ?? []) this.#waits.wake(each.key.toString('latin1'), before);
  }

  /** Wakes the watchers of rows that have aged. Call it once `agings` has all rows that had aged by `timeMs`. */
  publishAgings(timeMs: number): void {
    const { agings } = this;
    if (agings === undefined) return;
    const lineage = this.#options.lineage();
    const before = lineage && agings.told(this.positions.now(lineage));
    const names = agings.publish(timeMs);
    if (before === undefined || !this.#isWaitedFor || names?.length === 0) return;
    this.#interested.wakeAll(before);
    if (names === undefined || names.length > agedWakesMax) this.#waits.wakeAll(before);
    else for (const name of names) this.#wake(Buffer.from(name, 'latin1'), name, before);
  }

  #wakeAll(outcome: WatchPosition | 'cleared'): void {
    this.#waits.wakeAll(outcome);
    this.#interested.wakeAll(outcome);
  }

  /** Tells the listeners that the key's value has expired. Its tombstone follows, unless no node can write one. */
  expired(key: Buffer, id: number): void {
    const { listeners } = this.#options.store;
    if (listeners.withChanged.length > 0) this.#tell(key.toString('latin1'), undefined);
    for (const listener of listeners.with.expired) listener.expired(key, id);
  }

  /**
   * Starts to collect the keys that are about to be dropped, so that watchers can be told of them. Call it before
   * memory drops the records below the offsets `starts`.
   */
  beginRemovals(starts: readonly number[]): void {
    if (this.#options.onlyGrows) return;
    const { logStarts, positions } = this.#options.lineage()!;
    for (const [partition, start] of starts.entries()) {
      // Watchers are sent a list of the keys that Kafka's retention has removed. Start that list for a partition only
      // if this node has read all the records that are being removed. Otherwise the list would be incomplete: a watcher
      // that comes from another node may have seen keys that this node never read.
      const isRead = start <= positions[partition]!;
      if (isRead && start > logStarts[partition]!) this.#removals.begin(partition, logStarts[partition]!, start);
    }
  }

  /** Notes that memory has dropped a record that Kafka has deleted. */
  removed(key: Buffer, record: StoredValue, isIdle: boolean): void {
    const name = key.toString('latin1');
    this.#removals.add({ name, record, isIdle });
    if (!isIdle || this.#options.haveSpellings?.()) this.#tell(name, undefined);
  }

  /**
   * Call this when memory has finished dropping the records that Kafka's retention has deleted. It completes the list
   * of their keys, and wakes all watchers so that they are told of these keys.
   */
  endRemovals(): void {
    this.#removals.end([...(this.#options.lineage()?.positions ?? [])]);
    this.#lastBase = undefined;
    this.#sharedPages.length = 0;
    if (this.#isWaitedFor) this.#wakeAll(this.positions.now(this.#options.lineage()!));
  }

  withdraw(error: BitacoraError | undefined): void {
    this.positions.withdrawal = error;
    if (error === undefined) return;
    this.#wakeAll('cleared');
    this.#options.store.listeners.tell('withdrawn');
  }

  #tell(key: string, record: Version | undefined): void {
    for (const listener of this.#options.store.listeners.withChanged) listener.changed(key, record);
  }

  /** Call this before memory is cleared because the topic was recreated or has lost records. */
  clear(): void {
    this.invalidate();
    this.#options.store.listeners.tell('cleared');
  }

  /** Forgets all changes, and invalidates the watchers' positions. */
  invalidate(): void {
    this.positions.clearedAtMs = this.#options.clock.nowMs();
    this.#forget();
    this.#removals.clear();
    this.agings?.clear();
    this.#wakeAll('cleared');
  }

  /**
   * Returns the next page of changes after the watcher's position `after`, as soon as there is one. The node must
   * already have read up to that position. Rejects with `position_gone` if changes since then may be missing.
   *
   * The page may have changes that do not match `query`. The caller must filter them with `changesOfMatches`.
   */
  async next({ keys, after, query, needsAll, limit, waitMs, signal }: WatchRequest): Promise<ChangePage> {
    const { clock } = this.#options;
    const untilMs = clock.monotonicMs() + waitMs;
    const entered = query && this.#interests.of(query, this.#recent.next);
    const interest = needsAll || 'key' in keys ? undefined : entered;
    const selection = { keys, matches: matcher(keys), limit, isLive: query !== undefined, interest };
    let position = after;
    for (;;) {
      const page = this.#page(position, selection);
      // The watcher is not up to date yet, and this loop may have to go through many more keys of the store. Let other
      // work run between the pages.
      if (!page.isCurrent) await nextTurn();
      const leftMs = untilMs - clock.monotonicMs();
      if (page.changes.length > 0 || position === 'now' || leftMs <= 0 || signal?.aborted) return page;
      position = page.position;
      if (!page.isCurrent) continue;
      const waits = interest === undefined ? this.#waits : this.#interested;
      const outcome = await waits.wait(interest ?? keys, clock, leftMs, signal);
      if (outcome === 'unchanged') position = 'now';
      else if (outcome !== 'cleared') {
        const { starts, aged } = position;
        position = withStarts(outcome, starts);
        if (aged !== undefined) position = { ...position, aged: outcome.aged ?? aged };
      }
    }
  }

  /**
   * Converts a position from another node, which covers only `partitions`, into a position of this node. For the other
   * partitions, it uses the offsets that this node had when it passed `given`, so that the changes come in their order.
   * Throws `position_gone`.
   */
  ownPosition(given: WatchPosition, partitions: readonly number[]): WatchPosition {
    const { positions } = this;
    const now = positions.now(positions.caughtUp());
    positions.recognizeWhole(given);
    const among = (others: readonly number[]) => (offsets: readonly number[]) => {
      const all = Array.from(now.seen, (_, partition) => others[partition] ?? 0);
      for (const [i, partition] of partitions.entries()) all[partition] = offsets[i] ?? 0;
      return Array.from(all, (offset) => offset ?? 0);
    };
    const atEnd = withOffsets(given, among(now.seen));
    const isRecent = this.#isKept && this.#recent.hasAllSince(atEnd.seen);
    const seen = among((isRecent && this.#recent.before(atEnd.seen)) || now.seen)(given.seen);
    const starts = (now.starts ?? given.starts) && among(now.starts ?? [])(given.starts ?? []);
    const aged = given.aged && withOffsets(given, among([])).aged;
    return { ...atEnd, topic: now.topic, seen, starts, ...(aged && { aged }) };
  }

  /**
   * Returns the watch position before the batch of records that is being applied. Each change in the batch derives its
   * own position from this base. The object is cached, so that all changes of one batch share it.
   */
  #base(lineage: Lineage): WatchPosition {
    const { positions } = lineage;
    const isSame =
      this.#lastBase?.seen.length === positions.length &&
      this.#lastBase.seen.every((offset, partition) => offset === positions[partition]);
    if (!isSame) this.#lastBase = this.positions.now(lineage);
    return this.#lastBase!;
  }

  /** Returns the next page without waiting. It is synchronous, so that memory cannot change while the page is made. */
  #page(after: WatchRequest['after'], selection: Selection): ChangePage {
    const now = this.positions.now(this.positions.caughtUp());
    this.#usedAtMs = this.#options.clock.monotonicMs();
    if (!this.#isKept) this.#recent.since = now.seen;
    this.#isKept = true;
    let page = this.#recordsPage(after, now, selection);
    if (now.starts !== undefined && !this.#options.onlyGrows) {
      page = withRemovals(this.#options, this.#removals, page, after, now, selection);
    }
    return this.agings?.extend(page, typeof after === 'string' ? undefined : after.aged, selection) ?? page;
  }

  /** Returns the next page of the changes that records have made, without the removals by Kafka's retention. */
  #recordsPage(after: WatchRequest['after'], now: WatchPosition, selection: Selection): ChangePage {
    if (after === 'now') return { changes: [], position: now, isCurrent: true };
    const walkFrom = (from: WatchPosition) => walkPage(this.#options, this.#recent, from, now, selection);
    if (after === 'start') return walkFrom({ ...now, walk: newWalk(undefined) });
    // A watcher from a divided table may have later records than `seen`. A walk sends it no older ones.
    const isAhead = after.ahead !== undefined && endsOf(after.ahead).some((end, each) => end > (after.seen[each] ?? 0));
    const isRecent = !isAhead && this.#recent.hasAllSince(after.seen);
    this.positions.check(after, now, isRecent);
    const { timeMs, seen, walk } = after;
    if (walk === undefined && isRecent) return this.#sharedPage(after, now, selection);
    const from = walk === undefined ? { ...now, timeMs, walk: newWalk(seen) } : after;
    return walkFrom(withinPartitions(from, now.seen.length));
  }

  /**
   * Returns a page of recent changes, from the cache of shared pages if possible. Empty pages are not cached, because
   * they are soon outdated.
   */
  #sharedPage(after: WatchPosition, now: WatchPosition, selection: Selection): ChangePage {
    const { keys, interest } = selection;
    if (interest !== undefined || keys.spellingsOf !== undefined) return this.#recent.page(after.seen, now, selection);
    const names = 'key' in keys ? ['key', keys.former?.name, ...namesOf(keys)] : namesOf(keys);
    const name = JSON.stringify([selection.limit, selection.isLive, ...names]);
    const shared = this.#sharedPages.find((each) => each.after === after && each.name === name);
    if (shared !== undefined) return shared.page;
    const page = this.#recent.page(after.seen, now, selection);
    if (page.changes.length > 0) {
      this.#sharedPages.unshift({ after, name, page });
      this.#sharedPages.length = Math.min(this.#sharedPages.length, sharedPagesMax);
    }
    return page;
  }

  #forget(): void {
    this.#isKept = false;
    this.#recent.clear();
    this.#lastBase = undefined;
    this.#dropped();
  }

  /**
   * Call this after old changes were dropped from the list of recent changes. It removes them from the index of live
   * queries too, and clears the cache of pages that watchers share.
   */
  #dropped(): void {
    this.#heldRecent.resize(this.#recent.bytes);
    this.#interests.dropBefore(this.#recent.first);
    this.#sharedPages.length = 0;
  }
}

function decodedOf(state: KeyState | undefined): Decoded | undefined {
  return state === undefined || state.gone !== undefined ? undefined : new Decoded(state.record);
}
