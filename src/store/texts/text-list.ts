/** A list of byte strings, stored back to back in one buffer. It is meant to be cleared and reused. */
export class TextList {
  bytes: Buffer = Buffer.alloc(0);
  /** The offsets of the texts. Text `i` is `bytes[starts[i], starts[i + 1])`. */
  starts: Int32Array = new Int32Array(16);
  count = 0;

  get end(): number {
    return this.starts[this.count]!;
  }

  /** Makes room for `length` more bytes after `end`, and returns the buffer, which may be a new one. */
  reserve(length: number): Buffer {
    const needed = this.end + length;
    if (needed > this.bytes.length) this.bytes = Buffer.concat([this.bytes], 2 * needed);
    return this.bytes;
  }

  /** Adds the text that the caller has written up to `end`. */
  push(end: number): void {
    if (this.count + 1 === this.starts.length) {
      const starts = new Int32Array(2 * this.starts.length);
      starts.set(this.starts);
      this.starts = starts;
    }
    this.count += 1;
    this.starts[this.count] = end;
  }

  /** Adds a text that has one character for each byte. */
  pushString(text: string): this {
    const bytes = this.reserve(text.length);
    const { end } = this;
    for (let i = 0; i < text.length; i += 1) bytes[end + i] = text.charCodeAt(i);
    this.push(end + text.length);
    return this;
  }

  stringAt(i: number): string {
    return this.bytes.toString('latin1', this.starts[i], this.starts[i + 1]);
  }

  clear(): this {
    this.count = 0;
    return this;
  }

  equals(other: TextList): boolean {
    if (this.count !== other.count) return false;
    for (let i = 1; i <= this.count; i += 1) if (this.starts[i] !== other.starts[i]) return false;
    return sharedLength(this.bytes, 0, other.bytes, 0, this.end) === this.end;
  }
}

/** Returns the length of the common prefix of `a` from `aStart` and `b` from `bStart`, up to `lengthMax`. */
export function sharedLength(a: Buffer, aStart: number, b: Buffer, bStart: number, lengthMax: number): number {
  let length = 0;
  while (length < lengthMax && a[aStart + length] === b[bStart + length]) length += 1;
  return length;
}

/** Copies bytes, and returns where they end in `to`. For a few bytes, a loop is faster than a call into Node.js. */
export function copyText(to: Buffer, at: number, from: Buffer, start: number, end: number): number {
  let next = at;
  for (let i = start; i < end; i += 1) to[next++] = from[i]!;
  return next;
}
