import type { Spelled } from '../index/spelled.ts';
import type { View } from '../view.ts';

/** A key as its exact bytes, or as text in the format of the table. */
export type Key = Buffer | { readonly text: Buffer };

/** What a key means in a table, at one moment. */
export interface Row {
  /** The bytes to read or write. */
  readonly key: Buffer;
  /** The sort text, which is the same for all spellings. undefined: the key is only bytes. */
  readonly value: string | undefined;
  /** The stored keys with this value, the one that counts first. */
  readonly spellings: readonly Spelled[];
  /** The key was given as text, and the client has no such row, whatever these bytes have in the store. */
  readonly isAbsent?: boolean;
  /** Another node that finds the row deleted would write it under other bytes, so a write must make sure that it is not. */
  readonly isAstray?: boolean;
  /** The text names no key within the client's prefixes. `key` is the text then. */
  readonly isRefused?: boolean;
  /** The key was given as bytes, and the client's row has its value under others. */
  readonly isElsewhere?: boolean;
  /** The key was given as bytes that the table lacks, and that as text name a row with another value. */
  readonly wouldHide?: boolean;
}

/** The stored keys of a table, at one moment. */
export interface Lookup {
  spellings(value: string): readonly Spelled[];
  /** One key with all that its copies tell. */
  exactly(key: Buffer): Spelled | undefined;
}

const none: readonly Spelled[] = [];

/** The row of a key that has no other spellings. */
export function rowOfBytes(key: Buffer): Row {
  return { key, value: undefined, spellings: none };
}

/** Whether the client may ask for the row. */
export function isWithin(view: View, { key, isRefused }: Row): boolean {
  return !isRefused && view.has(key);
}

/** The bytes that tell the state of a row for a reader. undefined: the row is another client's, and so it has no value for this one. */
export function countingKey(view: View, { key, spellings: [first] }: Row): Buffer | undefined {
  if (first === undefined) return key;
  return view.has(first.key) ? first.key : undefined;
}

export function lengthOf(key: Key): number {
  return (Buffer.isBuffer(key) ? key : key.text).length;
}
