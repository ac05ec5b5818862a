import type { Socket } from 'node:net';
import { keyBytesMax, type ValueView } from '../../table/table.ts';
import { showsHash } from './data/hash-record.ts';
import { ReplyWriter } from './reply-writer.ts';

export interface PlainGetsOptions {
  readonly socket: Socket;
  /**
   * Looks up the key `bytes[start, end)` in memory, passes its value to `take`, and returns the result of `take`.
   * Returns undefined if this thread cannot answer, so that the GET must go to the main thread.
   */
  recall(bytes: Buffer, start: number, end: number, take: (value: ValueView) => number): number | undefined;
  count(): void;
}

/** The bytes that a GET request begins with, up to the length of the key. */
const beginning = Buffer.from('*2\r\n$3\r\nget\r\n$');
const nameStart = 8;
const nameEnd = 11;
const lowerCase = 0x20;
const digitsMax = String(keyBytesMax).length;
const waitingBytesMax = 4 * 1024 * 1024;
const carriageReturn = 0x0d;
const zero = 0x30;
const nine = 0x39;

/**
 * Answers the most frequent command, `GET key`, from memory in a reader thread. All other commands are left to the main
 * thread.
 */
export class PlainGets {
  readonly #options: PlainGetsOptions;
  readonly #replies: ReplyWriter;
  readonly #take = (value: ValueView): number => (showsHash(value) ? -1 : this.#replies.write(value));
  /** The bytes of an incomplete command, kept until the rest arrives. */
  #begun: Buffer | undefined;
  #keyStart = 0;
  #keyEnd = 0;

  constructor(options: PlainGetsOptions) {
    this.#options = options;
    this.#replies = new ReplyWriter(options.socket);
  }

  /**
   * Answers the GET commands at the start of the input. Returns the rest of the input, which the main thread must
   * handle, or undefined if nothing is left. If `mayRespond` is false, it answers nothing and returns the whole input.
   */
  respond(received: Buffer, mayRespond: boolean): Buffer | undefined {
    const { socket, recall, count } = this.#options;
    const bytes = this.#begun === undefined ? received : Buffer.concat([this.#begun, received]);
    this.#begun = undefined;
    if (!mayRespond) return bytes;
    let at = 0;
    let isPlain = true;
    // Stop if too many replies are unsent. The remaining commands then go to the main thread, which applies
    // backpressure to the client.
    while (isPlain && at < bytes.length && socket.writableLength <= waitingBytesMax) {
      const end = this.#read(bytes, at);
      if (end === undefined) {
        this.#begun = Buffer.from(bytes.subarray(at));
        at = bytes.length;
        break;
      }
      const length = end < 0 ? undefined : recall(bytes, this.#keyStart, this.#keyEnd, this.#take);
      isPlain = length !== undefined && length >= 0;
      if (!isPlain) continue;
      this.#replies.length = length!;
      count();
      at = end;
    }
    this.#replies.send();
    return at === bytes.length ? undefined : bytes.subarray(at);
  }

  /**
   * Parses the GET at `start`, stores its key's bounds, and returns the index after it. Returns -1 for any other input,
   * and undefined if it is incomplete.
   */
  #read(bytes: Buffer, start: number): number | undefined {
    let at = start;
    for (let i = 0; i < beginning.length; i += 1, at += 1) {
      if (at === bytes.length) return undefined;
      const byte = i >= nameStart && i < nameEnd ? bytes[at]! | lowerCase : bytes[at];
      if (byte !== beginning[i]) return -1;
    }
    let length = 0;
    for (const digitsStart = at; at < bytes.length && bytes[at] !== carriageReturn; at += 1) {
      const digit = bytes[at]!;
      if (digit < zero || digit > nine || at - digitsStart === digitsMax) return -1;
      length = length * 10 + digit - zero;
    }
    this.#keyStart = at + 2;
    this.#keyEnd = at + 2 + length;
    if (length === 0 || length > keyBytesMax) return at < bytes.length ? -1 : undefined;
    const end = this.#keyEnd + 2;
    if (end > bytes.length) return undefined;
    // A request with other bytes in place of the line ends goes to the main thread, which reports the error.
    return isLineEnd(bytes, at) && isLineEnd(bytes, this.#keyEnd) ? end : -1;
  }
}

function isLineEnd(bytes: Buffer, at: number): boolean {
  return bytes[at] === carriageReturn && bytes[at + 1] === 0x0a;
}
