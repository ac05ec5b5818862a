import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

/** The response to a request on either way. `ResponseWriter.send` takes both. */
export type Reply = (ServerResponse & { topicIds?: string | undefined }) | PlainResponse;

type WithResponse = Socket & { _httpMessage?: Reply | null };

const wholeRequest = { complete: true } as const;

/**
 * The pending response to a request on the short way. It takes the socket's undocumented field for the current
 * response, so that node:http closes the connection neither as idle nor because the client has finished sending.
 */
export class PlainResponse {
  readonly closes: boolean;
  headersSent = false;
  statusCode = 200;
  /** The value of the header `Bitacora-Topic-Id`. `nameTopics` sets it. */
  topicIds: string | undefined = undefined;
  /** node:http and `refuseMalformed` read these two members. */
  readonly finished = false;
  readonly req = wholeRequest;
  /** node:http sets this member when the client has finished sending. */
  _last = false;
  readonly #socket: WithResponse;
  readonly #onSent: () => void;

  constructor(socket: Socket, closes: boolean, onSent: () => void) {
    this.closes = closes;
    this.#socket = socket;
    this.#onSent = onSent;
    this.#socket._httpMessage = this;
  }

  /** node:http reports an idle timeout here, and keeps the connection if the result is true. */
  emit(): boolean {
    return true;
  }

  /** Frees the connection. The response must have been written to the socket. */
  finish(): void {
    this.headersSent = true;
    this.#socket._httpMessage = null;
    if (this.closes || this._last) this.#socket.destroySoon();
    this.#onSent();
  }

  /** Begins a response whose body follows in chunks. */
  open(status: number, head: string): void {
    this.statusCode = status;
    this.headersSent = true;
    if (this.#socket.writable) this.#socket.write(head, 'latin1');
  }

  /** Writes a chunk. Returns false if the socket is full. */
  write(piece: Buffer): boolean {
    const socket = this.#socket;
    if (!socket.writable) return false;
    socket.cork();
    socket.write(`${piece.length.toString(16)}\r\n`);
    socket.write(piece);
    socket.write('\r\n');
    socket.uncork();
    return !socket.writableNeedDrain;
  }

  /** Writes the last chunk, which must not be empty. */
  end(piece: Buffer): void {
    this.write(piece);
    if (this.#socket.writable) this.#socket.write('0\r\n\r\n');
    this.finish();
  }

  on(event: 'drain' | 'close', listener: () => void): this {
    this.#socket.on(event, listener);
    return this;
  }

  off(event: 'drain' | 'close', listener: () => void): this {
    this.#socket.off(event, listener);
    return this;
  }

  destroy(): void {
    this.#socket.destroy();
  }
}
