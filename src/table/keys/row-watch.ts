import type { StoredValue } from '../../store/store.ts';
import { ranked, type Spelled } from '../index/spelled.ts';
import type { Basics } from '../parts.ts';
import { withoutValue } from '../read/key-questions.ts';
import { beginsWith, type View } from '../view.ts';
import type { Change, ChangePage, WatchedKeys } from '../watch/change.ts';
import { Decoded, firstSight } from '../watch/decoded.ts';
import { mayHaveChanged } from '../watch/removals.ts';
import type { WatchRequest } from '../watch/watch-filter.ts';
import type { WatchPosition } from '../watch/watch-position.ts';
import { meaningsOf } from './departed-keys.ts';
import type { KeyFinder } from './key-finder.ts';
import { MeantRow } from './meant-row.ts';

/** The options for a watch that treats all spellings of a key as one row, instead of as separate keys. */
export interface WatchedRows {
  /**
   * The key that the client asked to watch, in text form, before it was resolved to stored bytes. It is undefined for a
   * watch of a prefix.
   */
  readonly text: Buffer | undefined;
  /**
   * Whether the watcher gets keys as bytes instead of as text. To such a watcher, two spellings are different keys even
   * if they decode to the same text.
   */
  readonly showsBytes: boolean;
  readonly view: View;
}

export interface RowWatchOptions extends WatchedRows, Pick<Basics, 'store' | 'clock'> {
  readonly finder: KeyFinder;
  /** Watches stored keys by their bytes. */
  watch(request: WatchRequest): Promise<ChangePage>;
}

/**
 * Returns the next page of changes, and treats all spellings of a key as one row. A client that applies these changes
 * in order ends up with the same rows that a scan would return.
 */
export async function watchRows(options: RowWatchOptions, request: WatchRequest): Promise<ChangePage> {
  const { finder, view, store, clock } = options;
  const { keys } = request;
  const isWatched = (key: Buffer): boolean => ('prefix' in keys ? beginsWith(key, keys.prefix) : view.hasKey(key));
  const untilMs = clock.monotonicMs() + request.waitMs;
  for (let { after } = request; ; ) {
    const waitMs = Math.max(0, untilMs - clock.monotonicMs());
    const page = await nextPage(options, { ...request, after, waitMs }, isWatched);
    if (page === undefined) continue;
    // The page has changes of single spellings. They can be sent as they are if all their keys are watched, and no row
    // has several spellings (`respelled` is 0). But `respelled` does not count a spelling that has left memory,
    // although the row may live on under another one. So a page with such a change always goes through `rowChanges`.
    const hasLeft = ({ key, gone }: Change): boolean =>
      gone === 'expired' || (gone === 'deleted' && store.state(key, clock.nowMs()) === undefined);
    const { isPlain } = finder;
    const isAsItIs = (each: Change): boolean =>
      isWatched(each.key) && (isPlain ? !each.isIdle : finder.index.respelled === 0 && !hasLeft(each));
    const isAnyGone = page.changes.some(({ gone }) => gone !== undefined);
    const meant = isAnyGone ? meantRow(options) : undefined;
    if (meant === undefined && page.changes.every(isAsItIs)) return page;
    const start = typeof after === 'object' ? after : undefined;
    const changes = page.changes.flatMap((change, i) =>
      rowChanges(options, meant?.marked(change) ?? change, page.changes[i - 1]?.position ?? start, isWatched),
    );
    const hasPassed = ({ partition, offset }: StoredValue): boolean => offset < (page.position.seen[partition] ?? 0);
    // `rowChanges` may have found that nothing in the page concerns the watcher. Wait for the next page then, because
    // an empty response would tell the client that nothing had changed for the whole wait.
    if (changes.length > 0) return meant?.appendedTo({ ...page, changes }, after, hasPassed) ?? { ...page, changes };
    after = page.position;
  }
}

/** Returns the row that the watched text means now, if it has a value. */
function meantRow({ finder, text, view, store, clock }: RowWatchOptions): MeantRow | undefined {
  const key = text !== undefined && finder.haveSpellings ? finder.watchedKey(text, view) : undefined;
  const state = key && store.state(key, clock.nowMs());
  return state && new MeantRow(state, finder.index);
}

/**
 * Returns the next changes of the watched keys, including those of their other spellings. Returns undefined if the
 * known spellings changed during the call; the caller must then repeat the request.
 */
async function nextPage(
  options: RowWatchOptions,
  request: WatchRequest,
  isWatched: (key: Buffer) => boolean,
): Promise<ChangePage | undefined> {
  const { finder, text, view, watch } = options;
  const { index } = finder;
  const given = request.keys;
  const { after } = request;
  // While the node is still listing the stored keys to the watcher (a *walk*), the watch covers only a part of the
  // table.
  const isWalking = after === 'start' || (after !== 'now' && after.walk !== undefined);
  const isPart = isWalking || ('prefix' in given ? given.prefix.length > 0 : view.hidesRows);
  const needsIndex = text !== undefined || isPart || request.query !== undefined;
  if (needsIndex && !finder.isPlain) await finder.ready(true);
  // If rows have several spellings, the watch needs all changes, whatever the filter. A change of one spelling may hide
  // or uncover the value of another.
  const needsAll = index.respelled > 0;
  const spellingsOf = isPart && needsAll ? (key: Buffer) => index.respelledAs(key) : undefined;
  const named = text && finder.rowText(text, view);
  const values = named === undefined ? [] : meaningsOf(finder.values, named);
  const others = values.flatMap((value) =>
    index.spellings(value).flatMap(({ key }) => (view.hasKey(key) ? [key] : [])),
  );
  const former = 'key' in given && !finder.isPlain ? finder.departed.spellingsOf([given.key], named) : undefined;
  const hadHidden: WatchedKeys['mayUncover'] = (removal, isMatched) => {
    if (isMatched ? !removal.isIdle : 'key' in given) return false;
    if (!finder.isWhole) return true;
    if (meantRow(options)?.hasKey(Buffer.from(removal.name, 'latin1')) === false) return true;
    const heirs = finder.departed.heirsOf(removal);
    if (!heirs.some(({ key, copy }) => copy.isLive && isWatched(key))) return false;
    // A watcher has not followed a key that is not matched, so an earlier record of that key may have hidden the row.
    return !isMatched || mayHaveChanged(removal.record, heirs[0]!.copy, heirs.length);
  };
  const common = { spellingsOf, mayUncover: finder.haveSpellings ? hadHidden : undefined };
  const keys: WatchedKeys =
    'key' in given ? { key: given.key, others, former, ...common } : { prefix: given.prefix, ...common };
  const news = needsIndex ? listen(options.store, values, request.signal) : undefined;
  try {
    const page = await watch({ ...request, keys, needsAll, signal: news?.signal ?? request.signal });
    // Wait until all stored keys are indexed. A key whose schema is still being fetched is not in the index yet, and
    // may be another spelling of a watched row.
    if ((needsIndex || page.changes.length > 0) && !finder.isPlain) await finder.ready(true);
    return news?.hasCome() && !request.signal?.aborted ? undefined : page;
  } finally {
    news?.stop();
  }
}

/**
 * Returns a signal that ends a watch's wait early. It aborts if one of the watched decoded keys (`values`) gets a new
 * spelling. It also aborts if the whole key index changes, for example when a row has two spellings for the first time.
 */
function listen({ listeners }: RowWatchOptions['store'], values: readonly string[], given: AbortSignal | undefined) {
  const news = new AbortController();
  const wake = (): void => news.abort();
  const stopListening = listeners.add({ spelled: wake, keysChanged: wake }, values);
  given?.addEventListener('abort', wake);
  if (given?.aborted) wake();
  const stop = (): void => {
    stopListening();
    given?.removeEventListener('abort', wake);
  };
  return { signal: news.signal, hasCome: () => news.signal.aborted, stop };
}

/**
 * Converts the change of one spelling into the row changes that the watcher must get. A row belongs to the watch if
 * `isWatched` accepts its current spelling. `before` is the position just before the change. A watcher that resumes
 * there gets the change again.
 */
function rowChanges(
  { finder, showsBytes, view, store, clock }: RowWatchOptions,
  change: Change,
  before: WatchPosition | undefined,
  isWatched: (key: Buffer) => boolean,
): Change[] {
  const { index, values } = finder;
  const { key, record, gone, position } = change;
  const others = index.spellings(index.placeOf(key)).filter((each) => !each.key.equals(key));
  if (others.length === 0) return isWatched(key) && !change.isIdle ? [change] : [];
  // Whether this change comes from a *walk*, in which the node lists the stored keys to the watcher, and not from a
  // recent write. A walk uses the key's own buffer as its cursor (`walk.after`), so comparing identities is enough.
  const isWalked = position.walk?.after === key;
  const isFirstWalk = isWalked && position.walk!.since === undefined;
  const seen = others.filter(({ copy }) => isWalked || copy.offset < (position.seen[copy.partition] ?? 0));
  const own: Spelled = { key, copy: { ...record, isTombstone: gone === 'deleted', isLive: gone === undefined } };
  // Pick the spelling whose value is reported for the row: the one with the latest record. The candidates are the
  // changed key (`own`), and the other spellings whose records the watcher has already passed (`seen`). If there are
  // such others, leave the changed key out if Kafka's retention has removed it from the store.
  const isDropped = seen.length > 0 && store.state(key, clock.nowMs()) === undefined;
  const first = ranked(isDropped ? seen : [own, ...seen])[0]!;
  // A live query needs the value that the watcher had for the row before this change. `change.transition` has the
  // previous value of the changed spelling only. The two values are equal if the watcher gets the row for the first
  // time (`firstSight`), or if none of the row's other spellings is watched. In all other cases, leave `transition`
  // out.
  const isFormerKnown = change.transition === firstSight || !others.some((each) => isWatched(each.key));
  const ownChange = isFormerKnown ? change : { key, record, gone, position };
  const counting = first === own ? ownChange : { ...store.state(first.key, clock.nowMs())!, position };
  const isShown = isWatched(first.key);
  if (isFirstWalk || (isWalked && isShown && first !== own)) return first === own ? [counting] : [];
  // The watcher may have got this row earlier under another spelling, whose key is shown differently. Send a deletion
  // for each such key, so that the watcher does not keep the row twice.
  const text = isShown && !showsBytes ? values.textOf(first.key) : undefined;
  const mayHaveHad = (each: Spelled): boolean => isWatched(each.key) && (!each.copy.isTombstone || each === own);
  const deletions = [own, ...seen]
    .filter((each) => each !== first && mayHaveHad(each) && values.textOf(each.key) !== text)
    .map((each, i, all): Change => {
      const isLast = !isShown && i === all.length - 1;
      // A live query needs the value that the watcher loses. That is the store's value for this spelling only if the
      // watcher has seen all earlier changes (`isInStep`). It has not if this change comes from listing the stored
      // keys, or while such a listing brings a lagging watcher up to date (`walk.since`).
      const isInStep = !isWalked && position.walk?.since === undefined;
      const isKnown = each !== own && isInStep && change.transition !== undefined;
      const former = isKnown ? new Decoded(store.state(each.key, Number.NEGATIVE_INFINITY)!.record) : undefined;
      return {
        key: each.key,
        // The offset and time of a record that the client may not read are hidden too.
        record: view.hasKey(first.key) ? counting.record : withoutValue(each.copy),
        gone: 'deleted',
        transition: former && { former, value: undefined },
        position: isLast ? position : (before ?? position),
      };
    });
  return isShown ? [...deletions, counting] : deletions;
}
