import type { KeysById } from './entries.ts';
import { PagedUint32 } from './paged-uint32.ts';

/** Up to this many ids are sorted by insertion. */
const smallMax = 24;
/** The sort yields after this much work, which is about as much as reading 512 keys, or a tenth of a millisecond. */
const workPerYield = 4_096;
const workOfRead = 8;
const wordBytes = 3;
const keysPerTouch = 128;
/** Bucket 0 is for keys that have no more bytes. The others are for the 256 values of the next byte. */
const bucketCount = 257;

/**
 * Sorts ids by key, in steps of less than a millisecond. Keys must not change meanwhile, but their entries may move.
 *
 * This is a radix sort in place, from the first byte on. It caches a *word* of each key, which is three bytes in one
 * number, because every read of a key is a cache miss. Ids and words are kept in paged arrays, because allocating tens
 * of megabytes at once makes V8 collect garbage immediately.
 */
export function* sortByKey(ids: PagedUint32, keys: KeysById): Generator<void, void> {
  const words = new PagedUint32();
  for (let length = 0; length < ids.length; yield) {
    length = Math.min(ids.length, length + 16 * workPerYield);
    words.extend(length);
  }
  const ends = new Int32Array(bucketCount);
  /** For each bucket, the place in `ids` where its next id goes. */
  const nexts = new Int32Array(bucketCount);
  // Each range that is left to sort takes three numbers: its start, its end, and how many bytes its keys share.
  const ranges: number[] = [0, ids.length, 0];
  let work = 0;
  const isDue = (units: number): boolean => {
    work = (work >= workPerYield ? 0 : work) + units;
    return work >= workPerYield;
  };
  while (ranges.length > 0) {
    const depth = ranges.pop()!;
    const end = ranges.pop()!;
    const start = ranges.pop()!;
    const byte = depth % wordBytes;
    for (let at = start; byte === 0 && at < end; at += keysPerTouch) {
      const to = Math.min(end, at + keysPerTouch);
      readWords(ids, words, at, to, keys, depth);
      if (isDue((to - at) * workOfRead)) yield;
    }
    if (end - start <= smallMax) {
      sortSmall(ids, words, start, end, keys);
      if (isDue((end - start) * 4 * workOfRead)) yield;
      continue;
    }
    ends.fill(0);
    for (let at = start; at < end; at += workPerYield) {
      count(words, at, Math.min(end, at + workPerYield), byte, ends);
      if (isDue(Math.min(end - at, workPerYield))) yield;
    }
    let unsorted: number[] = [];
    for (let bucket = 0, at = start; bucket < bucketCount; bucket += 1) {
      const size = ends[bucket]!;
      if (size === 0) continue;
      if (size < end - start) unsorted.push(bucket);
      if (size > 1 && bucket > 0) ranges.push(at, at + size, depth + 1);
      nexts[bucket] = at;
      at += size;
      ends[bucket] = at;
    }
    while (unsorted.length > 1) {
      for (const bucket of unsorted) {
        for (let at = nexts[bucket]!; at < ends[bucket]!; at += workPerYield) {
          const to = Math.min(ends[bucket]!, at + workPerYield);
          scatter(ids, words, at, to, byte, nexts);
          if (isDue(to - at)) yield;
        }
      }
      unsorted = unsorted.filter((bucket) => nexts[bucket]! < ends[bucket]!);
    }
  }
}

function readWords(
  ids: PagedUint32,
  words: PagedUint32,
  start: number,
  end: number,
  keys: KeysById,
  depth: number,
): void {
  keys.touch(ids, start, end);
  for (let i = start; i < end; i += 1) words.set(i, keys.wordAt(ids.get(i), depth));
}

function bucketOf(word: number, byte: number): number {
  return byte < (word & 3) ? 1 + (((word ^ (1 << 31)) >>> (24 - 8 * byte)) & 255) : 0;
}

function count(words: PagedUint32, start: number, end: number, byte: number, counts: Int32Array): void {
  for (let i = start; i < end; i += 1) counts[bucketOf(words.get(i) | 0, byte)]! += 1;
}

/**
 * Swaps each id of the range into its bucket. The id that it displaces is left for the next round, so that no swap
 * depends on the one before it, and the processor can overlap them.
 */
function scatter(
  ids: PagedUint32,
  words: PagedUint32,
  start: number,
  end: number,
  byte: number,
  nexts: Int32Array,
): void {
  for (let i = start; i < end; i += 1) {
    const to = nexts[bucketOf(words.get(i) | 0, byte)]!++;
    swap(ids, i, to);
    swap(words, i, to);
  }
}

/** Sorts a short range of `ids` by insertion. It compares whole keys only if their words are equal. */
function sortSmall(ids: PagedUint32, words: PagedUint32, start: number, end: number, keys: KeysById): void {
  for (let i = start + 1; i < end; i += 1) {
    const id = ids.get(i);
    const word = words.get(i) | 0;
    let at = i;
    for (; at > start; at -= 1) {
      const before = words.get(at - 1) | 0;
      if (before < word || (before === word && keys.compareIds(ids.get(at - 1), id) <= 0)) break;
      ids.set(at, ids.get(at - 1));
      words.set(at, before);
    }
    ids.set(at, id);
    words.set(at, word);
  }
}

function swap(row: PagedUint32, i: number, j: number): void {
  const held = row.get(i);
  row.set(i, row.get(j));
  row.set(j, held);
}
