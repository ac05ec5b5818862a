import { type Document, missing } from '../../formats/json/bytes.ts';
import type { NoDocument } from '../../formats/query/documents.ts';
import { Path } from '../../formats/query/path.ts';
import { writeText } from '../../formats/query/value-text.ts';
import { copyText, IdSet, SortedTexts, TextList, TextSorter } from '../../store/sorted-texts.ts';

/**
 * An index is one sorted set of strings, called entries. The first character of an entry is one of these prefixes, which divide the index into sections. A
 * query looks into all sections.
 */
export const sections = {
  /** The prefix of the index entries for rows with exactly one, untruncated value in each indexed field. Only these entries can give a query its sort order. */
  single: 's',
  /**
   * The prefix of the index entries for rows with an array or a truncated value in an indexed field. Such a row has an entry for each combination of its
   * values, and these entries do not give its exact sort order.
   */
  several: 'm',
  /**
   * The prefix of the placeholder entry for a row that has too many combinations of values, or could not be decoded. Every query that uses the index has to
   * read these rows.
   */
  unindexed: 'u',
} as const;

/** An index stores each field value as an order-preserving string, which it truncates to this many bytes. */
export const textBytesMax = 256;
const entriesMax = 256;
export const idBytes = 4;
const singleByte = sections.single.charCodeAt(0);
const severalByte = sections.several.charCodeAt(0);
const unindexedByte = sections.unindexed.charCodeAt(0);

/** Scratch space for the indexed values of one row, as order-preserving strings, field after field. The values of field `i` begin at `firstValues[i]`. */
const values = new TextList();
const firstValues = [0];
let valuesMax = 0;

/** The saved form of an index, as read from a snapshot. */
export interface SavedIndex {
  /** The pieces of `SortedTexts` that are not loaded yet. */
  readonly pieces: Buffer[];
  /**
   * Lists the schemas with which the rows were decoded when the index was saved. The saved index is loaded only after the registry has confirmed that they are
   * unchanged; this field then becomes undefined.
   */
  schemas: string | undefined;
}

/**
 * A secondary index, which finds rows by the values of some fields. It is a sorted set of strings, called entries. Each entry consists of a one-character
 * prefix (see `sections`), an order-preserving encoding of each field's value, and the row's id.
 */
export class FieldIndex {
  /** The fields, separated by commas. */
  readonly name: string;
  readonly fields: readonly string[];
  readonly paths: readonly Path[];
  readonly texts = new SortedTexts();
  /** The index is complete for the ids below this one. */
  builtTo = 0;
  /**
   * An index is built in two steps. First, sorted entries are loaded in bulk, for the row ids below this number. Then the remaining rows, and rows that have
   * changed meanwhile, are inserted one by one. The index is incomplete until both steps are done.
   */
  sortedTo = 0;
  /**
   * The ids of rows that have changed since their index entries were collected for sorting, or saved in a snapshot. Those entries are stale, so they are
   * skipped when the index is loaded in bulk. The rows are inserted one by one afterwards.
   */
  changed = new IdSet();
  /** Sorts the entries of a new build. It is undefined once they are loaded, or if the entries come from a snapshot (`saved`). */
  sorter: TextSorter | undefined = new TextSorter();
  saved: SavedIndex | undefined;
  /** Tells users why the index was given up. */
  failure: string | undefined;
  /** Set if the index was given up for lack of memory. It is built again once this many bytes are free. */
  retryBytes: number | undefined;
  /** Counts how often the index has been cleared. */
  clearings = 0;

  constructor(fields: readonly string[]) {
    this.name = fields.join();
    this.fields = fields;
    this.paths = fields.map((field) => Path.of(field));
  }

  get isBuilt(): boolean {
    return this.builtTo === Number.POSITIVE_INFINITY;
  }

  /** Whether the index's entries come from a snapshot. */
  get isRestored(): boolean {
    return this.sortedTo === Number.MAX_SAFE_INTEGER;
  }

  /** The bytes that the entries take, including those from a snapshot that are not loaded yet. */
  get heldBytes(): number {
    return this.texts.bytes + (this.saved?.pieces.reduce((sum, { length }) => sum + length, 0) ?? 0);
  }

  get bytes(): number {
    return this.texts.bytes + (this.sorter?.bytes ?? 0);
  }

  /** Adds the entries of a row to the list, and returns the list. The same entry may be added several times. */
  writeEntries(document: Document | NoDocument, id: number, list: TextList): TextList {
    if (typeof document === 'string') return document === 'lacking' ? writeEntry(list, unindexedByte, 0, 0, id) : list;
    const { paths } = this;
    let count = 1;
    let isSingle = true;
    values.clear();
    for (let i = 0; i < paths.length; i += 1) {
      const { count: first, end } = values;
      valuesMax = first + entriesMax;
      paths[i]!.some(document, addValue);
      if (values.count === first) addValue(document, missing, false);
      count *= values.count - first;
      if (count > entriesMax) return writeEntry(list, unindexedByte, 0, 0, id);
      isSingle &&= !paths[i]!.hasMetArray && values.end - end < textBytesMax;
      firstValues[i + 1] = values.count;
    }
    for (let i = 0; i < count; i += 1) writeEntry(list, isSingle ? singleByte : severalByte, paths.length, i, id);
    return list;
  }

  /** Returns the index entries of a document as strings, without the row id. */
  entriesOf(document: Document | 'lacking'): string[] {
    const list = this.writeEntries(document, 0, new TextList());
    return Array.from({ length: list.count }, (_, i) => list.stringAt(i).slice(0, -idBytes));
  }

  /** Takes the entries from a snapshot. `changed` has the ids that have changed since the snapshot's dump began. */
  restore(saved: SavedIndex, changed: IdSet): void {
    this.clear();
    this.saved = saved;
    this.changed = changed;
    this.sorter = undefined;
    this.sortedTo = Number.MAX_SAFE_INTEGER;
  }

  /**
   * Call this when a row changes during the build, and its id is `builtTo` or more. The build then inserts the row's new
   * entries in place of any collected ones.
   */
  outdate(id: number): void {
    if (id < this.sortedTo) this.changed.add(id);
  }

  /**
   * Returns the id of the next row that must be inserted into the index singly, and advances `builtTo` to it. It skips the rows whose entries were loaded in
   * bulk and have not changed since. Call this only after all sorted entries have been loaded.
   */
  passSorted(): number {
    if (this.builtTo < this.sortedTo) this.builtTo = Math.min(this.changed.firstFrom(this.builtTo), this.sortedTo);
    return this.builtTo;
  }

  finish(): void {
    this.builtTo = Number.POSITIVE_INFINITY;
    this.changed = new IdSet();
  }

  clear(): void {
    this.clearings += 1;
    this.texts.clear();
    this.builtTo = 0;
    this.sortedTo = 0;
    this.changed = new IdSet();
    this.sorter = new TextSorter();
    this.saved = undefined;
    this.failure = undefined;
    this.retryBytes = undefined;
  }
}

function addValue(document: Document, at: number, isSpread: boolean): boolean {
  if (!isSpread) values.push(writeText(document, at, values.reserve(textBytesMax), values.end, textBytesMax));
  return values.count > valuesMax;
}

/**
 * Appends one index entry to `list`, made from the row's field values in the module's scratch list `values`. If fields hold arrays, the row has an entry for
 * each way to pick one value per field. `combination` is the number of the pick, from 0.
 */
function writeEntry(list: TextList, section: number, fields: number, combination: number, id: number): TextList {
  const { bytes, starts } = values;
  const to = list.reserve(1 + fields * textBytesMax + idBytes);
  let at = list.end;
  to[at++] = section;
  for (let i = 0, left = combination; i < fields; i += 1) {
    let value = firstValues[i]!;
    if (left > 0) {
      const count = firstValues[i + 1]! - value;
      value += left % count;
      left = Math.floor(left / count);
    }
    at = copyText(to, at, bytes, starts[value]!, starts[value + 1]!);
  }
  to[at] = id >> 24;
  to[at + 1] = id >> 16;
  to[at + 2] = id >> 8;
  to[at + 3] = id;
  list.push(at + idBytes);
  return list;
}

export function cut(text: string): string {
  return text.length > textBytesMax ? text.slice(0, textBytesMax) : text;
}
