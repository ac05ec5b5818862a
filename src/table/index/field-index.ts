import type { Document } from '../../formats/json/bytes.ts';
import { Path } from '../../formats/query/path.ts';
import { nullText, textAt } from '../../formats/query/value-text.ts';
import type { IdSet } from '../../store/sorted-texts.ts';
import { SortedTexts } from '../../store/sorted-texts.ts';
import type { SchemaSample } from './schema-samples.ts';

/** The first character of an entry. A query looks into each section. */
export const sections = {
  /** Documents with one whole value for each field. Only here is the order that of a sort. */
  single: 's',
  /** Documents with arrays, or with values that were cut. They have an entry for each combination. */
  several: 'm',
  /** Documents with too many combinations, or whose schema was missing. Each query examines them. */
  unindexed: 'u',
} as const;

/** Longer sort texts are cut. */
export const textBytesMax = 256;
const entriesMax = 256;
const unindexed: readonly string[] = [sections.unindexed];

/** An index as a snapshot has it. */
export interface SavedIndex {
  /** The pieces of `SortedTexts` that are not loaded yet. */
  readonly pieces: Buffer[];
  /** The ids that have changed since the dump began. The pieces do not count for them, so the build indexes their values. */
  readonly changed: IdSet;
  /** undefined once they are checked. No piece is loaded before. */
  samples: readonly SchemaSample[] | undefined;
}

/** Finds documents by the values of some fields. Each entry is a section, a sort text for each field, and the id of the key. */
export class FieldIndex {
  /** The fields, separated by commas. */
  readonly name: string;
  readonly fields: readonly string[];
  readonly paths: readonly Path[];
  readonly texts = new SortedTexts();
  /** It has the keys with ids below this. */
  builtTo = 0;
  /** Set until it is built. It then also has those keys from `builtTo` on that are loaded and have not changed. */
  saved: SavedIndex | undefined;
  /** Why it was given up, as text for users. */
  failure: string | undefined;
  /** Set if it was given up for lack of memory: it is tried again once so much is free. */
  retryBytes: number | undefined;
  #values: string[] = [];

  constructor(fields: readonly string[]) {
    this.name = fields.join();
    this.fields = fields;
    this.paths = fields.map((field) => new Path(field));
  }

  get isBuilt(): boolean {
    return this.builtTo === Number.POSITIVE_INFINITY;
  }

  /** The entries of a document, without the id. One may come several times. */
  entriesOf(document: Document | 'lacking'): readonly string[] {
    if (document === 'lacking') return unindexed;
    let entries = [''];
    let isSingle = true;
    for (const path of this.paths) {
      const values: string[] = [];
      this.#values = values;
      if (path.some(document, this.#visit) || values.length * entries.length > entriesMax) return unindexed;
      if (values.length === 0) values.push(nullText);
      isSingle &&= !path.hasMetArray && values[0]!.length < textBytesMax;
      if (isSingle) entries[0] += values[0]!;
      else entries = entries.flatMap((entry) => values.map((value) => entry + value));
    }
    return isSingle ? [sections.single + entries[0]] : entries.map((entry) => sections.several + entry);
  }

  clear(): void {
    this.texts.clear();
    this.builtTo = 0;
    this.saved = undefined;
    this.failure = undefined;
    this.retryBytes = undefined;
  }

  readonly #visit = (document: Document, at: number, isSpread: boolean): boolean =>
    !isSpread && this.#values.push(cut(textAt(document, at, textBytesMax))) > entriesMax;
}

export function cut(text: string): string {
  return text.length > textBytesMax ? text.slice(0, textBytesMax) : text;
}
