import type { RawAnswer } from './peer-answer.ts';

type Headers = Record<string, string | string[] | undefined>;

/** The size limit of a response's head. It is large because a node lists its position in each partition there. */
const headBytesMax = 128 * 1024;
const version = 'HTTP/1.';
const wellFormedHead = /^HTTP\/1\.[01] \d{3}(?: .*)?(?:\r\n[!#-'*+.^`|~\w-]+:.*)*$/;
const noBytes = Buffer.alloc(0);

/** Parses one HTTP/1 response to a GET or a POST. It refuses a response if it is ambiguous where the body ends. */
export class ResponseReader {
  status = 0;
  headers: RawAnswer['headers'] = {};
  /** Whether the connection can carry another request after this response. */
  mayBeReused = false;
  /** The number of the body's bytes that have arrived. */
  bodyBytes = 0;
  #expected: 'head' | 'body' | 'size' | 'chunk' | 'chunk end' | 'trailer' | 'rest' | 'nothing' = 'head';
  /** The part of an incomplete head or line that has arrived so far, with one character for each byte. */
  #begun = '';
  /** How many bytes of the body, or of the current chunk, have yet to arrive. */
  #lackingBytes = 0;
  readonly #pieces: Buffer[] = [];
  readonly #onBytes: ((bytes: Buffer) => void) | undefined;

  /** `onBytes` gets each piece of the body, if the status is 200. */
  constructor(onBytes?: (bytes: Buffer) => void) {
    this.#onBytes = onBytes;
  }

  get body(): Buffer {
    return this.#pieces.length > 1 ? Buffer.concat(this.#pieces) : (this.#pieces[0] ?? noBytes);
  }

  /** Whether the connection's end completes the response. */
  get endsWithConnection(): boolean {
    return this.#expected === 'rest';
  }

  /** Takes the next bytes, and returns whether the response is complete. Throws if it is malformed. */
  take(bytes: Buffer): boolean {
    let at = 0;
    while (at < bytes.length && this.#expected !== 'nothing') {
      const isData = this.#expected === 'body' || this.#expected === 'chunk' || this.#expected === 'rest';
      at = isData ? this.#takeData(bytes, at) : this.#takeText(bytes, at);
    }
    if (at < bytes.length) this.mayBeReused = false;
    return this.#expected === 'nothing';
  }

  #takeData(bytes: Buffer, at: number): number {
    const length = Math.min(this.#lackingBytes, bytes.length - at);
    this.#pieces.push(bytes.subarray(at, at + length));
    if (this.status === 200) this.#onBytes?.(this.#pieces.at(-1)!);
    this.bodyBytes += length;
    this.#lackingBytes -= length;
    if (this.#lackingBytes === 0) this.#expected = this.#expected === 'chunk' ? 'chunk end' : 'nothing';
    return at + length;
  }

  #takeText(bytes: Buffer, at: number): number {
    const isHead = this.#expected === 'head';
    const ending = isHead ? '\r\n\r\n' : '\r\n';
    const before = this.#begun.length;
    // Decode the new bytes only up to the first `ending` in them. That is enough even if the text has an earlier
    // `ending`, which began in the previous bytes.
    const found = bytes.indexOf(ending, at, 'latin1');
    const text = this.#begun + bytes.toString('latin1', at, found < 0 ? bytes.length : found + ending.length);
    const end = text.indexOf(ending, Math.max(0, before - ending.length));
    if ((end < 0 ? text.length : end) > headBytesMax) throw malformed('its head is too long');
    if (isHead && !version.startsWith(text.slice(0, version.length))) throw malformed('it is not HTTP');
    this.#begun = end < 0 ? text : '';
    if (end < 0) return bytes.length;
    if (isHead) this.#takeHead(text.slice(0, end));
    else this.#takeLine(text.slice(0, end));
    return at + end + ending.length - before;
  }

  #takeHead(text: string): void {
    if (!wellFormedHead.test(text)) throw malformed('its head is not valid');
    const status = Number(text.slice(9, 12));
    if (status <= 101) throw malformed(`nobody has asked for the status ${status}`);
    if (status < 200) return;
    const headers = headersIn(text);
    const { 'content-length': length, 'transfer-encoding': coding, connection } = headers;
    this.status = status;
    this.headers = headers;
    this.mayBeReused = text[7] === '1' && (connection === undefined || !/\bclose\b/i.test(`${connection}`));
    if (status === 204 || status === 304) this.#expected = 'nothing';
    else if (coding !== undefined) {
      if (length !== undefined || `${coding}`.toLowerCase() !== 'chunked') throw malformed('its coding is not valid');
      this.#expected = 'size';
    } else if (length !== undefined) {
      if (!/^\d{1,15}$/.test(`${length}`)) throw malformed('its length is not valid');
      this.#lackingBytes = Number(length);
      this.#expected = this.#lackingBytes === 0 ? 'nothing' : 'body';
    } else {
      this.#lackingBytes = Number.POSITIVE_INFINITY;
      this.#expected = 'rest';
      this.mayBeReused = false;
    }
  }

  #takeLine(line: string): void {
    if (this.#expected === 'trailer') {
      if (line === '') this.#expected = 'nothing';
    } else if (this.#expected === 'chunk end') {
      if (line !== '') throw malformed('a chunk is longer than announced');
      this.#expected = 'size';
    } else {
      if (!/^[\da-f]{1,12}(?:;.*)?$/i.test(line)) throw malformed('the length of a chunk is not valid');
      this.#lackingBytes = Number.parseInt(line, 16);
      this.#expected = this.#lackingBytes === 0 ? 'trailer' : 'chunk';
    }
  }
}

function headersIn(head: string): Headers {
  const headers: Headers = Object.create(null);
  const lines = head.split('\r\n');
  for (let i = 1; i < lines.length; i += 1) {
    const line = lines[i]!;
    const colon = line.indexOf(':');
    const name = line.slice(0, colon).toLowerCase();
    const value = line.slice(colon + 1).trim();
    const earlier = headers[name];
    if (Array.isArray(earlier)) earlier.push(value);
    else headers[name] = earlier === undefined ? value : [earlier, value];
  }
  return headers;
}

function malformed(why: string): Error {
  return new Error(`the response is malformed: ${why}`);
}
