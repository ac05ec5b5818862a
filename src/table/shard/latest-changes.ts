import { orThrow } from '../../runtime/errors.ts';
import { bestOf } from '../../store/copies.ts';
import type { KeyCopy, KeyState } from '../../store/store.ts';
import type { Consistency } from '../consistency.ts';
import type { IsRemoved, KeyFinder } from '../keys/key-finder.ts';
import type { Holders } from '../read/holders.ts';
import { withoutValue } from '../read/key-questions.ts';
import type { Change } from '../watch/change.ts';
import { firstSight } from '../watch/decoded.ts';
import { mayHaveChanged } from '../watch/removals.ts';
import type { WatchPosition } from '../watch/watch-position.ts';

/** A holder's change, with the watcher's position before and after it. */
export interface HeardChange extends Change {
  readonly before: WatchPosition;
  /**
   * Whether the change is part of the first listing of all keys, so that the watcher has no earlier state of the key.
   */
  readonly isListed: boolean;
  /**
   * Set if the record lies in a partition for which another holder was asked. `passed` means that the watcher's
   * position is beyond the record, and `ahead` that the other holder is going to send the record.
   */
  readonly elsewhere: 'passed' | 'ahead' | undefined;
}

export interface LatestOptions {
  readonly holders: Holders;
  readonly consistency: Consistency;
  /** Finds all spellings of a key. It is set if the watcher gets rows whose keys may have several spellings. */
  readonly finder: KeyFinder | undefined;
  readonly showsBytes: boolean;
  isWatched(key: Buffer): boolean;
  readonly isRemoved: IsRemoved;
}

/**
 * Turns the holders' changes into the changes for the watcher. If a row has records in only one partition and under one
 * spelling, its changes pass unaltered. For any other row, another node may have a newer record. So the key's first
 * such change is replaced by the row's latest state, and the key's later changes in the page are left out.
 */
export async function latestChanges(options: LatestOptions, heard: readonly HeardChange[]): Promise<Change[]> {
  const { holders, consistency, finder, showsBytes, isWatched, isRemoved } = options;
  const distinct = new Map(heard.map(({ key }) => [key.toString('latin1'), key]));
  const keys = [...distinct.values()];
  const places = new Map([...distinct.keys()].map((name, i) => [name, i]));
  const replaced = new Set<string>();
  const sent = new Set<number>();
  const spellings = await finder?.spellingsEverywhere(keys, consistency, isRemoved);
  const current = keys.map((key, i) => spellings?.[i]?.[0]?.key ?? key);
  const how = { partitions: holders.all, consistency, valueBytesMax: Number.POSITIVE_INFINITY };
  const { copies } = await holders.copies(current, how);
  return heard.flatMap((change): Change[] => {
    const { position, before, isListed } = change;
    const i = places.get(change.key.toString('latin1'))!;
    const own = orThrow(copies[i]!).filter((copy) => !isRemoved(copy));
    const hasOneSpelling = (spellings?.[i]?.length ?? 0) <= 1 && current[i]!.equals(change.key);
    const isAlone = hasOneSpelling && own.length === 1 && own[0]!.partition === change.record.partition;
    const best = bestOf(own);
    if (change.isIdle && !mayHaveChanged(change.record, best, spellings?.[i]?.length ?? 0)) return [];
    // Even a change that is alone is older than the latest state. Retention may have removed the key's other records.
    if (replaced.has(`${isListed} ${i}`)) return [];
    // A record that the watcher has passed is sent only if retention may have uncovered it, so that it is the latest.
    const isLatest = own[0]?.offset === change.record.offset;
    const mayBeUncovered = change.elsewhere === 'passed' && isLatest && !sent.has(i);
    if (isAlone && change.elsewhere !== undefined && !mayBeUncovered) return [];
    if (!isAlone) replaced.add(`${isListed} ${i}`);
    if (!isAlone || isLatest) sent.add(i);
    const { key: changed, record: written, gone } = change;
    const state = isAlone ? { key: changed, record: written, gone } : stateOf(current[i]!, best, change);
    const isShown = isWatched(state.key);
    if (isListed) return isShown && state.gone === undefined ? [{ ...state, position, transition: firstSight }] : [];
    // The watcher may know the row under another spelling. Report each such key as deleted if it is shown differently.
    const textOf = (key: Buffer): string => (showsBytes ? key.toString('latin1') : finder!.values.textOf(key));
    const others = (spellings?.[i] ?? []).filter(({ key, copy }) => !copy.isTombstone || key.equals(change.key));
    const former = [
      ...others.map(({ key }) => key),
      ...(others.some(({ key }) => key.equals(change.key)) ? [] : [change.key]),
    ].filter((key) => !key.equals(state.key) && isWatched(key) && !(isShown && textOf(key) === textOf(state.key)));
    const record = withoutValue(state.record);
    const all = [...former.map((key): KeyState => ({ key, record, gone: 'deleted' })), ...(isShown ? [state] : [])];
    return all.map((each, at) => ({ ...each, position: at === all.length - 1 ? position : before }));
  });
}

function stateOf(key: Buffer, best: KeyCopy | undefined, { record, gone }: Change): KeyState {
  if (best === undefined) return { key, record: withoutValue(record), gone: gone ?? 'deleted' };
  if (best.isLive) return { key, record: best.found!, gone: undefined };
  const isSame = best.partition === record.partition && best.offset === record.offset;
  return { key, record: withoutValue(best), gone: (isSame && gone) || (best.isTombstone ? 'deleted' : 'expired') };
}
