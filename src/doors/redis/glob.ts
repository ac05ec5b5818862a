import { nextTurn } from '../../runtime/turns.ts';
import { ErrorReply } from './resp.ts';

/** Limits the length of a pattern, because each byte of a key takes one step for every 32 bytes of the pattern. */
const patternBytesMax = 1_024;
/** Matching yields to other requests after this many steps, which take a few milliseconds. */
const stepsPerTurn = 1_000_000;
/**
 * Matches one part of a pattern: `*`, `?`, a class such as `[^a-z]`, or a character, which may be escaped. As in Redis,
 * the end of the pattern also ends a class.
 */
const parts = /(\*)|(\?)|\[(\^?)((?:\\.|[^\]\\])*)\]?|\\?(.)/gs;

export interface Glob {
  /** The literal bytes that every match begins with. */
  readonly prefix: Buffer;
  matches(text: string): boolean;
  /** Returns the texts that match. It yields to other requests while it works. */
  select(texts: readonly string[]): Promise<string[]>;
}

/**
 * Compiles a Redis glob pattern, given with one character for each byte. Matching uses the Shift-And algorithm, which
 * never backtracks. Its state is a bit set: bit n is set if the text so far matches the pattern's first n parts, not
 * counting any `*`.
 */
export function parseGlob(pattern: string): Glob | ErrorReply {
  if (pattern.length > patternBytesMax) return new ErrorReply(`ERR a pattern has at most ${patternBytesMax} bytes`);
  const words = (pattern.length >> 5) + 1;
  /**
   * A bit set for each of the 256 byte values. Bit n is set if that byte matches the pattern's nth part (a character,
   * `?` or a class).
   */
  const partsByByte = new Int32Array(256 * words);
  /** A bit set in which bit n is set if the pattern has a `*` after its first n parts. */
  const stars = new Int32Array(words);
  let count = 0;
  let prefix = '';
  let isLiteral = true;
  for (const [, star, , negation, members = '', literal] of pattern.matchAll(parts)) {
    isLiteral &&= literal !== undefined;
    if (isLiteral) prefix += literal;
    if (star !== undefined) {
      stars[count >> 5]! |= 1 << count;
      continue;
    }
    count += 1;
    // `?` is handled as a negated empty class, which matches every byte.
    for (const byte of literal === undefined ? bytesOfClass(members, negation !== '') : [literal.charCodeAt(0)]) {
      partsByByte[byte * words + (count >> 5)]! |= 1 << count;
    }
  }
  const state = new Int32Array((count >> 5) + 1);
  const endsWithStar = hasBit(stars, count);
  const matches = (text: string): boolean => {
    if (text.length < count) return false;
    state.fill(0)[0] = 1;
    for (let at = 0; at < text.length && !(endsWithStar && hasBit(state, count)); at += 1) {
      if (!advance(state, partsByByte, text.charCodeAt(at) * words, stars)) return false;
    }
    return hasBit(state, count);
  };
  const select = async (texts: readonly string[]): Promise<string[]> => {
    const found: string[] = [];
    let steps = 0;
    for (const text of texts) {
      if (matches(text)) found.push(text);
      steps += text.length * state.length;
      if (steps < stepsPerTurn) continue;
      steps = 0;
      await nextTurn();
    }
    return found;
  };
  return { prefix: Buffer.from(prefix, 'latin1'), matches, select };
}

/**
 * Advances the state by one byte of text. `row` is the index of that byte's bits in `partsByByte`. Returns whether the
 * text can still match.
 */
function advance(state: Int32Array, partsByByte: Int32Array, row: number, stars: Int32Array): boolean {
  let left = 0;
  for (let word = 0, carry = 0; word < state.length; word += 1) {
    const bits = state[word]!;
    const next = (((bits << 1) | carry) & partsByByte[row + word]!) | (bits & stars[word]!);
    state[word] = next;
    carry = bits >>> 31;
    left |= next;
  }
  return left !== 0;
}

function hasBit(bits: Int32Array, index: number): boolean {
  return (bits[index >> 5]! & (1 << index)) !== 0;
}

function bytesOfClass(members: string, isNegated: boolean): number[] {
  const isMember = new Uint8Array(256);
  for (const [, from, to = from] of members.matchAll(/\\?(.)(?:-\\?(.))?/gs)) {
    const codes = [from!.charCodeAt(0), to!.charCodeAt(0)];
    isMember.fill(1, Math.min(...codes), Math.max(...codes) + 1);
  }
  const bytes: number[] = [];
  for (let byte = 0; byte < 256; byte += 1) if (isMember[byte] !== Number(isNegated)) bytes.push(byte);
  return bytes;
}
