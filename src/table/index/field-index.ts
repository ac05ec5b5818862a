import type { NoDocument } from '../../formats/documents/documents.ts';
import { Path } from '../../formats/documents/path.ts';
import { writeText } from '../../formats/documents/value-text.ts';
import { type Document, missing, type ValueType } from '../../formats/json/bytes.ts';
import { copyText, IdSet, SortedTexts, TextList, TextSorter, uint32Text } from '../../store/sorted-texts.ts';

/**
 * An index is one sorted set of strings, called entries. The first character of an entry is one of these prefixes,
 * which divide the index into sections. A query looks into all sections except `dotted` and `unfit`.
 */
export const sections = {
  /**
   * The prefix of the index entries for rows with exactly one, untruncated value in each indexed field. Only these
   * entries can give a query its sort order.
   */
  single: 's',
  /**
   * The prefix of the index entries for rows with an array or a truncated value in an indexed field. Such a row has an
   * entry for each combination of its values, and these entries do not give its exact sort order.
   */
  several: 'm',
  /**
   * The prefix of the placeholder entry for a row that has too many combinations of values, or could not be decoded.
   * Every query that uses the index has to read these rows.
   */
  unindexed: 'u',
  /**
   * The prefix of an additional entry for a row in which a path leads through a member with a dot in its name. A byte
   * with the lowest `Path.dottedDepth` follows. A named view may hide that member, and then cannot go by the row's
   * other entries.
   */
  dotted: 'd',
  /** The prefix of an additional entry for a row in which SQL sees a field with a fixed type otherwise than queries. */
  unfit: 'f',
} as const;

/** An index stores each field value as an order-preserving string, which it truncates to this many bytes. */
export const textBytesMax = 256;
const entriesMax = 256;
export const idBytes = 4;
const singleByte = sections.single.charCodeAt(0);
const severalByte = sections.several.charCodeAt(0);
const unindexedByte = sections.unindexed.charCodeAt(0);

/**
 * Scratch space for the indexed values of one row, as order-preserving strings, field after field. The values of field
 * `i` begin at `firstValues[i]`.
 */
const values = new TextList();
const firstValues = [0];
let valuesMax = 0;
/** The type of the field whose values are being added. */
let valueType: ValueType | undefined;
let hasUnfit = false;

/** The saved form of an index, as read from a snapshot. */
export interface SavedIndex {
  /**
   * The serialized chunks of the index that were read from the snapshot, and have not been loaded into the index yet.
   */
  readonly pieces: Buffer[];
  /**
   * The serialized schemas with which the saved index was built. The registry must confirm that they are unchanged
   * before the index is loaded. The field is set only until that confirmation.
   */
  schemas: string | undefined;
}

/**
 * A secondary index, which finds rows by the values of some fields. It is a sorted set of strings, called entries. Each
 * entry consists of a one-character prefix (see `sections`), an order-preserving encoding of each field's value, and
 * the row's id.
 */
export class FieldIndex {
  /** The fields, separated by commas. */
  readonly name: string;
  readonly fields: readonly string[];
  readonly paths: readonly Path[];
  readonly readsKey: boolean;
  readonly texts = new SortedTexts();
  /** The index is complete for the ids below this one. */
  builtTo = 0;
  /**
   * An index is built in two steps. First, sorted entries are loaded in bulk, for the row ids below this number. Then
   * the remaining rows, and rows that have changed meanwhile, are inserted one by one. The index is incomplete until
   * both steps are done.
   */
  sortedTo = 0;
  /**
   * The ids of rows that have changed since their index entries were collected for sorting, or saved in a snapshot.
   * Those entries are stale, so they are skipped when the index is loaded in bulk. The rows are inserted one by one
   * afterwards.
   */
  changed = new IdSet();
  /**
   * Collects and sorts the index's entries while the index is built from scratch. It is undefined once the sorted
   * entries have been moved into the index, or if the index comes from a snapshot.
   */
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
    this.readsKey = this.paths.some(({ readsKey }) => readsKey);
  }

  get isBuilt(): boolean {
    return this.builtTo === Number.POSITIVE_INFINITY;
  }

  /** Yields the rows that may have a value which does not fit its fixed type. The index may change meanwhile. */
  *doubtfulIds(): Generator<number, void> {
    for (const section of [sections.unfit, sections.unindexed]) {
      let [entry] = this.texts.from(section);
      while (entry?.startsWith(section)) {
        yield Buffer.from(entry, 'latin1').readUInt32BE(section.length);
        [entry] = this.texts.from(`${entry}\0`);
      }
    }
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

  /** Whether the row gets only a placeholder entry, because a part that the index needs cannot be decoded now. */
  cannotRead(document: Document | NoDocument): boolean {
    return typeof document === 'string' ? document === 'lacking' : this.readsKey && document.key?.fault !== undefined;
  }

  /** Adds the entries of a row to the list, and returns the list. The same entry may be added several times. */
  writeEntries(document: Document | NoDocument, id: number, list: TextList): TextList {
    if (this.cannotRead(document)) return writeEntry(list, unindexedByte, 0, 0, id);
    if (typeof document === 'string') return list;
    const { paths } = this;
    let count = 1;
    let isSingle = true;
    let dottedDepth = Number.POSITIVE_INFINITY;
    values.clear();
    hasUnfit = false;
    for (let i = 0; i < paths.length; i += 1) {
      const { count: first, end } = values;
      valuesMax = first + entriesMax;
      valueType = paths[i]!.declaredIn(document.types);
      paths[i]!.some(document, addValue);
      if (values.count === first) addValue(document, missing, false);
      count *= values.count - first;
      if (count > entriesMax) return writeEntry(list, unindexedByte, 0, 0, id);
      isSingle &&= !paths[i]!.hasMetArray && values.end - end < textBytesMax;
      dottedDepth = Math.min(dottedDepth, paths[i]!.dottedDepth);
      firstValues[i + 1] = values.count;
    }
    if (hasUnfit) list.pushString(sections.unfit + uint32Text(id));
    if (Number.isFinite(dottedDepth)) {
      list.pushString(sections.dotted + String.fromCharCode(dottedDepth) + uint32Text(id));
    }
    for (let i = 0; i < count; i += 1) writeEntry(list, isSingle ? singleByte : severalByte, paths.length, i, id);
    return list;
  }

  /** Returns the index entries of a document as strings, without the row id. */
  entriesOf(document: Document | 'lacking'): string[] {
    const list = this.writeEntries(document, 0, new TextList());
    return Array.from({ length: list.count }, (_, i) => list.stringAt(i).slice(0, -idBytes));
  }

  /**
   * Prepares to load the index from a snapshot, instead of building it from the rows. `changed` has the ids of the rows
   * that have changed since the snapshot began to be written. Their saved index entries are skipped, and these rows are
   * indexed again.
   */
  restore(saved: SavedIndex, changed: IdSet): void {
    this.clear();
    this.saved = saved;
    this.changed = changed;
    this.sorter = undefined;
    this.sortedTo = Number.MAX_SAFE_INTEGER;
  }

  /**
   * Notes that a row has changed while the index is being built. The build may already have collected index entries for
   * the row's old value. It then discards them, and indexes the row again at the end. Call this only for a row that the
   * build has not finished, which is one with an id of `builtTo` or more.
   */
  outdate(id: number): void {
    if (id < this.sortedTo) this.changed.add(id);
  }

  /**
   * Returns the id of the next row to index in the second phase of a build. The first phase loads sorted entries in
   * bulk, and must have finished. The second inserts the rows that the first has missed, or that have changed since.
   * This method skips all other rows, by advancing `builtTo`, the id below which the index is complete.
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
  if (valueType?.differsInSql(document, at)) hasUnfit = true;
  if (!isSpread) values.push(writeText(document, at, values.reserve(textBytesMax), values.end, textBytesMax));
  return values.count > valuesMax;
}

/**
 * Appends one index entry to `list`: the prefix byte `section`, one value for each of the `fields` indexed fields, and
 * the row's `id`. The values come from the module's scratch list `values`. If fields hold arrays, the row has an entry
 * for each element of their cross product, and `combination` is the index of that element.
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
