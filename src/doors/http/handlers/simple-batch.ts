import { isUtf8 } from 'node:buffer';
import { skipSpace, skipString } from '../../../formats/json/bytes.ts';
import type { KeyRun } from '../../../store/key-run.ts';
import type { Write } from '../../../table/api/table-api.ts';

const tokensOf = (text: string): readonly Buffer[] => text.split(' ').map((token) => Buffer.from(token));
const opening = tokensOf('{ "writes" : [');
const beforeKey = tokensOf('{ "key" : "');
const beforeValue = tokensOf(', "value" : "');
const between = tokensOf('} ,');
const closing = tokensOf('} ] }');
const beforeKeys = tokensOf('{ "keys" : [');
const afterKeys = tokensOf('] }');

/**
 * Parses a body of the form `{"keys":["K", ...]}`, and adds the place of each key to `run`. Returns false for any other
 * body, and if a key has an escape. `parseBatch` then handles the body.
 */
export function simpleKeys(body: Buffer, keysMax: number, run: KeyRun): boolean {
  const reader = new BodyReader(body);
  run.begin(body);
  return (
    reader.passes(beforeKeys) &&
    reader.notesKeys(run, keysMax) &&
    reader.passes(afterKeys) &&
    reader.isAtEnd &&
    isUtf8(body)
  );
}

/**
 * Parses a UTF-8 body that only sets keys to texts, as loads do: `{"writes":[{"key":"K","value":"V"}, ...]}`. It copies
 * the bytes in one pass, which saves about a third of the node's processor time for such a batch. Returns undefined for
 * any other body, including an invalid one, which `parseBatch` then handles.
 */
export function simpleWrites(body: Buffer, writesMax: number): Write[] | undefined {
  const reader = new BodyReader(body);
  if (!reader.passes(opening)) return undefined;
  const writes: Write[] = [];
  do {
    const key = reader.passes(beforeKey) ? reader.text() : undefined;
    const text = key && reader.passes(beforeValue) ? reader.text() : undefined;
    if (text === undefined || writes.length === writesMax) return undefined;
    writes.push({ key: { text: key! }, value: { text, form: 'text' } });
  } while (reader.passes(between));
  return reader.passes(closing) && reader.isAtEnd ? writes : undefined;
}

class BodyReader {
  readonly #body: Buffer;
  #at = 0;
  /**
   * Holds the bytes of all decoded strings. A buffer of the body's size is enough, because no string is longer than its
   * JSON.
   */
  #texts: Buffer | undefined;
  #textsEnd = 0;

  constructor(body: Buffer) {
    this.#body = body;
  }

  get isAtEnd(): boolean {
    return skipSpace(this.#body, this.#at, this.#body.length) === this.#body.length;
  }

  /**
   * Consumes the tokens and returns true if they come next, ignoring whitespace. Otherwise returns false and consumes
   * nothing.
   */
  passes(tokens: readonly Buffer[]): boolean {
    const body = this.#body;
    let at = this.#at;
    for (const token of tokens) {
      at = skipSpace(body, at, body.length);
      for (let i = 0; i < token.length; i += 1) if (body[at++] !== token[i]) return false;
    }
    this.#at = at;
    return true;
  }

  /** Consumes comma-separated strings that have no escapes, and adds each to `run`. Returns false for other input. */
  notesKeys(run: KeyRun, keysMax: number): boolean {
    const body = this.#body;
    const { length } = body;
    for (let at = this.#at; run.count < keysMax; at += 1) {
      at = skipSpace(body, at, length);
      if (at === length || body[at] !== 0x22) return false;
      const start = ++at;
      for (; at < length; at += 1) {
        const byte = body[at]!;
        if (byte === 0x22) break;
        if (byte < 0x20 || byte === 0x5c) return false;
      }
      if (at === length) return false;
      run.add(start, at);
      at = skipSpace(body, at + 1, length);
      this.#at = at;
      if (at === length || body[at] !== 0x2c) return true;
    }
    return false;
  }

  /**
   * Reads a JSON string whose opening quote has been consumed. Returns its bytes, or undefined if it is invalid. 0x22
   * is a quote and 0x5c a backslash; named constants would slow the loop down.
   */
  text(): Buffer | undefined {
    const body = this.#body;
    this.#texts ??= Buffer.allocUnsafe(body.length);
    const texts = this.#texts;
    const start = this.#textsEnd;
    for (let at = this.#at, end = start; at < body.length; at += 1) {
      let byte = body[at]!;
      if (byte === 0x22) {
        this.#at = at + 1;
        this.#textsEnd = end;
        return texts.subarray(start, end);
      }
      if (byte === 0x5c) {
        at += 1;
        byte = body[at]!;
        if (byte !== 0x22 && byte !== 0x5c) return this.#parseEscapedString();
      } else if (byte < 0x20) break;
      texts[end++] = byte;
    }
    return undefined;
  }

  /**
   * Reads the current string with `JSON.parse`, because it has an escape other than a quote or a backslash. Returns
   * undefined if it is invalid.
   */
  #parseEscapedString(): Buffer | undefined {
    const start = this.#at - 1;
    this.#at = skipString(this.#body, start, this.#body.length);
    try {
      const text = JSON.parse(this.#body.toString('utf8', start, this.#at)) as string;
      return /\p{Surrogate}/u.test(text) ? undefined : Buffer.from(text);
    } catch {
      return undefined;
    }
  }
}
