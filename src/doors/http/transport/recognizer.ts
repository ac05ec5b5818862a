import type { Socket } from 'node:net';
import type { Credentials } from '../../../node/access.ts';
import { credentialsOf } from '../credentials.ts';
import { type KeyFields, keyFieldNames, type RequestHead } from '../request-head.ts';

/** The head of a request that needs no node:http. */
export interface PlainRequest extends RequestHead {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  readonly path: string;
  readonly url: string;
  readonly credentials: Credentials | undefined;
  /** The connection sets the body once all of it has arrived. */
  body: Buffer | undefined;
  /** Whether the connection closes after the response. */
  readonly closes: boolean;
  readonly headBytes: number;
  /** The size of the head and the announced body together. */
  readonly bytes: number;
}

interface Fields {
  /** The head from the last digit of its version on, without the blank line. */
  readonly text: string;
  readonly headers: KeyFields;
  readonly credentials: Credentials | undefined;
  readonly closes: boolean;
  readonly bodyBytes: number;
}

/** A larger body would have to count in working memory. */
const requestBytesMax = 16 * 1024;
const blankLine = '\r\n\r\n';
const requestLine =
  /^(?:GET|PUT|POST|DELETE) (\/rpc(?:\/batch|\/query|\/cluster(?:\/look-ups)?)?(?:\?[!$-~]+)?) HTTP\/1\./;
const wellFormed = /^[01](?:\r\n[\w-]+:[ -~]*){1,100}$/;
/** These fields change how a request is framed or read, or ask for the headers of CORS. */
const handedOn = ['transfer-encoding', 'content-encoding', 'expect', 'proxy-connection', 'origin'];
const meaningful = new RegExp(`\\n(${[...keyFieldNames, ...handedOn].join('|')}): *(.*)`, 'gi');
const taken = new Map(keyFieldNames.flatMap((name) => (handedOn.includes(name) ? [] : [[name as string, name]])));
/** Java's client offers HTTP/2 with each request, which node:http ignores too. */
const lastingConnections = ['keep-alive', 'upgrade, http2-settings'];

/** Recognizes the plain requests of one connection. It takes only a narrow form of HTTP, and refuses nothing. */
export class Recognizer {
  readonly #socket: Socket;
  /** Many clients send the same fields again and again, and nearly all the same token. */
  #last: Fields | undefined;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** Returns a request if the bytes are its whole head, and nothing besides some or all of its body. */
  read(bytes: Buffer): PlainRequest | undefined {
    if (bytes.length > requestBytesMax) return undefined;
    const method = methodOf(bytes);
    // A part of a text keeps the whole text in memory, so a body is left out.
    const text = bytes.toString(
      'latin1',
      0,
      method === 'GET' ? bytes.length : bytes.indexOf(blankLine) + blankLine.length,
    );
    const line = requestLine.exec(text);
    if (line === null || !text.endsWith(blankLine)) return undefined;
    const rest = text.slice(line[0].length, -blankLine.length);
    if (this.#last?.text !== rest) this.#last = this.#parse(rest);
    if (this.#last === undefined) return undefined;
    const { headers, credentials, closes, bodyBytes } = this.#last;
    const size = text.length + bodyBytes;
    if (size < bytes.length || size > requestBytesMax) return undefined;
    const url = line[1]!;
    const path = pathOf(url);
    // Leave a batch to node:http if the connection closes. Its response may need chunks, which HTTP/1.0 lacks.
    if (closes && path === '/rpc/batch') return undefined;
    const socket = this.#socket;
    const headBytes = text.length;
    return {
      method,
      path,
      url,
      headers,
      socket,
      // Add the URL to a peer's credentials. The signature covers the URL, but the cached header fields lack it.
      credentials:
        credentials !== undefined && 'signature' in credentials ? { ...credentials, path: url } : credentials,
      closes,
      headBytes,
      bytes: size,
      body: undefined,
      complete: true,
    };
  }

  #parse(text: string): Fields | undefined {
    const headers = wellFormed.test(text) ? headersIn(text) : undefined;
    if (headers?.host === undefined) return undefined;
    const { 'content-length': length, upgrade, authorization } = headers;
    const isOld = text[0] === '0';
    const connection = headers.connection?.toLowerCase();
    const closes = connection === undefined ? isOld : connection === 'close';
    if (connection !== undefined && !closes && (isOld || !lastingConnections.includes(connection))) return undefined;
    if (upgrade !== undefined && upgrade !== 'h2c') return undefined;
    if (length !== undefined && !/^\d{1,5}$/.test(length)) return undefined;
    const last = this.#last;
    const isSameLogin = last !== undefined && last.headers.authorization === authorization;
    const credentials = isSameLogin ? last.credentials : credentialsOf({ headers, socket: this.#socket });
    return { text, headers, credentials, closes, bodyBytes: Number(length ?? 0) };
  }
}

/**
 * Returns the path of a URL that `requestLine` has matched. It returns a string constant, because that is quicker to
 * look up in a map than a substring of the URL.
 */
function pathOf(url: string): string {
  if (url[4] !== '/') return '/rpc';
  if (url[5] !== 'c') return url[5] === 'b' ? '/rpc/batch' : '/rpc/query';
  return url[12] === '/' ? '/rpc/cluster/look-ups' : '/rpc/cluster';
}

/** Returns the only method that can begin with the first two bytes. `requestLine` checks the others. */
function methodOf(bytes: Buffer): PlainRequest['method'] {
  if (bytes[0] === 0x50) return bytes[1] === 0x55 ? 'PUT' : 'POST';
  return bytes[0] === 0x47 ? 'GET' : 'DELETE';
}

/** Returns undefined if a meaningful field is repeated, ends with a space, or needs node:http. */
function headersIn(text: string): KeyFields | undefined {
  const headers: KeyFields = {};
  meaningful.lastIndex = 0;
  for (let field = meaningful.exec(text); field !== null; field = meaningful.exec(text)) {
    const name = taken.get(field[1]!.toLowerCase());
    if (name === undefined || headers[name] !== undefined || field[2]!.endsWith(' ')) return undefined;
    headers[name] = field[2];
  }
  return headers;
}
