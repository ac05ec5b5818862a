// Makes the text of the values in a column of the type `json`.

import { type FieldType, oddCharacter } from '../../formats/documents/types/field-type.ts';
import type { FieldTypes } from '../../formats/documents/types/types.ts';
import { type Document, quote, skipString } from '../../formats/json/bytes.ts';
import { JsonReader, replaceTokens } from '../../formats/json/text.ts';
import { readableText, timeForms } from '../../formats/times/time.ts';

/** Puts the replacement character for each character that SQL's type `text` cannot hold. */
export function withoutOddCharacters(text: string): string {
  return text.replace(new RegExp(oddCharacter, 'gu'), '\ufffd');
}

/**
 * Returns true if the value can be copied as it is, because `jsonOf` would not change it. It may also return false for
 * some such values.
 */
export function isCompactJson(bytes: Buffer, start: number, end: number, isTyped: boolean): boolean {
  for (let at = start; at < end; at += 1) {
    const byte = bytes[at]!;
    if (byte <= 0x20 || (isTyped && byte === 0x65 && bytes[at + 1] === 0x39)) return false;
    if (byte !== quote) continue;
    if (bytes[at + 1]! < 0x20) return false;
    at = skipString(bytes, at, end) - 1;
  }
  return true;
}

/**
 * Returns the value's JSON without white space. Times and infinities are converted from their internal form to the form
 * that clients see.
 */
export function jsonOf({ bytes, isTyped }: Document, start: number, end: number): string {
  return readableJson(bytes.toString('utf8', start, end), isTyped);
}

export function readableJson(json: string, isTyped: boolean): string {
  return replaceTokens(json, (token) => {
    if (token.charCodeAt(0) <= 0x20) return '';
    const form = token.startsWith('"') ? timeForms[token.charCodeAt(1) - 1] : undefined;
    if (form !== undefined) return `"${readableText(token.slice(2, -1), form)}"`;
    return isTyped ? token.replace(/^(-?)1e99999$/, '"$1Infinity"') : token;
  });
}

/** Whether the bytes may have an escape for the character NUL, or for half of a surrogate pair. */
export function mayHaveOddText(bytes: Buffer, start: number, end: number): boolean {
  for (let at = start; at < end; at += 1) if (bytes[at] === 0x5c && bytes[at + 1] === 0x75) return true;
  return false;
}

/**
 * Replaces each text that SQL cannot hold with `{"base64":…}`. PostgreSQL's functions fail on JSON that has such a text
 * anywhere, so they could read none of its other members.
 */
export function withoutOddTexts(json: string): string {
  return replaceTokens(json, (token, end) => {
    const text = token.includes('\\u') ? (JSON.parse(token) as string) : '';
    if (!oddCharacter.test(text)) return token;
    const isName = json[end] === ':';
    if (isName) return JSON.stringify(withoutOddCharacters(text));
    return `{"base64":"${Buffer.from(text).toString('base64')}"}`;
  });
}

/** Gives the values inside a field, at any depth, the types that the setting `types` declares for their paths. */
export class InnerTypes {
  readonly #field: string;
  readonly #types: FieldTypes;
  /** The paths of the objects that may have a typed value inside. */
  readonly #outerPaths = new Set<string>();

  /** Returns undefined if neither the field nor any path below it has a type. */
  static of(field: string, types: FieldTypes): InnerTypes | undefined {
    const inner = new InnerTypes(field, types);
    return types.has(field) || inner.#outerPaths.has(field) ? inner : undefined;
  }

  private constructor(field: string, types: FieldTypes) {
    this.#field = field;
    this.#types = types;
    for (const path of types.keys()) {
      if (!path.startsWith(`${field}.`)) continue;
      for (const { index } of path.matchAll(/\./g)) this.#outerPaths.add(path.slice(0, index));
    }
  }

  /**
   * Returns the field's JSON with each typed value as queries compare it. A value that does not fit its type becomes
   * null, and is passed to `onUnfit`.
   */
  apply(json: string, onUnfit: (path: string, json: string) => void): string {
    const reader = new JsonReader(json);
    const member = (path: string): string => {
      const name = reader.name();
      return `${JSON.stringify(name)}:${value(`${path}.${name}`)}`;
    };
    const value = (path: string): string => {
      const type = this.#types.get(path);
      const isOuter = this.#outerPaths.has(path);
      if (reader.first === '[' && (isOuter || type)) return `[${reader.map(() => value(path))}]`;
      if (reader.first === '{' && isOuter) return `{${reader.map(() => member(path))}}`;
      const stored = reader.value();
      const typed = type === undefined || stored === 'null' ? stored : converted(stored, type);
      if (typed === undefined) onUnfit(path, stored);
      return typed ?? 'null';
    };
    return value(this.#field);
  }
}

/** Returns the value in the form that queries compare, or undefined if it does not fit the type. */
function converted(json: string, type: FieldType): string | undefined {
  const fitted = type.fitted(json);
  return fitted?.includes('\\u') ? JSON.stringify(withoutOddCharacters(JSON.parse(fitted) as string)) : fitted;
}
