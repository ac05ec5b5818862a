/** The socket delivered bytes that are not a valid frame. The rest of the stream cannot be parsed. */
export class FrameError extends Error {
  /** The reason `http` means that the other side speaks HTTP. */
  readonly reason: 'malformed' | 'too_large' | 'http';
  /**
   * The serial number of the invalid message, so that an error response can be sent for it. It is undefined if no
   * response is possible.
   */
  readonly serial: number | undefined;

  constructor(reason: FrameError['reason'], message: string, serial?: number) {
    super(message);
    this.name = 'FrameError';
    this.reason = reason;
    this.serial = serial;
  }
}

export interface Frame {
  /** A signed 32-bit number that the client chooses. The response has the same one. */
  readonly serial: number;
  /**
   * The message's content. It shares memory with the chunk passed to `feed` if it arrived in one piece, and is a copy
   * otherwise.
   */
  readonly body: Buffer;
}

/** A frame begins with its serial and its number of buffers, each a big-endian int32. */
const headBytes = 8;
const lengthBytes = 4;
/**
 * Limits the number of buffers in one message to about `bodyBytesMax / smallestBufferBytes`. So even the largest
 * message may be split into buffers of this size. Avro's own writers use buffers of 8 KiB.
 */
const smallestBufferBytes = 1024;
const firstBodyBytes = 4096;
const nothing: Buffer = Buffer.alloc(0);

/** The size of the framing around a message that is sent as one buffer. */
export const frameOverheadBytes = headBytes + lengthBytes;

/** Writes the framing in front of a message of `bodyBytes` bytes. */
export function writeFrameHead(buffer: Buffer, at: number, serial: number, bodyBytes: number): void {
  buffer.writeInt32BE(serial, at);
  buffer.writeInt32BE(1, at + 4);
  buffer.writeInt32BE(bodyBytes, at + headBytes);
}

/**
 * Parses Avro's Netty framing: `serial:int32 count:int32 (length:int32 byte*)*`, big-endian (Avro's
 * NettyTransportCodec; the specification does not describe it). Feed it bytes as they arrive, and take frames one at a
 * time, so that reading can pause between them. Its memory grows with the bytes that have arrived, and not with the
 * length that a frame claims to have.
 */
export class AvroFrameReader {
  readonly #bodyBytesMax: number;
  readonly #buffersMax: number;
  #input = nothing;
  #at = 0;
  /** An int32 of which only some bytes have arrived. */
  #word = 0;
  #wordBytes = 0;
  #state: 'serial' | 'count' | 'length' | 'content' = 'serial';
  #isFirst = true;
  #serial = 0;
  #buffersLeft = 0;
  #contentLeft = 0;
  /** Collects a body that arrives in parts. Its first `#bodyBytes` bytes are filled. */
  #body: Buffer | undefined;
  #bodyBytes = 0;
  #bodyDue = 0;

  /** Refuses messages above `bodyBytesMax` bytes. */
  constructor(bodyBytesMax: number) {
    this.#bodyBytesMax = bodyBytesMax;
    this.#buffersMax = Math.ceil(bodyBytesMax / smallestBufferBytes) + 1;
  }

  /** Adds the next chunk of input. Call it only after `next` has returned undefined. */
  feed(chunk: Buffer): void {
    this.#input = chunk;
    this.#at = 0;
  }

  /** Whether a frame has begun and is not complete. */
  get isWithinFrame(): boolean {
    return this.#state !== 'serial' || this.#wordBytes > 0;
  }

  /** The number of bytes of the last chunk that `next` has not taken yet. */
  get unreadBytes(): number {
    return this.#input.length - this.#at;
  }

  /** The memory held for an incomplete frame. */
  get heldBytes(): number {
    return this.#body?.length ?? 0;
  }

  /**
   * Returns the next complete frame, or undefined if more bytes are needed. Throws a `FrameError` if the input is
   * malformed or a frame is too large. Do not use this object after it has thrown.
   */
  next(): Frame | undefined {
    for (;;) {
      if (this.#state === 'content') {
        if (!this.#takeContent()) return this.#releaseInput();
        this.#buffersLeft -= 1;
        if (this.#buffersLeft === 0) return this.#finish();
        this.#state = 'length';
        continue;
      }
      const word = this.#takeWord();
      if (word === undefined) return this.#releaseInput();
      switch (this.#state) {
        case 'serial':
          // The first serial cannot be negative: clients count up from 0, and overflow only after 2^31 calls.
          if (this.#isFirst && word < 0) throw new FrameError('malformed', `a connection begins with serial ${word}`);
          this.#serial = word;
          this.#state = 'count';
          break;
        case 'count':
          this.#startMessage(word);
          this.#state = 'length';
          break;
        default:
          this.#startBuffer(word);
          this.#state = 'content';
      }
    }
  }

  /** Returns the body of the latest frame, together with the unread input if that follows it in memory. */
  withRest(body: Buffer): Buffer {
    const input = this.#input;
    const isBefore = body.buffer === input.buffer && body.byteOffset + body.length === input.byteOffset + this.#at;
    return isBefore && body.length <= this.#at ? input.subarray(this.#at - body.length) : body;
  }

  /** Skips `bytes` of input. They must be whole frames that the caller has already read through `withRest`. */
  skip(bytes: number): void {
    this.#at += bytes;
  }

  /** Drops the chunk after it has been read. Keeping it would cost an idle connection 64 KiB. */
  #releaseInput(): undefined {
    this.#input = nothing;
    this.#at = 0;
  }

  #startMessage(count: number): void {
    if (count < 1 || count > this.#buffersMax) {
      if (this.#isFirst && beginsHttp(this.#serial)) throw new FrameError('http', 'this is HTTP, not Avro');
      throw new FrameError('malformed', `a message has 1 to ${this.#buffersMax} buffers, not ${count}`);
    }
    this.#isFirst = false;
    this.#buffersLeft = count;
    this.#bodyDue = 0;
  }

  #startBuffer(length: number): void {
    if (length < 0) throw new FrameError('malformed', `a buffer has ${length} bytes`);
    this.#bodyDue += length;
    if (this.#bodyDue > this.#bodyBytesMax) {
      throw new FrameError('too_large', `a message has at most ${this.#bodyBytesMax} bytes`, this.#serial);
    }
    this.#contentLeft = length;
  }

  /**
   * Reads the input that belongs to the current buffer, which is one length-prefixed part of the message. Returns
   * whether all of that part has arrived.
   */
  #takeContent(): boolean {
    const isWhole = this.#input.length - this.#at >= this.#contentLeft;
    // Nearly every message is one buffer that arrives in one piece, and needs no copy.
    if (isWhole && this.#buffersLeft === 1 && this.#body === undefined) return true;
    const taken = Math.min(this.#contentLeft, this.#input.length - this.#at);
    if (taken > 0) this.#keep(this.#input.subarray(this.#at, this.#at + taken));
    this.#at += taken;
    this.#contentLeft -= taken;
    return isWhole;
  }

  #keep(bytes: Buffer): void {
    const needed = this.#bodyBytes + bytes.length;
    if (this.#body === undefined || this.#body.length < needed) {
      const doubled = Math.min(this.#bodyBytesMax, Math.max(2 * this.heldBytes, firstBodyBytes));
      const grown = Buffer.allocUnsafe(Math.max(needed, doubled));
      this.#body?.copy(grown, 0, 0, this.#bodyBytes);
      this.#body = grown;
    }
    bytes.copy(this.#body, this.#bodyBytes);
    this.#bodyBytes = needed;
  }

  #finish(): Frame {
    this.#state = 'serial';
    const serial = this.#serial;
    if (this.#body === undefined) {
      const body = this.#input.subarray(this.#at, this.#at + this.#contentLeft);
      this.#at += this.#contentLeft;
      return { serial, body };
    }
    const body = this.#body.subarray(0, this.#bodyBytes);
    this.#body = undefined;
    this.#bodyBytes = 0;
    return { serial, body };
  }

  /** Returns the next big-endian int32, or undefined until all four bytes have arrived. */
  #takeWord(): number | undefined {
    const input = this.#input;
    if (this.#wordBytes === 0 && input.length - this.#at >= 4) {
      const word = input.readInt32BE(this.#at);
      this.#at += 4;
      return word;
    }
    while (this.#at < input.length) {
      this.#word = (this.#word << 8) | input[this.#at]!;
      this.#at += 1;
      this.#wordBytes += 1;
      if (this.#wordBytes === 4) {
        this.#wordBytes = 0;
        return this.#word;
      }
    }
    return undefined;
  }
}

/** Whether the first four bytes of a connection are those of an HTTP request (`GET `, `POST`) or response (`HTTP`). */
function beginsHttp(word: number): boolean {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(word);
  return /^[A-Z]{3}[A-Z ]$/.test(bytes.toString('latin1'));
}
