import type { ChangedKeys, KeyRange, KeyState } from '../../store/store.ts';
import type { Basics } from '../parts.ts';
import { type Change, type ChangePage, matcher, namesOf, skipCostOf } from './change.ts';
import { firstSight, type Transition } from './decoded.ts';
import { gone } from './positions.ts';
import { pageBytesMax, type RecentChanges, type Selection } from './recent-changes.ts';
import type { Removals } from './removals.ts';
import { type Walk, type WatchPosition, withStarts } from './watch-position.ts';

// The functions in this file serve watchers that are new, or that have fallen further behind than the buffer of recent
// changes reaches. They read the current state of each key from the store.

type Parts = Pick<Basics, 'store' | 'clock'>;

/** A page ends once skipping removals has cost this much, which takes a few milliseconds. See `skipCostOf`. */
const passedRemovalsMax = 10_000;

export function newWalk(since: Walk['since']): Walk {
  return { after: undefined, since };
}

/**
 * Returns the next page of a *walk*, which sends a watcher the keys of the store in order. Each page begins with new
 * changes to keys that were already sent. If the watcher is so slow that these changes are no longer kept, a second
 * walk follows the first to deliver them.
 */
export function walkPage(
  { store, clock }: Parts,
  recent: RecentChanges,
  from: WatchPosition,
  now: WatchPosition,
  selection: Selection,
): ChangePage {
  const { after, since } = from.walk!;
  const { keys, limit, isLive } = selection;
  const changes: Change[] = [];
  let { timeMs, seen } = from;
  // A page normally starts with the new changes to keys that were already sent. Send none of them if the buffer of
  // recent changes has lost some, now or at an earlier page (`reached` is then set). Those still in the buffer could be
  // older than states that the watcher has already got. A second walk delivers them later.
  const isMissing = from.walk!.reached !== undefined || !recent.hasAllSince(seen);
  if (!isMissing) {
    const matches = after === undefined ? () => false : matcher(keys, after);
    const passed = recent.page(seen, now, { ...selection, matches });
    for (const change of passed.changes) {
      const position = { topic: from.topic, timeMs, seen: change.position.seen, walk: { after, since } };
      changes.push(changeOf(change, position, change.transition));
    }
    if (!passed.isCurrent) return { changes, position: changes.at(-1)!.position, isCurrent: false };
    seen = now.seen;
    if (since === undefined) timeMs = now.timeMs;
  }
  const changesIn = ({ prefix, to }: Pick<KeyRange, 'prefix' | 'to'>): ChangedKeys => {
    const range = { prefix, to, after, limit: limit - changes.length };
    const nowMs = clock.nowMs();
    if (since === undefined || keys.spellingsOf === undefined) return store.changes(range, since, nowMs);
    // A key also counts as changed if another spelling of it has changed, because that spelling may lie outside of the
    // watched keys.
    const hasChanged = ({ key }: { key: Buffer }): boolean =>
      store.copies(key, nowMs).some(({ partition, offset }) => offset >= (since[partition] ?? 0));
    const all = store.changes(range, [], nowMs);
    return { ...all, entries: all.entries.filter((each) => [each, ...keys.spellingsOf!(each.key)].some(hasChanged)) };
  };
  const ofKey = (name: string): readonly KeyState[] =>
    changesIn({ prefix: Buffer.from(name, 'latin1'), to: Buffer.from(`${name}\0`, 'latin1') }).entries;
  const page = 'key' in keys ? { entries: namesOf(keys).flatMap(ofKey), after: undefined } : changesIn(keys);
  const reached = isMissing ? now.seen : undefined;
  const at = (key: Buffer): WatchPosition => ({
    topic: from.topic,
    timeMs,
    seen,
    walk: { after: key, since, reached },
  });
  const transition = isLive && since === undefined ? firstSight : undefined;
  for (const state of page.entries) changes.push(changeOf(state, at(state.key), transition));
  if (page.after !== undefined) return { changes, position: at(page.after), isCurrent: false };
  const position = isMissing ? { ...now, timeMs, walk: newWalk(seen) } : now;
  return { changes, position, isCurrent: !isMissing };
}

/**
 * Extends a page with the keys whose records Kafka's retention has deleted since the watcher's position. It sends each
 * key in its current state, and only after the watcher has got all other changes, so that no older state can follow.
 * Such a key may still have a value: a newer one, or an older one in another partition.
 */
export function withRemovals(
  { store, clock }: Parts,
  removals: Removals,
  page: ChangePage,
  after: WatchPosition | string,
  now: WatchPosition,
  { keys, matches, limit }: Selection,
): ChangePage {
  const starts = now.starts!;
  const known = typeof after === 'string' ? starts : removals.untold(after.starts ?? [], after.seen);
  if (known === starts) return pageWithStarts(page, starts);
  // `told` is, for each partition, the offset below which the watcher has been told of the records that Kafka's
  // retention deleted. Another node may have told it of more deletions than this node has made, so this node may still
  // send it such deleted values. Therefore lower `told` to this node's own first offset. When this node drops those
  // records, they lie above `told`, and their deletion is reported again.
  const told = starts.map((start, partition) => Math.min(start, known[partition] ?? 0));
  if (told.every((start, partition) => start === starts[partition])) return pageWithStarts(page, starts);
  if (!removals.hasAll(told, starts)) {
    throw gone('Kafka has deleted records, and this node cannot name all of their keys');
  }
  const untold = pageWithStarts(page, [...told]);
  if (!page.isCurrent) return untold;
  const changes = [...untold.changes];
  let passed = 0;
  let bytes = 0;
  for (const removal of removals.since(untold.position.starts!)) {
    const { name, record, isIdle } = removal;
    if (changes.length >= limit || bytes >= pageBytesMax || passed >= passedRemovalsMax) {
      return { changes, position: withStarts(now, told), isCurrent: false };
    }
    told[record.partition] = record.offset + 1;
    const isMatched = matches(name, removal);
    const isTold = keys.mayUncover?.(removal, isMatched) === true || (isMatched && !isIdle);
    const key = isMatched || isTold ? Buffer.from(name, 'latin1') : undefined;
    const state = key && store.state(key, clock.nowMs());
    if (state !== undefined || isTold) {
      const position = withStarts(now, [...told]);
      changes.push(
        state ? changeOf(state, position) : { key: key!, record, gone: 'expired', position, ...(isIdle && { isIdle }) },
      );
      bytes += name.length + (state?.record.latin1.length ?? 0);
    } else passed += skipCostOf(keys);
  }
  return { changes, position: now, isCurrent: true };
}

/** Builds a change field by field, because a spread is slow and a walk does this for every key. */
function changeOf({ key, record, gone }: KeyState, position: WatchPosition, transition?: Transition): Change {
  return transition === undefined ? { key, record, gone, position } : { key, record, gone, position, transition };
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
