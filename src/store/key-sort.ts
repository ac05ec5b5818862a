import type { KeysById } from './entries.ts';
import { PagedUint32 } from './paged-uint32.ts';

/** Up to this many ids are sorted by insertion. */
const smallMax = 16;
/** The sort yields after this much work, which is about as much as reading 512 keys, or a tenth of a millisecond. */
const workPerYield = 4_096;
const workOfRead = 8;
const wordBytes = 3;
const keysPerTouch = 128;

/**
 * Sorts ids by key, in steps of less than a millisecond. Keys must not change meanwhile, but their entries may move.
 *
 * This is multikey quicksort (Bentley and Sedgewick) on *words*. A word is three bytes of a key, packed into a number.
 * The ids are partitioned by the word at one position of their keys, and those with equal words are then sorted by the
 * next word. So a key is read once for each word rather than once for each comparison, which matters because every read
 * is a cache miss.
 *
 * Ids and words are kept in paged arrays, because allocating tens of megabytes at once makes V8 collect garbage
 * immediately.
 */
export function* sortByKey(ids: PagedUint32, keys: KeysById, secretSeed: number): Generator<void, void> {
  const words = new PagedUint32();
  for (let i = 0; i < ids.length; i += 1) {
    words.push(0);
    if (i % workPerYield === 0) yield;
  }
  // A stack of the ranges of `ids` that are left to sort. Each takes four numbers: its start, its end, the byte
  // position at which its keys are compared, and 1 if `words` already caches the key bytes at that position.
  const ranges: number[] = [0, ids.length, 0, 0];
  let work = 0;
  let random = secretSeed;
  const randomWord = (start: number, end: number): number => {
    random = (Math.imul(random, 1_664_525) + 1_013_904_223) | 0;
    return words.get(start + Math.floor(((random >>> 0) / 2 ** 32) * (end - start))) | 0;
  };
  while (ranges.length > 0) {
    const hasWords = ranges.pop()! === 1;
    const depth = ranges.pop()!;
    const end = ranges.pop()!;
    const start = ranges.pop()!;
    if (end - start <= 1) continue;
    if (!hasWords) {
      for (let i = start; i < end; i += 1) {
        if ((i - start) % keysPerTouch === 0) keys.touch(ids, i, Math.min(end, i + keysPerTouch));
        words.set(i, keys.wordAt(ids.get(i), depth));
        work += workOfRead;
        if (work >= workPerYield) {
          work = 0;
          yield;
        }
      }
    }
    if (end - start <= smallMax) {
      sortSmall(ids, words, start, end, keys);
      work += (end - start) * 4 * workOfRead;
      if (work >= workPerYield) {
        work = 0;
        yield;
      }
      continue;
    }
    // The pivot is the median of three random samples, so that a client cannot choose keys that sort slowly.
    const pivot = medianOf(randomWord(start, end), randomWord(start, end), randomWord(start, end));
    let lessEnd = start;
    let greaterStart = end;
    for (let i = start; i < greaterStart; ) {
      const word = words.get(i) | 0;
      if (word === pivot) {
        i += 1;
      } else if (word < pivot) {
        swap(ids, i, lessEnd);
        swap(words, i, lessEnd);
        lessEnd += 1;
        i += 1;
      } else {
        greaterStart -= 1;
        swap(ids, i, greaterStart);
        swap(words, i, greaterStart);
      }
      work += 1;
      if (work >= workPerYield) {
        work = 0;
        yield;
      }
    }
    ranges.push(start, lessEnd, depth, 1, greaterStart, end, depth, 1);
    // The pivot packs up to three key bytes, and its lowest two bits say how many. If it has all three, sort the keys
    // that equal it by their next three bytes. If it has fewer, the key ends here. Keys are distinct, so only that one
    // key equals the pivot.
    if ((pivot & 3) === wordBytes) ranges.push(lessEnd, greaterStart, depth + wordBytes, 0);
  }
}

/**
 * Sorts a short range of `ids` by insertion. `words` caches three bytes of each key as a number, so whole keys are
 * compared only if these numbers are equal.
 */
function sortSmall(ids: PagedUint32, words: PagedUint32, start: number, end: number, keys: KeysById): void {
  for (let i = start + 1; i < end; i += 1) {
    for (let at = i; at > start; at -= 1) {
      const byWord = (words.get(at - 1) | 0) - (words.get(at) | 0);
      if ((byWord || keys.compareIds(ids.get(at - 1), ids.get(at))) <= 0) break;
      swap(ids, at - 1, at);
      swap(words, at - 1, at);
    }
  }
}

function medianOf(a: number, b: number, c: number): number {
  return Math.max(Math.min(a, b), Math.min(Math.max(a, b), c));
}

function swap(row: PagedUint32, i: number, j: number): void {
  const held = row.get(i);
  row.set(i, row.get(j));
  row.set(j, held);
}
