import type { Entries } from './entries.ts';
import { sortByKey } from './key-sort.ts';
import type { OrderedIndex } from './ordered-index.ts';
import { PagedUint32 } from './paged-uint32.ts';
import type { RecordView } from './record-types.ts';

/** Runs must have so many ids on average, apart from some spare runs. */
const idsPerRun = 64;
const spareRuns = 256;
const idsPerRunMax = 8_192;

/** Notes runs while a store is filled: neighboring ids of one partition whose keys rise, as those of records do. Ordering these reads few keys. */
export class KeyRuns {
  readonly #entries: Entries;
  /** The first id of each run. */
  readonly #firsts: number[] = [];
  /** The runs have all ids below this. It is -1 once there are too many runs, or a key was dropped. */
  #end = 0;
  #partition = -1;

  constructor(entries: Entries) {
    this.#entries = entries;
  }

  /** Call this for each new entry, until the index is being built. */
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

  /** Appends all ids in the order of their keys. Returns false if runs overlap, or do not have all ids. */
  *appendTo(index: OrderedIndex, seed: number): Generator<void, boolean> {
    const entries = this.#entries;
    if (this.#end !== entries.idEnd || entries.freeIdCount > 0) return false;
    const [firsts, ends] = [new PagedUint32(), new Map<number, number>()];
    for (let end = this.#end; end > 0; yield) {
      const first = this.#firsts.pop()!;
      firsts.push(first);
      ends.set(first, end);
      end = first;
    }
    yield* sortByKey(firsts, entries, seed);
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
