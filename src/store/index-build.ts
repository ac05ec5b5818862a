import { idBytes } from './dump-parts.ts';
import type { Entries, SavedOrder } from './entries.ts';
import { IdSet } from './id-set.ts';
import type { KeyRuns } from './key-runs.ts';
import { sortByKey } from './key-sort.ts';
import type { OrderedIndex } from './ordered-index.ts';
import { PagedUint32 } from './paged-uint32.ts';

/**
 * Building the index yields after adding `indexStepsPerYield` keys one by one, or after passing over `idsPerYield` ids.
 */
const indexStepsPerYield = 64;
const idsPerYield = 2_048;
/** Skipping an id that is already in the index takes only a few nanoseconds, so a step can skip this many. */
const placedIdsPerYield = 65_536;
/** Adding one key to the index takes about as long as sorting this many. */
const sortedPerAdded = 2;
/**
 * The key order that was saved in a snapshot is verified by checking that a sample of its keys ascends. The sample has
 * the first `samplesFirst` keys, and after them one key in every `idsPerSample`.
 */
const samplesFirst = 1_024;
const idsPerSample = 256;

/**
 * Builds the ordered index in steps. First it sorts the keys that exist now. It skips the sort if the keys arrived in
 * sorted runs, or if a snapshot saved the order of most of them. Then it adds the remaining keys one by one, including
 * those that arrived meanwhile. New keys always have higher ids, because no id is reused and no key is dropped until
 * the index is built. Beaten copies are left out.
 */
export function* buildIndex(
  index: OrderedIndex,
  entries: Entries,
  runs: KeyRuns,
  hasBeaten: () => boolean,
): Generator<void, void> {
  const { idEnd, savedOrder } = entries;
  entries.savedOrder = undefined;
  const keys = idEnd - entries.freeIdCount;
  const isInRuns = savedOrder === undefined && (yield* runs.appendTo(index));
  const placed = savedOrder && (yield* appendSaved(index, entries, savedOrder));
  const isMostlyPlaced = placed !== undefined && (keys - index.count) * sortedPerAdded <= keys;
  if (!isMostlyPlaced && !isInRuns) {
    index.clear();
    yield* appendSorted(index, entries, idEnd, hasBeaten);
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
  hasBeaten: () => boolean,
): Generator<void, void> {
  const ids = new PagedUint32();
  for (let id = 0; id < idEnd; id += 1) {
    const reference = entries.referenceOf(id);
    if (reference !== 0 && (!hasBeaten() || !entries.read(reference).isBeaten)) ids.push(id);
    if (id % idsPerYield === 0) yield;
  }
  yield* sortByKey(ids, entries);
  for (let start = 0; start < ids.length; start += idsPerYield) {
    const some = new Uint32Array(Math.min(idsPerYield, ids.length - start));
    for (let i = 0; i < some.length; i += 1) some[i] = ids.get(start + i);
    index.append(some);
    yield;
  }
}

/**
 * Appends ids to the index in the key order that a snapshot saved, and returns them as a set. Returns undefined if the
 * keys turn out not to be in that order. It checks only a sample and otherwise trusts the snapshot's checksums, because
 * each comparison costs a cache miss.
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

/**
 * Reads the ids in `piece`, which is a part of the key order saved in a snapshot. Each id that is in the set `from`
 * moves to the set `to`, and the others are skipped. Returns the moved ids in their saved order.
 */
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
