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
  /** See `nameTopics`. */
  topicIds: string | undefined = undefined;
  /** node:http and `refuseMalformed` read these two members. */
  readonly finished = false;
  readonly req = wholeRequest;
  /** node:http sets this member when the client has finished sending. */
  _last = false;
  readonly #socket: WithResponse;
  readonly #onSent: (status: number) => void;

  constructor(socket: Socket, closes: boolean, onSent: (status: number) => void) {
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
  finish(status: number): void {
    this.headersSent = true;
    this.#socket._httpMessage = null;
    if (this.closes || this._last) this.#socket.destroySoon();
    this.#onSent(status);
  }

  destroy(): void {
    this.#socket.destroy();
  }
}
