import { entryBytes, LeafReader, writeEntry } from './leaf-format.ts';
import { copyText, sharedLength } from './text-list.ts';

/**
 * A sequence of sorted texts, prefix-compressed as leaf-format.ts describes and cut into blocks. No text spans two
 * blocks.
 */
export type Run = Buffer[];

const ended = -1;
const byteBits = 9;

/**
 * Merges sorted runs of texts into leaves, which are prefix-compressed blocks. The runs' state is kept in a few flat
 * arrays, because one object per run would not fit into the processor's cache.
 */
export class RunMerge {
  /** The total size of the blocks that the merge has read and released. */
  freedBytes = 0;
  readonly #runs: readonly Run[];
  /** For each run: its current block, and the place of its next entry there. */
  readonly #blocks: Buffer[];
  readonly #places: Int32Array;
  /** The current text of each run. The text of run `i` starts at `i * #lengthMax`. */
  readonly #texts: Buffer;
  readonly #lengths: Int32Array;
  readonly #lengthMax: number;
  /**
   * A tournament tree (loser tree) that finds the run with the lowest current text. Element 0 holds the index of that
   * run. Every other element `i` holds the index of the run that lost the comparison at node `i`. The children of node
   * `i` are `2i` and `2i + 1`.
   */
  readonly #losers: Int32Array;
  /**
   * For each run, a number that lets most comparisons skip reading its current text. The number says where that text
   * first differs from a base text, and by which byte (see `#codeOf`). For a run that lost a comparison in the merge's
   * tournament tree, the base is the text that beat it. For the overall winner, the base is the text that was output
   * last.
   */
  readonly #codes: Int32Array;
  readonly #reader = new LeafReader();
  #leaf = Buffer.alloc(0);

  /** `runs` must not be empty, and no text may be longer than `lengthMax`. */
  constructor(runs: readonly Run[], lengthMax: number) {
    const { length } = runs;
    const losers = new Int32Array(length);
    this.#runs = runs;
    this.#blocks = runs.map(() => this.#leaf);
    this.#places = new Int32Array(length);
    this.#texts = Buffer.alloc(length * lengthMax);
    this.#lengths = new Int32Array(length);
    this.#lengthMax = lengthMax;
    this.#losers = losers;
    this.#codes = Int32Array.from(runs, (_, run) => this.#advance(run));
    const winnerAt = (node: number): number => {
      if (node >= length) return node - length;
      const left = winnerAt(2 * node);
      const right = winnerAt(2 * node + 1);
      losers[node] = this.#beats(left, right) ? right : left;
      return left + right - losers[node]!;
    };
    losers[0] = winnerAt(1);
  }

  /**
   * Continues the merge, and returns the next texts in sorted order as one prefix-compressed block (a leaf). Returns
   * undefined if no text is left. The block's size limit is the larger of `bytesMax` and the first text's size plus a
   * quarter of `bytesMax`. The buffer is valid until the next call.
   */
  nextLeaf(bytesMax: number): Buffer | undefined {
    const losers = this.#losers;
    const codes = this.#codes;
    let winner = losers[0]!;
    let code = codes[winner]!;
    if (code === ended) return undefined;
    const room = Math.max(bytesMax, entryBytes(0, this.#lengths[winner]!) + (bytesMax >> 2));
    if (room > this.#leaf.length) this.#leaf = Buffer.allocUnsafe(room);
    const leaf = this.#leaf;
    let size = 0;
    while (code !== ended) {
      const start = winner * this.#lengthMax;
      const length = this.#lengths[winner]!;
      const shared = size === 0 ? 0 : code >> byteBits;
      if (size === 0 || shared < length) {
        if (size + entryBytes(shared, length) > room) break;
        size = writeEntry(leaf, size, shared, this.#texts, start, start + length);
      }
      code = this.#advance(winner);
      codes[winner] = code;
      for (let node = (losers.length + winner) >> 1; node > 0; node >>= 1) {
        const other = losers[node]!;
        const otherCode = codes[other]!;
        // `swaps` has all bits set if the text of the run `other` sorts first, and is 0 otherwise. The higher code
        // sorts first, so only equal codes need `#beats`. A mask avoids a branch, which the processor would mispredict
        // half of the time.
        const swaps = code !== otherCode ? (code - otherCode) >> 31 : this.#beats(winner, other) ? 0 : -1;
        losers[node] = other ^ ((winner ^ other) & swaps);
        winner ^= (winner ^ other) & swaps;
        code ^= (code ^ otherCode) & swaps;
      }
    }
    losers[0] = winner;
    return leaf.subarray(0, size);
  }

  /**
   * Reads the next text of the run. Returns a number that says where this text first differs from the run's previous
   * text (see `#codeOf`), or `ended` if the run has no more texts.
   */
  #advance(run: number): number {
    let block: Buffer | undefined = this.#blocks[run]!;
    let at = this.#places[run]!;
    if (at === block.length) {
      this.freedBytes += at;
      block = this.#runs[run]!.shift();
      if (block === undefined) return ended;
      this.#blocks[run] = block;
      at = 0;
    }
    this.#reader.readHead(block, at);
    const { shared, restStart, restEnd } = this.#reader;
    copyText(this.#texts, run * this.#lengthMax + shared, block, restStart, restEnd);
    this.#places[run] = restEnd;
    this.#lengths[run] = shared + restEnd - restStart;
    return this.#codeOf(run, shared);
  }

  /**
   * Returns whether the current text of run `a` sorts before that of run `b`, or equals it. Their `#codes` must have
   * the same base text (see `#codeOf`). After the call, the lower of the two texts is the base for the code of the
   * higher.
   */
  #beats(a: number, b: number): boolean {
    const codes = this.#codes;
    const code = codes[a]!;
    if (code !== codes[b] || code === ended) return code > codes[b]!;
    const length = Math.min(this.#lengths[a]!, this.#lengths[b]!);
    const known = Math.min((code >> byteBits) + 1, length);
    const texts = this.#texts;
    const shared =
      known + sharedLength(texts, a * this.#lengthMax + known, texts, b * this.#lengthMax + known, length - known);
    const first = this.#codeOf(a, shared);
    const second = this.#codeOf(b, shared);
    if (first >= second) codes[b] = second;
    else codes[a] = first;
    return first >= second;
  }

  /**
   * Encodes how the run's current text differs from a base text that does not sort after it. The code combines
   * `shared`, the length of their common prefix, with the current text's first byte after that prefix. Of two texts
   * with the same base, the one with the higher code sorts first, so most comparisons read no text. This is known as
   * offset-value coding.
   */
  #codeOf(run: number, shared: number): number {
    return (
      (shared << byteBits) + (shared < this.#lengths[run]! ? 255 - this.#texts[run * this.#lengthMax + shared]! : 256)
    );
  }
}
