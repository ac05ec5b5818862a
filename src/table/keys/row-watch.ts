import { ranked, type Spelled } from '../index/spelled.ts';
import type { Basics } from '../parts.ts';
import { beginsWith, type View } from '../view.ts';
import type { Change, ChangePage, WatchedKeys } from '../watch/change.ts';
import { Decoded, firstSight } from '../watch/decoded.ts';
import type { WatchRequest } from '../watch/watch-filter.ts';
import type { WatchPosition } from '../watch/watch-position.ts';
import type { KeyFinder } from './key-finder.ts';

/** The options that make a watch follow rows instead of stored keys. */
export interface WatchedRows {
  /** The key text that the client asked to watch, before it was resolved to bytes. It is undefined for a watch of a prefix. */
  readonly text: Buffer | undefined;
  /** Whether the watcher gets the bytes of keys. Two spellings then differ even if their texts are the same. */
  readonly showsBytes: boolean;
  readonly view: View;
}

export interface RowWatchOptions extends WatchedRows, Pick<Basics, 'store' | 'clock'> {
  readonly finder: KeyFinder;
  /** Watches stored keys by their bytes. */
  watch(request: WatchRequest): Promise<ChangePage>;
}

/** Returns the next changes of rows. A watcher that keeps the last event for each key text has the same rows as a scan lists. */
export async function watchRows(options: RowWatchOptions, request: WatchRequest): Promise<ChangePage> {
  const { finder, view, clock } = options;
  const { keys } = request;
  const isWatched = (key: Buffer): boolean => ('prefix' in keys ? beginsWith(key, keys.prefix) : view.has(key));
  const untilMs = clock.monotonicMs() + request.waitMs;
  for (let { after } = request; ; ) {
    const page = await nextPage(options, { ...request, after, waitMs: Math.max(0, untilMs - clock.monotonicMs()) });
    if (page === undefined) continue;
    // The page needs no conversion if no row has several spellings (`respelled` is 0) and all its keys are watched. An `expired` change is an exception,
    // because it also reports a key whose record Kafka has deleted. `respelled` no longer counts that key, but its row may live on under another spelling.
    const isAsItIs =
      finder.index.respelled === 0 && page.changes.every(({ key, gone }) => gone !== 'expired' && isWatched(key));
    if (page.changes.length === 0 || finder.isPlain || isAsItIs) return page;
    const start = typeof after === 'object' ? after : undefined;
    const changes = page.changes.flatMap((change, i) =>
      rowChanges(options, change, page.changes[i - 1]?.position ?? start, isWatched),
    );
    // Return only if the conversion to row changes has left something to send; otherwise wait for the next page. An empty page would wrongly tell the client
    // that nothing has changed for the whole wait.
    if (changes.length > 0) return { ...page, changes };
    after = page.position;
  }
}

/** Returns the changes of all keys that may spell the watched rows. Returns undefined if that set of keys has changed; repeat the request then. */
async function nextPage(options: RowWatchOptions, request: WatchRequest): Promise<ChangePage | undefined> {
  const { finder, text, view, watch } = options;
  const { index } = finder;
  const given = request.keys;
  const { after } = request;
  // A watch that is still walking through the stored keys has covered only a part of them.
  const isWalking = after === 'start' || (after !== 'now' && after.walk !== undefined);
  const isPart = isWalking || ('prefix' in given ? given.prefix.length > 0 : view.isPrivate);
  const needsIndex = text !== undefined || isPart || request.query !== undefined;
  if (needsIndex && !finder.isPlain) await finder.ready(true);
  // If rows have several spellings, the watch needs all changes, whatever the filter. A change of one spelling may hide or uncover the value of another.
  const needsAll = index.respelled > 0;
  const spellingsOf = isPart && needsAll ? (key: Buffer) => index.respelledAs(key) : undefined;
  const values = text === undefined ? [] : finder.candidates(text, view);
  const others = values.flatMap((value) => index.spellings(value).flatMap(({ key }) => (view.has(key) ? [key] : [])));
  const keys: WatchedKeys =
    'key' in given ? { key: given.key, others, spellingsOf } : { prefix: given.prefix, spellingsOf };
  const news = needsIndex ? listen(options.store, values, request.signal) : undefined;
  try {
    const page = await watch({ ...request, keys, needsAll, signal: news?.signal ?? request.signal });
    // Wait until all stored keys are indexed. A key whose schema is still being fetched is not in the index yet, and may be another spelling of a watched row.
    if ((needsIndex || page.changes.length > 0) && !finder.isPlain) await finder.ready(true);
    return news?.hasCome() && !request.signal?.aborted ? undefined : page;
  } finally {
    news?.stop();
  }
}

/**
 * Returns a signal that ends a watch's wait early. It aborts if one of the watched decoded keys (`values`) gets a new spelling. It also aborts if the whole key
 * index changes, for example when a row has two spellings for the first time.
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
 * Converts the change of one spelling into the row changes that the watcher must get. A row belongs to the watch if `isWatched` accepts its current spelling.
 * `before` is the position just before the change. A watcher that resumes there gets the change again.
 */
function rowChanges(
  { finder, showsBytes, store, clock }: RowWatchOptions,
  change: Change,
  before: WatchPosition | undefined,
  isWatched: (key: Buffer) => boolean,
): Change[] {
  const { index, values } = finder;
  const { key, record, gone, position } = change;
  const others = index.spellings(index.placeOf(key)).filter((each) => !each.key.equals(key));
  if (others.length === 0) return isWatched(key) ? [change] : [];
  // Tells whether the change comes from listing the stored keys, and not from a recent write. Only then is `key` the very same
  // buffer as the listing's cursor.
  const isWalked = position.walk?.after === key;
  const isFirstWalk = isWalked && position.walk!.since === undefined;
  const seen = others.filter(({ copy }) => isWalked || copy.offset < (position.seen[copy.partition] ?? 0));
  const own: Spelled = { key, copy: { ...record, isTombstone: gone === 'deleted', isLive: gone === undefined } };
  // When Kafka deletes a key's last record for retention, the store drops the key too. If that has happened to the changed key, it cannot be the row's latest
  // spelling. The choice is then among the other spellings that the watcher has reached (`seen`), if there are any.
  const isDropped = seen.length > 0 && store.state(key, clock.nowMs()) === undefined;
  const first = ranked(isDropped ? seen : [own, ...seen])[0]!;
  // `change.transition` tells a live query which value the watcher had before, but knows only this spelling. It is right if the watcher is getting the row for
  // the first time (`firstSight`), or if no other spelling is watched. Otherwise the change is sent without it.
  const isFormerKnown = change.transition === firstSight || !others.some((each) => isWatched(each.key));
  const ownChange = isFormerKnown ? change : { key, record, gone, position };
  const counting = first === own ? ownChange : { ...store.state(first.key, clock.nowMs())!, position };
  const isShown = isWatched(first.key);
  if (isFirstWalk || (isWalked && isShown && first !== own)) return first === own ? [counting] : [];
  // The watcher may know the row under the key text of another spelling. Send a deletion for each such text, so that it does not keep the row twice.
  const text = isShown && !showsBytes ? values.textOf(first.key) : undefined;
  const mayHaveHad = (each: Spelled): boolean => isWatched(each.key) && (!each.copy.isTombstone || each === own);
  const deletions = [own, ...seen]
    .filter((each) => each !== first && mayHaveHad(each) && values.textOf(each.key) !== text)
    .map((each, i, all): Change => {
      const isLast = !isShown && i === all.length - 1;
      // For a deletion, a live query needs the row's previous value as the watcher knows it. The store's value for this spelling serves if the watcher has seen
      // all earlier changes. That is not certain if the change comes from a listing of the stored keys (a walk), or while a walk is catching the watcher up.
      const isInStep = !isWalked && position.walk?.since === undefined;
      const isKnown = each !== own && isInStep && change.transition !== undefined;
      const former = isKnown ? new Decoded(store.state(each.key, Number.NEGATIVE_INFINITY)!.record) : undefined;
      return {
        key: each.key,
        record: counting.record,
        gone: 'deleted',
        transition: former && { former, value: undefined },
        position: isLast ? position : (before ?? position),
      };
    });
  return isShown ? [...deletions, counting] : deletions;
}
