import type { Clock } from '../../runtime/clock.ts';
import type { Store } from '../../store/store.ts';
import { ranked, type Spelled } from '../index/key-index.ts';
import type { Change, ChangePage, WatchRequest } from '../watch/changes.ts';
import { firstSight } from '../watch/decoded.ts';
import type { WatchPosition } from '../watch/watch-position.ts';
import type { KeyFinder } from './key-finder.ts';

export interface RowWatchOptions {
  readonly finder: KeyFinder;
  readonly store: Store;
  readonly clock: Clock;
  /** Watches bytes. */
  watch(request: WatchRequest): Promise<ChangePage>;
}

/** Returns the next changes of keys by their values: a watcher that keeps the last event of each text has what a scan lists. */
export async function watchRows(options: RowWatchOptions, request: WatchRequest): Promise<ChangePage> {
  const { finder, watch } = options;
  if (finder.values.areUnique) return watch(request);
  const { keys, text, query, needsAll } = request;
  const isNarrowed = query !== undefined && !needsAll && 'prefix' in keys;
  // A change of one spelling may hide or uncover the value of another.
  if (isNarrowed && finder.index.respelled > 0) return watchRows(options, { ...request, needsAll: true });
  const page = await (text !== undefined && 'key' in keys
    ? watchText(options, request, keys.key)
    : isNarrowed && finder.index.isBuilt
      ? watchUntilRespelled(options, request)
      : watch(request));
  if ((page.changes.length === 0 && !isNarrowed) || finder.isPlain) return page;
  await finder.ready(true);
  if (isNarrowed && finder.index.respelled > 0) return watchRows(options, { ...request, needsAll: true });
  if (page.changes.length === 0) return page;
  // A spelling that Kafka has deleted is no longer counted.
  if (finder.index.respelled === 0 && page.changes.every(({ gone }) => gone !== 'expired')) return page;
  const changes = page.changes.flatMap((change, i) => {
    const before = page.changes[i - 1]?.position ?? (typeof request.after === 'object' ? request.after : undefined);
    return rowChanges(options, change, before);
  });
  // A page without changes would pass for a bookmark.
  return changes.length > 0 ? { ...page, changes } : watchRows(options, { ...request, after: page.position });
}

/** Ends the wait early if the index changes as a whole, as it does when the first key gets a second spelling. */
async function watchUntilRespelled({ finder, watch }: RowWatchOptions, request: WatchRequest): Promise<ChangePage> {
  const news = new AbortController();
  const wake = (): void => news.abort();
  const stop = finder.index.listen([], wake);
  request.signal?.addEventListener('abort', wake);
  if (request.signal?.aborted) wake();
  try {
    return await watch({ ...request, signal: news.signal });
  } finally {
    stop();
    request.signal?.removeEventListener('abort', wake);
  }
}

/** Watches all spellings of a key, and starts again from the same position if it gets another one. */
async function watchText(
  { finder, clock, watch }: RowWatchOptions,
  request: WatchRequest,
  key: Buffer,
): Promise<ChangePage> {
  const { index, values } = finder;
  const untilMs = clock.monotonicMs() + request.waitMs;
  for (;;) {
    if (!finder.isPlain) await finder.ready(true);
    const { exact, short } = values.meanings(request.text!);
    const isExact = exact.some((value) => index.spellings(value)[0]?.copy.isLive);
    const meanings = isExact ? exact : [...exact, ...short];
    const others = meanings.flatMap((value) => index.spellings(value).map((each) => each.key));
    const news = new AbortController();
    const wake = (): void => news.abort();
    let isOutdated = false;
    const stop = index.listen(meanings, () => {
      isOutdated = true;
      wake();
    });
    request.signal?.addEventListener('abort', wake);
    if (request.signal?.aborted) wake();
    try {
      const waitMs = Math.max(0, untilMs - clock.monotonicMs());
      const page = await watch({ ...request, keys: { key, others }, waitMs, signal: news.signal });
      // A key that waits for its schema may be one of the spellings.
      if (!finder.isPlain) await finder.ready(true);
      if (!isOutdated) return page;
    } finally {
      stop();
      request.signal?.removeEventListener('abort', wake);
    }
  }
}

/** What a change of one spelling means for its key. `before`: the position from which a watcher gets the change again. */
function rowChanges(
  { finder, store, clock }: RowWatchOptions,
  change: Change,
  before: WatchPosition | undefined,
): Change[] {
  const { index, values } = finder;
  const { key, record, gone, position } = change;
  const others = index.siblings(key).filter((each) => !each.key.equals(key));
  if (others.length === 0) return [change];
  const isWalked = position.walk?.after.equals(key) ?? false;
  const seen = others.filter(({ copy }) => isWalked || copy.offset < (position.seen[copy.partition] ?? 0));
  const own: Spelled = { key, copy: { ...record, isTombstone: gone === 'deleted', isLive: gone === undefined } };
  // Kafka may have deleted the record.
  const isDropped = seen.length > 0 && store.state(key, clock.nowMs()) === undefined;
  const [first] = ranked(isDropped ? seen : [own, ...seen]);
  if (first !== own && isWalked) return [];
  // The watcher may have had the value of another spelling.
  const ownChange = change.transition === firstSight ? change : { key, record, gone, position };
  const counting = first === own ? ownChange : { ...store.state(first!.key, clock.nowMs())!, position };
  if (before === undefined || (isWalked && position.walk!.since === undefined)) return [counting];
  const text = values.textOf(counting.key);
  const outdated = [own, ...seen].filter((each) => each.copy.isLive && values.textOf(each.key) !== text);
  const deletions = outdated.map(
    (each): Change => ({ key: each.key, record: counting.record, gone: 'deleted', position: before }),
  );
  return [...deletions, counting];
}
