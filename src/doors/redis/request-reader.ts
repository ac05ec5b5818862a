import { RecordRun } from '../../kafka/log.ts';
import { keyBytesMax } from '../../table/key-limits.ts';
import { wordsOf } from './inline.ts';
import { asterisk, dollar, Lines } from './lines.ts';
import type { ReadCommands } from './read-commands.ts';

/** The client has sent bytes that are not a request. Nothing after them can be parsed. */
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
/**
 * The most digits of a count or a length in a request. A longer number cannot be valid, so it is refused without
 * waiting for its end.
 */
const digitsMax = 10;
/**
 * Hard limits, as in Redis. A request that exceeds one closes the connection. A request that exceeds only
 * `RequestLimits` just gets an error reply.
 */
const announcedMax = { arguments: 1024 * 1024, bytes: 512 * 1024 * 1024, lineBytes: 64 * 1024 } as const;
const http = /^(GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS|TRACE) (\/|\*|https?:)| HTTP\/\d\.\d\s*$|^[Hh]ost:/;
/** A command's name is cut to this length, which is enough to show an unknown command in an error. */
const nameBytesMax = 128;
/** A `#bounds` array longer than this is dropped after its request, so that an idle connection keeps little memory. */
const boundsKept = 16;
const lines = new Lines();
const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const zero = 0x30;
/**
 * Creates a Buffer over existing memory. `subarray` does so too, but first looks up the underlying ArrayBuffer, which
 * doubles the time.
 */
const View = Reflect.get(Buffer, Symbol.species) as new (memory: ArrayBufferLike, at: number, length: number) => Buffer;

/**
 * Parses requests, which consist of `*COUNT\r\n` and COUNT times `$LENGTH\r\nBYTES\r\n`. Call `feed` with arriving
 * bytes, and `next` for each request. Memory is allocated only for bytes that have arrived, never for an announced
 * length. A request may also be a plain line of text. A line that looks like HTTP ends the connection, so that no HTTP
 * header or body can run as a command.
 */
export class RequestReader {
  readonly #limits: RequestLimits;
  /**
   * The input being parsed: the latest chunk or, if a request arrives in parts, a buffer that begins with that request.
   */
  #input = nothing;
  #memory = nothing.buffer;
  #memoryOffset = 0;
  #end = 0;
  /** Whether this reader has allocated `#input`, and so may append to it after `#end`. */
  #isOwn = false;
  /** `#start` is the index at which the current request begins, and `#at` is the next byte to parse. */
  #start = 0;
  #at = 0;
  /** The number of arguments of the current request that are still to be read. */
  #missing = 0;
  /** The length of the next argument, if it has been read. */
  #length: number | undefined;
  /** The start and end of each argument read so far, relative to `#start`. The next request reuses the array. */
  #bounds: number[] = [];
  #read = 0;
  #name = nothing;
  #excess: string | undefined;

  constructor(limits: RequestLimits) {
    this.#limits = limits;
  }

  /** Adds bytes from the client. Call this only after `next` has returned undefined. */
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

  /** The size of the input buffer that the reader keeps in memory. */
  get heldBytes(): number {
    return this.#input.length;
  }

  /**
   * The name of the command that `next` has returned, cut to `nameBytesMax`. Consecutive requests with the same name
   * get the same Buffer object, so the caller can skip looking up the command again.
   */
  get name(): Buffer {
    return this.#name;
  }

  /**
   * Describes the limit that the request from `next` exceeds, or is undefined if it exceeds none. The arguments of such
   * a request are dropped.
   */
  get excess(): string | undefined {
    return this.#excess;
  }

  /**
   * Returns the next request's arguments after its name, or undefined if it needs more bytes. After a `ProtocolError`,
   * the reader cannot be used.
   */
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
      if (count === undefined) return this.#releaseParsedInput();
      if (count > argumentsMax) this.#excess = `there may be at most ${argumentsMax} arguments in a command`;
      this.#missing = count;
      // Redis ignores an empty request, too.
      if (count === 0) this.#start = this.#at;
    }
    for (; this.#missing > 0; this.#missing -= 1) {
      this.#length ??= this.#number(dollar, announcedMax.bytes, 'bytes in an argument');
      if (this.#length === undefined) return this.#releaseParsedInput();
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
      if (to + 2 > this.#end) return this.#releaseParsedInput();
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

  /** Parses the next GETs and MGETs into `commands`, without consuming them. In mid-request, it finds none. */
  peekReads(commands: ReadCommands, keysMax: number): void {
    const { argumentBytesMax, requestBytesMax } = this.#limits;
    const end = this.#missing > 0 ? this.#at : Math.min(this.#end, this.#at + requestBytesMax);
    commands.parse(this.#input, this.#at, end, keysMax, Math.min(argumentBytesMax, keyBytesMax));
  }

  /**
   * Consumes the plain `SET key value` commands that come next, for as long as `takes` accepts their keys. Returns
   * their keys and values, or undefined if it has consumed none.
   */
  takeSets(
    takes: (bytes: Buffer, keyStart: number, keyEnd: number, valueBytes: number) => boolean,
  ): RecordRun | undefined {
    const { argumentBytesMax, requestBytesMax } = this.#limits;
    const input = this.#input;
    let run: RecordRun | undefined;
    while (this.#missing === 0) {
      const end = Math.min(this.#end, this.#at + requestBytesMax);
      const first = lines.line(input, this.#at, end, asterisk);
      const second = lines.number === 3 ? lines.argument(input, first, end, 'set'.length) : -1;
      const third =
        second >= 0 && lines.isWord(input, second, 'set') ? lines.argument(input, second, end, argumentBytesMax) : -1;
      const keyStart = third - 2 - lines.number;
      const after = lines.argument(input, third, end, argumentBytesMax);
      if (after < 0 || !takes(input, keyStart, third - 2, lines.number)) break;
      run ??= new RecordRun(input);
      run.add(keyStart, third - 2, after - 2 - lines.number, after - 2);
      this.skip(after - this.#at);
    }
    return run;
  }

  /** Takes this many bytes of whole requests, which `peekReads` has found. */
  skip(bytes: number): void {
    this.#at += bytes;
    this.#start = this.#at;
  }

  /** Returns the words of an inline command, or undefined if its line is not complete yet. */
  #line(): Buffer[] | undefined {
    const first = this.#input[this.#at]!;
    if (first > 0x7e || (first < 0x20 && !'\r\n\t'.includes(String.fromCharCode(first)))) {
      throw this.#unexpectedByte(asterisk);
    }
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
    // The name is copied, so that an idle connection does not keep all of the input alive.
    if (same < length) this.#name = Buffer.from(input.subarray(start, start + length));
  }

  /** Releases the input if all of it has been parsed. Keeping it would cost an idle connection up to 64 KiB. */
  #releaseParsedInput(): undefined {
    if (this.#end === this.#start) this.#use(nothing);
  }

  /** Reads a line such as `*12` or `$12`, and returns its number. Returns undefined if the line is not complete yet. */
  #number(type: number, max: number, what: string): number | undefined {
    const input = this.#input;
    const first = this.#at + 1;
    const end = this.#end;
    if (first > end) return undefined;
    if (input[first - 1] !== type) throw this.#unexpectedByte(type);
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

  #unexpectedByte(type: number): ProtocolError {
    const text = this.#input.toString('latin1', this.#at, Math.min(this.#end, this.#at + 8));
    if (text.startsWith('\x16\x03')) return new ProtocolError('the client speaks TLS, but this node has none');
    return new ProtocolError(`expected '${String.fromCharCode(type)}', got ${JSON.stringify(text[0])}`);
  }
}
