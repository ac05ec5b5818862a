import type { Socket } from 'node:net';
import { wholeLengthMax } from '../../client/wire/pieces.ts';
import type { KeyRun } from '../../store/key-run.ts';
import type { Memory } from '../../table/table.ts';
import { encodeReply, type Reply, type Version } from './resp.ts';

const bufferBytes = 64 * 1024;
/** Room for the framing of a value: `$`, the digits of its length, and two line ends. */
const aroundBytes = 20;
const [dollar, carriageReturn, lineFeed, zero] = [...Buffer.from('$\r\n0')] as [number, number, number, number];
/** Strings up to this length are copied in a loop, which is faster than a native call of Node.js. */
const shortText = 12;
const nothing = memoryOf(0);

/** A pool of unused buffers, shared by all writers. */
const free: Memory[] = [];
const freeMax = 16;
/** Writers whose replies wait for the end of this turn of the event loop. Each holds a buffer. */
const due: ReplyWriter[] = [];
let isSendScheduled = false;

function sendDue(): void {
  for (const writer of due) writer.send();
  due.length = 0;
}

/** Collects replies in one buffer, for one write. */
export class ReplyWriter {
  readonly #socket: Socket;
  #buffer = nothing;
  /** The number of bytes in the buffer that have not been given to the socket yet. */
  length = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  put(reply: Reply, version: Version): void {
    this.putText(encodeReply(reply, version));
  }

  /** Appends text that has one character for each byte. */
  putText(text: string): void {
    if (text.length > wholeLengthMax) {
      for (let at = 0; at < text.length; at += bufferBytes) this.putText(text.slice(at, at + bufferBytes));
      return;
    }
    this.#reserve(text.length);
    const { bytes } = this.#buffer;
    if (text.length > shortText) bytes.write(text, this.length, 'latin1');
    else for (let i = 0; i < text.length; i += 1) bytes[this.length + i] = text.charCodeAt(i);
    this.length += text.length;
  }

  /** Appends a reply with the value that `run` has found for its key at the index `key`. */
  putValue(run: KeyRun, key: number): void {
    const valueBytes = run.valueLengths[key]!;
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
    run.copyValue(key, this.#buffer, at + 3);
    at += 3 + valueBytes;
    bytes[at] = carriageReturn;
    bytes[at + 1] = lineFeed;
    this.length = at + 2;
  }

  /**
   * Sends the replies later in this turn of the event loop, together with those of other connections.
   * A client process with many connections then wakes up once for all of these replies.
   */
  sendSoon(): void {
    if (this.length === 0) return;
    if (due.push(this) === freeMax) sendDue();
    else if (!isSendScheduled) {
      isSendScheduled = true;
      setImmediate(() => {
        isSendScheduled = false;
        sendDue();
      });
    }
  }

  send(): void {
    if (this.length === 0) return;
    const buffer = this.#buffer;
    const replies = buffer.bytes.subarray(0, this.length);
    this.length = 0;
    // Send a copy. A client that does not read may leave many writes waiting, and each would keep a whole buffer alive.
    if (this.#socket.writableLength > 0) {
      this.#socket.write(Buffer.from(replies));
      return;
    }
    this.#socket.write(replies);
    this.#buffer = nothing;
    // If the operating system has taken all the bytes, the buffer can be reused.
    if (this.#socket.writableLength === 0 && buffer.bytes.length === bufferBytes && free.length < freeMax) {
      free.push(buffer);
    }
  }

  #reserve(bytes: number): void {
    if (this.#buffer.bytes.length - this.length >= bytes) return;
    this.send();
    if (this.#buffer.bytes.length === bufferBytes && bytes <= bufferBytes) return;
    this.#buffer = bytes > bufferBytes ? memoryOf(bytes) : (free.pop() ?? memoryOf(bufferBytes));
  }
}

function memoryOf(length: number): Memory {
  const bytes = Buffer.allocUnsafeSlow(length);
  return { bytes, view: new DataView(bytes.buffer) };
}
