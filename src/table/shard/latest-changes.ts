// A row of a divided table may have records at several holders, in several partitions or under several spellings. A
// holder's change then says little about the row, so this file compares it with the row's records everywhere.

import { orThrow } from '../../runtime/errors.ts';
import { bestOf } from '../../store/copies.ts';
import type { KeyCopy, KeyState } from '../../store/store.ts';
import type { Consistency } from '../consistency.ts';
import type { Spelled } from '../index/spelled.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import type { Holders } from '../read/holders.ts';
import { withoutValue } from '../read/key-questions.ts';
import type { Change } from '../watch/change.ts';
import { firstSight } from '../watch/decoded.ts';
import { mayHaveChanged } from '../watch/removals.ts';
import { type HeardChange, type HeardPage, hasPassed, removedAt } from './heard-changes.ts';
import type { SentAhead } from './sent-ahead.ts';

export interface LatestOptions {
  readonly holders: Holders;
  readonly consistency: Consistency;
  /** Finds all spellings of a key. It is set if the watcher gets rows whose keys may have several spellings. */
  readonly finder: KeyFinder | undefined;
  readonly showsBytes: boolean;
  isWatched(key: Buffer): boolean;
  /** The notes of the watcher's position, to which this page adds its own. */
  readonly ahead: SentAhead;
}

/** What the holders have of one row. */
interface StoredRow {
  /** The current spelling, and its record in each partition. */
  readonly key: Buffer;
  readonly copies: readonly KeyCopy[];
  readonly best: KeyCopy | undefined;
  readonly spellings: readonly Spelled[];
}

/**
 * Turns the holders' changes into the changes for the watcher. If a row has records in only one partition and under one
 * spelling, its changes pass unaltered. Any other row gets its latest state, once for each changed key.
 */
export async function latestChanges(options: LatestOptions, heard: HeardPage): Promise<Change[]> {
  const { ahead } = options;
  const rows = await storedRows(options, heard);
  const isFollowed = followedIn(heard);
  /** The keys for which the watcher has got the latest state of their row. */
  const settled = new Set<string>();
  return heard.changes.flatMap((change): Change[] => {
    const { key, record, gone, isElsewhere } = change;
    const row = rows.get(nameOf(key))!;
    const { best, spellings } = row;
    if (change.isIdle && !mayHaveChanged(record, best, spellings.length)) return [];
    const name = `${change.isListed} ${nameOf(key)}`;
    const isAlone =
      spellings.length <= 1 && row.key.equals(key) && row.copies.length === 1 && best!.partition === record.partition;
    if (isAlone && !isElsewhere) {
      const isLatest = best!.offset === record.offset;
      if (isLatest) settled.add(name);
      // The row may have had other records when an earlier change was replaced by its latest state.
      if (!isLatest && ahead.hasLater(key, record)) return [];
      if (isLatest || !ahead.mayHaveLater(record)) return changesTo(options, { key, record, gone }, change, row);
      if (isFollowed(change)) return [];
    }
    // Another holder is going to send this record.
    if (isAlone && isElsewhere && !hasPassed(change.parts, best!)) return [];
    if (settled.has(name)) return [];
    settled.add(name);
    noteAhead(options, change, row);
    return changesTo(options, stateOf(row, change), change, row);
  });
}

/**
 * Notes the records of a watched row that the position has not reached. That includes the losing ones: if the winner is
 * removed, the watcher must get one of those, and no older record.
 */
function noteAhead({ ahead, isWatched }: LatestOptions, change: HeardChange, row: StoredRow): void {
  const spellings = [...row.spellings, row];
  if (![change, ...spellings].some(({ key }) => isWatched(key))) return;
  for (const { key, copies = [] } of spellings) {
    for (const copy of copies) if (!hasPassed(change.parts, copy)) ahead.add(key, copy);
  }
}

/** Returns a test for whether the page has a later record of a change's key, from the same partition's holder. */
function followedIn({ changes }: HeardPage): (change: HeardChange) => boolean {
  const placeOf = ({ key, record }: Change): string => `${record.partition} ${nameOf(key)}`;
  let lasts: Map<string, number> | undefined;
  return (change) => {
    lasts ??= new Map(changes.filter((each) => !each.isElsewhere).map((each) => [placeOf(each), each.record.offset]));
    return lasts.get(placeOf(change))! > change.record.offset;
  };
}

/** Fetches the row of each changed key. */
async function storedRows(options: LatestOptions, heard: HeardPage, isRepeat = false): Promise<Map<string, StoredRow>> {
  const { consistency, finder } = options;
  const keys = [...new Map(heard.changes.map(({ key }) => [nameOf(key), key])).values()];
  const found = await finder?.spellingsEverywhere(keys, consistency, removedAt(heard));
  const current = keys.map((key, i) => found?.[i]?.[0]?.key ?? key);
  const rows = (await copiesOf(options, current, heard)).map(
    (copies, i): StoredRow => ({ key: current[i]!, copies, best: bestOf(copies), spellings: found?.[i] ?? [] }),
  );
  // The spellings are outdated if a row has got its first record between the requests, or has lost its current one.
  const isOutdated = ({ copies, spellings: [first, second] }: StoredRow): boolean =>
    first === undefined
      ? copies.length > 0
      : second !== undefined &&
        !copies.some(({ partition, offset }) => partition === first.copy.partition && offset >= first.copy.offset);
  if (found !== undefined && !isRepeat && rows.some(isOutdated)) return storedRows(options, heard, true);
  return new Map(keys.map((key, i) => [nameOf(key), rows[i]!]));
}

/** Fetches the keys' records in all partitions, with their values. */
export async function copiesOf(
  { holders, consistency }: Pick<LatestOptions, 'holders' | 'consistency'>,
  keys: readonly Buffer[],
  heard: HeardPage,
): Promise<KeyCopy[][]> {
  const how = { partitions: holders.all, consistency, valueBytesMax: Number.POSITIVE_INFINITY };
  const isRemoved = removedAt(heard);
  return (await holders.copies(keys, how)).copies.map((each) => orThrow(each).filter((copy) => !isRemoved(copy)));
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

function nameOf(key: Buffer): string {
  return key.toString('latin1');
}
