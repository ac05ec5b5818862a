import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import type * as Library from 'cborg';
import { onDemand } from '../../runtime/on-demand.ts';
import { MalformedError } from '../avro/bounds.ts';
import type { JsonForm } from '../codec.ts';
import { decimalText } from '../decimals.ts';
import { secondNanos, timeTextJson } from '../times/time.ts';
import { type Encoding, Limits } from './encoding.ts';
import { checkNotKey, encodableOf, nameJson, nestedNameError, scalarJson, timeJson } from './scalars.ts';

// Loads cborg on first use. The package exports itself only to `import`, which is asynchronous, so this synchronous
// code requires its file directly.
const library = onDemand(
  () => createRequire(import.meta.url)(fileURLToPath(import.meta.resolve('cborg'))) as typeof Library,
);

const tokenOptions = { allowBigInt: true, allowIndefinite: true, rejectInvalidUtf8: true };
const tags = {
  timeText: 0,
  epoch: 1,
  bignum: 2,
  negativeBignum: 3,
  decimal: 4,
  uuid: 37,
  set: 258,
  dateText: 1004,
  magic: 55799,
};
const chunkedBytes = 0x5f;
const chunkedText = 0x7f;
const breakByte = 0xff;
const bignumBytesMax = 128;

export const cbor: Encoding = {
  writesOnlyKeys: true,
  read: (bytes, view) => new Reader(bytes, view).whole(),
  // A sorter that treats all keys as equal keeps the fields of a map in their order.
  write: (json) => Buffer.from(library().encode(encodableOf(json), { mapSorter: () => 0, float64: true })),
};

/**
 * Turns the library's tokens into JSON. The library's own decoder has no limit on depth, and refuses unknown tags and
 * chunked strings.
 */
class Reader {
  readonly #view: JsonForm;
  readonly #limits = new Limits();
  /** The bytes that `#tokens` reads. */
  #bytes: Buffer;
  #tokens: Library.Tokenizer;

  constructor(bytes: Buffer, view: JsonForm) {
    this.#view = view;
    this.#bytes = bytes;
    this.#tokens = new (library().Tokenizer)(bytes, tokenOptions);
  }

  whole(): string {
    const json = this.#json(this.#next(0), 0);
    if (!this.#tokens.done()) throw notCbor('more bytes follow its end');
    return json;
  }

  #json({ type, value }: Library.Token, level: number): string {
    if (type.terminal) return scalarJson(value, this.#view);
    if (type.name === 'tag') return this.#tagged(value, level + 1);
    const parts: string[] = [];
    while (value === Number.POSITIVE_INFINITY ? !this.#skipIf(breakByte) : parts.length < value) {
      const name = type.name === 'map' ? this.#next(level + 1) : undefined;
      if (name?.type.terminal === false) throw nestedNameError();
      const json = this.#json(this.#next(level + 1), level + 1);
      parts.push(name === undefined ? json : `${nameJson(name.value, this.#view)}:${json}`);
    }
    return type.name === 'map' ? `{${parts}}` : `[${parts}]`;
  }

  #tagged(tag: number | bigint, level: number): string {
    const view = this.#view;
    checkNotKey(view);
    this.#limits.countTagged();
    const token = this.#next(level);
    const { type, value } = token;
    if (tag === tags.epoch && type.terminal && Number.isFinite(value)) {
      // Split off the whole seconds, and round the fraction to microseconds. A double holds a present-day time no more
      // precisely than that.
      const seconds = Math.floor(value);
      return timeJson(BigInt(seconds) * secondNanos + BigInt(Math.round((value - seconds) * 1e6)) * 1_000n, view);
    }
    if (type.name === 'bytes' && value.length <= bignumBytesMax) {
      const hex = Buffer.from(value).toString('hex');
      if (tag === tags.bignum) return scalarJson(BigInt(`0x0${hex}`), view);
      if (tag === tags.negativeBignum) return scalarJson(-1n - BigInt(`0x0${hex}`), view);
      if (tag === tags.uuid && value.length === 16) {
        return `"${hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')}"`;
      }
    }
    const json = this.#json(token, level);
    if (tag === tags.set || tag === tags.magic) return json;
    if ((tag === tags.timeText || tag === tags.dateText) && type.name === 'string') return timeTextJson(json, view);
    const decimal = tag === tags.decimal ? decimalOf(json) : undefined;
    if (decimal !== undefined) return view === 'shown' ? `"${decimal}"` : decimal;
    return `{"tag":${scalarJson(tag, view)},"value":${json}}`;
  }

  #next(level: number): Library.Token {
    const { Token, Type } = library();
    const isText = this.#skipIf(chunkedText);
    if (!isText && !this.#skipIf(chunkedBytes)) return this.#token(level);
    const type = isText ? Type.string : Type.bytes;
    const chunks = [];
    while (!this.#skipIf(breakByte)) {
      const chunk = this.#token(level);
      if (chunk.type.name !== type.name) throw notCbor('a string has a chunk of another type');
      chunks.push(chunk.value);
    }
    this.#limits.count(level);
    return new Token(type, isText ? chunks.join('') : Buffer.concat(chunks));
  }

  #token(level: number): Library.Token {
    this.#limits.count(level);
    let token: Library.Token;
    try {
      token = this.#tokens.next();
    } catch (error) {
      throw notCbor((error as Error).message.replace('CBOR decode error: ', ''));
    }
    if (token.type.name === 'break') throw notCbor('it has a break in place of a value');
    return token;
  }

  /** Skips the next byte if it equals `byte`, and returns whether it did. */
  #skipIf(byte: number): boolean {
    const at = this.#tokens.pos();
    if (this.#bytes[at] !== byte) return false;
    this.#bytes = this.#bytes.subarray(at + 1);
    this.#tokens = new (library().Tokenizer)(this.#bytes, tokenOptions);
    return true;
  }
}

/**
 * Turns the JSON `[exponent,mantissa]` into a decimal number. Returns undefined if the JSON has another form, or too
 * many digits.
 */
function decimalOf(json: string): string | undefined {
  const [, exponent, mantissa] = /^\[(-?\d{1,2}),"?(-?\d{1,150})"?\]$/.exec(json) ?? [];
  if (mantissa === undefined) return undefined;
  const bytes = Buffer.from(BigInt.asUintN(512, BigInt(mantissa)).toString(16).padStart(128, '0'), 'hex');
  return decimalText(bytes, -Number(exponent));
}

function notCbor(reason: string): MalformedError {
  return new MalformedError(`it is not CBOR: ${reason}`);
}
