/** A parser returns these instead of an index. `other` means unusual or invalid input, `incomplete` too few bytes. */
export const [other, incomplete] = [-1, -2];
export const [asterisk, dollar] = [0x2a, 0x24];

const digitsMax = 6;
const lowerCase = 0x20;
const [carriageReturn, lineFeed, zero] = [0x0d, 0x0a, 0x30];

/**
 * Parses the parts of common Redis requests without copying them. `line` and `argument` return the index after the
 * part, or `other` or `incomplete`. If `start` is one of those two values, they return it, so calls can be chained.
 */
export class Lines {
  /** The number in the latest line, which for an argument is its length. */
  number = 0;

  /** Reads a line such as `*12` or `$12`. */
  line(bytes: Buffer, start: number, end: number, type: number): number {
    if (start < 0) return start;
    if (start === end) return incomplete;
    if (bytes[start] !== type) return other;
    let number = 0;
    let at = start + 1;
    for (; at < end && bytes[at] !== carriageReturn; at += 1) {
      const digit = bytes[at]! - zero;
      if (digit < 0 || digit > 9 || at - start > digitsMax) return other;
      number = number * 10 + digit;
    }
    if (at + 2 > end) return incomplete;
    this.number = number;
    return at > start + 1 && bytes[at + 1] === lineFeed ? at + 2 : other;
  }

  /** Reads an argument of up to `lengthMax` bytes. Returns the index after the CRLF that follows the argument. */
  argument(bytes: Buffer, start: number, end: number, lengthMax: number): number {
    const at = this.line(bytes, start, end, dollar);
    if (at < 0) return at;
    const to = at + this.number;
    if (this.number > lengthMax) return other;
    if (to + 2 > end) return incomplete;
    return bytes[to] === carriageReturn && bytes[to + 1] === lineFeed ? to + 2 : other;
  }

  /** Whether the argument just read equals the lowercase `word`, ignoring case. `end` is the result of `argument`. */
  isWord(bytes: Buffer, end: number, word: string): boolean {
    const start = end - 2 - word.length;
    if (this.number !== word.length) return false;
    for (let i = 0; i < word.length; i += 1) if ((bytes[start + i]! | lowerCase) !== word.charCodeAt(i)) return false;
    return true;
  }
}
