import type { Entries } from './entries.ts';
import type { EntryCursor } from './entry-layout.ts';
import type { KeyHash } from './key-hash.ts';
import type { OrderedIndex } from './ordered-index.ts';
import type { KeyRange } from './store.ts';

const empty = Buffer.alloc(0);
const pageBytesMax = 256 * 1024;
const idsPerStep = 1_024;

/**
 * Calls `take` for the keys in the range, in order, and returns one page of its results. A key is skipped if `take`
 * returns undefined. The page also ends after `passedMax` skipped keys.
 */
export function pageOf<T>(
  index: OrderedIndex,
  all: Entries,
  { prefix = empty, from = empty, to, after, limit, keysOnly = false }: KeyRange,
  passedMax: number,
  take: (entry: EntryCursor, reference: number) => T | undefined,
): { readonly entries: readonly T[]; readonly after: Buffer | undefined } {
  let first = Buffer.compare(prefix, from) > 0 ? prefix : from;
  const isAfter = after !== undefined && Buffer.compare(after, first) >= 0;
  if (isAfter) first = after;
  const entries: T[] = [];
  let passed = 0;
  let bytes = 0;
  for (const id of index.from(first, 0, first.length)) {
    const reference = all.referenceOf(id);
    const entry = all.read(reference);
    const key = entry.chunk.bytes.subarray(entry.keyStart, entry.keyEnd);
    if (!startsWith(key, prefix) || (to !== undefined && Buffer.compare(key, to) >= 0)) break;
    if (isAfter && key.equals(after)) continue;
    const entryBytes = key.length + (keysOnly ? 0 : entry.valueBytes);
    const taken = take(entry, reference);
    if (taken === undefined) {
      passed += 1;
    } else {
      entries.push(taken);
      bytes += entryBytes;
    }
    if (entries.length >= limit || bytes >= pageBytesMax || passed >= passedMax) {
      return { entries, after: Buffer.from(key) };
    }
  }
  return { entries, after: undefined };
}

/**
 * Returns the key hashes of up to `idsPerStep` row ids from `start` on. The next call starts at `end`, which is 2^32
 * after the last id. Ids roughly follow the order of the topic, so neighboring entries are close in memory, and their
 * values are often sorted. Walking by id therefore avoids most cache misses when a field's index is built.
 */
export function hashesById(
  all: Entries,
  hash: KeyHash,
  start: number,
): { readonly hashes: readonly number[]; readonly end: number } {
  const end = Math.min(start + idsPerStep, all.idEnd);
  const hashes: number[] = [];
  for (let id = start; id < end; id += 1) {
    const reference = all.referenceOf(id);
    if (reference === 0) continue;
    const { chunk, keyStart, keyEnd } = all.read(reference);
    hashes.push(hash(chunk.bytes, keyStart, keyEnd) >>> 0);
  }
  return { hashes, end: end < all.idEnd ? end : 2 ** 32 };
}

function startsWith(key: Buffer, prefix: Buffer): boolean {
  return key.length >= prefix.length && key.compare(prefix, 0, prefix.length, 0, prefix.length) === 0;
}
