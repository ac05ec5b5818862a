/**
 * The JSON form of each ASCII character up to the backslash, indexed by its code. It is used for the characters that
 * need an escape.
 */
const escapes: readonly string[] = Array.from({ length: 0x5d }, (_, code) =>
  JSON.stringify(String.fromCharCode(code)).slice(1, -1),
);

/**
 * A shared buffer in which field readers write the JSON of decoded values. If a row overflows it, their caller leaves
 * that row to the plain decoder.
 */
class Scratch {
  readonly bytes = Buffer.alloc(64 * 1024);
  end = 0;
  /**
   * Counts the bytes of JSON that a plain decoder had to produce, or that had to be searched for a nested value.
   * Callers use it to estimate the work that a row took, and reset it before each row.
   */
  plainBytes = 0;

  /** These two stand for the row's schema: its framing or envelope, and its branch if the schema is a union. */
  framing: object | undefined;
  branch = 0;

  get hasOverflowed(): boolean {
    return this.end >= this.bytes.length;
  }

  addByte(byte: number): void {
    this.bytes[this.end++] = byte;
  }

  addAscii(text: string): void {
    for (let i = 0; i < text.length; i += 1) this.bytes[this.end++] = text.charCodeAt(i);
  }

  addBytes(from: Buffer, start: number, end: number): void {
    const { bytes } = this;
    for (let at = start, to = this.end; at < end; at += 1) bytes[to++] = from[at]!;
    this.end += end - start;
  }

  /** Adds text as a JSON string. Returns false if the text is not UTF-8. */
  addText(from: Buffer, start: number, end: number): boolean {
    const { bytes } = this;
    let to = this.end;
    bytes[to++] = 0x22;
    for (let at = start; at < end; ) {
      const byte = from[at]!;
      if (byte > 0x7f) {
        const after = afterCharacter(from, at, end);
        if (after < 0) return false;
        while (at < after) bytes[to++] = from[at++]!;
        continue;
      }
      at += 1;
      if (byte >= 0x20 && byte !== 0x22 && byte !== 0x5c) bytes[to++] = byte;
      else for (let i = 0; i < escapes[byte]!.length; i += 1) bytes[to++] = escapes[byte]!.charCodeAt(i);
    }
    bytes[to++] = 0x22;
    this.end = to;
    return true;
  }
}

export const scratch = new Scratch();

/** Returns the position after the multi-byte UTF-8 character at `at`, or -1 if the character is invalid. */
export function afterCharacter(bytes: Buffer, at: number, end: number): number {
  const first = bytes[at]!;
  const after = at + (first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4);
  if (first < 0xc2 || first > 0xf4 || after > end) return -1;
  // These bounds rule out overlong forms, surrogates, and characters beyond U+10FFFF.
  const low = first === 0xe0 ? 0xa0 : first === 0xf0 ? 0x90 : 0x80;
  const high = first === 0xed ? 0x9f : first === 0xf4 ? 0x8f : 0xbf;
  if (bytes[at + 1]! < low || bytes[at + 1]! > high) return -1;
  for (let next = at + 2; next < after; next += 1) if ((bytes[next]! & 0xc0) !== 0x80) return -1;
  return after;
}
