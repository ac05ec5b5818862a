import { invalid, Path, shown } from '../formats/documents/path.ts';
import type { Document } from '../formats/json/bytes.ts';
import { sortTextAt, sortTextsOf } from './sort-values.ts';

const fieldsMax = 8;

/** One field of a sort. */
export class SortField {
  readonly path: Path;
  readonly isDescending: boolean;
  /**
   * The slower way to find the value to sort by, for a path that leads through an array. It is created when the first
   * such row is seen.
   */
  #texts: ((document: Document) => string[]) | undefined;
  #found = '';

  constructor(name: string) {
    this.isDescending = name.startsWith('-');
    this.path = Path.of(this.isDescending ? name.slice(1) : name);
  }

  /**
   * Returns the field's value, encoded as a string that sorts as the value does. For an array, it takes the item that
   * comes first in the sort's direction.
   */
  textOf(document: Document): string {
    this.path.some(document, this.#visit);
    if (!this.path.hasMetArray) return this.#found;
    this.#texts ??= sortTextsOf([this]);
    return this.#texts(document)[0]!;
  }

  /**
   * Inverts the text if the sort descends, so that ascending text order is the sort's order. A second call restores the
   * text.
   */
  directed(text: string): string {
    if (!this.isDescending) return text;
    let inverted = '';
    for (let i = 0; i < text.length; i += 1) inverted += String.fromCharCode(text.charCodeAt(i) ^ 0xff);
    return inverted;
  }

  readonly #visit = (document: Document, at: number): boolean => {
    this.#found = sortTextAt(document, at);
    return true;
  };
}

/** The position of an entry in a query's sort order. A place from one node is valid on every other node. */
export interface Place {
  /**
   * The row's values of all sort fields, encoded as sortable strings and followed by its key. Comparing two rows'
   * `text` gives their order in the result.
   */
  readonly text: string;
  /**
   * The value of the first sort field, encoded as a string that sorts as the value does. It is empty if the query has
   * no sort.
   */
  readonly first: string;
}

/** A position in the sort order, decoded from the `after` parameter that a client has sent back. */
export interface Cursor extends Place {
  /** The id of the topic from which the previous page came. It is absent if Kafka has no topic ids. */
  readonly topicId?: string;
}

/** Separates the position in a cursor from the topic id that follows it. */
const topicIdMark = '\0'.repeat(8);
const topicIdLength = 22;
/**
 * A cursor with a topic id pads its length field to at least this many digits, so that zero bytes in a key are not
 * mistaken for `topicIdMark`.
 */
const markedDigits = 4;

/** The order of a result: by the sort fields, and then by the bytes of the key. */
export class Order {
  readonly fields: readonly SortField[];
  /**
   * Reads the values of all sort fields together, for fields that may lie in the same array. It is set only if two
   * paths begin with the same name.
   */
  readonly #shared: ((document: Document) => string[]) | undefined;

  /** A name that begins with `-` sorts in descending order. Throws `parameter_invalid`. */
  constructor(names: readonly string[]) {
    if (names.length > fieldsMax) throw invalid(`"sort" may have up to ${fieldsMax} fields.`);
    this.fields = names.map((name) => new SortField(name));
    if (names.length < 2) return;
    const paths = this.fields.map(({ path }) => path.name);
    const repeated = paths.find((name, i) => paths.indexOf(name) < i);
    if (repeated !== undefined) throw invalid(`"sort" has ${shown(repeated)} twice.`);
    const mayShare = new Set(this.fields.map(({ path }) => path.parts[0])).size < names.length;
    this.#shared = mayShare ? sortTextsOf(this.fields) : undefined;
  }

  /** Returns a row's position in this sort order. `key` has one character for each byte. */
  placeOf(document: Document, key: string, first = this.fields[0]?.textOf(document) ?? ''): Place {
    const shared = this.#shared?.(document);
    return this.placeOfTexts(
      this.fields.map((field, i) => (i === 0 ? first : (shared?.[i] ?? field.textOf(document)))),
      key,
    );
  }

  /**
   * Returns a row's position in this sort order. `texts` has the row's value of each sort field, already encoded as a
   * string that sorts as the value does.
   */
  placeOfTexts(texts: readonly string[], key: string): Place {
    let text = '';
    for (let i = 0; i < texts.length; i += 1) text += this.fields[i]!.directed(texts[i]!);
    return { text: text + key, first: texts[0] ?? '' };
  }

  /** Encodes a position in the sort order as the cursor that clients pass in `after` to get the next page. */
  format({ text, first }: Place, topicId?: string): string {
    const length = String(first.length).padStart(topicId === undefined ? 0 : markedDigits, '0');
    const whole = topicId === undefined ? text : text + topicIdMark + topicId;
    return `1.${this.#mark}.${length}.${Buffer.from(whole, 'latin1').toString('base64url')}`;
  }

  /** Decodes a text that `format` has made. Throws `parameter_invalid`. */
  parse(after: string): Place {
    const [, mark, length, encoded = ''] = /^1\.([ad]*)\.(\d{1,5})\.([\w-]*)$/.exec(after) ?? [];
    if (mark !== this.#mark) throw invalid('"after" must be that of the previous page of the same query.');
    const text = Buffer.from(encoded, 'base64url').toString('latin1');
    return { text, first: this.fields[0]?.directed(text.slice(0, Number(length))) ?? '' };
  }

  /** Decodes a text that `format` has made for a client, perhaps with a topic id. Throws `parameter_invalid`. */
  parseCursor(after: string): Cursor {
    const place = this.parse(after);
    const { text, first } = place;
    const hasId = after.split('.')[2]!.length >= markedDigits && text.slice(0, -topicIdLength).endsWith(topicIdMark);
    if (!hasId) return place;
    return { text: text.slice(0, -topicIdLength - topicIdMark.length), first, topicId: text.slice(-topicIdLength) };
  }

  get #mark(): string {
    return this.fields.map(({ isDescending }) => (isDescending ? 'd' : 'a')).join('');
  }
}
