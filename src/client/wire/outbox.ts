import type { Socket } from 'node:net';
import { frameOverheadBytes, writeFrameHead } from './frames.ts';
import { piecesOf, wholeLengthMax } from './pieces.ts';
import { takenBytesOf } from './taken-bytes.ts';

const slabBytes = 65_536;
/** A new write buffer (`Slab`) is allocated when the current one has fewer free bytes than this. */
const freeBytesMin = 1_024;

/** Encodes values of one Avro type. avsc's `Type` implements this interface. */
export interface Encoder<T = unknown> {
  /**
   * Returns the offset at which the value ends. If the buffer is too small, returns minus the number of missing bytes.
   */
  encode(value: T, buffer: Buffer, at: number): number;
}

/**
 * A write buffer to which messages are appended. Connections can share one, so that an idle connection needs no buffer
 * of its own.
 */
export class Slab {
  buffer: Buffer = Buffer.alloc(0);
  filled = 0;
}

/**
 * Collects messages and writes them to a socket together, because one socket write per message would be the largest
 * cost of a message. Connections may share a write buffer (`Slab`), so call `open`, `put` and `send` without a turn of
 * the event loop in between.
 */
export class Outbox {
  readonly #socket: Socket;
  readonly #slab: Slab;
  /** The offset in the write buffer at which the unsent messages begin. */
  #start = 0;
  #sentBytes = 0;

  constructor(socket: Socket, slab: Slab) {
    this.#socket = socket;
    this.#slab = slab;
    this.#start = slab.filled;
  }

  /** The number of bytes that still wait to be written. It is valid only between `open` and `send`. */
  get waitingBytes(): number {
    return this.#slab.filled - this.#start + this.#socket.writableLength;
  }

  /** The bytes that the kernel has accepted. For a stream without a native handle, only complete writes count. */
  get takenBytes(): number {
    return takenBytesOf(this.#socket) ?? this.#sentBytes - this.#socket.writableLength;
  }

  open(): void {
    this.#start = this.#slab.filled;
  }

  /**
   * Adds a message: the prefix, then `value`. Returns its size. Throws the encoder's error if the value is not of its
   * type.
   */
  put(serial: number, prefix: Buffer, type: Encoder, value: unknown): number {
    const before = frameOverheadBytes + prefix.length;
    const slab = this.#slab;
    this.#makeRoom(before + freeBytesMin, before + slabBytes);
    let end = type.encode(value, slab.buffer, slab.filled + before);
    while (end < 0) {
      const needed = slab.buffer.length - slab.filled - end;
      this.#makeRoom(needed, needed);
      end = type.encode(value, slab.buffer, slab.filled + before);
    }
    writeFrameHead(slab.buffer, slab.filled, serial, end - slab.filled - frameOverheadBytes);
    slab.buffer.set(prefix, slab.filled + frameOverheadBytes);
    const bytes = end - slab.filled;
    slab.filled = end;
    return bytes;
  }

  send(): void {
    const { buffer, filled } = this.#slab;
    if (filled === this.#start) return;
    const piece = buffer.subarray(this.#start, filled);
    this.#start = filled;
    this.#sentBytes += piece.length;
    if (piece.length > wholeLengthMax) {
      this.#socket.cork();
      for (const each of piecesOf(piece)) this.#socket.write(each);
      this.#socket.uncork();
      return;
    }
    // Copy a small piece if it has to wait in the socket's queue. Otherwise it would keep the whole write buffer in
    // memory while it waits.
    const isWasteful = this.#socket.writableLength > 0 && 2 * piece.length < buffer.length;
    this.#socket.write(isWasteful ? copyOf(piece) : piece);
  }

  #makeRoom(needed: number, newBytes: number): void {
    const slab = this.#slab;
    if (slab.buffer.length - slab.filled >= needed) return;
    this.send();
    slab.buffer = Buffer.allocUnsafeSlow(newBytes);
    slab.filled = 0;
    this.#start = 0;
  }
}

/** Copies the bytes into a new allocation. A slice of Buffer's shared pool would keep the whole pool in memory. */
function copyOf(bytes: Buffer): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  bytes.copy(copy);
  return copy;
}
