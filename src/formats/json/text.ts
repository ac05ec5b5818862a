import { depthMax } from './depth.ts';

/*
 * Finds the parts of JSON in text. Unlike `JSON.parse`, these functions keep all digits of a number. They do not check
 * the syntax: on text that is not JSON, they still take linear time, but the result is meaningless.
 */

/** Matches an object whose only field is a positive integer, as most keys are. Every match is valid JSON. */
export const oneInteger = /^\{"(\w+)":([1-9]\d*)\}$/;

const quote = 0x22;

/** Whether the character is `[` or `{`. Their codes differ only in the bit 0x20. */
const opens = (code: number): boolean => (code | 0x20) === 0x7b;
const closes = (code: number): boolean => (code | 0x20) === 0x7d;
const separates = (code: number): boolean => code <= 0x20 || code === 0x2c || code === 0x3a;

/**
 * A cursor that reads JSON values in order. It visits each character only once, even when the caller descends into
 * nested values.
 */
export class JsonReader {
  readonly #json: string;
  #at = 0;

  constructor(json: string) {
    this.#json = json;
    this.#moveTo(0);
  }

  /** The first character of the next value. */
  get first(): string {
    return this.#json.charAt(this.#at);
  }

  /**
   * Enters the next array or object, calls `read` for each item or member, and returns the results. For any other
   * value, it returns an empty array.
   */
  map<T>(read: () => T): T[] {
    const json = this.#json;
    const results: T[] = [];
    if (!opens(json.charCodeAt(this.#at))) return results;
    this.#moveTo(this.#at + 1);
    while (this.#at < json.length && !closes(json.charCodeAt(this.#at))) results.push(read());
    this.#moveTo(this.#at + 1);
    return results;
  }

  name(): string {
    const quoted = this.value();
    return quoted.includes('\\') ? (JSON.parse(quoted) as string) : quoted.slice(1, -1);
  }

  /** Returns the text of the next value. With `withName`, it returns the whole next member, including its name. */
  value(withName = false): string {
    const start = this.#at;
    if (withName) this.#moveTo(tokenEnd(this.#json, start));
    const end = valueEnd(this.#json, this.#at);
    this.#moveTo(end);
    return this.#json.slice(start, end);
  }

  #moveTo(start: number): void {
    let at = start;
    while (at < this.#json.length && separates(this.#json.charCodeAt(at))) at += 1;
    this.#at = at;
  }
}

/** Returns the text of each item of an array, or of each member of an object. */
export function itemsOf(json: string): string[] {
  const reader = new JsonReader(json);
  const isObject = reader.first === '{';
  return reader.map(() => reader.value(isObject));
}

/** Returns the members of an object in their order. A name may occur twice. */
export function membersOf(json: string): [name: string, json: string][] {
  const reader = new JsonReader(json);
  return reader.map(() => [reader.name(), reader.value()]);
}

/**
 * Whether the JSON is nested deeper than `depthMax`, counting `levelsAbove` enclosing levels. This check is much faster
 * than parsing.
 */
export function nestsTooDeep(json: string, levelsAbove = 0): boolean {
  return valueEnd(json, Math.max(0, json.search(/\S/)), depthMax - levelsAbove) < 0;
}

/** Returns the position after the value that begins at `start`, or -1 if the value has more than `levelsMax` levels. */
export function valueEnd(json: string, start: number, levelsMax = Number.POSITIVE_INFINITY): number {
  if (!opens(json.charCodeAt(start))) return tokenEnd(json, start);
  for (let at = start + 1, depth = 1; at < json.length; at += 1) {
    const code = json.charCodeAt(at);
    if (code === quote) at = closingQuote(json, at);
    else if (opens(code) && ++depth > levelsMax) return -1;
    else if (closes(code) && --depth === 0) return at + 1;
  }
  return json.length;
}

/** Returns the position after the string, number, word or single other character that begins at `start`. */
export function tokenEnd(json: string, start: number): number {
  if (json.charCodeAt(start) === quote) return closingQuote(json, start) + 1;
  let at = start;
  for (; at < json.length; at += 1) {
    const code = json.charCodeAt(at);
    if (separates(code) || opens(code) || closes(code) || code === quote) break;
  }
  return Math.max(at, start + 1);
}

/**
 * Returns the position of the quote that closes the string at `opening`, or the length of the text if there is none.
 */
export function closingQuote(json: string, opening: number): number {
  for (let at = json.indexOf('"', opening + 1); at >= 0; at = json.indexOf('"', at + 1)) {
    let before = at - 1;
    while (before > opening && json.charCodeAt(before) === 0x5c) before -= 1;
    if ((at - before) % 2 === 1) return at;
  }
  return json.length;
}

/** Replaces each token with what `change` returns for it. `end` is the position after the token. */
export function replaceTokens(json: string, change: (token: string, end: number) => string): string {
  let result = '';
  let copied = 0;
  for (let at = 0, end = 0; at < json.length; at = end) {
    end = tokenEnd(json, at);
    const token = json.slice(at, end);
    const changed = change(token, end);
    if (changed === token) continue;
    result += json.slice(copied, at) + changed;
    copied = end;
  }
  return result + json.slice(copied);
}

/** Removes the space between the tokens. */
export function withoutSpace(json: string): string {
  return /[ \t\r\n]/.test(json) ? replaceTokens(json, (token) => (token.charCodeAt(0) <= 0x20 ? '' : token)) : json;
}

/** Removes the space between the tokens, and writes strings as `JSON.stringify` does. */
export function compact(json: string): string {
  return replaceTokens(json, (token) => {
    if (token.charCodeAt(0) !== quote) return token.charCodeAt(0) <= 0x20 ? '' : token;
    return token.includes('\\') ? JSON.stringify(JSON.parse(token)) : token;
  });
}

/** `JSON.parse` loses no digits unless a number has an exponent or more than 15 digits. */
export function mayLoseDigits(json: string): boolean {
  return /\d[\d.]{15}|\d[eE][-+\d]/.test(json);
}

/** Like `JSON.parse`, but the numbers for which `isText` returns true become strings. */
export function parseNumbersAsText(json: string, isText: (number: string) => boolean): unknown {
  const value: unknown = JSON.parse(json);
  if (!mayLoseDigits(json)) return value;
  const quoted = replaceTokens(json, (token) => (/^[-\d]/.test(token) && isText(token) ? `"${token}"` : token));
  return quoted.length === json.length ? value : JSON.parse(quoted);
}

export function isJson(text: string): boolean {
  if (!/^\s*[-\d"[{tfn]/.test(text)) {
    return false;
  }
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
