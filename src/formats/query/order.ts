import type { Document } from '../json/bytes.ts';
import { invalid, Path, shown } from './path.ts';
import { sortTextAt, sortTextsOf } from './sort-values.ts';

const fieldsMax = 8;

/** One field of a sort. */
export class SortField {
  readonly path: Path;
  readonly isDescending: boolean;
  /** Made at the first array. */
  #texts: ((document: Document) => string[]) | undefined;
  #found = '';

  constructor(name: string) {
    this.isDescending = name.startsWith('-');
    this.path = Path.of(this.isDescending ? name.slice(1) : name);
  }

  /** The sort text of the value that counts: of an array, the item that comes first in this direction. */
  textOf(document: Document): string {
    this.path.some(document, this.#visit);
    if (!this.path.hasMetArray) return this.#found;
    this.#texts ??= sortTextsOf([this]);
    return this.#texts(document)[0]!;
  }

  /** Makes texts sort in this direction, and undoes that. */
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
  /** Set if two fields begin with the same name, so that they may share an array. */
  readonly #shared: ((document: Document) => string[]) | undefined;

  /** Names with `-` before them descend. Throws `parameter_invalid`. */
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

  /** `key` has one character for each byte. */
  placeOf(document: Document, key: string, first = this.fields[0]?.textOf(document) ?? ''): Place {
    const shared = this.#shared?.(document);
    return this.placeOfTexts(
      this.fields.map((field, i) => (i === 0 ? first : (shared?.[i] ?? field.textOf(document)))),
      key,
    );
  }

  /** From the sort text of each field. */
  placeOfTexts(texts: readonly string[], key: string): Place {
    let text = '';
    for (let i = 0; i < texts.length; i += 1) text += this.fields[i]!.directed(texts[i]!);
    return { text: text + key, first: texts[0] ?? '' };
  }

  /** For `after`. */
  format({ text, first }: Place): string {
    return `1.${this.#mark}.${first.length}.${Buffer.from(text, 'latin1').toString('base64url')}`;
  }

  /** Throws `parameter_invalid`. */
  parse(after: string): Place {
    const [, mark, length, encoded = ''] = /^1\.([ad]*)\.(\d{1,4})\.([\w-]*)$/.exec(after) ?? [];
    if (mark !== this.#mark) throw invalid('"after" must be that of the previous page of the same query.');
    const text = Buffer.from(encoded, 'base64url').toString('latin1');
    return { text, first: this.fields[0]?.directed(text.slice(0, Number(length))) ?? '' };
  }

  get #mark(): string {
    return this.fields.map(({ isDescending }) => (isDescending ? 'd' : 'a')).join('');
  }
}
