import { isUtf8 } from 'node:buffer';
import { documentOf, isValid } from '../../../formats/json/bytes.ts';
import { closingQuote, isJson, itemsOf } from '../../../formats/json/text.ts';
import { hashType } from '../../../table/write/write-checks.ts';
import { ErrorReply } from '../resp.ts';
import type { Item } from './item.ts';

// A hash is one record with a JSON object. docs/REDIS.md describes the format.

export { hashType };
export const wrongType = new ErrorReply('WRONGTYPE Operation against a key holding the wrong kind of value');
/** The memory that a parsed field takes in addition to its bytes. */
const fieldBytes = 64;
const binaryMark = 'base64:';
const notAscii = /[^\0-\x7f]/;
const plainText = String.raw`"[^"\\\0-\x1f]*"`;
/**
 * Matches a JSON object that has only strings, and no escapes or white space between tokens. Most hashes match. It is
 * six times as fast as `JSON.parse`.
 */
const plainObject = new RegExp(`^\\{${plainText}:${plainText}(?:,${plainText}:${plainText})*\\}$`);
/**
 * Matches the field names for which the shortcut of searching a hash's raw JSON for `"name":"` is unsafe. A name that
 * is `:` or `,`, or has a quote, could match in the wrong place. A name that begins with `base64:` could match the
 * encoded form of a binary name.
 */
const misleadingName = /^(?:[:,]$|base64:)|"/;

export function isHash(item: Pick<Item, 'contentType'> | undefined): boolean {
  return item?.contentType === hashType;
}

/**
 * Returns the bytes of a Redis string value, or undefined if the key has no value. Throws `wrongType` if the value is a
 * hash.
 */
export function stringOf(item: Item | undefined): string | undefined {
  if (isHash(item)) throw wrongType;
  return item?.latin1;
}

/**
 * Returns the value of one field of a hash, or undefined if the field is missing. It tries a text search first, to
 * avoid parsing the whole hash.
 */
export function fieldOf(item: Item | undefined, name: string): string | undefined {
  const json = item === undefined || item.json !== undefined ? '' : item.latin1;
  const at = isPlain(json) && !misleadingName.test(name) ? json.lastIndexOf(`"${name}":"`) : -1;
  if (at < 0) return new Fields(item).get(name);
  const start = at + name.length + 3;
  return bytesOf(json.slice(start + 1, closingQuote(json, start)), isHash(item));
}

/**
 * Presents the members of a JSON object as the fields of a Redis hash. Names and values are latin1 strings, with one
 * character for each byte.
 */
export class Fields {
  /**
   * The stored JSON text of each member, by field name. A change of one field thus leaves the text of the others as it
   * is.
   */
  readonly #members = new Map<string, string>();
  readonly #isHash: boolean;
  #jsonBytes = 0;

  /** Throws unless the value is a JSON object. */
  constructor(item: Item | undefined) {
    this.#isHash = item === undefined || isHash(item);
    if (item === undefined) return;
    const json = item.json === undefined ? item.latin1 : toUtf8(item.json);
    if (!isPlain(json) && !isObject(json)) throw wrongType;
    this.#jsonBytes = json.length;
    for (const member of itemsOf(json)) {
      if (member.endsWith('null')) continue;
      this.#members.set(bytesOf(member.slice(1, closingQuote(member, 0)), this.#isHash), member);
    }
  }

  get size(): number {
    return this.#members.size;
  }

  /** An estimate of the memory that the fields take. */
  get bytes(): number {
    return this.#jsonBytes + this.size * fieldBytes;
  }

  get names(): string[] {
    return [...this.#members.keys()];
  }

  has(name: string): boolean {
    return this.#members.has(name);
  }

  /**
   * Returns the value of a field. A value that is not a JSON string, such as a number, is returned as its JSON text.
   */
  get(name: string): string | undefined {
    const member = this.#members.get(name);
    if (member === undefined) return undefined;
    const json = member.slice(member.indexOf(':', closingQuote(member, 0)) + 1).trimStart();
    return json.startsWith('"') ? bytesOf(json.slice(1, -1), this.#isHash) : json;
  }

  set(name: string, value: string): void {
    const member = `${jsonOf(name)}:${jsonOf(value)}`;
    this.#jsonBytes += member.length - (this.#members.get(name)?.length ?? 0);
    this.#members.set(name, member);
  }

  delete(name: string): boolean {
    this.#jsonBytes -= this.#members.get(name)?.length ?? 0;
    return this.#members.delete(name);
  }

  /** The JSON text of the whole hash, which is the value of its record. */
  get latin1(): string {
    return `{${[...this.#members.values()].join()}}`;
  }
}

/** Decodes a JSON string into bytes. `quoted` is the text between its quotes. */
function bytesOf(quoted: string, mayBeBinary: boolean): string {
  const text = quoted.includes('\\') ? toUtf8(JSON.parse(`"${fromUtf8(quoted)}"`) as string) : quoted;
  if (!mayBeBinary || !text.startsWith(binaryMark)) return text;
  return Buffer.from(text.slice(binaryMark.length), 'base64').toString('latin1');
}

function jsonOf(latin1: string): string {
  const isText = !latin1.startsWith(binaryMark) && (!notAscii.test(latin1) || isUtf8(Buffer.from(latin1, 'latin1')));
  return JSON.stringify(isText ? latin1 : binaryMark + Buffer.from(latin1, 'latin1').toString('base64'));
}

/**
 * Whether the JSON matches `plainObject`. Long texts are not tested, because millions of members would overflow the
 * regular expression's stack.
 */
function isPlain(json: string): boolean {
  return json.length <= 4 * 1024 * 1024 && plainObject.test(json);
}

function isObject(json: string): boolean {
  // `isValid` is fast, but it rejects deep nesting and invalid UTF-8, which a hash may have. So if it says no, the
  // slower `JSON.parse` decides.
  if (!json.trimStart().startsWith('{')) return false;
  return isValid(documentOf(Buffer.from(json, 'latin1'))) || isJson(json);
}

export function fromUtf8(latin1: string): string {
  return notAscii.test(latin1) ? Buffer.from(latin1, 'latin1').toString() : latin1;
}

export function toUtf8(text: string): string {
  return notAscii.test(text) ? Buffer.from(text).toString('latin1') : text;
}
