import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { isRefused, refuseMalformed } from './malformed.ts';

const blankLine = '\r\n\r\n';
/**
 * Input is passed to node:http in pieces of about this size. node:http creates the objects for all requests in a piece
 * at once, which would block for 50 ms with 64 KiB.
 */
const pieceBytesMin = 8 * 1024;

/** The parser that node:http keeps in a socket's undocumented field `parser`. */
interface Parser {
  /** Parses bytes, and returns how many of them it has taken. */
  execute(bytes: Buffer): number | Error;
  /** The last result of `execute`, which `executeAndRemember` stores. */
  lastResult?: number | undefined;
}

/** Replaces a parser's `execute`, because node:http discards the result. */
function executeAndRemember(this: Parser, bytes: Buffer): number | Error {
  const result = (Object.getPrototypeOf(this) as Parser).execute.call(this, bytes);
  this.lastResult = typeof result === 'number' ? result : undefined;
  return result;
}

/**
 * Whether the parser has ended a chunked request with `Upgrade` at its head. It does that if a tab follows "chunked",
 * and the request's headers do not show the tab. `bytes` begin in the head or earlier, and end with the request.
 */
function lacksChunks({ headers, rawTrailers }: IncomingMessage, bytes: Buffer): boolean {
  if (headers.upgrade === undefined || !/chunked$/i.test(headers['transfer-encoding'] ?? '')) return false;
  return rawTrailers.length === 0 && !/\n0+(;.*)?\r\n\r\n$/.test(bytes.toString('latin1'));
}

/** Whether the bytes are only line breaks, which may lie between requests. */
export function isPadding(bytes: Buffer): boolean {
  return bytes.every((byte) => byte === 0x0d || byte === 0x0a);
}

function endsWithBlankLine(bytes: Buffer): boolean {
  return bytes.toString('latin1', bytes.length - blankLine.length) === blankLine;
}

/**
 * Tracks whether node:http is between two requests of a connection: the last request is complete and answered, and no
 * byte of the next has arrived. Only then may the next request take the short way.
 *
 * The class cannot always tell where a request ends, for example if its body is chunked. `isReached` then stays false
 * until the end of a later request is certain.
 */
export class RequestBorder {
  readonly #socket: Socket;
  readonly #parser: Parser;
  #isWhole = true;
  /** Whether node:http has got no byte yet. */
  isFresh = true;
  /**
   * The request that node:http is reading. It is forgotten once it is complete, so that an idle connection does not
   * keep its URL and headers in memory.
   */
  #last: IncomingMessage | undefined;
  /** How many requests began in the bytes that were last passed to node:http. */
  #begun = 0;
  /** Whether node:http is known to have received an incomplete request head. */
  #isInHead = false;

  constructor(socket: Socket) {
    this.#socket = socket;
    this.#parser = (socket as Socket & { parser: Parser }).parser;
    this.#parser.execute = executeAndRemember;
  }

  /** Whether the connection is between two requests. */
  get isReached(): boolean {
    // node:http keeps the current response here.
    const { _httpMessage: response } = this.#socket as { _httpMessage?: ServerResponse | null };
    return this.#isWhole && response == null && this.#socket.writableLength === 0;
  }

  /** Records that node:http has begun a request. Call it for each request of the connection. */
  saw(request: IncomingMessage): void {
    this.#last = request;
    this.#begun += 1;
    this.#isInHead = false;
  }

  /**
   * Passes received bytes to node:http's parser, `parse`. Long input is cut into pieces of at least `pieceBytesMin`,
   * each ending in a blank line. node:http can then pause the connection between pieces, instead of parsing all
   * pipelined requests at once.
   */
  pass(bytes: Buffer, parse: (piece: Buffer) => void): void {
    const socket = this.#socket;
    for (let at = 0; at < bytes.length && socket.writable && !isRefused(socket); ) {
      // End the piece after a blank line, which is where a request's headers end. node:http may pause the connection
      // after any piece, if many requests are waiting. A request that was cut in the middle of its headers would time
      // out during that pause.
      const blankAt = bytes.indexOf(blankLine, at + pieceBytesMin);
      const end = blankAt < 0 ? bytes.length - Number(this.#needsLastAlone(bytes, at)) : blankAt + blankLine.length;
      at += this.#passPiece(bytes.subarray(at, end), parse);
      // If node:http has paused the connection because many requests are waiting, put the remaining bytes back until it
      // resumes.
      if (at < bytes.length && socket.isPaused()) {
        socket.unshift(bytes.subarray(at));
        return;
      }
    }
  }

  /**
   * Passes the end of the input to node:http, or refuses the request if the input ends inside one. node:http itself
   * would not notice a truncated body in a request with `Upgrade`, or a truncated head after such a request.
   */
  passEnd(parseEnd: () => void): void {
    if (isRefused(this.#socket)) return;
    const isCut = this.#isInHead || this.#last?.complete === false;
    if (isCut) refuseMalformed(new Error('The input ends inside a request.'), this.#socket);
    else parseEnd();
  }

  /**
   * Whether the rest of the input may end a body whose beginning is not known. The parser then gets the last byte
   * alone, which shows whether a request ends with it.
   */
  #needsLastAlone(bytes: Buffer, at: number): boolean {
    return !this.#isWhole && at === 0 && bytes.length > 1 && bytes.length < pieceBytesMin && !endsWithBlankLine(bytes);
  }

  /**
   * Returns how many bytes of the piece are dealt with. The parser stops at the end of a request with `Upgrade`, and
   * node:http drops the rest of the piece. The caller must pass that rest again. Otherwise the next request would lose
   * its head, and its body would run as a request.
   */
  #passPiece(piece: Buffer, parse: (piece: Buffer) => void): number {
    const wasWhole = this.#isWhole;
    this.isFresh = false;
    // Clear `#isWhole` before parsing. node:http may respond during `parse`, and the connection must not appear to be
    // between two requests then.
    this.#isWhole = false;
    this.#begun = 0;
    if (this.#last === undefined && !isPadding(piece)) this.#isInHead = true;
    parse(piece);
    const taken = this.#parser.lastResult;
    // Without a result, the parser has failed, and node:http has reported that.
    if (taken === undefined) return piece.length;
    const isComplete = this.#last?.complete === true;
    if (taken !== piece.length && !isComplete) {
      // From a request with `Upgrade` to the end of the next head, the parser reports no error. It only stops early.
      refuseMalformed(new Error('The parser has stopped inside a request.'), this.#socket);
      return piece.length;
    }
    if (this.#begun > 0 && isComplete && lacksChunks(this.#last!, piece.subarray(0, taken))) {
      // This closes the connection, and keeps the handler from getting an empty body.
      this.#last!.destroy(new Error('The parser has ignored the Transfer-Encoding.'));
      return piece.length;
    }
    if (this.#begun > 0) this.#isWhole = isComplete && this.#endsWithRequest(piece.subarray(0, taken), wasWhole);
    else this.#isWhole = isComplete && piece.length === 1 && taken === 1;
    if (isComplete) this.#last = undefined;
    return taken;
  }

  /** Whether the parsed bytes, in which a request began, surely end with the end of a request. */
  #endsWithRequest(bytes: Buffer, wasWhole: boolean): boolean {
    const { headers } = this.#last!;
    if (headers['transfer-encoding'] !== undefined) return false;
    const bodyBytes = Number(headers['content-length'] ?? 0);
    // If the last request that began has no body, a blank line at the end must be the end of its headers, because
    // further text would have begun another request.
    const endsWithHead = bodyBytes === 0 && endsWithBlankLine(bytes);
    const isOne = wasWhole && this.#begun === 1 && bytes[0] !== blankLine.charCodeAt(0);
    return endsWithHead || (isOne && bytes.indexOf(blankLine) + blankLine.length + bodyBytes === bytes.length);
  }
}
