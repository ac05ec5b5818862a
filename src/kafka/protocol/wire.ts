/** The bytes do not follow the protocol. */
export class WireError extends Error {
  constructor(message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.name = 'WireError';
  }
}

/** A message exceeds a size limit of its reader. It may be valid otherwise. */
export class TooLargeError extends WireError {}

/**
 * The most elements in all arrays and tagged fields of a request. An element of two bytes becomes an object of a
 * hundred or more, so a request within its size limit could otherwise exhaust the memory. Real requests have far fewer.
 */
export const elementsMax = 100_000;

/**
 * Reads Kafka's primitive types (https://kafka.apache.org/protocol#protocol_types). Checks every length against the
 * remaining bytes before it reads or allocates, and throws a `WireError` if it does not fit. Slices share the memory of
 * the buffer.
 */
export class WireReader {
  readonly buffer: Buffer;
  at: number;
  end: number;
  readonly #elementsMax: number;
  #elementsLeft: number;

  constructor(buffer: Buffer, at = 0, end = buffer.length, elementsAllowed = elementsMax) {
    this.buffer = buffer;
    this.at = at;
    this.end = end;
    this.#elementsMax = elementsAllowed;
    this.#elementsLeft = elementsAllowed;
  }

  get remaining(): number {
    return this.end - this.at;
  }

  int8(): number {
    return this.buffer.readInt8(this.#take(1));
  }

  int16(): number {
    return this.buffer.readInt16BE(this.#take(2));
  }

  int32(): number {
    return this.buffer.readInt32BE(this.#take(4));
  }

  /** Reads a 64-bit integer. It is exact up to 2^53, which no real offset, timestamp or producer id exceeds. */
  int64(): number {
    const at = this.#take(8);
    return this.buffer.readInt32BE(at) * 0x1_0000_0000 + this.buffer.readUInt32BE(at + 4);
  }

  float64(): number {
    return this.buffer.readDoubleBE(this.#take(8));
  }

  bool(): boolean {
    return this.int8() !== 0;
  }

  /** Reads a UUID, and returns it in lower case with dashes. */
  uuid(): string {
    const at = this.#take(16);
    const hex = this.buffer.toString('hex', at, at + 16);
    return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`;
  }

  uvarint(): number {
    const { buffer, at } = this;
    // Most values take one byte or two.
    if (at + 1 < this.end) {
      const first = buffer[at]!;
      if (first < 0x80) {
        this.at = at + 1;
        return first;
      }
      const second = buffer[at + 1]!;
      if (second < 0x80) {
        this.at = at + 2;
        return (first & 0x7f) | (second << 7);
      }
    }
    return this.#longUvarint();
  }

  /** Reads a zigzag-encoded integer of 32 bits. */
  varint(): number {
    const value = this.uvarint();
    return (value >>> 1) ^ -(value & 1);
  }

  /** Reads a zigzag-encoded integer of 64 bits. It is exact up to 2^53. */
  varlong(): number {
    const byte = this.at < this.end ? this.buffer[this.at]! : 0x80;
    if (byte < 0x80) {
      this.at += 1;
      return (byte >>> 1) ^ -(byte & 1);
    }
    return this.#longVarlong();
  }

  /** The next `length` bytes, not copied. */
  slice(length: number): Buffer {
    const at = this.#take(length);
    return this.buffer.subarray(at, at + length);
  }

  /** Reads `length` bytes as UTF-8. Like Kafka, it replaces invalid bytes with U+FFFD. */
  text(length: number): string {
    const at = this.#take(length);
    return this.buffer.toString('utf8', at, at + length);
  }

  skip(length: number): void {
    this.#take(length);
  }

  /**
   * Checks an element count. Call this before reading `count` array elements or tagged fields. It throws if fewer than
   * `count` bytes remain, or if the message exceeds its limit of elements.
   */
  expectElements(count: number): void {
    if (count > this.remaining) throw new WireError(`${count} elements do not fit into ${this.remaining} bytes`);
    this.#elementsLeft -= count;
    if (this.#elementsLeft < 0) throw new TooLargeError(`a message has more than ${this.#elementsMax} elements`);
  }

  #longUvarint(): number {
    let value = 0;
    for (let shift = 0; shift < 35; shift += 7) {
      const byte = this.buffer[this.#take(1)]!;
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) {
        if (shift === 28 && byte > 0x0f) break;
        return value >>> 0;
      }
    }
    throw new WireError(`an unsigned varint at byte ${this.at} has more than 32 bits`);
  }

  #longVarlong(): number {
    // Build the value in two halves, since bitwise operators work on 32 bits.
    let low = 0;
    let high = 0;
    for (let shift = 0; shift < 70; shift += 7) {
      const byte = this.buffer[this.#take(1)]!;
      const bits = byte & 0x7f;
      if (shift < 28) low |= bits << shift;
      else if (shift === 28) {
        low |= bits << 28;
        high = bits >>> 4;
      } else {
        high |= bits << (shift - 32);
      }
      if (byte < 0x80) {
        if (shift === 63 && byte > 1) break;
        const sign = -(low & 1);
        return ((high >>> 1) ^ sign) * 0x1_0000_0000 + ((((low >>> 1) | (high << 31)) ^ sign) >>> 0);
      }
    }
    throw new WireError(`a varlong at byte ${this.at} has more than 64 bits`);
  }

  #take(length: number): number {
    const { at } = this;
    if (length < 0 || length > this.end - at) {
      throw new WireError(`expected ${length} bytes at byte ${at}, but ${this.end - at} are there`);
    }
    this.at = at + length;
    return at;
  }
}

const firstBytes = 256;
/** `sharedBytes` copies buffers below this size, because that is faster than sending another part. */
const sharedBytesMin = 4_096;
const int64Limit = 2 ** 63;

/**
 * Writes a 64-bit integer. Throws a `RangeError` for fractions and numbers out of range. The value 2^63 is written as
 * 2^63 - 1, the largest 64-bit integer, because `WireReader.int64` rounds that integer up to 2^63 when it reads it.
 */
export function writeInt64(buffer: Buffer, value: number, at: number): void {
  if (!Number.isInteger(value) || value > int64Limit || value < -int64Limit) {
    throw new RangeError(`${value} is not a 64-bit integer`);
  }
  const high = Math.floor(value / 0x1_0000_0000);
  if (high === 0x8000_0000) {
    buffer.writeInt32BE(0x7fff_ffff, at);
    buffer.writeUInt32BE(0xffff_ffff, at + 4);
  } else {
    buffer.writeInt32BE(high, at);
    buffer.writeUInt32BE(value - high * 0x1_0000_0000, at + 4);
  }
}

/** Writes Kafka's primitive types into a growing buffer. */
export class WireWriter {
  #buffer: Buffer;
  /**
   * `#at` is where the next byte is written in `#buffer`. The bytes from `#partStart` up to `#at` have not been added
   * to `#parts` yet.
   */
  #at = 0;
  #partStart = 0;
  /**
   * The finished pieces of the output, in order. A large buffer from `sharedBytes` becomes a piece of its own, so that
   * it need not be copied.
   */
  readonly #parts: Buffer[] = [];
  #partBytes = 0;

  constructor(expectedBytes = firstBytes) {
    this.#buffer = Buffer.allocUnsafe(expectedBytes);
  }

  get length(): number {
    return this.#partBytes + this.#at - this.#partStart;
  }

  /** All written bytes in one buffer. Nothing may be written afterwards. */
  finish(): Buffer {
    const parts = this.finishParts();
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
  }

  /**
   * All written bytes in pieces, which include the buffers given to `sharedBytes`. Nothing may be written afterwards.
   */
  finishParts(): Buffer[] {
    this.#endPart();
    return this.#parts;
  }

  int8(value: number): void {
    const at = this.#grow(1);
    this.#buffer.writeInt8(value, at);
  }

  int16(value: number): void {
    const at = this.#grow(2);
    this.#buffer.writeInt16BE(value, at);
  }

  int32(value: number): void {
    const at = this.#grow(4);
    this.#buffer.writeInt32BE(value, at);
  }

  int64(value: number): void {
    const at = this.#grow(8);
    writeInt64(this.#buffer, value, at);
  }

  float64(value: number): void {
    const at = this.#grow(8);
    this.#buffer.writeDoubleBE(value, at);
  }

  bool(value: boolean): void {
    this.int8(value ? 1 : 0);
  }

  uuid(value: string): void {
    const hex = value.replaceAll('-', '');
    if (!/^[0-9a-f]{32}$/i.test(hex)) throw new TypeError(`not a UUID: ${value}`);
    const at = this.#grow(16);
    this.#buffer.write(hex, at, 'hex');
  }

  uvarint(value: number): void {
    let rest = value;
    while (rest >= 0x80) {
      this.#byte((rest & 0x7f) | 0x80);
      rest = Math.floor(rest / 128);
    }
    this.#byte(rest);
  }

  varint(value: number): void {
    this.uvarint(((value << 1) ^ (value >> 31)) >>> 0);
  }

  varlong(value: number): void {
    // Use BigInt from 2^52 on, where the zigzag value would not be exact as a number.
    if (Math.abs(value) < 2 ** 52) this.uvarint(value >= 0 ? value * 2 : -value * 2 - 1);
    else this.#bigVarlong(value);
  }

  bytes(value: Uint8Array): void {
    const at = this.#grow(value.length);
    this.#buffer.set(value, at);
  }

  /**
   * Writes a buffer. A large one is referenced instead of copied, so it must not change until the parts have been sent.
   */
  sharedBytes(value: Buffer): void {
    if (value.length < sharedBytesMin) {
      this.bytes(value);
      return;
    }
    this.#endPart();
    this.#parts.push(value);
    this.#partBytes += value.length;
  }

  /** Writes UTF-8 without a length. */
  text(value: string, byteLength: number): void {
    const at = this.#grow(byteLength);
    this.#buffer.write(value, at, byteLength, 'utf8');
  }

  /**
   * Overwrites an int32 that was written earlier at byte `at`, such as a length prefix. This works only in the first
   * piece of the output, which ends where `sharedBytes` first added a buffer without copying it.
   */
  int32At(at: number, value: number): void {
    (this.#parts[0] ?? this.#buffer).writeInt32BE(value, at);
  }

  #endPart(): void {
    if (this.#at === this.#partStart && this.#parts.length > 0) return;
    this.#parts.push(this.#buffer.subarray(this.#partStart, this.#at));
    this.#partBytes += this.#at - this.#partStart;
    this.#partStart = this.#at;
  }

  #bigVarlong(value: number): void {
    // Write 2^63 as the largest 64-bit integer, as `writeInt64` does.
    const whole = value === int64Limit ? BigInt(value) - 1n : BigInt(value);
    let rest = BigInt.asUintN(64, (whole << 1n) ^ (whole >> 63n));
    while (rest >= 0x80n) {
      this.#byte(Number(rest & 0x7fn) | 0x80);
      rest >>= 7n;
    }
    this.#byte(Number(rest));
  }

  #byte(value: number): void {
    const at = this.#grow(1);
    this.#buffer[at] = value;
  }

  /**
   * Reserves `bytes` bytes and returns where to write them. It may replace `#buffer`, so call it before reading that
   * field.
   */
  #grow(bytes: number): number {
    const at = this.#at;
    if (at + bytes > this.#buffer.length) return this.#replace(bytes);
    this.#at = at + bytes;
    return at;
  }

  /**
   * Switches to a larger buffer with room for `bytes` more bytes, and returns where to write them. It copies only the
   * bytes that are not in `#parts` yet.
   */
  #replace(bytes: number): number {
    const unfinished = this.#at - this.#partStart;
    const larger = Buffer.allocUnsafe(Math.max(unfinished + bytes, this.#buffer.length * 2));
    this.#buffer.copy(larger, 0, this.#partStart, this.#at);
    this.#buffer = larger;
    this.#partStart = 0;
    this.#at = unfinished + bytes;
    return unfinished;
  }
}
