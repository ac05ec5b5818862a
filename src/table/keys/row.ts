import type { Spelled } from '../index/spelled.ts';
import type { View } from '../view.ts';

/** A key as its exact bytes, or as text in the format of the table. */
export type Key = Buffer | { readonly text: Buffer };

/** The row that a key names in a table, at one moment. */
export interface Row {
  /** The bytes to read or write. */
  readonly key: Buffer;
  /** The sort text, which is the same for all spellings. It is undefined if the key is plain bytes. */
  readonly value: string | undefined;
  /** The stored keys with this value, the current one first. */
  readonly spellings: readonly Spelled[];
  /** Set if the key was given as text, and the row does not exist for this client. The store may still have a record under `key`, which must be ignored. */
  readonly isAbsent?: boolean;
  /**
   * Set if the row's bytes differ from the agreed spelling. If the row were deleted, another node would recreate it under other bytes. A write
   * must therefore check that the row still exists.
   */
  readonly isAstray?: boolean;
  /** Set if the key was given as text, and no encoding of it is within the client's prefixes. `key` then holds the text itself. */
  readonly isRefused?: boolean;
  /** Set if the key was given as bytes, but the row's current value is stored under another spelling that the client may see. */
  readonly isElsewhere?: boolean;
  /**
   * Set if a write to these key bytes would hide another row. The bytes have no value yet, but a client that sends them as a
   * key text now gets that other row.
   */
  readonly wouldHide?: boolean;
}

/** The stored keys of a table, at one moment. */
export interface Lookup {
  spellings(value: string): readonly Spelled[];
  /** Returns the stored key with exactly these bytes and its winning copy, or undefined if there is none. It also sets `hidesValue`. */
  exactly(key: Buffer): Spelled | undefined;
}

const none: readonly Spelled[] = [];

/** Returns the row of a key that has no other spellings. */
export function rowOfBytes(key: Buffer): Row {
  return { key, value: undefined, spellings: none };
}

/** Returns whether the row's key is within the client's view. */
export function isWithin(view: View, { key, isRefused }: Row): boolean {
  return !isRefused && view.has(key);
}

/** Returns the key bytes of the row's current spelling. Returns undefined if that spelling is outside the view, so the row has no value for this client. */
export function countingKey(view: View, { key, spellings: [first] }: Row): Buffer | undefined {
  if (first === undefined) return key;
  return view.has(first.key) ? first.key : undefined;
}

export function lengthOf(key: Key): number {
  return (Buffer.isBuffer(key) ? key : key.text).length;
}
