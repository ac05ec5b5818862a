import { isUtf8 } from 'node:buffer';
import { unavailableMember } from '../../formats/documents/placeholders.ts';
import type { TableFormat } from '../../formats/format.ts';
import { countValues } from '../../formats/json/bytes.ts';
import { shownType } from '../../formats/kept/row-note.ts';
import type { Hint } from '../../query/hints/field-check.ts';
import { paced } from '../../runtime/turns.ts';
import type { HeaderList, StoredValue } from '../../table/table.ts';
import { headersJson } from './record-headers.ts';

export const jsonField = 'Content-Type: application/json; charset=utf-8\r\n';

export function isJson(contentType: string | undefined): boolean {
  return contentType !== undefined && /^application\/json *(;|$)/i.test(contentType);
}

const firstDigits = Array.from({ length: 1_000 }, (_, i) => String(i));
const laterDigits = firstDigits.map((digits) => digits.padStart(3, '0'));

/**
 * Returns the same text as `String`, but faster for whole numbers. `String` calls into V8's runtime for every number
 * that is not in its cache.
 */
export function digitsOf(number: number): string {
  if (!(number >= 0 && Number.isSafeInteger(number))) return String(number);
  let text = '';
  let rest = number;
  while (rest >= 1_000) {
    const higher = Math.floor(rest / 1_000);
    text = laterDigits[rest - 1_000 * higher] + text;
    rest = higher;
  }
  return firstDigits[rest] + text;
}

export interface EntryOptions {
  /** Where the value came from. Scans leave it out, because they only read this node's memory. */
  readonly source?: 'log' | 'peer';
  /** The topic to show with the version. It is undefined if the topic has the same name as the table. */
  readonly topic?: string | undefined;
  readonly keysOnly?: boolean;
  /** JSON to show instead of the stored value. */
  readonly valueJson?: string | undefined;
  readonly headers?: HeaderList | undefined;
  /** Extra JSON members to append to the entry, each with a leading comma. */
  readonly more?: string | undefined;
}

/**
 * Returns the JSON of an entry. It concatenates the text by hand, because scans and queries call it for each row, and
 * most members are numbers. `putEntry` must produce the same JSON.
 */
export function jsonEntry(format: TableFormat, key: Buffer, stored: StoredValue, options: EntryOptions): string {
  const { source, keysOnly = false, headers } = options;
  const { partition, offset, timestampMs, expiresAtMs, contentType } = stored;
  const { valueJson } = options;
  const value = keysOnly
    ? ''
    : valueJson === undefined
      ? format.value.members(stored.latin1, contentType)
      : `"value":${valueJson}`;
  return (
    `{${format.key.members(key.toString('latin1'))}` +
    (keysOnly ? '' : `,${value}`) +
    (format.deletions === undefined ? '' : unavailableMember(value)) +
    `,"partition":${digitsOf(partition)},"offset":${digitsOf(offset)},"timestamp":${digitsOf(timestampMs)}` +
    topicMember(options.topic) +
    (expiresAtMs === undefined ? '' : `,"expiresAt":${expiresAtMs}`) +
    typeMember(contentType) +
    (headers === undefined ? '' : `,"headers":${headersJson(headers)}`) +
    (options.more ?? '') +
    (source === undefined ? '}' : `,"source":"${source}"}`)
  );
}

/**
 * Returns the member `topic` with a comma before it, or nothing without a topic. The name of a topic needs no escapes.
 */
export function topicMember(topic: string | undefined): string {
  return topic === undefined ? '' : `,"topic":"${topic}"`;
}

/** Returns the member `contentType` with a comma before it, or nothing if `stored` gives no type to show to clients. */
export function typeMember(stored: string | undefined): string {
  const type = shownType(stored);
  return type === undefined ? '' : `,"contentType":${JSON.stringify(type)}`;
}

/** Returns the member `hints` with a comma before it, or nothing if there are none. */
export function hintsMember(hints: readonly Hint[] = []): string {
  return hints.length === 0 ? '' : `,"hints":${JSON.stringify(hints)}`;
}

/**
 * Fetches any missing schemas that `jsonEntry` needs for these entries. Returns undefined if there is nothing to wait
 * for.
 */
export function prepareEntries(
  { key: keys, value: values }: TableFormat,
  entries: readonly (readonly [key: Buffer, stored: StoredValue | undefined])[],
): Promise<unknown> | undefined {
  if (keys.prepare === undefined && values.prepare === undefined) return undefined;
  const pending: Promise<unknown>[] = [];
  for (const [key, stored] of entries) {
    const ofKey = keys.prepare?.(key.toString('latin1'));
    if (ofKey !== undefined) pending.push(ofKey);
    const ofValue = stored && values.prepare?.(stored.latin1, stored.contentType);
    if (ofValue !== undefined) pending.push(ofValue);
  }
  return pending.length === 0 ? undefined : Promise.all(pending);
}

/**
 * Whether the table's keys or values may be compressed, and so may be far larger in a response than in memory. The
 * size limits of scans and batches then count the decompressed JSON. For other formats they count the stored bytes. Do
 * not change that, or responses that clients now get in full would be cut short.
 */
export function inflates(format: TableFormat): boolean {
  return format.inflates !== undefined && (format.inflates.key || format.inflates.value);
}

/**
 * A `LongList` converts its text to a buffer whenever it has this many characters, so that the strings can be freed
 * early.
 */
const pieceLength = 64 * 1024;

/**
 * Builds the text of a long list without blocking the event loop. Decoding one item may be slow, so the class yields
 * between items. An item's text may be far larger than its stored bytes, so the class collects the text in pieces,
 * which a subclass can send early.
 */
export class LongList {
  readonly #separator: string;
  readonly #pieces: Buffer[] = [];
  #text: string;
  #length = 0;
  #isEmpty = true;

  constructor(opening: string, separator: string) {
    this.#text = opening;
    this.#separator = separator;
  }

  /** The number of characters in the items added so far. */
  get length(): number {
    return this.#length;
  }

  /**
   * Appends the texts of the items until `length` reaches `lengthMax`. It yields to the event loop now and then.
   * Returns the number of items added.
   */
  async add<Item>(
    items: readonly Item[],
    textOf: (item: Item, i: number) => string,
    lengthMax = Number.POSITIVE_INFINITY,
  ): Promise<number> {
    const pace = paced();
    for (const [i, item] of items.entries()) {
      if (this.#length >= lengthMax) return i;
      const turn = pace();
      if (turn !== undefined) await turn;
      const text = textOf(item, i);
      this.#text += this.#isEmpty ? text : this.#separator + text;
      this.#isEmpty = false;
      this.#length += text.length;
      if (this.#text.length < pieceLength) continue;
      this.#pieces.push(Buffer.from(this.#text));
      this.#text = '';
      await this.passOn?.(this.#pieces);
    }
    return items.length;
  }

  /**
   * Is called after each new piece. A subclass may send pieces and remove them from `pieces`, so that `end` does not
   * return them.
   */
  protected passOn?(pieces: Buffer[]): Promise<void>;

  end(closing: string): Buffer {
    const last = Buffer.from(this.#text + closing);
    return this.#pieces.length === 0 ? last : Buffer.concat([...this.#pieces, last]);
  }
}

/** Parses a JSON object. Returns undefined for anything else, and for more than `valuesMax` values, nested or not. */
export function parseObject(body: Buffer, valuesMax: number): Readonly<Record<string, unknown>> | undefined {
  // Check the encoding and size first. Decoding would silently change invalid UTF-8, and 1 MiB can hold half a million
  // values, which take 100 ms to parse.
  if (!isUtf8(body) || countValues(body, valuesMax) > valuesMax) return undefined;
  try {
    const value: unknown = JSON.parse(body.toString('utf8'));
    const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
    return isObject ? (value as Record<string, unknown>) : undefined;
  } catch {
    return undefined;
  }
}
