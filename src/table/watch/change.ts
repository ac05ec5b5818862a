import type { KeyState } from '../../store/store.ts';
import type { Spelled } from '../index/spelled.ts';
import type { Decoded, Transition } from './decoded.ts';
import type { Removal } from './removals.ts';
import type { WatchPosition } from './watch-position.ts';

/** The new state of a key, and the position after the change. */
export interface Change extends KeyState {
  readonly position: WatchPosition;
  /**
   * The key's values before and after the change. It is set for a live query, if the value that the watcher had before
   * is known.
   */
  readonly transition?: Transition | undefined;
  /** The key's decoded value. It is set only for a live query, and only if the value matches the query. */
  readonly match?: Decoded;
  /** True if the key is reported as deleted only because its value does not match the live query. */
  readonly isUnmatched?: boolean;
  /** True if the key had no value here before. The change is only sent because of `WatchedKeys.mayUncover`. */
  readonly isIdle?: boolean;
}

export interface ChangePage {
  readonly changes: readonly Change[];
  /** Where the next page begins. */
  readonly position: WatchPosition;
  /** Whether the watcher is up to date. */
  readonly isCurrent: boolean;
}

/** A list item for a key that was deleted, has aged, or was removed by Kafka's retention. */
export interface Departed {
  /** The key, one character for each byte. */
  readonly name: string;
}

/** The spellings of a watched row that have left memory. */
export interface FormerSpellings {
  /** Two watches with the same keys and the same name have the same former spellings. */
  readonly name: string;
  has(departed: Departed): boolean;
}

/** Tests whether a key is watched. `departed` is given if memory may no longer have the key. */
export type Matcher = (name: string, departed?: Departed) => boolean;

/** The keys to watch: one, with its other spellings, or all that begin with the prefix. */
export type WatchedKeys = (
  | {
      readonly key: Buffer;
      readonly others?: readonly Buffer[];
      readonly former?: FormerSpellings | undefined;
    }
  | { readonly prefix: Buffer }
) & {
  /**
   * A function that returns all spellings of a key, or an empty list if the key has only one. The property is present
   * if a watched row may have a spelling that the watch does not cover, such as one outside the watched prefix.
   */
  readonly spellingsOf?: ((key: Buffer) => readonly Spelled[]) | undefined;
  /**
   * Tests whether a record that Kafka's retention has removed may have hidden a watched row's older value, under
   * another spelling or at another node. The removal is then sent, even if it is idle or its key is not matched.
   */
  readonly mayUncover?: ((removal: Removal, isMatched: boolean) => boolean) | undefined;
};

/** Returns the watched keys in sorted order, or the prefix, as strings with one character for each byte. */
export function namesOf(keys: WatchedKeys): readonly string[] {
  if ('prefix' in keys) return [keys.prefix.toString('latin1')];
  return [...new Set([keys.key, ...(keys.others ?? [])].map((key) => key.toString('latin1')))].sort();
}

/** Returns the cost of skipping one departed key. It is higher if the key may have to be decoded. */
export function skipCostOf(keys: WatchedKeys): number {
  return keys.mayUncover !== undefined || ('key' in keys && keys.former !== undefined) ? 20 : 1;
}

/** Returns a test for whether a key is watched. With `upTo`, keys that sort after `upTo` do not match. */
export function matcher(keys: WatchedKeys, upTo?: Buffer): Matcher {
  const last = upTo?.toString('latin1');
  const wanted = namesOf(keys);
  const isWanted: Matcher =
    'key' in keys
      ? (name, departed) => wanted.includes(name) || (departed !== undefined && keys.former?.has(departed) === true)
      : (name) => name.startsWith(wanted[0]!);
  const matches: Matcher = last === undefined ? isWanted : (name, departed) => name <= last && isWanted(name, departed);
  const { spellingsOf } = keys;
  if (spellingsOf === undefined) return matches;
  return (name, departed) =>
    matches(name, departed) ||
    spellingsOf(Buffer.from(name, 'latin1')).some(({ key }) => matches(key.toString('latin1')));
}
