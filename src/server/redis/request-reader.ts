import { wordsOf } from './inline.ts';

/** Bytes from a client that are no request. Nothing after them can be understood. */
export class ProtocolError extends Error {
  readonly isHttp: boolean;

  constructor(message: string, isHttp = false) {
    super(message);
    this.name = 'ProtocolError';
    this.isHttp = isHttp;
  }
}

export interface RequestLimits {
  readonly argumentsMax: number;
  readonly argumentBytesMax: number;
  readonly requestBytesMax: number;
}

const nothing: Buffer = Buffer.alloc(0);
/** No valid number has more digits, so a longer one is refused before it ends. */
const digitsMax = 10;
/** As in Redis. Below these, a request that is too large is skipped; above them, the connection ends. */
const announcedMax = { arguments: 1024 * 1024, bytes: 512 * 1024 * 1024, lineBytes: 64 * 1024 } as const;
const http = /^(GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS|TRACE) (\/|\*|https?:)| HTTP\/\d\.\d\s*$|^[Hh]ost:/;
/** Enough to show an unknown command. */
const nameBytesMax = 128;
/** Memory that an idle connection keeps. */
const boundsKept = 16;
const asterisk = 0x2a;
const dollar = 0x24;
const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const zero = 0x30;
/** Makes a Buffer over memory that exists. `subarray` does the same, but first looks that memory up, which takes as long again. */
const View = Reflect.get(Buffer, Symbol.species) as new (memory: ArrayBufferLike, at: number, length: number) => Buffer;

/**
 * Parses requests: `*COUNT\r\n` and COUNT times `$LENGTH\r\nBYTES\r\n`. Feed it bytes as they arrive, and take requests one at a time.
 * It allocates memory for bytes that have arrived, never for bytes that are announced. A request may also be a plain line of text, but
 * the first line of an HTTP request ends the connection, so no line of that can be a command.
 */
export class RequestReader {
  readonly #limits: RequestLimits;
  /** Begins with the chunk or, if a request arrives in parts, with that request. */
  #input = nothing;
  #memory = nothing.buffer;
  #memoryOffset = 0;
  #end = 0;
  /** Whether `#input` is this reader's own, with room behind `#end`. */
  #isOwn = false;
  /** Where the current request begins, and where to go on. */
  #start = 0;
  #at = 0;
  /** Arguments of the current request that have not been read. */
  #missing = 0;
  /** The length of the next argument, if it has been read. */
  #length: number | undefined;
  /** Where the arguments that have been read begin and end, from `#start` on. The array is used again for the next request. */
  #bounds: number[] = [];
  #read = 0;
  #name = nothing;
  #excess: string | undefined;

  constructor(limits: RequestLimits) {
    this.#limits = limits;
  }

  /** Call it only after `next` has returned undefined. */
  feed(chunk: Buffer): void {
    const left = this.#end - this.#start;
    if (left === 0) {
      this.#use(chunk);
      this.#isOwn = false;
      this.#end = chunk.length;
      this.#at = 0;
      this.#start = 0;
      return;
    }
    if (!this.#isOwn || this.#input.length - this.#end < chunk.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(left + chunk.length, 2 * left));
      this.#input.copy(grown, 0, this.#start, this.#end);
      this.#use(grown);
      this.#isOwn = true;
      this.#at -= this.#start;
      this.#start = 0;
      this.#end = left;
    }
    chunk.copy(this.#input, this.#end);
    this.#end += chunk.length;
  }

  #use(input: Buffer): void {
    this.#input = input;
    this.#memory = input.buffer;
    this.#memoryOffset = input.byteOffset;
  }

  /** Whether a request has begun and is not complete. */
  get isWithinRequest(): boolean {
    return this.#end > this.#start || this.#missing > 0;
  }

  /** The memory that requests take. */
  get heldBytes(): number {
    return this.#input.length;
  }

  /**
   * The name of the command that `next` has returned, without what is too long for any. It is the same object as long as the name is the same, so that
   * nobody has to look for the command again.
   */
  get name(): Buffer {
    return this.#name;
  }

  /** The limit that the request from `next` exceeds, which then has no arguments; undefined: none. */
  get excess(): string | undefined {
    return this.#excess;
  }

  /** The arguments of the next request after its name, or undefined when it needs more bytes. Throws a `ProtocolError`, and cannot be used after that. */
  next(): readonly Buffer[] | undefined {
    const { argumentsMax, argumentBytesMax, requestBytesMax } = this.#limits;
    while (this.#missing === 0) {
      this.#excess = undefined;
      if (this.#at < this.#end && this.#input[this.#at] !== asterisk) {
        const words = this.#line();
        if (words === undefined) return undefined;
        if (words.length === 0) continue;
        this.#name = words[0]!.subarray(0, nameBytesMax);
        return words.slice(1);
      }
      const count = this.#number(asterisk, announcedMax.arguments, 'arguments in a command');
      if (count === undefined) return this.#wait();
      if (count > argumentsMax) this.#excess = `there may be at most ${argumentsMax} arguments in a command`;
      this.#missing = count;
      // Redis ignores an empty request, too.
      if (count === 0) this.#start = this.#at;
    }
    for (; this.#missing > 0; this.#missing -= 1) {
      this.#length ??= this.#number(dollar, announcedMax.bytes, 'bytes in an argument');
      if (this.#length === undefined) return this.#wait();
      if (this.#length > argumentBytesMax) {
        this.#excess ??= `there may be at most ${argumentBytesMax} bytes in a key or value (VALUE_BYTES_MAX)`;
      } else if (this.#at + this.#length - this.#start > requestBytesMax) {
        this.#excess ??= `a command has at most ${requestBytesMax} bytes: send several`;
      }
      if (this.#excess !== undefined) {
        const skipped = Math.min(this.#length, this.#end - this.#at);
        this.#length -= skipped;
        this.#at += skipped;
        this.#start = this.#at;
        this.#read = 0;
      }
      const to = this.#at + this.#length;
      if (to + 2 > this.#end) return this.#wait();
      if (this.#input[to] !== carriageReturn || this.#input[to + 1] !== lineFeed) {
        throw new ProtocolError('an argument is longer than announced');
      }
      this.#bounds[this.#read] = this.#at - this.#start;
      this.#bounds[this.#read + 1] = to - this.#start;
      this.#read += 2;
      this.#at = to + 2;
      this.#length = undefined;
    }
    const bounds = this.#bounds;
    const start = this.#start;
    this.#setName(start + bounds[0]!, start + bounds[1]!);
    const args = new Array<Buffer>((this.#read >> 1) - 1);
    for (let i = 0; i < args.length; i += 1) {
      const from = bounds[2 * i + 2]!;
      args[i] = new View(this.#memory, this.#memoryOffset + start + from, bounds[2 * i + 3]! - from);
    }
    if (bounds.length > boundsKept) this.#bounds = [];
    this.#read = 0;
    this.#start = this.#at;
    return args;
  }

  /** The words of a command that is a line of text, once it is complete. */
  #line(): Buffer[] | undefined {
    const first = this.#input[this.#at]!;
    if (first > 0x7e || (first < 0x20 && !'\r\n\t'.includes(String.fromCharCode(first))))
      throw this.#stranger(asterisk);
    const left = this.#input.subarray(this.#at, Math.min(this.#end, this.#at + announcedMax.lineBytes));
    const length = left.indexOf(lineFeed);
    if (length < 0 && left.length < announcedMax.lineBytes) return undefined;
    const text = left.toString('latin1', 0, length < 0 ? undefined : length);
    if (http.test(text)) throw new ProtocolError('this is HTTP, not the protocol of Redis', true);
    if (length < 0) throw new ProtocolError('too big inline request');
    const words = wordsOf(text);
    if (words === undefined) throw new ProtocolError('unbalanced quotes in request');
    this.#at += length + 1;
    this.#start = this.#at;
    return words.map((word) => Buffer.from(word, 'latin1'));
  }

  #setName(start: number, end: number): void {
    const name = this.#name;
    const input = this.#input;
    const length = Math.min(end - start, nameBytesMax);
    let same = name.length === length ? 0 : -1;
    while (same >= 0 && same < length && name[same] === input[start + same]) same += 1;
    // A copy, because an idle connection must not keep all of the input.
    if (same < length) this.#name = Buffer.from(input.subarray(start, start + length));
  }

  /** Keeping input that has been read would cost an idle connection up to 64 KiB. */
  #wait(): undefined {
    if (this.#end === this.#start) this.#use(nothing);
  }

  /** Reads the line `*12` or `$12`, once it is complete. */
  #number(type: number, max: number, what: string): number | undefined {
    const input = this.#input;
    const first = this.#at + 1;
    const end = this.#end;
    if (first > end) return undefined;
    if (input[first - 1] !== type) throw this.#stranger(type);
    let value = 0;
    let at = first;
    for (; at < end; at += 1) {
      const digit = input[at]! - zero;
      if (digit < 0 || digit > 9) break;
      value = value * 10 + digit;
      if (value > max) throw new ProtocolError(`there may be at most ${max} ${what}`);
      if (at - first >= digitsMax) throw new ProtocolError('a number is too long');
    }
    if (at === end) return undefined;
    if (input[at] !== carriageReturn || at === first) throw new ProtocolError('expected a number');
    if (at + 1 === end) return undefined;
    if (input[at + 1] !== lineFeed) throw new ProtocolError('expected the end of a line');
    this.#at = at + 2;
    return value;
  }

  #stranger(type: number): ProtocolError {
    const text = this.#input.toString('latin1', this.#at, Math.min(this.#end, this.#at + 8));
    if (text.startsWith('\x16\x03')) return new ProtocolError('the client speaks TLS, but this node has none');
    return new ProtocolError(`expected '${String.fromCharCode(type)}', got ${JSON.stringify(text[0])}`);
  }
}
