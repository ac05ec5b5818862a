import { randomUUID } from 'node:crypto';
import { mayLoseDigits, replaceTokens } from '../formats/json/text.ts';
import { isPlainObject, losesDigits } from '../query/javascript.ts';

export interface NumberOptions {
  /** The formats always keep all digits of a number. */
  readonly exactNumbers?: true | undefined;
}

const numberText = /^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?$/;

/** A number with all its digits, such as `0.1234567890123456789`. */
export class JsonNumber {
  readonly text: string;

  constructor(text: string) {
    if (typeof text !== 'string' || !numberText.test(text)) {
      throw new TypeError("a JsonNumber takes the text of a JSON number, such as '12.50'");
    }
    this.text = text;
  }

  toString(): string {
    return this.text;
  }

  /** Returns the digits as a string, because `JSON.stringify` cannot write them as a number. */
  toJSON(): string {
    return this.text;
  }
}

/**
 * Works like `structuredClone`, but keeps each `JsonNumber` in arrays and objects, which would become a plain object.
 */
export function cloneOf(value: unknown): unknown {
  const seen = new Set<unknown>();
  const withNumbers = (original: unknown, copy: unknown): unknown => {
    if (original instanceof JsonNumber) return original;
    if (seen.has(original) || !(Array.isArray(original) || isPlainObject(original))) return copy;
    seen.add(original);
    const members = copy as Record<string, unknown>;
    for (const [name, member] of Object.entries(original)) members[name] = withNumbers(member, members[name]);
    return copy;
  };
  return withNumbers(value, structuredClone(value));
}

/**
 * A number passes through `JSON.parse` and `JSON.stringify` as a string that begins with this mark. No stored string
 * can begin with the mark, because it never leaves the process.
 */
const mark = randomUUID();
const markedNumber = new RegExp(`"${mark}([^"]*)"`, 'g');

const isWhole = (number: string): boolean => /^-?\d+$/.test(number);
const needsMark = (token: string): boolean =>
  isWhole(token) ? !Number.isSafeInteger(Number(token)) : /^[-\d]/.test(token) && losesDigits(token);

/**
 * Works like `JSON.parse`, but reads a whole number beyond 2^53 as a `bigint`, and any other number that JavaScript
 * would round as a `JsonNumber`.
 */
export function parse(text: string): unknown {
  const value: unknown = JSON.parse(text);
  if (!mayLoseDigits(text)) return value;
  const marked = replaceTokens(text, (token) => (needsMark(token) ? `"${mark}${token}"` : token));
  if (marked.length === text.length) return value;
  return JSON.parse(marked, (_name, member: unknown) => {
    if (typeof member !== 'string' || !member.startsWith(mark)) return member;
    const number = member.slice(mark.length);
    return isWhole(number) ? BigInt(number) : new JsonNumber(number);
  });
}

/**
 * Works like `JSON.stringify`, but writes a `bigint` and a `JsonNumber` as numbers. Throws a `TypeError` for undefined,
 * NaN and infinite numbers.
 */
export function stringify(value: unknown): string {
  const text = JSON.stringify(value, function (this: Record<string, unknown>, name, member: unknown) {
    // `member` is the result of `toJSON`, which a `JsonNumber` has, and which some programs add to `BigInt`.
    const given = this[name];
    if (isExactNumber(given)) return `${mark}${given}`;
    return isExactNumber(member) ? `${mark}${member}` : finite(name, member);
  });
  if (text === undefined) throw new TypeError(`there is no JSON for ${String(value)}`);
  return text.replace(markedNumber, '$1');
}

export function isExactNumber(value: unknown): value is bigint | JsonNumber {
  return typeof value === 'bigint' || value instanceof JsonNumber;
}

function finite(name: string, member: unknown): unknown {
  if (typeof member !== 'number' || Number.isFinite(member)) return member;
  throw new TypeError(`there is no JSON for ${member}${name === '' ? '' : ` in ${JSON.stringify(name)}`}`);
}
