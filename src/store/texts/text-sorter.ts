import { entryBytes, writeEntry } from './leaf-format.ts';
import { sortedOrder } from './radix-sort.ts';
import { type Run, RunMerge } from './run-merge.ts';
import { sharedLength, TextList } from './text-list.ts';

/** A run of this size fits into the processor's cache, and is sorted in a few milliseconds. */
const runBytesMax = 256 * 1024;
/** The size of the first run. Runs start small and then double, because the sort is slow until V8 has optimized it. */
const firstRunBytes = 8 * 1024;
/** The merge frees the memory of a run in blocks of this size. */
const blockBytes = 16 * 1024;

/**
 * Sorts any number of texts in short steps, and removes duplicates. It first sorts them in runs, which it stores
 * compressed. Then it merges all runs at once into leaves.
 */
export class TextSorter {
  /** Add texts here, and call `endRun` whenever `isFull`. */
  readonly list = new TextList();
  readonly #runBytes: number;
  /** The size at which the current run is full. */
  #fullBytes: number;
  readonly #runs: Run[] = [];
  #storedBytes = 0;
  #lengthMax = 0;
  #merge: RunMerge | undefined;

  /** Only tests pass `runBytes`, to get small runs. */
  constructor(runBytes = runBytesMax) {
    this.#runBytes = runBytes;
    this.#fullBytes = Math.min(runBytes, firstRunBytes);
  }

  /** The bytes taken by the sorted runs of texts that have not been merged yet. */
  get bytes(): number {
    return this.#storedBytes - (this.#merge?.freedBytes ?? 0);
  }

  get isFull(): boolean {
    return this.list.end >= this.#fullBytes;
  }

  /** Whether the merge has begun. The sorter then takes no more texts. */
  get isMerging(): boolean {
    return this.#merge !== undefined;
  }

  endRun(): void {
    const { bytes, starts, end: listBytes } = this.list;
    const order = sortedOrder(this.list);
    const run: Run = [];
    const block = Buffer.allocUnsafe(blockBytes + entryBytes(0, listBytes) + 4);
    let size = 0;
    for (let i = 0, lastStart = 0, lastLength = 0; i < order.length; i += 1) {
      const start = starts[order[i]!]!;
      const length = starts[order[i]! + 1]! - start;
      const shared = sharedLength(bytes, lastStart, bytes, start, Math.min(lastLength, length));
      if (i === 0 || shared < length) size = writeEntry(block, size, shared, bytes, start, start + length);
      if (length > this.#lengthMax) this.#lengthMax = length;
      lastStart = start;
      lastLength = length;
      if (size === 0 || (size < blockBytes && i + 1 < order.length)) continue;
      run.push(Buffer.from(block.subarray(0, size)));
      this.#storedBytes += size;
      size = 0;
    }
    this.#runs.push(run);
    this.#fullBytes = Math.min(this.#runBytes, 2 * this.#fullBytes);
    this.list.clear();
  }

  beginMerge(): void {
    this.endRun();
    this.#merge = new RunMerge(this.#runs, this.#lengthMax);
  }

  /**
   * Returns the next texts in sorted order as one prefix-compressed block (a leaf), or undefined if no text is left.
   * The block's size limit is the larger of `bytesMax` and the first text's size plus a quarter of `bytesMax`. The
   * buffer is valid until the next call.
   */
  nextLeaf(bytesMax: number): Buffer | undefined {
    return this.#merge!.nextLeaf(bytesMax);
  }
}
