import { BitacoraError } from '../../runtime/errors.ts';
import type { PageMemory } from '../../table/api/table-api.ts';
import { jsonField, LongList } from './json.ts';
import type { PlainCall } from './operation.ts';
import type { FieldText } from './transport/response-writer.ts';

type Call = Pick<PlainCall, 'api' | 'tables' | 'request' | 'response'>;

/** A response up to this size is sent whole, with its length. */
const wholeBytesMax = 8 * 1024 * 1024;
/** The stored values from which a response is made take at most about this much. */
const sourceBytes = 4 * 1024 * 1024;

/**
 * A response with a JSON array. Decoded values may be far larger than the stored ones, so a long response is sent in
 * pieces.
 */
export class LongResponse extends LongList {
  readonly #call: Call;
  readonly #fields: FieldText;
  readonly #memory: PageMemory | undefined;
  #bytes = 0;

  /** `memory` is released once the response has to wait for its client, and the connection counts it instead. */
  constructor(call: Call, fields: FieldText, opening: string, memory?: PageMemory) {
    super(opening, ',');
    this.#call = call;
    this.#memory = memory;
    this.#fields = jsonField + fields;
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
    this.#memory?.release();
    let hasRoom = true;
    for (const piece of pieces.splice(0)) hasRoom = response.write(piece);
    if (!hasRoom) await drainedOrClosed(this.#call, sourceBytes);
  }
}

/** Waits for the client. Meanwhile, the unsent output and the caller's `keptBytes` count in working memory. */
export function drainedOrClosed({ api, tables, request, response }: Call, keptBytes = 0): Promise<void> {
  // node:http holds a chunk back until the next tick.
  process.nextTick(() => api.memory.countUnsent(request, tables.client?.entry.name, keptBytes));
  return new Promise((resolve) => {
    const end = (): void => {
      response.off('drain', end).off('close', end);
      resolve();
    };
    response.on('drain', end).on('close', end);
  });
}
