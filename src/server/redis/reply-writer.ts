import type { Socket } from 'node:net';
import type { Memory, ValueView } from '../../table/table.ts';
import { encodeReply, type Reply, type Version } from './resp.ts';

const bufferBytes = 64 * 1024;
/** `$`, the digits of a length, and two line ends. */
const aroundBytes = 20;
const [dollar, carriageReturn, lineFeed, zero] = [...Buffer.from('$\r\n0')] as [number, number, number, number];
/** Up to this length, a loop is faster than a call into Node.js. */
const shortText = 12;
const nothing = memoryOf(0);

/** Buffers that no socket uses. */
const free: Memory[] = [];
const freeMax = 16;
/** Writers whose replies wait for the end of this turn of the event loop. Each holds a buffer. */
const due: ReplyWriter[] = [];
let isPlanned = false;

function sendDue(): void {
  for (const writer of due) writer.send();
  due.length = 0;
}

/** Collects replies in one buffer, for one write. */
export class ReplyWriter {
  readonly #socket: Socket;
  #buffer = nothing;
  /** Bytes that were not given to the socket. */
  length = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  put(reply: Reply, version: Version): void {
    this.putText(encodeReply(reply, version));
  }

  /** One character for each byte. */
  putText(text: string): void {
    this.#reserve(text.length);
    const { bytes } = this.#buffer;
    if (text.length > shortText) bytes.write(text, this.length, 'latin1');
    else for (let i = 0; i < text.length; i += 1) bytes[this.length + i] = text.charCodeAt(i);
    this.length += text.length;
  }

  /** The reply with this value. */
  putValue(value: ValueView): void {
    this.length = this.write(value);
  }

  /** Writes the reply with this value, which only counts once `length` is set to what this returns. */
  write(value: ValueView): number {
    const { valueBytes } = value;
    this.#reserve(valueBytes + aroundBytes);
    const { bytes } = this.#buffer;
    let at = this.length;
    bytes[at] = dollar;
    for (let unit = 10; unit <= valueBytes; unit *= 10) at += 1;
    at += 1;
    for (let i = at, rest = valueBytes; i > this.length; i -= 1) {
      bytes[i] = zero + (rest % 10);
      rest = Math.floor(rest / 10);
    }
    bytes[at + 1] = carriageReturn;
    bytes[at + 2] = lineFeed;
    value.copyValue(this.#buffer, at + 3);
    at += 3 + valueBytes;
    bytes[at] = carriageReturn;
    bytes[at + 1] = lineFeed;
    return at + 2;
  }

  /** Sends together with other connections. A client that has many is then woken once, and not by each reply. */
  sendSoon(): void {
    if (this.length === 0) return;
    if (due.push(this) === freeMax) sendDue();
    else if (!isPlanned) {
      isPlanned = true;
      setImmediate(() => {
        isPlanned = false;
        sendDue();
      });
    }
  }

  send(): void {
    if (this.length === 0) return;
    const buffer = this.#buffer;
    const replies = buffer.bytes.subarray(0, this.length);
    this.length = 0;
    // A client that does not read may leave many writes waiting, and each would keep a whole buffer.
    if (this.#socket.writableLength > 0) {
      this.#socket.write(Buffer.from(replies));
      return;
    }
    this.#socket.write(replies);
    this.#buffer = nothing;
    // The system has taken all of it, so nobody reads the buffer any more.
    if (this.#socket.writableLength === 0 && buffer.bytes.length === bufferBytes && free.length < freeMax)
      free.push(buffer);
  }

  #reserve(bytes: number): void {
    if (this.#buffer.bytes.length - this.length >= bytes) return;
    this.send();
    this.#buffer = bytes > bufferBytes ? memoryOf(bytes) : (free.pop() ?? memoryOf(bufferBytes));
  }
}

function memoryOf(length: number): Memory {
  const bytes = Buffer.allocUnsafeSlow(length);
  return { bytes, view: new DataView(bytes.buffer) };
}
