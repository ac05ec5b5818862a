import { isUtf8 } from 'node:buffer';
import { membersOf } from '../../../formats/json-text.ts';
import type { ValueView } from '../../../table/table.ts';
import { ErrorReply } from '../resp.ts';
import type { Item } from './keyspace.ts';

// A hash is one record with a JSON object. docs/REDIS.md describes the format.

export const hashType = 'application/vnd.bitacora.hash.v1+json';
export const wrongType = new ErrorReply('WRONGTYPE Operation against a key holding the wrong kind of value');
const binaryMark = 'base64:';
const notAscii = /[^\0-\x7f]/;

export function isHash(item: Pick<Item, 'contentType'> | undefined): boolean {
  return item?.contentType === hashType;
}

export function showsHash(view: ValueView): boolean {
  return view.hasContentType && isHash(view.copy(false));
}

/** The bytes of a string; undefined: the key has no value. */
export function stringOf(item: Item | undefined): string | undefined {
  if (isHash(item)) throw wrongType;
  return item?.latin1;
}

/** The members of a JSON object as the fields of a hash. Names and values have one character for each byte. */
export class Fields {
  /** By name, the JSON as it is stored, so that a change leaves the other fields as they are. */
  readonly #members = new Map<string, string>();
  readonly #isHash: boolean;

  /** Throws unless the value is a JSON object. */
  constructor(item: Item | undefined) {
    this.#isHash = item === undefined || isHash(item);
    if (item === undefined) return;
    const json = (item.json ?? fromUtf8(item.latin1)).trim();
    if (!isObject(json)) throw wrongType;
    for (const [name, value] of membersOf(json)) if (value !== 'null') this.#members.set(this.#bytesOf(name), value);
  }

  get size(): number {
    return this.#members.size;
  }

  get names(): string[] {
    return [...this.#members.keys()];
  }

  has(name: string): boolean {
    return this.#members.has(name);
  }

  /** What is no text in JSON, such as a number, is shown as its JSON. */
  get(name: string): string | undefined {
    const json = this.#members.get(name);
    if (json === undefined) return undefined;
    return json.startsWith('"') ? this.#bytesOf(JSON.parse(json) as string) : toUtf8(json);
  }

  set(name: string, value: string): void {
    this.#members.set(name, jsonOf(value));
  }

  delete(name: string): boolean {
    return this.#members.delete(name);
  }

  /** The value of the record. */
  get latin1(): string {
    return toUtf8(`{${[...this.#members].map(([name, json]) => `${jsonOf(name)}:${json}`).join()}}`);
  }

  #bytesOf(text: string): string {
    if (!this.#isHash || !text.startsWith(binaryMark)) return toUtf8(text);
    return Buffer.from(text.slice(binaryMark.length), 'base64').toString('latin1');
  }
}

function jsonOf(latin1: string): string {
  const isText = !latin1.startsWith(binaryMark) && (!notAscii.test(latin1) || isUtf8(Buffer.from(latin1, 'latin1')));
  return JSON.stringify(isText ? fromUtf8(latin1) : binaryMark + Buffer.from(latin1, 'latin1').toString('base64'));
}

function isObject(json: string): boolean {
  try {
    return json.startsWith('{') && JSON.parse(json) !== undefined;
  } catch {
    return false;
  }
}

export function fromUtf8(latin1: string): string {
  return notAscii.test(latin1) ? Buffer.from(latin1, 'latin1').toString() : latin1;
}

export function toUtf8(text: string): string {
  return notAscii.test(text) ? Buffer.from(text).toString('latin1') : text;
}
