import type { Socket } from 'node:net';
import { isTurnDue } from '../../../runtime/turns.ts';

const bufferBytes = 64 * 1024;
/** The size of the largest response that an `Outbox` takes. */
export const outboxBytesMax = bufferBytes / 2;
/** The most responses that wait for the end of the event loop's turn. The limit keeps the oldest from waiting long. */
const heldMax = 64;

/**
 * The buffer in which a thread's responses are made, and from which the sockets send them. It is used again as soon as
 * the operating system has taken the bytes.
 *
 * A response may be held until the end of the turn of the event loop. The turn's requests then run back to back, which
 * keeps their code in the processor's cache, and a client with many connections wakes up once for several responses.
 */
export class ResponseOutbox {
  bytes = Buffer.allocUnsafeSlow(bufferBytes);
  view = new DataView(this.bytes.buffer);
  /** A socket may still need the bytes before this index. */
  #keptEnd = 0;
  #end = 0;
  readonly #held: Socket[] = [];

  /** Returns the index in `bytes` at which the caller must put a response of this length, and then `send` it. */
  reserve(length: number): number {
    if (this.#end + length > bufferBytes) this.#release();
    if (this.#end + length > bufferBytes) {
      this.bytes = Buffer.allocUnsafeSlow(bufferBytes);
      this.view = new DataView(this.bytes.buffer);
      this.#keptEnd = 0;
      this.#end = 0;
    }
    return this.#end;
  }

  send(socket: Socket, length: number, mayHold: boolean): void {
    const response = this.bytes.subarray(this.#end, this.#end + length);
    this.#end += length;
    // Hold the response until the end of the turn, with two exceptions. If long work is due, it would delay the
    // response. If the response would fill the socket's buffer, the client would be taken for a slow one.
    if (mayHold && !isTurnDue() && length < socket.writableHighWaterMark) {
      if (this.#held.length === 0) setImmediate(this.#release);
      socket.cork();
      socket.write(response);
      if (this.#held.push(socket) === heldMax) this.#release();
    } else {
      socket.write(response);
      if (socket.writableLength > 0) this.#keptEnd = this.#end;
      else this.#end -= length;
    }
  }

  readonly #release = (): void => {
    for (const socket of this.#held) {
      socket.uncork();
      if (socket.writableLength > 0) this.#keptEnd = this.#end;
    }
    this.#held.length = 0;
    this.#end = this.#keptEnd;
  };
}
