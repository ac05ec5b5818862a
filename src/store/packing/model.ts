/*
 * A packed value is its codes, followed by its digits. Its entry has the number of its model, and its unpacked length.
 *
 * The *stencil* of a value has "0" in place of each digit, and of the letters a to f near one. These characters are
 * kept as four bits each, low bits first. The codes spell the stencil. The first byte of a code says what it is:
 *
 *   below 16          a run: that many bytes follow as they are, and one more
 *   below `longFrom`  the token at the index `first - 16`
 *   any other         the token at the index `longFrom - 16 + 256 * (first - longFrom) + second`
 */

/** A dictionary of the texts that many values of a table share, by which values are packed. A model never changes. */
export interface Model {
  /** The shared texts, the most used first. Each is a piece of a stencil, with one character for each byte. */
  readonly tokens: readonly string[];
  readonly trainedAtMs: number;
}

/** The models of a store, each at the index of its number. No model has the number 0, which marks a plain value. */
export type ModelList = readonly (Model | undefined)[];

export const modelNumberMax = 7;
export const tokensMax = 8_192;
export const tokenBytesMax = 128;
/** Longer values are not packed. */
export const packableBytesMax = 64 * 1024;
export const runCodes = 16;

const zero = 0x30;
const hexDigits = Buffer.from('0123456789abcdef');

/** Returns the model's `longFrom`: a code whose first byte is at least this has two bytes. */
export function longFromOf({ tokens }: Model): number {
  return 256 - Math.max(0, Math.ceil((tokens.length - (256 - runCodes)) / 255));
}

/**
 * Unpacks a value in plain JavaScript. Returns undefined if the bytes are not a packed value of this length. This
 * function is the reference that the WebAssembly kernel must match, and replaces the kernel where that cannot run.
 */
export function unpackPlainly(model: Model, packed: Buffer, length: number): Buffer | undefined {
  const longFrom = longFromOf(model);
  const value = Buffer.alloc(length);
  let at = 0;
  for (let to = 0; to < length; ) {
    const first = packed[at++];
    if (first === undefined) return undefined;
    let text: string | undefined;
    if (first < runCodes) {
      text = packed.toString('latin1', at, at + first + 1);
      at += first + 1;
    } else if (first < longFrom) text = model.tokens[first - runCodes];
    else text = model.tokens[longFrom - runCodes + 256 * (first - longFrom) + packed[at++]!];
    if (text === undefined || at > packed.length || to + text.length > length) return undefined;
    to += value.write(text, to, 'latin1');
  }
  let count = 0;
  for (let to = 0; to < length; to += 1) {
    if (value[to] !== zero) continue;
    value[to] = hexDigits[(packed[at + (count >> 1)]! >> (4 * (count & 1))) & 15]!;
    count += 1;
  }
  return at + Math.ceil(count / 2) === packed.length ? value : undefined;
}

/** Returns the tokens in base64, each after its length in one byte. */
export function encodeTokens(tokens: Model['tokens']): string {
  return Buffer.from(tokens.map((token) => String.fromCharCode(token.length) + token).join(''), 'latin1').toString(
    'base64',
  );
}

/** Reverses `encodeTokens`. Returns undefined if the text is not a list of tokens within the limits. */
export function decodeTokens(text: string): string[] | undefined {
  const bytes = Buffer.from(text, 'base64');
  const tokens: string[] = [];
  for (let at = 0; at < bytes.length; at += 1 + bytes[at]!) {
    const length = bytes[at]!;
    if (length === 0 || length > tokenBytesMax || at + length >= bytes.length) return undefined;
    if (tokens.push(bytes.toString('latin1', at + 1, at + 1 + length)) > tokensMax) return undefined;
  }
  return tokens;
}
