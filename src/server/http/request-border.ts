import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

const blankLine = '\r\n\r\n';
/**
 * Input is passed to node:http in pieces of about this size. node:http creates the objects for all requests in a piece at once, which would block for
 * 50 ms with 64 KiB.
 */
const pieceBytesMin = 8 * 1024;

/**
 * Tracks whether node:http is between two requests of a connection: the last request is complete and answered, and no byte of the next has arrived. Only then
 * may `PlainReads` answer the next request without node:http.
 *
 * The class cannot always tell where a request ends, for example if its body is chunked or arrives in pieces. `isReached` then stays false until a request
 * without a body arrives, because a blank line marks the end of such a request.
 */
export class RequestBorder {
  readonly #socket: Socket;
  #isWhole = false;
  /** Whether the connection has received no byte yet, so that the next byte begins a request. */
  #isFresh = true;
  /** The request that node:http is reading. It is forgotten once it is complete, so that an idle connection does not keep its URL and headers in memory. */
  #last: IncomingMessage | undefined;
  /** Whether the last request is complete and has an `Upgrade` header. */
  #isAfterUpgrade = false;
  /** How many requests began in the bytes that were last passed to node:http. */
  #begun = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /**
   * Whether node:http is between two requests. It is false before the first request, because node:http must see that request to cancel its timeout for
   * receiving headers.
   */
  get isReached(): boolean {
    // node:http keeps the current response here.
    const { _httpMessage: response } = this.#socket as { _httpMessage?: ServerResponse | null };
    return this.#isWhole && response == null && this.#socket.writableLength === 0;
  }

  /** Records that node:http has begun a request. Call it for each request of the connection. */
  saw(request: IncomingMessage): void {
    this.#last = request;
    this.#isAfterUpgrade = false;
    this.#begun += 1;
  }

  /**
   * Passes received bytes to node:http's parser, `parse`. Long input is cut into pieces of at least `pieceBytesMin`, each ending in a blank line. node:http can
   * then pause the connection between pieces, instead of parsing all pipelined requests at once.
   */
  pass(bytes: Buffer, parse: (piece: Buffer) => void): void {
    const socket = this.#socket;
    for (let at = 0; at < bytes.length && socket.writable; ) {
      // End the piece after a blank line, which is where a request's headers end. node:http may pause the connection after any piece, if many requests are
      // waiting. A request that was cut in the middle of its headers would time out during that pause.
      const blankAt = bytes.indexOf(blankLine, at + pieceBytesMin);
      const end = blankAt < 0 ? bytes.length : blankAt + blankLine.length;
      this.#passPiece(bytes.subarray(at, end), parse);
      if (this.#last?.complete) {
        this.#isAfterUpgrade = this.#last.headers.upgrade !== undefined;
        this.#last = undefined;
      }
      at = end;
      if (at === bytes.length) return;
      // Close the connection if input follows an upgrade request. node:http drops the rest of the bytes that it got with such a request, so the remaining
      // input could begin inside a body and be mistaken for a request.
      if (this.#isAfterUpgrade) socket.destroy();
      // If node:http has paused the connection because many requests are waiting, put the remaining bytes back until it resumes.
      else if (socket.isPaused()) {
        socket.unshift(bytes.subarray(at));
        return;
      }
    }
  }

  #passPiece(bytes: Buffer, parse: (piece: Buffer) => void): void {
    const wasWhole = this.#isWhole || this.#isFresh;
    this.#isFresh = false;
    // Clear `#isWhole` before parsing. node:http may respond during `parse`, and the connection must not appear to be between two requests then.
    this.#isWhole = false;
    this.#begun = 0;
    parse(bytes);
    if (this.#begun === 0) return;
    const { headers } = this.#last!;
    if (headers['transfer-encoding'] !== undefined) return;
    const bodyBytes = Number(headers['content-length'] ?? 0);
    // Find out whether `bytes`, which node:http has just parsed, end exactly at the end of a request. That is so if the last request that began has no body,
    // and `bytes` end in a blank line. That blank line must be the end of this request's headers, because further text would have begun another request.
    const endsWithHead = bodyBytes === 0 && bytes.toString('latin1', bytes.length - blankLine.length) === blankLine;
    const isOne = wasWhole && this.#begun === 1 && bytes[0] !== blankLine.charCodeAt(0);
    this.#isWhole = endsWithHead || (isOne && bytes.indexOf(blankLine) + blankLine.length + bodyBytes === bytes.length);
  }
}
