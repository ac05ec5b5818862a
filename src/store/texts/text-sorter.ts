import { entryBytes, LeafReader, writeEntry } from './leaf-format.ts';
import { sortedOrder } from './radix-sort.ts';
import { sharedLength, TextList } from './text-list.ts';

/** So much fits into the processor's cache, and is sorted in a few milliseconds. */
const runBytesMax = 256 * 1024;
/** The merge frees the memory of a run in blocks of this size. */
const blockBytes = 16 * 1024;
const ended = -1;
const byteBits = 9;

/** Sorted texts, as the entries of one long leaf. */
class Run {
  readonly reader = new LeafReader();
  readonly blocks: Buffer[] = [];
}

/**
 * Sorts any number of texts in short steps. It sorts them in runs, which it keeps compressed, and then merges all runs at once into leaves.
 * Equal texts count as one.
 */
export class TextSorter {
  /** Add texts here, and call `endRun` whenever `isFull`. */
  readonly list = new TextList();
  /** The memory of the runs. */
  bytes = 0;
  readonly #runBytes: number;
  readonly #runs: Run[] = [];
  /** A tournament of the runs' first texts. Node `i` has the run that lost there, and the nodes `2i` and `2i + 1` below it. Node 0 has the winner. */
  #losers: Int32Array | undefined;
  /** For each run, `codeOf` its first text beside the one that it lost to; for the winner, beside the winner before. */
  #codes = new Int32Array(0);
  #leaf = Buffer.alloc(0);

  /** Tests use small runs. */
  constructor(runBytes = runBytesMax) {
    this.#runBytes = runBytes;
  }

  get isFull(): boolean {
    return this.list.end >= this.#runBytes;
  }

  /** It takes no more texts. */
  get isMerging(): boolean {
    return this.#losers !== undefined;
  }

  endRun(): void {
    const { bytes, starts, end: listBytes } = this.list;
    const order = sortedOrder(this.list);
    const run = new Run();
    const block = Buffer.allocUnsafe(blockBytes + entryBytes(0, listBytes) + 4);
    let size = 0;
    for (let i = 0, lastStart = 0, lastLength = 0; i < order.length; i += 1) {
      const start = starts[order[i]!]!;
      const length = starts[order[i]! + 1]! - start;
      const shared = sharedLength(bytes, lastStart, bytes, start, Math.min(lastLength, length));
      size = writeEntry(block, size, shared, bytes, start, start + length);
      lastStart = start;
      lastLength = length;
      if (size < blockBytes && i + 1 < order.length) continue;
      run.blocks.push(Buffer.from(block.subarray(0, size)));
      this.bytes += size;
      size = 0;
    }
    this.#runs.push(run);
    this.list.clear();
  }

  beginMerge(): void {
    this.endRun();
    const { length } = this.#runs;
    const losers = new Int32Array(length);
    this.#codes = Int32Array.from(this.#runs, (run) => this.#advance(run));
    const winnerAt = (node: number): number => {
      if (node >= length) return node - length;
      const [left, right] = [winnerAt(2 * node), winnerAt(2 * node + 1)];
      losers[node] = this.#beats(left, right) ? right : left;
      return left + right - losers[node]!;
    };
    losers[0] = winnerAt(1);
    this.#losers = losers;
  }

  /** The next texts as a leaf of up to `bytesMax`, unless one text is longer. It is valid until the next call. undefined: none is left. */
  nextLeaf(bytesMax: number): Buffer | undefined {
    const losers = this.#losers!;
    const codes = this.#codes;
    const runs = this.#runs;
    let winner = losers[0]!;
    if (codes[winner] === ended) return undefined;
    const room = Math.max(bytesMax, entryBytes(0, runs[winner]!.reader.length));
    if (room > this.#leaf.length) this.#leaf = Buffer.allocUnsafe(room);
    const leaf = this.#leaf;
    let size = 0;
    while (codes[winner] !== ended) {
      const run = runs[winner]!;
      const { text, length } = run.reader;
      const shared = size === 0 ? 0 : codes[winner]! >> byteBits;
      if (size === 0 || shared < length) {
        if (size + entryBytes(shared, length) > room) break;
        size = writeEntry(leaf, size, shared, text, 0, length);
      }
      let code = this.#advance(run);
      codes[winner] = code;
      for (let node = (runs.length + winner) >> 1; node > 0; node >>= 1) {
        const other = losers[node]!;
        const otherCode = codes[other]!;
        // All bits are set if the other one wins. The processor would guess a branch wrong half of the time.
        const swaps = code !== otherCode ? (code - otherCode) >> 31 : Number(this.#beats(winner, other)) - 1;
        losers[node] = other ^ ((winner ^ other) & swaps);
        winner ^= (winner ^ other) & swaps;
        code ^= (code ^ otherCode) & swaps;
      }
    }
    losers[0] = winner;
    return leaf.subarray(0, size);
  }

  /** Reads the next text of the run, and returns its code. */
  #advance({ reader, blocks }: Run): number {
    if (blocks.length > 0 && reader.restEnd === blocks[0]!.length) {
      this.bytes -= blocks.shift()!.length;
      reader.restEnd = 0;
    }
    if (blocks.length === 0) return ended;
    reader.readText(blocks[0]!, reader.restEnd);
    return codeOf(reader, reader.shared);
  }

  /** Whether the first text of run `a` comes first. Both codes must be beside the same text. The loser's is then beside the winner. */
  #beats(a: number, b: number): boolean {
    const codes = this.#codes;
    const code = codes[a]!;
    if (code !== codes[b] || code === ended) return code > codes[b]!;
    const first = this.#runs[a]!.reader;
    const second = this.#runs[b]!.reader;
    const known = code >> byteBits;
    const left = Math.min(first.length, second.length) - known;
    const shared = known + sharedLength(first.text, known, second.text, known, left);
    const firstCode = codeOf(first, shared);
    const secondCode = codeOf(second, shared);
    if (firstCode >= secondCode) codes[b] = secondCode;
    else codes[a] = firstCode;
    return firstCode >= secondCode;
  }
}

/**
 * Says how much a text shares with a lower one, and which byte follows. Of two codes beside the same text, the higher one belongs to the lower
 * text, so most comparisons read no text. This is known as offset-value coding.
 */
function codeOf({ text, length }: LeafReader, shared: number): number {
  return (shared << byteBits) + (shared < length ? 255 - text[shared]! : 256);
}
