import type { KeysById } from './entries.ts';

const prefixBytesMax = 256;

/**
 * Speeds up searches in a leaf of the ordered index. For each key it holds a *word*: the four bytes after the prefix
 * that all keys of the leaf share. A search compares words first, because reading a key costs two cache misses.
 */
export class LeafHints {
  /** The common prefix, as latin1. */
  prefix: string;
  /** Has a word for each id of the leaf. Keys with different words sort as their words do. */
  readonly words: Int32Array;

  constructor(prefix: string, capacity: number) {
    this.prefix = prefix;
    this.words = new Int32Array(capacity);
  }

  /** Returns hints for the first `count` ids, or `old` if new ones would be no better. */
  static of(keys: KeysById, ids: Uint32Array, count: number, old: LeafHints | undefined): LeafHints {
    const [first, last] = [keys.textOf(ids[0]!), keys.textOf(ids[count - 1]!)];
    let length = 0;
    while (length < first.length && length < prefixBytesMax && first[length] === last[length]) length += 1;
    if (old !== undefined && old.prefix.length >= length) return old;
    // Copy the prefix through a buffer, because a slice of the string would keep the whole key in memory.
    const hints = new LeafHints(Buffer.from(first, 'latin1').toString('latin1', 0, length), ids.length);
    for (let at = 0; at < count; at += 1) hints.words[at] = hints.wordOf(keys.textOf(ids[at]!));
    return hints;
  }

  /** Returns the word of a key that has the prefix. Missing bytes count as 0. */
  wordOf(key: string): number {
    let word = 0;
    for (let at = this.prefix.length, end = at + 4; at < end; at += 1) {
      word = (word << 8) | (at < key.length ? key.charCodeAt(at) : 0);
    }
    return word ^ (1 << 31);
  }

  /** Shortens the prefix until `key` begins with it too, and shifts the removed bytes into the first `count` words. */
  widenFor(key: string, count: number): void {
    const { prefix, words } = this;
    let length = 0;
    while (length < prefix.length && prefix[length] === key[length]) length += 1;
    if (length === prefix.length) return;
    this.prefix = prefix.slice(0, length);
    const lost = this.wordOf(prefix);
    const lostBits = 8 * (prefix.length - length);
    for (let at = 0; at < count; at += 1) {
      words[at] = lostBits < 32 ? lost | ((words[at]! ^ (1 << 31)) >>> lostBits) : lost;
    }
  }

  /** Returns the first place from `start` to `end` whose word is at least `word`. */
  firstFrom(word: number, start: number, end: number): number {
    const { words } = this;
    let from = start;
    for (let to = end; from < to; ) {
      const middle = (from + to) >>> 1;
      if (words[middle]! < word) from = middle + 1;
      else to = middle;
    }
    return from;
  }

  /** Returns hints with the words from `start` to `end`. */
  slice(start: number, end: number): LeafHints {
    const hints = new LeafHints(this.prefix, this.words.length);
    hints.words.set(this.words.subarray(start, end));
    return hints;
  }
}
