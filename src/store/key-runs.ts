import type { Entries } from './entries.ts';
import { sortByKey } from './key-sort.ts';
import type { OrderedIndex } from './ordered-index.ts';
import { PagedUint32 } from './paged-uint32.ts';
import type { RecordView } from './record-types.ts';

/**
 * A run is a series of keys that arrived in ascending order. `KeyRuns` stops recording runs if they average fewer than
 * `idsPerRun` keys, because short runs save little sorting. The first `spareRuns` runs do not count towards that
 * average.
 */
const idsPerRun = 64;
const spareRuns = 256;
const idsPerRunMax = 8_192;

/**
 * Notes which keys arrive already sorted while a store is filled, so that sorting all keys later is cheaper. New keys
 * get consecutive row ids. A *run* is a series of consecutive ids from one partition whose keys ascend, as in a table
 * of records. If the runs do not overlap, it is enough to put them in order by their first keys.
 */
export class KeyRuns {
  readonly #entries: Entries;
  /** The first id of each run of ascending keys. */
  readonly #firsts: number[] = [];
  /**
   * The next row id that `note` expects. Ids are assigned in the order of arrival, and all lower ids have been grouped
   * into runs of ascending keys. It is -1 once this class has given up, because there were too many runs or a key was
   * dropped.
   */
  #end = 0;
  #partition = -1;

  constructor(entries: Entries) {
    this.#entries = entries;
  }

  /**
   * Records a new entry in a run, which is a series of keys that arrived in ascending order and so need no sorting. The
   * entry extends the last run or starts another. Call it for each new entry until the store begins to sort its keys.
   */
  note(id: number, { buffer, keyStart, keyEnd, partition }: RecordView): void {
    const entries = this.#entries;
    const firsts = this.#firsts;
    if (id !== this.#end || entries.freeIdCount > 0 || firsts.length > spareRuns + id / idsPerRun) this.#end = -1;
    if (this.#end < 0) return;
    const goesOn = partition === this.#partition && id % idsPerRunMax !== 0;
    if (!goesOn || entries.compareKey(id - 1, buffer, keyStart, keyEnd) >= 0) firsts.push(id);
    this.#partition = partition;
    this.#end += 1;
  }

  /**
   * Fills the index with all row ids in the order of their keys. It does so by concatenating runs, which are series of
   * ids whose keys arrived already sorted. Returns false if the key ranges of two runs overlap, or if some ids are in
   * no run.
   */
  *appendTo(index: OrderedIndex): Generator<void, boolean> {
    const entries = this.#entries;
    if (this.#end !== entries.idEnd || entries.freeIdCount > 0) return false;
    const firsts = new PagedUint32();
    const ends = new Map<number, number>();
    for (let end = this.#end; end > 0; yield) {
      const first = this.#firsts.pop()!;
      firsts.push(first);
      ends.set(first, end);
      end = first;
    }
    yield* sortByKey(firsts, entries);
    for (let run = 0, last = -1; run < firsts.length; run += 1) {
      const first = firsts.get(run);
      if (run > 0 && entries.compareIds(last, first) >= 0) return false;
      const ids = new Uint32Array(ends.get(first)! - first);
      for (let i = 0; i < ids.length; i += 1) ids[i] = first + i;
      index.append(ids);
      last = first + ids.length - 1;
      yield;
    }
    return true;
  }
}
