import { tokenBytesMax, tokensMax } from './model.ts';

const tokenBits = 15;
const nodesMax = 2 ** 18;
const pairsMax = 2 ** 19;
/**
 * A pair of tokens has its state in one integer. This many low bits say in how many more rows the pair must occur
 * before it is merged. The higher bits hold the number of the last row in which it occurred.
 */
const neededBits = 6;

/** A map of positive 32-bit integers with a fixed capacity. A `Map` would stall whenever it grows. */
class IntMap {
  readonly #words: Int32Array;
  readonly #shift: number;
  #room: number;

  /** `capacity` is a power of two. */
  constructor(capacity: number) {
    this.#words = new Int32Array(4 * capacity);
    this.#shift = 31 - Math.log2(capacity);
    this.#room = capacity;
  }

  /** Returns 0 if the map lacks the key. */
  get(key: number): number {
    return this.#words[this.#placeOf(key) + 1]!;
  }

  /** Does nothing if the key is new and the map is full. */
  set(key: number, value: number): void {
    const at = this.#placeOf(key);
    if (this.#words[at + 1] === 0 && this.#room-- <= 0) return;
    this.#words[at] = key;
    this.#words[at + 1] = value;
  }

  #placeOf(key: number): number {
    const words = this.#words;
    let at = 2 * (Math.imul(key, 0x9e3779b1) >>> this.#shift);
    while (words[at + 1] !== 0 && words[at] !== key) at = (at + 2) & (words.length - 1);
    return at;
  }
}

/** A growing set of tokens, which begins with all single bytes. It is a trie with a node for each byte of a text. */
class Tokens {
  readonly texts: string[] = [];
  readonly #children = new IntMap(nodesMax);
  /** For each node, 1 more than the number of the token that ends there. */
  readonly #ends = new Uint16Array(nodesMax);
  #nodeCount = 1;

  constructor() {
    for (let byte = 0; byte < 256; byte += 1) this.add(String.fromCharCode(byte));
  }

  get isFull(): boolean {
    return this.texts.length === 2 ** tokenBits || this.#nodeCount + tokenBytesMax >= nodesMax;
  }

  /** Returns the token's number. */
  add(text: string): number {
    let node = 0;
    for (let at = 0; at < text.length; at += 1) {
      const edge = 256 * node + text.charCodeAt(at);
      node = this.#children.get(edge) || this.#nodeCount++;
      this.#children.set(edge, node);
    }
    this.#ends[node] ||= this.texts.push(text);
    return this.#ends[node]! - 1;
  }

  /** Returns the number of the longest token at `start`. */
  longestAt(row: Buffer, start: number): number {
    let best = 0;
    for (let node = 0, at = start; at < row.length; at += 1) {
      node = this.#children.get(256 * node + row[at]!);
      if (node === 0) break;
      best = this.#ends[node] || best;
    }
    return best - 1;
  }
}

/**
 * Learns the tokens of a model from the stencils (see model.ts) of different keys' values. Yields the number of bytes
 * that each step has read. Two tokens are merged once they have been neighbors in enough rows. Each pair gets a random
 * threshold from `rowsMin` to twice that. With a fixed one, a client could test whether a hidden row contains a text,
 * by writing that text in one row fewer than the threshold.
 */
export function* learn(stencils: readonly Buffer[], rowsMin: number): Generator<number, string[]> {
  const tokens = new Tokens();
  const { texts } = tokens;
  const pairs = new IntMap(pairsMax);
  const hasEnoughRows = (pair: number, row: number): boolean => {
    const state = pairs.get(pair);
    if (state >> neededBits === row) return false;
    const needed = state === 0 ? Math.floor(rowsMin * (1 + Math.random())) : state & (2 ** neededBits - 1);
    pairs.set(pair, (row << neededBits) | Math.max(0, needed - 1));
    return needed <= 1;
  };
  for (const [index, row] of stencils.entries()) {
    for (let at = 0, last = -1; at < row.length && !tokens.isFull; ) {
      const token = tokens.longestAt(row, at);
      at += texts[token]!.length;
      const fits = last >= 0 && texts[last]!.length + texts[token]!.length <= tokenBytesMax;
      last =
        fits && hasEnoughRows((last << tokenBits) | token, index + 1)
          ? tokens.add(texts[last]! + texts[token]!)
          : token;
    }
    yield row.length;
  }
  // Keep even unused tokens while there is room, because rows that differ from the sample may need them.
  const used = yield* byUse(tokens, stencils);
  if (used.length <= tokensMax) return used;
  const kept = new Tokens();
  for (const text of used) {
    if (kept.texts.length < tokensMax) kept.add(text);
    yield text.length;
  }
  return yield* byUse(kept, stencils);
}

/** Returns the texts of the tokens, the most used first. */
function* byUse(tokens: Tokens, stencils: readonly Buffer[]): Generator<number, string[]> {
  const { texts } = tokens;
  // A token's rank is its number minus `unit` for each use. So a numeric sort puts the most used tokens first.
  const ranks = Float64Array.from(texts.keys());
  const unit = 2 ** tokenBits;
  for (const row of stencils) {
    for (let at = 0; at < row.length; ) {
      const token = tokens.longestAt(row, at);
      at += texts[token]!.length;
      ranks[token]! -= unit;
    }
    yield row.length;
  }
  return Array.from(ranks.sort(), (rank) => texts[((rank % unit) + unit) % unit]!);
}

/** Whether the bytes of these rows are spread so evenly that no model could shrink them. */
export function looksRandom(rows: readonly Buffer[]): boolean {
  const counts = new Uint32Array(256);
  let total = 0;
  for (const row of rows) {
    for (const byte of row) counts[byte]! += 1;
    total += row.length;
  }
  const bits = counts.reduce((sum, count) => (count === 0 ? sum : sum - (count / total) * Math.log2(count / total)), 0);
  return bits > 7.9;
}
