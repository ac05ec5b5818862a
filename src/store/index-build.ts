import { idBytes } from './dump-parts.ts';
import type { Entries, SavedOrder } from './entries.ts';
import { IdSet } from './id-set.ts';
import { sortByKey } from './key-sort.ts';
import type { OrderedIndex } from './ordered-index.ts';
import { PagedUint32 } from './paged-uint32.ts';

/** Keys to search for, and keys to pass over, between two steps of building the index. */
const indexStepsPerYield = 64;
const idsPerYield = 2_048;
/** Passing over an id that has its place takes a few nanoseconds. */
const placedIdsPerYield = 65_536;
/** Adding a key takes about as long as sorting two. */
const sortedPerAdded = 2;
/** The first keys of a saved order are all compared, and then one in so many. */
const samplesFirst = 1_024;
const idsPerSample = 256;

/**
 * Sorts the keys that exist now, unless a snapshot had the order of most. Then it adds the others, and those that have come meanwhile, one by
 * one. These have new ids, because no id is reused until the index is built, and no key is dropped until then. Beaten copies are left out.
 */
export function* buildIndex(
  index: OrderedIndex,
  entries: Entries,
  seed: number,
  hasBeaten: () => boolean,
): Generator<void, void> {
  const { idEnd, savedOrder } = entries;
  entries.savedOrder = undefined;
  const keys = idEnd - entries.freeIdCount;
  const placed = savedOrder && (yield* appendSaved(index, entries, savedOrder));
  const isMostlyPlaced = placed !== undefined && (keys - index.count) * sortedPerAdded <= keys;
  if (!isMostlyPlaced) {
    index.clear();
    yield* appendSorted(index, entries, idEnd, seed, hasBeaten);
  }
  for (let id = isMostlyPlaced ? 0 : idEnd, read = 0; id < entries.idEnd; id += 1) {
    if (id % placedIdsPerYield === 0) yield;
    if ((isMostlyPlaced && placed.has(id)) || entries.referenceOf(id) === 0) continue;
    const { chunk, keyStart, keyEnd, isBeaten } = entries.read(entries.referenceOf(id));
    if (!isBeaten) index.add(id, chunk.bytes, keyStart, keyEnd);
    read += 1;
    if (read % indexStepsPerYield === 0) yield;
  }
}

function* appendSorted(
  index: OrderedIndex,
  entries: Entries,
  idEnd: number,
  seed: number,
  hasBeaten: () => boolean,
): Generator<void, void> {
  const ids = new PagedUint32();
  for (let id = 0; id < idEnd; id += 1) {
    const reference = entries.referenceOf(id);
    if (reference !== 0 && (!hasBeaten() || !entries.read(reference).isBeaten)) ids.push(id);
    if (id % idsPerYield === 0) yield;
  }
  yield* sortByKey(ids, entries, seed);
  for (let i = 0; i < ids.length; i += 1) {
    index.append(ids.get(i));
    if (i % idsPerYield === 0) yield;
  }
}

/**
 * Returns the ids that it has appended, or undefined if the order does not fit the keys. Comparing all keys would be a cache miss for each, so
 * it relies on the snapshot's checksums and compares samples.
 */
function* appendSaved(
  index: OrderedIndex,
  entries: Entries,
  { pieces, ids }: SavedOrder,
): Generator<void, IdSet | undefined> {
  const placed = new IdSet(entries.idEnd);
  let sample = -1;
  const append = (view: DataView): boolean => {
    for (let at = 0; at + idBytes <= view.byteLength; at += idBytes) {
      const id = view.getUint32(at, true);
      if (!ids.delete(id)) continue;
      if (index.count < samplesFirst || index.count % idsPerSample === 0) {
        if (sample >= 0 && entries.compareIds(sample, id) >= 0) return false;
        sample = id;
      }
      index.append(id);
      placed.add(id);
    }
    return true;
  };
  for (const piece of pieces) {
    if (!append(new DataView(piece.buffer, piece.byteOffset, piece.length))) return undefined;
    yield;
  }
  return placed;
}
