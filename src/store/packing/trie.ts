import { longFromOf, type Model, runCodes } from './model.ts';

/** Says where in the kernel's memory a model's trie goes. That memory must be zero. */
export interface TriePlace {
  readonly view: DataView;
  /** The address of the model's texts. */
  readonly texts: number;
  /** The range of addresses that the trie takes so far. `writeTrie` begins at its start, and advances its end. */
  readonly used: [start: number, end: number];
  readonly end: number;
}

interface Token {
  readonly text: string;
  readonly code: number;
  readonly address: number;
}

const nodeBytes = 16;
/** For a node with more than two children, the search for free places covers only the last this many of the trie. */
const searchedPlaces = 512;
/** Placing a node takes about as long as learning from this many bytes. */
const nodeWork = 32;

/**
 * Writes the trie by which the kernel finds tokens, and yields the work of each step. Returns false if the trie does
 * not fit. kernels/packing/layout.ts describes its nodes.
 */
export function* writeTrie(model: Model, { view, texts, used, end }: TriePlace): Generator<number, boolean> {
  const root = used[0];
  const isTaken = new Uint8Array((end - root) / nodeBytes).fill(1, 0, 256);
  let firstFree = 256;
  let placeEnd = 0;
  /** The nodes that are still to be written. The tokens of each share their first `depth` bytes, and are longer. */
  const due: { node: number; tokens: Token[]; depth: number }[] = [
    { node: root, tokens: tokensOf(model, texts), depth: 0 },
  ];
  for (let next = due.pop(); next !== undefined; next = due.pop()) {
    const { node, tokens, depth } = next;
    const branches = new Map<number, Token[]>();
    for (const token of tokens) {
      const byte = token.text.charCodeAt(depth);
      if (branches.get(byte)?.push(token) === undefined) branches.set(byte, [token]);
    }
    const bytes = [...branches.keys()];
    while (isTaken[firstFree] === 1) firstFree += 1;
    const from = Math.max(firstFree, bytes.length > 2 ? placeEnd - searchedPlaces : 0);
    let base = bytes.length === 0 ? 0 : from - bytes[0]!;
    while (bytes.some((byte) => isTaken[base + byte] === 1)) base += 1;
    placeEnd = Math.max(placeEnd, base + 256);
    if (placeEnd > isTaken.length) return false;
    used[1] = root + nodeBytes * placeEnd;
    view.setUint32(node + 4, root + nodeBytes * base, true);
    for (const [byte, branch] of branches) {
      const { text, code, address } = branch[0]!;
      let shared = depth + 1;
      while (shared < text.length && text[shared] === branch.at(-1)!.text[shared]) shared += 1;
      const isToken = shared === text.length;
      const child = root + nodeBytes * (base + byte);
      isTaken[base + byte] = 1;
      view.setUint32(child, node, true);
      view.setUint32(child + 8, address + depth + 1, true);
      view.setUint16(child + 12, isToken ? code : 0, true);
      view.setUint8(child + 14, shared - depth - 1);
      due.push({ node: child, tokens: isToken ? branch.slice(1) : branch, depth: shared });
    }
    yield nodeWork + tokens.length;
  }
  return true;
}

/** Returns the model's distinct tokens, sorted by text. Each token's `code` has its first byte in the low bits. */
function tokensOf(model: Model, texts: number): Token[] {
  const longFrom = longFromOf(model);
  const tokens = new Map<string, Token>();
  let address = texts;
  for (const [index, text] of model.tokens.entries()) {
    const long = runCodes + index - longFrom;
    tokens.set(text, {
      text,
      address,
      code: long < 0 ? runCodes + index : longFrom + (long >> 8) + 256 * (long & 255),
    });
    address += text.length;
  }
  return [...tokens.keys()].sort().map((text) => tokens.get(text)!);
}
