import type { Spelled } from '../index/spelled.ts';
import type { View } from '../view.ts';

/** A key as its exact bytes, or as text in the format of the table. */
export type Key = Buffer | { readonly text: Buffer };

/** The row that a key names in a table, at one moment. */
export interface Row {
  /** The bytes to read or write. */
  readonly key: Buffer;
  /**
   * The decoded key, as an order-preserving string that is the same for all spellings. It is undefined if the key is
   * treated as plain bytes.
   */
  readonly value: string | undefined;
  /** The stored spellings of the row's key. The one with the latest record comes first, and decides the row's value. */
  readonly spellings: readonly Spelled[];
  /**
   * Set if the key was given as text, and the row does not exist for this client. The store may still have a record
   * under `key`, which must be ignored.
   */
  readonly isAbsent?: boolean;
  /**
   * Set if the row's value is not where all nodes have agreed to create the row. A write must then be conditional on
   * the row still existing. Otherwise, after a deletion, two owners could both create it.
   */
  readonly isAstray?: boolean;
  /** Set if the row has no value, and the agreed spelling is compressed, so that no node can tell the row's home. */
  readonly lacksHome?: boolean;
  /** The agreed spelling, if the row is written to its home, and `key` has other bytes. */
  readonly anchor?: Buffer | undefined;
  /** The partition whose owner judges a write by all spellings there. It is undefined if the owner goes by bytes. */
  readonly judgedIn?: number;
  /** Set for a write if the row's value is stored under a spelling that the client may not write. */
  readonly isForeign?: boolean;
  /**
   * Set if the client's rights are limited to key prefixes, it gave the key as text, and no spelling of that key begins
   * with one of the prefixes. `key` then holds the text itself.
   */
  readonly isRefused?: boolean;
  /**
   * Set if the key was given as bytes, but the row's current value is stored under another spelling that the client may
   * see.
   */
  readonly isElsewhere?: boolean;
  /**
   * Set if storing a value under these key bytes would make another row unreachable by the same text. For example, the
   * text `42` finds the row `{"id":42}` only while no key `42` is stored, because an exact match takes precedence.
   */
  readonly wouldHide?: boolean;
}

/** The stored keys of a table, at one moment. */
export interface Lookup {
  spellings(value: string): readonly Spelled[];
  /**
   * Looks up a key by its exact bytes, ignoring other spellings. Returns undefined if it is not stored. The result has
   * the key's winning copy, and its `hidesValue` says whether that copy is a tombstone that hides a value in another
   * partition.
   */
  exactly(key: Buffer): Spelled | undefined;
}

const none: readonly Spelled[] = [];

/** Returns the row of a key that has no other spellings. */
export function rowOfBytes(key: Buffer): Row {
  return { key, value: undefined, spellings: none };
}

/** Returns whether the row's key is within the client's view. */
export function isWithin(view: View, { key, isRefused }: Row): boolean {
  return !isRefused && view.hasKey(key);
}

/**
 * Returns the key bytes of the row's current spelling. Returns undefined if that spelling is outside the view, so the
 * row has no value for this client.
 */
export function countingKey(view: View, { key, spellings: [first] }: Row): Buffer | undefined {
  if (first === undefined) return key;
  return view.hasKey(first.key) ? first.key : undefined;
}

/** Returns the latest record of the row's own bytes, if it lies outside the partition that judges the write. */
export function ownElsewhere({ key, spellings, judgedIn }: Row): Spelled['copy'] | undefined {
  if (judgedIn === undefined) return undefined;
  return spellings.find((each) => each.copy.partition !== judgedIn && each.key.equals(key))?.copy;
}

export function lengthOf(key: Key): number {
  return (Buffer.isBuffer(key) ? key : key.text).length;
}
