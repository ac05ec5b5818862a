// A row of a divided table may have records at several holders, in several partitions or under several spellings. A
// holder's change then says little about the row, so this file compares it with the row's records everywhere.
//
// With retention, a record that lies ahead of the watcher's position is left to a later page. Its holder may still send
// older ones, and these would pass unaltered once retention has removed the row's other records.

import { orThrow } from '../../runtime/errors.ts';
import { bestOf } from '../../store/copies.ts';
import type { KeyCopy, KeyState } from '../../store/store.ts';
import type { Consistency } from '../consistency.ts';
import { ranked, type Spelled } from '../index/spelled.ts';
import type { IsRemoved, KeyFinder } from '../keys/key-finder.ts';
import type { Holders } from '../read/holders.ts';
import { withoutValue } from '../read/key-questions.ts';
import type { Change } from '../watch/change.ts';
import { firstSight } from '../watch/decoded.ts';
import { mayHaveChanged } from '../watch/removals.ts';
import { changesOfMatches, type WatchFilter } from '../watch/watch-filter.ts';
import { type HeardChange, type HeardPage, hasPassed, knowsRemoved } from './heard-changes.ts';

export interface LatestOptions {
  readonly holders: Holders;
  readonly consistency: Consistency;
  /** Finds all spellings of a key. It is set if the watcher gets rows whose keys may have several spellings. */
  readonly finder: KeyFinder | undefined;
  readonly query: WatchFilter | undefined;
  readonly showsBytes: boolean;
  isWatched(key: Buffer): boolean;
  /** Whether the topic may have retention, and each holder is sure to send a record that lies ahead. */
  readonly mayPostpone: boolean;
  /** The rows as an earlier attempt at this page has found them. */
  readonly earlier: StoredRows | undefined;
}

export interface LatestChanges {
  readonly changes: Change[];
  /** Whether a changed row was left out, because its latest record comes on a later page. */
  readonly isIncomplete: boolean;
  readonly rows: StoredRows;
}

/** Maps each changed key, and each other spelling of it, to its row. */
export type StoredRows = ReadonlyMap<string, StoredRow>;

/** The records that the holders have of one row. */
interface StoredRow {
  /** The current spelling, and its winning record. */
  readonly key: Buffer;
  readonly best: KeyCopy | undefined;
  readonly spellings: readonly Spelled[];
  /** The last record of each spelling in each partition. */
  readonly records: readonly Spelled[];
}

/** Turns the holders' changes into the changes for the watcher. */
export async function latestChanges(options: LatestOptions, heard: HeardPage): Promise<LatestChanges> {
  const rows = await storedRows(options, heard);
  const countsAtItsTime = judgeOf(heard);
  const changes: Change[] = [];
  /** The keys for which the watcher has got the latest record of their row. */
  const settled = new Set<string>();
  const shown = new Set<string>();
  const postponed = new Set<string>();
  for (const change of heard.changes) {
    const { key, record, gone, isElsewhere } = change;
    const row = rows.get(nameOf(key))!;
    const { best, records } = row;
    if (change.isIdle && !mayHaveChanged(record, best, row.spellings.length)) continue;
    const name = `${change.isListed} ${nameOf(key)}`;
    const isAlone = records.length === 1 && isInPlaceOf(records[0]!, change);
    const isLatest = best?.partition === record.partition && best.offset === record.offset && !isElsewhere;
    const hasLatest =
      best === undefined || isLatest || hasPassed(change.parts, best) || !(options.mayPostpone || isAlone);
    if (settled.has(name) && !(isAlone && isLatest)) continue;
    // A row that keeps moving between partitions always has its latest record ahead. It gets the record that the
    // earlier attempt found, once the page has passed that.
    const earlier = shown.has(nameOf(row.key)) ? undefined : options.earlier?.get(nameOf(key));
    let state: KeyState | undefined;
    if (isAlone && !isElsewhere) state = { key, record, gone };
    else if (hasLatest) state = stateOf(row, change);
    else if (countsAtItsTime(change, row)) state = { key, record, gone };
    else if (earlier?.best && hasPassed(change.parts, earlier.best) && !knowsRemoved(heard.parts, earlier.best)) {
      state = stateOf(earlier, change);
    } else {
      if (!isAlone) postponed.add(nameOf(row.key));
      changes.push(...(await deletionsMeanwhile(options, change, row)));
    }
    if (state === undefined) continue;
    if (hasLatest) settled.add(name);
    shown.add(nameOf(row.key));
    changes.push(...changesTo(options, state, change, row));
  }
  return { changes, rows, isIncomplete: [...postponed].some((name) => !shown.has(name)) };
}

/** Fetches the row of each changed key. It leaves out removed records, which a slower replica may still have. */
async function storedRows(options: LatestOptions, heard: HeardPage, isRepeat = false): Promise<StoredRows> {
  const { holders, consistency, finder } = options;
  const isRemoved: IsRemoved = (copy) => knowsRemoved(heard.parts, copy);
  const keys = distinct(heard.changes);
  const found = await finder?.spellingsEverywhere(keys, consistency, isRemoved);
  const spellingsOf = (i: number): readonly { key: Buffer }[] => (found?.[i]?.length ? found[i] : [{ key: keys[i]! }]);
  const fetch = async (asked: readonly Buffer[], valueBytesMax: number) => {
    if (asked.length === 0) return [];
    const { copies } = await holders.copies(asked, { partitions: holders.all, consistency, valueBytesMax });
    return asked.map((key, i) => [nameOf(key), orThrow(copies[i]!).filter((copy) => !isRemoved(copy))] as const);
  };
  // Only the current spelling needs its values.
  const copiesOf = new Map([
    ...(await fetch(distinct(keys.flatMap((_, i) => spellingsOf(i).slice(1))), 0)),
    ...(await fetch(distinct(keys.map((_, i) => spellingsOf(i)[0]!)), Number.POSITIVE_INFINITY)),
  ]);
  // If retention has removed a current spelling's record between the requests, another spelling may count now.
  const isDropped = ({ key, copy }: Spelled): boolean =>
    !copiesOf.get(nameOf(key))!.some(({ partition, offset }) => partition === copy.partition && offset >= copy.offset);
  if (!isRepeat && found?.some((all) => all.length > 1 && isDropped(all[0]!))) return storedRows(options, heard, true);
  const rows = new Map<string, StoredRow>();
  for (const [i, changed] of keys.entries()) {
    const { key } = spellingsOf(i)[0]!;
    const records = spellingsOf(i).flatMap(({ key }) => copiesOf.get(nameOf(key))!.map((copy) => ({ key, copy })));
    const row = { key, best: bestOf(copiesOf.get(nameOf(key))!), spellings: found?.[i] ?? [], records };
    for (const each of [{ key: changed }, ...row.spellings]) rows.set(nameOf(each.key), row);
  }
  return rows;
}

/**
 * Returns a test for whether a change wins over the row's other records, as far as the page reaches. Such a
 * change can be sent as it is, although the latest record of a busy row lies ahead.
 */
function judgeOf({ changes, parts }: HeardPage): (change: HeardChange, row: StoredRow) => boolean {
  const isOwnRecord = ({ isElsewhere, record }: HeardChange): boolean => !isElsewhere && !knowsRemoved(parts, record);
  const placeOf = ({ key, copy }: Spelled): string => `${copy.partition} ${nameOf(key)}`;
  let lastHeard: Map<string, Spelled> | undefined;
  return (change, { records }) => {
    if (!isOwnRecord(change)) return false;
    lastHeard ??= new Map(
      changes
        .filter(isOwnRecord)
        .map(spelledOf)
        .map((each) => [placeOf(each), each]),
    );
    const own = spelledOf(change);
    const rivals = records
      .filter((each) => !isInPlaceOf(each, change))
      .map((each) => (hasPassed(parts, each.copy) ? each : (lastHeard!.get(placeOf(each)) ?? each)));
    return ranked([own, ...rivals])[0] === own;
  };
}

/** Returns the changes that bring the watcher to the row's `state`. */
function changesTo(options: LatestOptions, state: KeyState, change: HeardChange, { spellings }: StoredRow): Change[] {
  const { position, before, isListed } = change;
  const { key: current, record, gone } = state;
  const isShown = options.isWatched(current);
  if (isListed) return isShown && !gone ? [{ key: current, record, gone, position, transition: firstSight }] : [];
  // The watcher may know the row under another spelling, which must be deleted.
  const others = spellings.filter(({ key, copy }) => !copy.isTombstone && !key.equals(change.key));
  const former = [...others, change].filter(({ key }) => isShownApart(options, key, current));
  const deletions = former.map(({ key }, at): Change => {
    const isLast = !isShown && at === former.length - 1;
    return { key, record: withoutValue(record), gone: 'deleted', position: isLast ? position : before };
  });
  return isShown ? [...deletions, { key: current, record, gone, position }] : deletions;
}

/**
 * Returns a deletion for a change whose row is left to a later page, if the watcher would otherwise keep an outdated
 * entry for good.
 */
async function deletionsMeanwhile(options: LatestOptions, change: HeardChange, row: StoredRow): Promise<Change[]> {
  const { key, record, gone, position, parts, isListed } = change;
  if (isListed || !options.isWatched(key)) return [];
  const deletion: Change = { key, record: withoutValue(record), gone: gone ?? 'deleted', position };
  // The latest record deletes only the other spellings that still have a value.
  const hasValue = row.spellings.some((each) => each.key.equals(key) && !each.copy.isTombstone);
  if (!hasValue && isShownApart(options, key, row.key)) return [deletion];
  if (options.query === undefined || !knowsRemoved(parts, record)) return [];
  // Once the last stray record is gone, the holders apply the filter. They send nothing for a record that does not
  // match, unless the one before it did, but the watcher may have the stray value.
  const [latest] = await changesOfMatches(options.query, [{ ...stateOf(row, change), position }]);
  return latest!.gone === undefined ? [] : [deletion];
}

/** Whether the watcher would keep an entry for `key` beside the row's entry under the spelling `current`. */
function isShownApart({ finder, showsBytes, isWatched }: LatestOptions, key: Buffer, current: Buffer): boolean {
  if (key.equals(current) || !isWatched(key)) return false;
  return showsBytes || !isWatched(current) || finder!.values.textOf(key) !== finder!.values.textOf(current);
}

function stateOf({ key, best }: StoredRow, { record, gone }: Change): KeyState {
  if (best === undefined) return { key, record: withoutValue(record), gone: gone ?? 'deleted' };
  if (best.isLive) return { key, record: best.found!, gone: undefined };
  const isSame = best.partition === record.partition && best.offset === record.offset;
  return { key, record: withoutValue(best), gone: (isSame && gone) || (best.isTombstone ? 'deleted' : 'expired') };
}

/** Whether the stored record has the change's spelling and partition, so that it is the change or a successor. */
function isInPlaceOf({ key, copy }: Spelled, change: Change): boolean {
  return copy.partition === change.record.partition && key.equals(change.key);
}

function spelledOf({ key, record: { partition, offset, timestampMs }, gone }: Change): Spelled {
  return { key, copy: { partition, offset, timestampMs, isTombstone: gone === 'deleted', isLive: gone === undefined } };
}

function distinct(all: readonly { readonly key: Buffer }[]): Buffer[] {
  return [...new Map(all.map(({ key }) => [nameOf(key), key])).values()];
}

function nameOf(key: Buffer): string {
  return key.toString('latin1');
}
