import { createHash } from 'node:crypto';
import { utf8Of } from './codec.ts';
import { depthMax } from './json/depth.ts';
import { JsonReader, oneInteger } from './json/text.ts';
import { partsOf } from './numbers.ts';

// A *sort text* stands for a JSON value, with one byte for each character. Equal values have the same one, however they
// are written, and the texts sort as the values do: null, numbers, strings by code point, objects field by field,
// arrays, false, true.

export const tags = {
  null: '\x01',
  below: '\x02',
  zero: '\x03',
  above: '\x04',
  string: '\x05',
  object: '\x06',
  array: '\x07',
};
const words: Readonly<Record<string, string>> = { null: tags.null, false: '\x08', true: '\x09' };
const end = '\x00';
const exponentMax = 0x7fff;
/**
 * The length of the longest number that `writePlainNumber` accepts. That function's output also fits in this many
 * bytes.
 */
export const plainNumberBytesMax = 64;
const zeroByte = tags.zero.charCodeAt(0);
const aboveByte = tags.above.charCodeAt(0);
const belowByte = tags.below.charCodeAt(0);
const numberBytes = Buffer.alloc(plainNumberBytesMax);
const asciiWithoutEscapes = /^[ -[\]-~]*$/;
/**
 * The most field orders that `FieldOrders` remembers. The limit is needed because keys may be maps that each have
 * different names.
 */
const ordersMax = 64;

/** A JSON value, encoded as strings that sort as the value does. */
export interface SortedValue {
  /**
   * For an object, the sortable encoding of each field, in the order of `shape.names`. For any other value, a single
   * item: the sortable encoding of that value.
   */
  readonly parts: readonly string[];
  /**
   * The object's field names, in the order in which the fields are compared. It is undefined if the value is not an
   * object.
   */
  readonly shape: Shape | undefined;
}

/** The names of an object's fields, in the order in which they are compared. */
export interface Shape {
  readonly names: readonly string[];
  /** A hash of the field names. It distinguishes objects such as `{"a":1}` and `{"b":1}`, whose values are equal. */
  readonly mark: string;
}

/**
 * Learns from the table's keys the order in which to compare fields. If keys have the same fields in different orders,
 * the fields are sorted by name, so that all nodes arrive at the same order.
 */
export class FieldOrders {
  /**
   * Counts the changes to the order of fields. After a change, keys that were encoded for sorting must be encoded
   * again.
   */
  version = 0;
  /** Each order of fields that has been seen in a key. The map's key is made from the field names in that order. */
  readonly #learned = new Map<string, readonly string[]>();
  /**
   * For each set of field names seen in keys, the order in which those fields are compared. The map's key is made from
   * the sorted names.
   */
  readonly #shapes = new Map<string, Shape>();

  /** Caches the last result of `shapeOfOne`, because the keys of a table usually all have the same field. */
  #single: Shape | undefined;
  /** The shape that `shapeOf` has last made for names that are not learned. Its hash costs more than reading a key. */
  #unlearned: { readonly name: string; readonly shape: Shape } | undefined;

  /**
   * Each order of field names that has been seen in a key, such as `['region', 'id']`. Another node can pass these
   * lists to its own `learn` to sort keys in the same way.
   */
  get all(): readonly (readonly string[])[] {
    return [...this.#learned.values()];
  }

  get shapes(): Iterable<Shape> {
    return this.#shapes.values();
  }

  get shapeCount(): number {
    return this.#shapes.size;
  }

  /**
   * Records the order in which a stored key lists its fields. Keys with these fields are then sorted field by field, in
   * that order. If another key has listed the same fields in a different order, the fields are taken in alphabetical
   * order from now on.
   */
  learn(names: readonly string[]): void {
    if (this.#learned.size >= ordersMax || this.#learned.has(nameOf(names))) return;
    this.#learned.set(nameOf(names), names);
    const sorted = names.toSorted();
    const known = this.#shapes.get(nameOf(sorted));
    if (known !== undefined && nameOf(known.names) === nameOf(sorted)) return;
    if (known !== undefined) this.version += 1;
    this.#shapes.set(nameOf(sorted), shapeOf(known === undefined ? names : sorted));
  }

  shapeOf(names: readonly string[]): Shape {
    const sorted = names.length < 2 ? names : names.toSorted();
    const name = nameOf(sorted);
    const learned = this.#shapes.get(name);
    if (learned !== undefined) return learned;
    if (this.#unlearned?.name !== name) this.#unlearned = { name, shape: shapeOf(sorted) };
    return this.#unlearned.shape;
  }

  /**
   * Returns the `Shape` (the field names and their hash) of a key whose only field is `name`. It is a fast path,
   * because most keys have one field. Set `learns` for a stored key, to record that the table has keys with this field.
   */
  shapeOfOne(name: string, learns: boolean): Shape {
    if (this.#single?.names[0] === name) return this.#single;
    if (learns) this.learn([name]);
    this.#single = this.#shapes.get(nameOf([name]));
    return this.#single ?? this.shapeOf([name]);
  }

  clear(): void {
    this.#single = undefined;
    this.#learned.clear();
    this.#shapes.clear();
    this.version += 1;
  }
}

/**
 * Encodes a whole key as one string that sorts as the key does. `42` and `{"id":42}` get different strings that sort
 * next to each other. No key's string is a prefix of another's.
 */
export function keySortText({ parts, shape }: SortedValue): string {
  return (
    (parts.length === 1 ? parts[0]! : parts.join('')) + (shape === undefined ? `${end}\x00` : `${end}\x01${shape.mark}`)
  );
}

/**
 * Encodes valid JSON as strings that sort as the value does: one for each field of an object, or a single one for any
 * other value. Objects sort field by field, in the order that `orders` has learned. Set `learns` only for a stored key,
 * so that keys in requests cannot change that order.
 *
 * Throws if a name occurs twice, a string has half of a surrogate pair, a number has an exponent of more than four
 * digits, or the value is nested too deep.
 */
export function sortedValue(json: string, orders: FieldOrders, learns: boolean): SortedValue {
  const only = oneInteger.exec(json);
  if (only === null) return anyValue(json, orders, learns);
  const { 1: name, 2: digits } = only;
  return { parts: [integerText(digits!)], shape: orders.shapeOfOne(name!, learns) };
}

function anyValue(json: string, orders: FieldOrders, learns: boolean): SortedValue {
  const reader = new JsonReader(json);
  const fields = (depth: number): SortedValue => {
    const names: string[] = [];
    const parts = reader.map(() => {
      names.push(reader.name());
      return value(depth + 1);
    });
    const byName = names.length < 2 ? undefined : new Map(names.map((name, i) => [name, parts[i]!]));
    if (byName !== undefined && byName.size < names.length) throw new RangeError('a name comes twice');
    if (learns) orders.learn(names);
    const shape = orders.shapeOf(names);
    return { parts: byName === undefined ? parts : shape.names.map((name) => byName.get(name)!), shape };
  };
  const value = (depth: number): string => {
    const { first } = reader;
    if (first !== '{' && first !== '[') {
      const token = reader.value();
      return first === '"' ? stringText(token) : (words[token] ?? numberText(token));
    }
    if (depth >= depthMax) throw new RangeError('it is nested too deep');
    if (first === '{') return tags.object + keySortText(fields(depth));
    return tags.array + reader.map(() => value(depth + 1)).join('') + end;
  };
  return reader.first === '{' ? fields(0) : { parts: [value(0)], shape: undefined };
}

/** Encodes a positive integer as a string that sorts in numeric order. `digits` must have no leading zeros. */
export function integerText(digits: string): string {
  return digitsText(digits, digits.length, 0);
}

/**
 * Keys are encoded as strings for sorting. The string of a key that cannot be decoded begins with this character, so
 * that it sorts after all decoded keys.
 */
export const bytesTag = '\xff';

export function bytesSortText(bytes: Buffer): string {
  return bytesTag + closed(bytes.toString('latin1'));
}

export function isStringText(part: string): boolean {
  return part[0] === tags.string;
}

function stringText(quoted: string): string {
  if (asciiWithoutEscapes.test(quoted)) return `${tags.string}${quoted.slice(1, -1)}${end}\x01`;
  return tags.string + closed(utf8Of(JSON.parse(quoted) as string).toString('latin1'));
}

export function closed(bytes: string): string {
  return `${bytes.replaceAll(end, `${end}\xff`)}${end}\x01`;
}

/**
 * Encodes a decimal number as a string that sorts in numeric order. Throws if the exponent is beyond ±32,767. With
 * `clamps`, such a number counts as 1e32000 or 1e-32000 instead, which is beyond any number that a filter may have.
 */
export function numberText(number: string, clamps = false): string {
  if (number === '0') return tags.zero;
  if (/^[1-9]\d{0,99}$/.test(number)) return integerText(number);
  const { isNegative, digits, exponent } = partsOf(number);
  const mask = isNegative ? 0xff : 0;
  if (clamps && Math.abs(exponent) > exponentMax) return digitsText('1', Math.sign(exponent) * 32_000 + 1, mask);
  return digits === '' ? tags.zero : digitsText(digits, exponent, mask);
}

/**
 * Encodes the number in `bytes[start, end)` as a string that sorts in numeric order. Returns undefined if the number is
 * too long, or has anything other than digits, a minus sign and a point.
 */
export function plainNumberText(bytes: Buffer, start: number, end: number): string | undefined {
  const length = writePlainNumber(bytes, start, end, numberBytes, 0);
  return length < 0 ? undefined : shortText(numberBytes, 0, length);
}

/**
 * Encodes the number in `bytes[start, end)` as bytes that sort in numeric order. Writes them into `to`, and returns the
 * position after them. Returns -1 if the number is too long, or has anything other than digits, a minus sign and a
 * point.
 */
export function writePlainNumber(bytes: Buffer, start: number, end: number, to: Buffer, toStart: number): number {
  if (end - start > plainNumberBytesMax) return -1;
  const mask = bytes[start] === 0x2d ? 0xff : 0;
  let first = -1;
  let last = -1;
  let point = end;
  for (let at = mask === 0 ? start : start + 1; at < end; at += 1) {
    const byte = bytes[at]!;
    if (byte > 0x30 && byte <= 0x39) {
      if (first < 0) first = at;
      last = at;
    } else if (byte === 0x2e && point === end) point = at;
    else if (byte !== 0x30) return -1;
  }
  let size = toStart;
  to[size++] = first < 0 ? zeroByte : mask === 0 ? aboveByte : belowByte;
  if (first < 0) return size;
  const biased = (first < point ? point - first : point + 1 - first) + exponentMax;
  to[size++] = (biased >> 8) ^ mask;
  to[size++] = (biased & 0xff) ^ mask;
  for (let at = first; at <= last; ) {
    const tens = bytes[at]! - 0x30;
    at += at + 1 === point ? 2 : 1;
    to[size++] = (tens * 10 + (at <= last ? bytes[at]! - 0x30 : 0) + 1) ^ mask;
    at += at + 1 === point ? 2 : 1;
  }
  to[size++] = mask;
  return size;
}

/** Returns the bytes as a Latin-1 string. For a few bytes, this is faster than a call into Node.js. */
export function shortText(bytes: Buffer, start: number, end: number): string {
  if (end - start > 24) return bytes.toString('latin1', start, end);
  const codes: number[] = [];
  for (let at = start; at < end; at += 1) codes.push(bytes[at]!);
  return String.fromCharCode(...codes);
}

/**
 * Encodes a non-zero number as a string that sorts in numeric order: its sign, its power of ten, and then one byte for
 * each pair of digits, without trailing zeros. `mask` is 0xff for a negative number. That inverts the bytes, so that
 * larger magnitudes sort first.
 */
function digitsText(digits: string, exponent: number, mask: number): string {
  if (Math.abs(exponent) > exponentMax) throw new RangeError('a number is too large or too small');
  let { length } = digits;
  while (digits.charCodeAt(length - 1) === 48) length -= 1;
  const biased = exponent + exponentMax;
  let text = (mask === 0 ? tags.above : tags.below) + String.fromCharCode((biased >> 8) ^ mask, (biased & 0xff) ^ mask);
  for (let i = 0; i < length; i += 2) {
    const pair = (digits.charCodeAt(i) - 48) * 10 + (i + 1 < length ? digits.charCodeAt(i + 1) - 48 : 0);
    text += String.fromCharCode((pair + 1) ^ mask);
  }
  return text + String.fromCharCode(mask);
}

function nameOf(names: readonly string[]): string {
  return names.length === 1 ? `=${names[0]}` : JSON.stringify(names);
}

function shapeOf(names: readonly string[]): Shape {
  return {
    names,
    mark: createHash('sha256').update(JSON.stringify(names.toSorted())).digest().toString('latin1', 0, 4),
  };
}
