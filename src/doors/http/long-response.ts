import type { ServerResponse } from 'node:http';
import { BitacoraError } from '../../runtime/errors.ts';
import { LongList } from './json.ts';
import type { Call } from './operation.ts';
import type { FieldText } from './transport/response-writer.ts';

/** A response up to this size is sent whole, with its length. */
const wholeBytesMax = 8 * 1024 * 1024;

/**
 * A response with a JSON array. Decoded values may be far larger than the stored ones, so a long response is sent in
 * pieces.
 */
export class LongResponse extends LongList {
  readonly #call: Call;
  readonly #fields: FieldText;
  #bytes = 0;

  constructor(call: Call, fields: FieldText, opening: string) {
    super(opening, ',');
    this.#call = call;
    this.#fields = `Content-Type: application/json; charset=utf-8\r\n${fields}`;
  }

  send(closing: string): void {
    const { api, request, response } = this.#call;
    if (response.headersSent) response.end(this.end(closing));
    else api.responses.send(request, response, 200, this.#fields, this.end(closing));
  }

  /**
   * Is called with the buffered pieces of the response body whenever a piece is added. Up to `wholeBytesMax`, it leaves
   * them buffered, so that the response can be sent whole. Beyond that, it streams them to the client, and waits for
   * the socket to drain, so that a slow client holds no more memory than a fast one.
   */
  protected override async passOn(pieces: Buffer[]): Promise<void> {
    const { api, request, response } = this.#call;
    this.#bytes += pieces.at(-1)!.length;
    if (this.#bytes <= wholeBytesMax) return;
    // Throw to stop building the response. The client has left, so nobody will read this error.
    if (request.socket.destroyed) throw new BitacoraError('request_timeout', 'The client has left.');
    if (!response.headersSent) api.responses.open(response, 200, this.#fields);
    let hasRoom = true;
    for (const piece of pieces.splice(0)) hasRoom = response.write(piece);
    if (!hasRoom) await drainedOrClosed(response);
  }
}

export function drainedOrClosed(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      response.off('drain', end).off('close', end);
      resolve();
    };
    response.on('drain', end).on('close', end);
  });
}
