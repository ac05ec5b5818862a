import { invalid, Path, shown } from './path.ts';
import { type Document, firstItem, missing } from './scanner.ts';
import { nullText, textAt } from './value-text.ts';

const fieldsMax = 8;
/** Limits the memory of a page, and the length of `after`. */
const textBytesMax = 1_024;
/** An empty array sorts before null. */
const emptyArrayText = '\x00';

/** One field of a sort. */
export class SortField {
  readonly path: Path;
  readonly isDescending: boolean;
  #best: string | undefined;

  constructor(name: string) {
    this.isDescending = name.startsWith('-');
    this.path = new Path(this.isDescending ? name.slice(1) : name);
  }

  /** The sort text of the value that counts: of an array, the item that comes first in this direction. */
  textOf(document: Document): string {
    this.#best = undefined;
    this.path.some(document, this.#visit);
    const best: string = this.#best ?? nullText;
    return best.length > textBytesMax ? best.slice(0, textBytesMax) : best;
  }

  /** Makes texts sort in this direction, and undoes that. */
  directed(text: string): string {
    if (!this.isDescending) return text;
    let inverted = '';
    for (let i = 0; i < text.length; i += 1) inverted += String.fromCharCode(text.charCodeAt(i) ^ 0xff);
    return inverted;
  }

  readonly #visit = (document: Document, at: number, isSpread: boolean): boolean => {
    if (isSpread && firstItem(document.bytes, at, document.end) !== missing) return false;
    const text = isSpread ? emptyArrayText : textAt(document, at);
    if (this.#best === undefined || (this.isDescending ? text > this.#best : text < this.#best)) this.#best = text;
    return false;
  };
}

/** Where an entry stands in the result of a query. It means the same on every node. */
export interface Place {
  /** Places sort as these texts do. */
  readonly text: string;
  /** The sort text of the first field; empty if the query has no sort. */
  readonly first: string;
}

/** By the fields of a sort, and then by the bytes of the key. */
export class Order {
  readonly fields: readonly SortField[];

  /** Names with `-` before them descend. Throws `parameter_invalid`. */
  constructor(names: readonly string[]) {
    if (names.length > fieldsMax) throw invalid(`"sort" may have up to ${fieldsMax} fields.`);
    this.fields = names.map((name) => new SortField(name));
    const paths = this.fields.map(({ path }) => path.name);
    const repeated = paths.find((name, i) => paths.indexOf(name) < i);
    if (repeated !== undefined) throw invalid(`"sort" has ${shown(repeated)} twice.`);
  }

  /** `key` has one character for each byte. */
  placeOf(document: Document, key: string, first = this.fields[0]?.textOf(document) ?? ''): Place {
    let text = '';
    for (const field of this.fields) text += field.directed(text === '' ? first : field.textOf(document));
    return { text: text + key, first };
  }

  /** For `after`. */
  format({ text, first }: Place): string {
    return `1.${this.#mark}.${first.length}.${Buffer.from(text, 'latin1').toString('base64url')}`;
  }

  /** Throws `parameter_invalid`. */
  parse(after: string): Place {
    const [, mark, length, encoded = ''] = /^1\.([ad]*)\.(\d{1,4})\.([\w-]+)$/.exec(after) ?? [];
    if (mark !== this.#mark) throw invalid('"after" must be that of the previous page of the same query.');
    const text = Buffer.from(encoded, 'base64url').toString('latin1');
    return { text, first: this.fields[0]?.directed(text.slice(0, Number(length))) ?? '' };
  }

  get #mark(): string {
    return this.fields.map(({ isDescending }) => (isDescending ? 'd' : 'a')).join('');
  }
}
