import { entryBytes, LeafReader, writeEntry } from './leaf-format.ts';
import { copyText, sharedLength } from './text-list.ts';

/** A sequence of sorted texts, encoded as one long leaf and cut into blocks. No entry spans two blocks. */
export type Run = Buffer[];

const ended = -1;
const byteBits = 9;

/** Merges sorted runs into leaves. The runs' state is kept in a few flat arrays, because one object per run would not fit into the processor's cache. */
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
   * A tournament tree (loser tree) that finds the run with the lowest current text. Element 0 holds the index of that run. Every other element `i`
   * holds the index of the run that lost the comparison at node `i`. The children of node `i` are `2i` and `2i + 1`.
   */
  readonly #losers: Int32Array;
  /**
   * For each run, a code that speeds up comparisons of its current text (see `#codeOf`). The code is relative to the text that it last lost to in `#losers`.
   * For the run with the lowest text, it is relative to the text that was merged last.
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
      const [left, right] = [winnerAt(2 * node), winnerAt(2 * node + 1)];
      losers[node] = this.#beats(left, right) ? right : left;
      return left + right - losers[node]!;
    };
    losers[0] = winnerAt(1);
  }

  /**
   * Merges the next texts into a leaf, or returns undefined if none is left. The leaf has up to `bytesMax` bytes, or more if its first text takes
   * over three quarters of that. The buffer is valid until the next call.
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
        // `swaps` has all bits set if the other run wins. A mask avoids a branch, which the processor would mispredict half of the time.
        const swaps = code !== otherCode ? (code - otherCode) >> 31 : this.#beats(winner, other) ? 0 : -1;
        losers[node] = other ^ ((winner ^ other) & swaps);
        winner ^= (winner ^ other) & swaps;
        code ^= (code ^ otherCode) & swaps;
      }
    }
    losers[0] = winner;
    return leaf.subarray(0, size);
  }

  /** Reads the next text of the run, and returns its code. */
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
   * Returns whether the current text of run `a` sorts before that of run `b`, or equals it. Their `#codes` must be relative to the same text. After the call,
   * the code of the later text is relative to the earlier text.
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
   * Returns a code for how many bytes the run's text shares with a lower text, and which byte follows. If two codes are relative to the same text,
   * the higher code belongs to the lower text, so most comparisons read no text. This is known as offset-value coding.
   */
  #codeOf(run: number, shared: number): number {
    return (
      (shared << byteBits) + (shared < this.#lengths[run]! ? 255 - this.#texts[run * this.#lengthMax + shared]! : 256)
    );
  }
}
