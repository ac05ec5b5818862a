import type { Machine } from './machine.ts';

/** The punctuation of JSON, with the token names that cjson's errors use. */
const marks: Readonly<Record<string, string>> = {
  '{': 'T_OBJ_BEGIN',
  '}': 'T_OBJ_END',
  '[': 'T_ARR_BEGIN',
  ']': 'T_ARR_END',
  ':': 'T_COLON',
  ',': 'T_COMMA',
  '\0': 'T_END',
};
const escapes: Readonly<Record<string, number>> = { '"': 34, '\\': 92, '/': 47, b: 8, t: 9, n: 10, f: 12, r: 13 };
const depthMax = 1_000;
const space = /[ \t\n\r]*/y;
const unescaped = /[^"\\\0]*/y;
const word = /true|false|null/y;
/** Matches the numbers that C's `strtod` accepts. */
const number =
  /[-+]?(?:0x(?:[\da-f]+\.?[\da-f]*|\.[\da-f]+)(?:p[-+]?\d+)?|(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|inf(?:inity)?|nan(?:\(\w*\))?)/iy;
const numberStart = /[-+\d]|inf|nan/iy;
const unicodeEscape = /\\u(d[89ab][\da-f]{2})\\u(d[c-f][\da-f]{2})|\\u(?!d[89a-f])([\da-f]{4})/iy;

/**
 * Implements `cjson.decode`. It builds the values directly in Lua, so that the script's time and memory limits apply.
 * `JSON.parse` is unsuitable: it cannot be interrupted, and it rejects input that cjson accepts, such as `0x1f`, `nan`
 * and raw control characters.
 */
export function cjsonDecode(machine: Machine, state: number): number {
  if (machine.api.lua_gettop(state) !== 1) machine.raiseAbout(state, 1, 'expected 1 argument');
  machine.api.luaL_checklstring(state, 1, 0);
  const text = machine.textAt(state, 1);
  if (text.length > 1 && (text[0] === '\0' || text[1] === '\0')) {
    machine.raise(state, 'JSON parser does not support UTF-16 or UTF-32');
  }
  new Decoder(machine, state, text).decode();
  return 1;
}

class Decoder {
  readonly #machine: Machine;
  readonly #state: number;
  readonly #text: string;
  #at = 0;
  /** The index at which the last token began, or at which it turned out to be invalid. */
  #tokenAt = 0;
  /** Holds a string while its escapes are replaced. */
  #bytes: Buffer | undefined;

  constructor(machine: Machine, state: number, text: string) {
    this.#machine = machine;
    this.#state = state;
    this.#text = text;
  }

  decode(): void {
    this.#value(this.#token(), 1);
    this.#expect(this.#token(), 'T_END', 'the end');
  }

  #value(first: string, depth: number): void {
    if (first === 'T_STRING' || first === 'T_NUMBER' || first === 'T_BOOLEAN' || first === 'T_NULL') return;
    const { api } = this.#machine;
    const state = this.#state;
    const isObject = first === 'T_OBJ_BEGIN';
    if (!isObject) this.#expect(first, 'T_ARR_BEGIN', 'value');
    if (depth > depthMax || api.lua_checkstack(state, 4) === 0) {
      this.#machine.raise(state, `Found too many nested data structures (${depth}) at character ${this.#at}`);
    }
    api.lua_createtable(state, 0, 0);
    const end = isObject ? 'T_OBJ_END' : 'T_ARR_END';
    let token = this.#token();
    if (token === end) return;
    for (let index = 1; ; index += 1) {
      if (isObject) {
        this.#expect(token, 'T_STRING', 'object key string');
        this.#expect(this.#token(), 'T_COLON', 'colon');
        token = this.#token();
      }
      this.#value(token, depth + 1);
      if (isObject) api.lua_rawset(state, -3);
      else api.lua_rawseti(state, -2, index);
      token = this.#token();
      if (token === end) return;
      this.#expect(token, 'T_COMMA', isObject ? 'comma or object end' : 'comma or array end');
      token = this.#token();
    }
  }

  #expect(token: string, wanted: string, description: string): void {
    if (token === wanted) return;
    this.#machine.raise(this.#state, `Expected ${description} but found ${token} at character ${this.#tokenAt + 1}`);
  }

  /**
   * Returns the name of the next token, or a text that says why it is invalid. The value of a string, number or literal
   * is pushed on Lua's stack.
   */
  #token(): string {
    const { api } = this.#machine;
    const state = this.#state;
    if (this.#text.charCodeAt(this.#at) <= 0x20) this.#take(space);
    this.#tokenAt = this.#at;
    const first = this.#text[this.#at] ?? '\0';
    if (first === '"') return this.#string();
    const mark = marks[first];
    if (mark !== undefined) {
      this.#at += 1;
      return mark;
    }
    if (this.#take(word) !== '') {
      if (first === 'n') api.lua_pushlightuserdata(state, 0);
      else api.lua_pushboolean(state, Number(first === 't'));
      return first === 'n' ? 'T_NULL' : 'T_BOOLEAN';
    }
    numberStart.lastIndex = this.#at;
    if (!numberStart.test(this.#text)) return 'invalid token';
    const digits = this.#take(number);
    if (digits === '') return 'invalid number';
    let value = Number(digits);
    if (Number.isNaN(value)) {
      this.#machine.pushText(state, digits);
      value = api.lua_tonumber(state, -1);
      api.lua_settop(state, -2);
    }
    api.lua_pushnumber(state, value);
    return 'T_NUMBER';
  }

  #string(): string {
    this.#at += 1;
    const start = this.#take(unescaped);
    let length = 0;
    for (let part = start; this.#text[this.#at] === '\\'; ) {
      this.#machine.checkTime();
      this.#bytes ??= Buffer.allocUnsafe(this.#text.length);
      if (length === 0) length = this.#bytes.write(part, 'latin1');
      const escapeAt = this.#at;
      const letter = this.#text[this.#at + 1]!;
      if (letter === 'u') {
        const digits = this.#take(unicodeEscape).split('\\u').slice(1);
        if (digits.length === 0 || digits.some(({ length }) => length !== 4)) {
          return this.#invalidAt(escapeAt, 'invalid unicode escape code');
        }
        length += this.#bytes.write(String.fromCharCode(...digits.map((each) => Number.parseInt(each, 16))), length);
      } else if (Object.hasOwn(escapes, letter)) {
        this.#bytes[length++] = escapes[letter]!;
        this.#at += 2;
      } else return this.#invalidAt(escapeAt, 'invalid escape code');
      part = this.#take(unescaped);
      length += this.#bytes.write(part, length, 'latin1');
    }
    if (this.#text[this.#at] !== '"') return this.#invalidAt(this.#at, 'unexpected end of string');
    this.#at += 1;
    this.#machine.pushText(this.#state, length === 0 ? start : this.#bytes!.toString('latin1', 0, length));
    return 'T_STRING';
  }

  /** Records the index at which the token turned out to be invalid, and returns the reason. */
  #invalidAt(index: number, reason: string): string {
    this.#tokenAt = index;
    return reason;
  }

  /** Moves past the text that the pattern matches at the current index, and returns that text. */
  #take(pattern: RegExp): string {
    const start = this.#at;
    pattern.lastIndex = start;
    if (pattern.test(this.#text)) this.#at = pattern.lastIndex;
    return this.#text.slice(start, this.#at);
  }
}
