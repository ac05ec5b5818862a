import type { Path, Reached } from '../../formats/documents/path.ts';
import { nullText, textAt, timeMarkAt } from '../../formats/documents/value-text.ts';
import { type Document, firstItem, missing, nextItem, openBrace } from '../../formats/json/bytes.ts';
import { plainNumber } from '../../formats/numbers.ts';
import { numberText, tags } from '../../formats/sort-text.ts';
import { comparableText, readableText, timeForms, withReadableDurations } from '../../formats/times/time.ts';
import { groupLimits } from './limits.ts';

// Groups keep values as *value texts*: the value's sortable encoding, plus a character that says which form of time it
// is, if any. A response's JSON is made from this text, so it does not depend on which row came first, or how that row
// spells the value.

const noMark = '\x00';
const zonedMark = String.fromCharCode(timeForms.indexOf('zoned') + 1);
export const nullValue = nullText + noMark;
/** `numberText` gives this exponent to all numbers that are too large to encode. They are decoded as infinity. */
const infiniteExponent = 32_001;

/**
 * Encodes the JSON value at `at` as a string by which groups are identified and sorted. Equal values get equal strings,
 * and the strings sort as the values do. A string that would be longer than `groupLimits.valueBytes` may be cut short
 * after that limit.
 */
export function valueTextAt(document: Document, at: number): string {
  return textAt(document, at, groupLimits.valueBytes + 1) + String.fromCharCode(timeMarkAt(document, at));
}

export function valueTextOf(number: string | number): string {
  return number === 'NaN' ? `${tags.string}NaN\x00\x01${noMark}` : numberText(String(number), true) + noMark;
}

export function valueTextOfTime(nanos: bigint): string {
  return `${tags.string}${comparableText({ form: 'zoned', nanos })}\x00\x01${zonedMark}`;
}

/**
 * Returns a field's value in the sortable encoding that groups use, or undefined if the field is missing. If the path
 * leads through an array, the values in all items are combined into one array, as in MongoDB's `$group`.
 */
export function wholeValue(path: Path, reached: Reached): string | undefined {
  const { document, at, depth } = path.throughItems(reached);
  if (at === missing) return undefined;
  if (depth === path.parts.length) return valueTextAt(document, at);
  const { bytes, end } = document;
  let text = tags.array;
  for (let item = firstItem(bytes, at, end); item !== missing; item = nextItem(bytes, item, end)) {
    if (text.length > groupLimits.valueBytes) break;
    if (bytes[item] === openBrace) text += wholeValue(path, path.reachFrom(document, item, depth))?.slice(0, -1) ?? '';
  }
  return `${text}\x00${noMark}`;
}

export function jsonOfValue(text: string): string {
  const json = new SortTextReader(text).value();
  const form = timeForms[text.charCodeAt(text.length - 1) - 1];
  return form === undefined ? withReadableDurations(json) : `"${readableText(json.slice(1, -1), form)}"`;
}

/**
 * Decodes a number's sortable encoding to the nearest double. Any other value gives -Infinity if it sorts before all
 * numbers, and Infinity if it sorts after them. Returns undefined if the text may have been truncated.
 */
export function nearestOf(text: string): number | undefined {
  if (text < tags.below) return Number.NEGATIVE_INFINITY;
  if (text >= tags.string) return Number.POSITIVE_INFINITY;
  const nearest = text.length > 100 ? Number.NaN : Number(new SortTextReader(text).value().replaceAll('"', ''));
  return Number.isNaN(nearest) ? undefined : nearest;
}

class SortTextReader {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  /** Returns the JSON of the next value. */
  value(): string {
    const tag = this.#text[this.#at++];
    switch (tag) {
      case tags.zero:
        return '0';
      case tags.below:
      case tags.above:
        return this.#number(tag === tags.below);
      case tags.string:
        return this.#string();
      case tags.array:
        return `[${this.#items(() => this.value())}]`;
      case tags.object:
        return `{${this.#items(() => this.#member())}}`;
      default:
        return tag === '\x08' ? 'false' : tag === '\x09' ? 'true' : 'null';
    }
  }

  #items(read: () => string): string[] {
    const items: string[] = [];
    while (this.#text.charCodeAt(this.#at) > 0) items.push(read());
    this.#at += 1;
    return items;
  }

  #member(): string {
    // An object's member is encoded as one byte for the kind of its value, then its name, and then its value. Skip that
    // first byte.
    this.#at += 1;
    return `${this.#string()}:${this.value()}`;
  }

  #string(): string {
    const found = this.#text.indexOf('\x00\x01', this.#at);
    const end = found < 0 ? this.#text.length : found;
    const bytes = this.#text.slice(this.#at, end).replaceAll('\x00\xff', '\x00');
    this.#at = end + 2;
    return JSON.stringify(Buffer.from(bytes, 'latin1').toString());
  }

  #number(isNegative: boolean): string {
    const mask = isNegative ? 0xff : 0;
    const next = (): number => (this.#at < this.#text.length ? this.#text.charCodeAt(this.#at++) ^ mask : 0);
    const exponent = next() * 256 + next() - 0x7fff;
    let digits = '';
    for (let pair = next(); pair > 0; pair = next()) digits += String(pair - 1).padStart(2, '0');
    const sign = isNegative ? '-' : '';
    return exponent === infiniteExponent ? `"${sign}Infinity"` : plainNumber(`${sign}0.${digits}e${exponent}`);
  }
}
