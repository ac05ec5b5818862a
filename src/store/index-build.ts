import { idBytes } from './dump-parts.ts';
import type { Entries, SavedOrder } from './entries.ts';
import { IdSet } from './id-set.ts';
import type { KeyRuns } from './key-runs.ts';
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
 * Sorts the keys that exist now, unless they came in runs or a snapshot had the order of most. Then it adds the others, and those that have come meanwhile, one by
 * one. These have new ids, because no id is reused until the index is built, and no key is dropped until then. Beaten copies are left out.
 */
export function* buildIndex(
  index: OrderedIndex,
  entries: Entries,
  runs: KeyRuns,
  seed: number,
  hasBeaten: () => boolean,
): Generator<void, void> {
  const { idEnd, savedOrder } = entries;
  entries.savedOrder = undefined;
  const keys = idEnd - entries.freeIdCount;
  const isInRuns = savedOrder === undefined && (yield* runs.appendTo(index, seed));
  const placed = savedOrder && (yield* appendSaved(index, entries, savedOrder));
  const isMostlyPlaced = placed !== undefined && (keys - index.count) * sortedPerAdded <= keys;
  if (!isMostlyPlaced && !isInRuns) {
    index.clear();
    yield* appendSorted(index, entries, idEnd, seed, hasBeaten);
  }
  for (let id = isMostlyPlaced && index.count < keys ? 0 : idEnd, read = 0; id < entries.idEnd; id += 1) {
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
  for (let start = 0; start < ids.length; start += idsPerYield) {
    index.append(new Uint32Array(Math.min(idsPerYield, ids.length - start)).map((_, i) => ids.get(start + i)));
    yield;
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
  for (const piece of pieces) {
    const taken = take(piece, ids, placed);
    for (let i = 0; i < taken.length; i += index.count + i < samplesFirst ? 1 : idsPerSample) {
      if (sample >= 0 && entries.compareIds(sample, taken[i]!) >= 0) return undefined;
      sample = taken[i]!;
    }
    index.append(taken);
    yield;
  }
  return placed;
}

/** Moves the ids of a piece from one set to the other. Returns those that the first one had. */
function take(piece: Buffer, from: IdSet, to: IdSet): Uint32Array {
  const view = new DataView(piece.buffer, piece.byteOffset, piece.length);
  const ids = new Uint32Array(Math.floor(piece.length / idBytes));
  let count = 0;
  for (let i = 0; i < ids.length; i += 1) {
    const id = view.getInt32(i * idBytes, true);
    if (!from.delete(id)) continue;
    to.add(id);
    ids[count] = id;
    count += 1;
  }
  return ids.subarray(0, count);
}
