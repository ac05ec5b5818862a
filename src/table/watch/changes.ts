import { createHash, randomBytes } from 'node:crypto';
import type { Lineage } from '../../kafka/follow/lineage.ts';
import type { TopicDescription } from '../../kafka/log.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { nextTurn } from '../../runtime/turns.ts';
import type { ChangedKeys, KeyRange, KeyState, Store, StoredValue } from '../../store/store.ts';
import { topicName } from '../peers.ts';
import { tombstonesLast } from '../replica/resume.ts';
import { Decoded, firstSight, type Transition } from './decoded.ts';
import { Interests } from './interests.ts';
import { pageBytesMax, RecentChanges, Recorded, type RecordVersion, type Selection } from './recent-changes.ts';
import { Removals } from './removals.ts';
import { namesOf, WaitingWatchers, type WatchedKeys } from './waiting-watchers.ts';
import type { WatchFilter } from './watch-filter.ts';
import { type WatchPosition, withinPartitions } from './watch-position.ts';

export type { WatchedKeys };

/** The new state of a key, and the position after the change. */
export interface Change extends KeyState {
  readonly position: WatchPosition;
  /** For a live query, if it is known which value the watcher had before. */
  readonly transition?: Transition | undefined;
  /** The value, if it matches a live query. */
  readonly match?: Decoded;
  /** The key counts as deleted because its value does not match a live query. */
  readonly isUnmatched?: boolean;
}

export interface ChangePage {
  readonly changes: readonly Change[];
  /** Where the next page begins. */
  readonly position: WatchPosition;
  /** Whether the watcher is up to date. */
  readonly isCurrent: boolean;
}

export interface WatchRequest {
  readonly keys: WatchedKeys;
  /** `start`: all keys that have a value, then changes. `now`: only changes from now on. */
  readonly after: WatchPosition | 'start' | 'now';
  /** Only values that match count. */
  readonly query?: WatchFilter | undefined;
  /** With `query`: a change may concern it whatever its own values are. */
  readonly needsAll?: boolean;
  /** The most changes in a page. */
  readonly limit: number;
  /** How long to wait for a change before returning an empty page. */
  readonly waitMs: number;
  /** Ends the wait. */
  readonly signal?: AbortSignal | undefined;
}

export interface ChangesOptions {
  /** Rows never change, and watchers are not told of those that leave. */
  readonly onlyGrows?: boolean;
  readonly store: Store;
  /** The topic and positions of what is in memory; undefined while they are unknown. */
  readonly lineage: () => Lineage | undefined;
  readonly clock: Clock;
  /** How many bytes of recent changes to keep, for all watchers together. */
  readonly recentBytesMax?: number | undefined;
  /** Which partitions are in memory; undefined: all. Only nodes with the same ones can continue a watch. */
  readonly coverage?: string | undefined;
  /** See `Keeper.settings`. A watcher's rows from a node with other settings have other fields. */
  readonly kept?: string | undefined;
}

/** Called while memory changes, so nobody can read the key between the change and the call. */
export interface ChangeListener {
  /** The key has another value, or none. `record`: the record that counts now; undefined: the value has expired or vanished. */
  changed(key: string, record: RecordVersion | undefined): void;
  /** Any key may have changed. */
  cleared(): void;
  /** The listener has lost the right to read the keys, and hears nothing more. */
  refused?(): void;
}

/** Hears of what happens to a table without a record. Unlike a `ChangeListener`, it costs writes nothing. */
export interface TableObserver {
  /** The sweep has found that the key's value has expired. The key is only valid during the call. */
  expired(key: Buffer): void;
  /** Clients no longer use the table. This is called at once if that is so already. */
  withdrawn(): void;
}

interface Listening {
  readonly prefix: string;
  readonly listener: ChangeListener;
  changes: Changes;
}

interface SharedPage {
  readonly after: WatchPosition;
  /** The watched keys and the limit. */
  readonly name: string;
  readonly page: ChangePage;
}

const defaultRecentBytesMax = 8 * 1024 * 1024;
/** How long to keep recent changes without watchers: those that reconnect do so within this time. */
const keptWithoutWatchersMs = 120_000;
/** Enough for watchers that keep up with each other. */
const sharedPagesMax = 32;
/** A page passes over this many removals of other keys, in less than a millisecond. */
const passedRemovalsMax = 10_000;
/** A page of a live query that compares with constants mostly has one change. */
const interestedPerTurn = 256;
const nothing = Buffer.alloc(0);

/**
 * The changes of a table, for any number of watchers. It keeps no state for them: a watcher brings its position and gets what has changed since.
 * Recent changes are kept once for all watchers. For older ones, it walks through the keys of the store and returns the latest state of each
 * that has changed. See docs/adr/0017-watches-without-state.md.
 */
export class Changes {
  /** Set while clients may not watch: watches end with this error. */
  withdrawal: BitacoraError | undefined;
  /** The spellings of a key, whose watchers are woken with it. If it returns undefined, all watchers are. */
  spellingsOf: ((key: Buffer) => readonly { readonly key: Buffer }[] | undefined) | undefined;
  readonly #options: ChangesOptions;
  readonly #recent = new RecentChanges();
  #lastBase: WatchPosition | undefined;
  #isKept = false;
  #usedAtMs = 0;
  /** When the topic was last found to be another one or to have lost records. Older positions are not valid. */
  #clearedAtMs = Number.NEGATIVE_INFINITY;
  readonly #removals = new Removals();
  readonly #waits = new WaitingWatchers();
  /** These watchers wait under the names of their interests, instead of keys. */
  readonly #interested = new WaitingWatchers(interestedPerTurn);
  readonly #interests = new Interests((name) => {
    if (name === undefined) this.#interested.wakeAll(this.#beforeNext());
    else if (this.#interested.has(name)) this.#interested.wake(name, this.#beforeNext());
  });
  readonly #topicNames = new WeakMap<TopicDescription, string>();
  /** The last pages, newest first: ten thousand watchers of the same keys get the same ones. */
  readonly #sharedPages: SharedPage[] = [];
  readonly #listeners = new Set<Listening>();
  readonly #observers = new Set<TableObserver>();

  constructor(options: ChangesOptions) {
    this.#options = options;
  }

  /** Whether to call `applied`. */
  get isWatched(): boolean {
    return this.#keepsRecent() || this.#listeners.size > 0;
  }

  get #isWaitedFor(): boolean {
    return this.#waits.size > 0 || this.#interested.size > 0;
  }

  #keepsRecent(): boolean {
    if (!this.#isKept) return false;
    if (this.#isWaitedFor || this.#options.clock.monotonicMs() - this.#usedAtMs < keptWithoutWatchersMs) return true;
    this.#forget();
    return false;
  }

  /** What `applied` needs to know of the key from before the record. It has the value only while there are live queries. */
  before(key: Buffer, nowMs: number): RecordVersion | KeyState | undefined {
    const { store } = this.#options;
    return this.#interests.size > 0 ? store.state(key, Number.NEGATIVE_INFINITY) : store.copies(key, nowMs)[0];
  }

  /** The store has applied the record. */
  applied(key: Buffer, { partition, offset }: RecordVersion, former: RecordVersion | KeyState | undefined): void {
    const formerState = former !== undefined && 'record' in former ? former : undefined;
    const before = formerState?.record ?? (former as RecordVersion | undefined);
    const { store, lineage, clock, recentBytesMax = defaultRecentBytesMax } = this.#options;
    const state = store.state(key, clock.nowMs())!;
    // The record may be older than the key's copy in another partition.
    const isSame = before?.partition === state.record.partition && before.offset === state.record.offset;
    // It may still be a change for a watcher from a node that has records which this one has dropped.
    if (isSame && !lineage()!.logStarts.some((start) => start > 0)) return;
    const name = key.toString('latin1');
    if (!isSame) this.#tell(name, state.record);
    if (!this.#isKept) return;
    const base = this.#base(lineage()!);
    if (this.#waits.size > 0) {
      this.#waits.wake(name, this.#beforeNext());
      const spellings = this.spellingsOf === undefined ? [] : this.spellingsOf(key);
      if (spellings === undefined) this.#waits.wakeAll(this.#beforeNext());
      for (const each of spellings ?? []) this.#waits.wake(each.key.toString('latin1'), this.#beforeNext());
    }
    let transition: Transition | undefined;
    if (this.#interests.size > 0) {
      // Memory may have dropped an expired value before its tombstone came, and nobody knows then which queries had it.
      const isFormerLost =
        formerState === undefined &&
        state.gone === 'expired' &&
        store.state(key, Number.NEGATIVE_INFINITY)!.gone === 'expired';
      if (!isSame && !isFormerLost) transition = { former: decodedOf(formerState), value: decodedOf(state) };
      this.#interests.add(this.#recent.next, transition);
    }
    this.#recent.push(new Recorded(name, state, { partition, offset }, base, transition));
    if (this.#recent.bytes <= recentBytesMax) return;
    this.#recent.trim();
    this.#dropped();
  }

  /** The position right before the change that is being recorded. */
  #beforeNext(): WatchPosition {
    return this.#recent.last?.position ?? { ...this.#lastBase!, seen: this.#recent.since };
  }

  #wakeAll(outcome: WatchPosition | 'cleared'): void {
    this.#waits.wakeAll(outcome);
    this.#interested.wakeAll(outcome);
  }

  /** The value has expired. Its tombstone follows, unless no node can write one. */
  expired(key: Buffer): void {
    if (this.#listeners.size > 0) this.#tell(key.toString('latin1'), undefined);
    for (const observer of this.#observers) observer.expired(key);
  }

  /** Calls the observer until the returned function is called. */
  observe(observer: TableObserver): () => void {
    this.#observers.add(observer);
    if (this.withdrawal !== undefined) observer.withdrawn();
    return () => this.#observers.delete(observer);
  }

  /** Memory is about to drop the records before `starts`. */
  beginRemovals(starts: readonly number[]): void {
    if (this.#options.onlyGrows) return;
    const { logStarts, positions } = this.#options.lineage()!;
    for (const [partition, start] of starts.entries()) {
      // A watcher from another node may have keys that this node has never read.
      const isRead = start <= positions[partition]!;
      if (isRead && start > logStarts[partition]!) this.#removals.begin(partition, logStarts[partition]!, start);
    }
  }

  /** Memory has dropped a record that Kafka has deleted. */
  removed(key: Buffer, record: StoredValue, isIdle: boolean): void {
    const name = key.toString('latin1');
    this.#removals.add({ name, record, isIdle });
    if (!isIdle) this.#tell(name, undefined);
  }

  /** Memory has dropped all that Kafka has deleted. */
  endRemovals(): void {
    this.#removals.end([...(this.#options.lineage()?.positions ?? [])]);
    this.#lastBase = undefined;
    this.#sharedPages.length = 0;
    if (this.#isWaitedFor) this.#wakeAll(this.#now(this.#options.lineage()!));
  }

  /** Calls the listener for each change of a key that begins with the prefix, until the returned function is called. */
  listen(prefix: Buffer, listener: ChangeListener): () => void {
    const entry = { prefix: prefix.toString('latin1'), listener, changes: this as Changes };
    this.#listeners.add(entry);
    return () => entry.changes.#listeners.delete(entry);
  }

  /** The listeners hear of other changes from now on. Their rights hold only for a table of the same name. */
  passListeners(to: Changes, isSameName: boolean): void {
    for (const entry of this.#listeners) {
      this.#listeners.delete(entry);
      if (!isSameName && entry.listener.refused !== undefined) entry.listener.refused();
      else {
        entry.changes = to;
        to.#listeners.add(entry);
        entry.listener.cleared();
      }
    }
  }

  withdraw(error: BitacoraError | undefined): void {
    this.withdrawal = error;
    if (error === undefined) return;
    this.#wakeAll('cleared');
    for (const observer of this.#observers) observer.withdrawn();
  }

  #tell(key: string, record: RecordVersion | undefined): void {
    for (const { prefix, listener } of this.#listeners) if (key.startsWith(prefix)) listener.changed(key, record);
  }

  /** Throws `position_gone` if the position belongs to another topic than the one in memory. */
  recognize({ topic, timeMs }: WatchPosition): void {
    if (topic === this.#nameOf(this.#lineage().topic) && timeMs >= this.#clearedAtMs) return;
    const setting = this.#options.coverage !== undefined ? 'SHARD' : this.#options.kept && 'KEEP';
    const other = setting === undefined ? '' : `, or the position is from a node with another ${setting}`;
    throw gone(`the topic was recreated or has lost records${other}`);
  }

  /** Call this before memory is cleared because the topic is another one or has lost records. */
  clear(): void {
    this.#clearedAtMs = this.#options.clock.nowMs();
    this.#forget();
    this.#removals.clear();
    this.#wakeAll('cleared');
    for (const { listener } of this.#listeners) listener.cleared();
  }

  /**
   * Returns the next page of changes as soon as there is one. Memory must have reached the position. Rejects with `position_gone` if changes since
   * the position may be missing. With a query, the page also has changes that do not concern it: `watchMatches` leaves them out.
   */
  async next({ keys, after, query, needsAll, limit, waitMs, signal }: WatchRequest): Promise<ChangePage> {
    const { clock } = this.#options;
    const untilMs = clock.monotonicMs() + waitMs;
    const entered = query && this.#interests.of(query, this.#recent.next);
    const interest = needsAll || 'key' in keys ? undefined : entered;
    const selection = { matches: matcher(keys), limit, isLive: query !== undefined, interest };
    let position = after;
    for (;;) {
      const page = this.#page(position, keys, selection);
      // A long walk must not block the event loop.
      if (!page.isCurrent) await nextTurn();
      const leftMs = untilMs - clock.monotonicMs();
      if (page.changes.length > 0 || position === 'now' || leftMs <= 0 || signal?.aborted) return page;
      position = page.position;
      if (!page.isCurrent) continue;
      const outcome = await (interest === undefined
        ? this.#waits.wait(keys, clock, leftMs, signal)
        : this.#interested.waitFor(interest.names, clock, leftMs, signal));
      if (outcome === 'unchanged') position = 'now';
      else if (outcome !== 'cleared') position = withStarts(outcome, position.starts);
    }
  }

  #lineage(): Lineage {
    if (this.withdrawal !== undefined) throw this.withdrawal;
    const lineage = this.#options.lineage();
    if (lineage?.hasCaughtUp) return lineage;
    throw new BitacoraError('not_caught_up', 'The node is reading the topic again. Try again later.');
  }

  /** The position of what is in memory now. */
  #now({ topic, positions, logStarts, caughtUpAtMs }: Lineage): WatchPosition {
    const now = { topic: this.#nameOf(topic), timeMs: Math.max(caughtUpAtMs, this.#clearedAtMs), seen: [...positions] };
    return logStarts.some((start) => start > 0) ? withStarts(now, logStarts) : now;
  }

  /** Like `#now`, but records that are applied together get the same object. */
  #base(lineage: Lineage): WatchPosition {
    const { positions } = lineage;
    const isSame =
      this.#lastBase?.seen.length === positions.length &&
      this.#lastBase.seen.every((offset, partition) => offset === positions[partition]);
    if (!isSame) this.#lastBase = this.#now(lineage);
    return this.#lastBase!;
  }

  /** Without a topic id, other nodes cannot recognize the topic, so the name is random. */
  #nameOf(topic: TopicDescription): string {
    let name = this.#topicNames.get(topic);
    if (name === undefined) {
      const id = topic.topicId ?? randomBytes(8).toString('hex');
      name = createHash('sha256')
        .update(`${topicName(topic)} ${id}${this.#options.coverage ?? ''}${this.#options.kept ?? ''}`)
        .digest('base64url')
        .slice(0, 8);
      this.#topicNames.set(topic, name);
    }
    return name;
  }

  /** Synchronous, so that memory does not change meanwhile. */
  #page(after: WatchRequest['after'], keys: WatchedKeys, selection: Selection): ChangePage {
    const now = this.#now(this.#lineage());
    this.#keep(now.seen);
    const page = this.#recordsPage(after, now, keys, selection);
    const { starts } = now;
    if (starts === undefined || this.#options.onlyGrows) return page;
    const known = typeof after === 'string' ? starts : this.#removals.untold(after.starts ?? [], after.seen);
    if (known === starts) return pageWithStarts(page, starts);
    // A watcher that is ahead may get values from this node that it has to lose again.
    const told = starts.map((start, partition) => Math.min(start, known[partition] ?? 0));
    if (told.every((start, partition) => start === starts[partition])) return pageWithStarts(page, starts);
    if (!this.#removals.hasAll(told, starts))
      throw gone('Kafka has deleted records, and this node cannot name all of their keys');
    const untold = pageWithStarts(page, told);
    return page.isCurrent ? this.#withRemovals(untold, now, selection) : untold;
  }

  /**
   * Adds the keys whose records Kafka has deleted since the page's position. The watcher has seen all records, so each key can be sent as it
   * is now: it may have a newer record, or an older one in another partition.
   */
  #withRemovals(page: ChangePage, now: WatchPosition, { matches, limit }: Selection): ChangePage {
    const { store, clock } = this.#options;
    const changes = [...page.changes];
    const told = [...page.position.starts!];
    let [passed, bytes] = [0, 0];
    for (const { name, record, isIdle } of this.#removals.since(page.position.starts!)) {
      if (changes.length >= limit || bytes >= pageBytesMax || passed >= passedRemovalsMax) {
        return { changes, position: withStarts(now, told), isCurrent: false };
      }
      told[record.partition] = record.offset + 1;
      const key = matches(name) ? Buffer.from(name, 'latin1') : undefined;
      const state =
        key && (store.state(key, clock.nowMs()) ?? (isIdle ? undefined : { key, record, gone: 'expired' as const }));
      if (state !== undefined) {
        changes.push(changeOf(state, withStarts(now, [...told])));
        bytes += name.length + state.record.latin1.length;
      } else passed += 1;
    }
    return { changes, position: now, isCurrent: true };
  }

  /** The changes that records have made. */
  #recordsPage(after: WatchRequest['after'], now: WatchPosition, keys: WatchedKeys, selection: Selection): ChangePage {
    if (after === 'now') return { changes: [], position: now, isCurrent: true };
    if (after === 'start')
      return this.#walk({ ...now, walk: { after: nothing, since: undefined } }, now, keys, selection);
    this.#check(after, now);
    const { timeMs, seen, walk } = after;
    if (walk === undefined && this.#recent.hasAllSince(seen)) return this.#sharedPage(after, now, keys, selection);
    const from = walk === undefined ? { ...now, timeMs, walk: { after: nothing, since: seen } } : after;
    return this.#walk(withinPartitions(from, now.seen.length), now, keys, selection);
  }

  /** A page of recent changes. Empty ones are not shared, because they are soon outdated. */
  #sharedPage(after: WatchPosition, now: WatchPosition, keys: WatchedKeys, selection: Selection): ChangePage {
    const isOwn = selection.interest !== undefined || keys.spellingsOf !== undefined;
    if (isOwn) return this.#recent.page(after.seen, now, selection);
    const name = `${selection.limit} ${selection.isLive} ${'key' in keys ? `key ${namesOf(keys).map((each) => `${each.length} ${each}`)}` : keys.prefix.toString('latin1')}`;
    const shared = this.#sharedPages.find((each) => each.after === after && each.name === name);
    if (shared !== undefined) return shared.page;
    const page = this.#recent.page(after.seen, now, selection);
    if (page.changes.length > 0) {
      this.#sharedPages.unshift({ after, name, page });
      this.#sharedPages.length = Math.min(this.#sharedPages.length, sharedPagesMax);
    }
    return page;
  }

  /** Throws `position_gone` if changes since the position may be missing. */
  #check(position: WatchPosition, now: WatchPosition): void {
    this.recognize(position);
    const { timeMs, seen, walk } = position;
    if (seen.some((offset, partition) => offset > (now.seen[partition] ?? 0))) throw gone('the topic has lost records');
    const needed = [
      ...(this.#recent.hasAllSince(seen) ? [] : [seen]),
      ...(walk?.since === undefined ? [] : [walk.since]),
    ];
    if (needed.length === 0) return;
    const { store, lineage, clock, onlyGrows } = this.#options;
    const isMissed = (end: number, partition: number): boolean => needed.some((since) => end > (since[partition] ?? 0));
    if (onlyGrows) {
      if (store.droppedTo.some(isMissed) || now.starts?.some(isMissed))
        throw gone('records have left the table since then');
    } else if (
      store.droppedTo.some(isMissed) ||
      !tombstonesLast(clock.nowMs() - timeMs, lineage()!.deleteRetentionMs)
    ) {
      throw gone('Kafka may have removed tombstones since then');
    }
  }

  /**
   * Returns the next keys of the store in order, preceded by new changes to keys that the walk has passed. If the watcher is so slow that these
   * changes are no longer kept, a second walk follows the first.
   */
  #walk(from: WatchPosition, now: WatchPosition, keys: WatchedKeys, selection: Selection): ChangePage {
    const { store, clock } = this.#options;
    const { after, since } = from.walk!;
    const { limit, isLive } = selection;
    const changes: Change[] = [];
    let { timeMs, seen } = from;
    // Once changes are missing, the watcher has newer states than the changes since `seen` would show.
    const isMissing = from.walk!.reached !== undefined || !this.#recent.hasAllSince(seen);
    if (!isMissing) {
      const recent = this.#recent.page(seen, now, { ...selection, matches: matcher(keys, after) });
      for (const change of recent.changes) {
        changes.push(
          changeOf(
            change,
            { topic: from.topic, timeMs, seen: change.position.seen, walk: { after, since } },
            change.transition,
          ),
        );
      }
      if (!recent.isCurrent) return { changes, position: changes.at(-1)!.position, isCurrent: false };
      seen = now.seen;
      if (since === undefined) timeMs = now.timeMs;
    }
    const changesIn = (range: Pick<KeyRange, 'prefix' | 'to'>): ChangedKeys =>
      changedSince(store, { ...range, after, limit: limit - changes.length }, since, keys, clock.nowMs());
    const ofKey = (name: string): readonly KeyState[] =>
      changesIn({ prefix: Buffer.from(name, 'latin1'), to: Buffer.from(`${name}\0`, 'latin1') }).entries;
    const page = 'key' in keys ? { entries: namesOf(keys).flatMap(ofKey), after: undefined } : changesIn(keys);
    const reached = isMissing ? now.seen : undefined;
    const at = (key: Buffer): WatchPosition => {
      return { topic: from.topic, timeMs, seen, walk: { after: key, since, reached } };
    };
    const transition = isLive && since === undefined ? firstSight : undefined;
    for (const state of page.entries) changes.push(changeOf(state, at(state.key), transition));
    if (page.after !== undefined) return { changes, position: at(page.after), isCurrent: false };
    const position = isMissing ? { ...now, timeMs, walk: { after: nothing, since: seen } } : now;
    return { changes, position, isCurrent: !isMissing };
  }

  #keep(seen: readonly number[]): void {
    this.#usedAtMs = this.#options.clock.monotonicMs();
    if (this.#isKept) return;
    this.#isKept = true;
    this.#recent.since = seen;
  }

  #forget(): void {
    this.#isKept = false;
    this.#recent.clear();
    this.#lastBase = undefined;
    this.#dropped();
  }

  /** Lets go of the changes that are no longer recent. */
  #dropped(): void {
    this.#interests.dropBefore(this.#recent.first);
    this.#sharedPages.length = 0;
  }
}

export function gone(why: string): BitacoraError {
  const detail = `Changes since this position are no longer available: ${why}. Forget all entries, and start again without a position.`;
  return new BitacoraError('position_gone', detail);
}

/** Names each field, because a spread is slow and a walk does this for every key. */
function changeOf({ key, record, gone }: KeyState, position: WatchPosition, transition?: Transition): Change {
  return transition === undefined ? { key, record, gone, position } : { key, record, gone, position, transition };
}

function decodedOf(state: KeyState | undefined): Decoded | undefined {
  return state === undefined || state.gone !== undefined ? undefined : new Decoded(state.record);
}

/** Returns the same object if it has these starts, because watchers share pages by it. */
function withStarts(position: WatchPosition, starts: WatchPosition['starts']): WatchPosition {
  if (position.starts === starts) return position;
  const { topic, timeMs, seen, walk } = position;
  return { topic, timeMs, seen, starts, walk };
}

function pageWithStarts(page: ChangePage, starts: readonly number[]): ChangePage {
  const { changes, position, isCurrent } = page;
  if (position.starts === starts && changes.every((change) => change.position.starts === starts)) return page;
  return {
    changes: changes.map((change) => changeOf(change, withStarts(change.position, starts), change.transition)),
    position: withStarts(position, starts),
    isCurrent,
  };
}

/** With `upTo`, matches only keys up to this one. */
function matcher(keys: WatchedKeys, upTo?: Buffer): (name: string) => boolean {
  const last = upTo?.toString('latin1');
  const wanted = namesOf(keys);
  const isWanted =
    'key' in keys ? (name: string) => wanted.includes(name) : (name: string) => name.startsWith(wanted[0]!);
  const matches = last === undefined ? isWanted : (name: string) => name <= last && isWanted(name);
  const { spellingsOf } = keys;
  if (spellingsOf === undefined) return matches;
  return (name) =>
    matches(name) || spellingsOf(Buffer.from(name, 'latin1')).some(({ key }) => matches(key.toString('latin1')));
}

/** As `Store.changes`, but a key has also changed if a spelling has that the walk does not come to. */
function changedSince(
  store: Store,
  range: KeyRange,
  since: readonly number[] | undefined,
  { spellingsOf }: WatchedKeys,
  nowMs: number,
): ChangedKeys {
  if (since === undefined || spellingsOf === undefined) return store.changes(range, since, nowMs);
  const hasChanged = (key: Buffer): boolean =>
    store.copies(key, nowMs).some(({ partition, offset }) => offset >= (since[partition] ?? 0));
  const { entries, after } = store.changes(range, [], nowMs);
  return {
    entries: entries.filter(({ key }) => hasChanged(key) || spellingsOf(key).some((each) => hasChanged(each.key))),
    after,
  };
}
