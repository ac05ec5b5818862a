import { attempt } from '../../formats/codec.ts';
import type { Document } from '../../formats/json/bytes.ts';
import type { Condition } from '../../formats/query/expr.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { cut, FieldIndex, sections } from '../index/field-index.ts';
import type { Table } from '../table.ts';
import type { View } from '../view.ts';

/** Recording the name of one read takes about this many bytes in addition to its characters. */
const nameBytes = 120;
/** Limits the index entries that are tracked for one look-up of child rows. A look-up with more is tracked as `anyChild`, which every changed row matches. */
const meaningsMax = 64;
const anyChild = '';

/** Records what one run of a query has read from one included table. Each read has a *name*: a key, or an index entry of children. */
export class Reader {
  /** The bytes of memory that the names of its reads take. */
  bytes = 0;
  /** Marks the query as outdated. It is called inside a write, so it must not read the store. */
  readonly outdate: () => void;
  readonly #names = new Map<Readers, string[]>();

  constructor(outdate: () => void) {
    this.outdate = outdate;
  }

  enter(readers: Readers, name: string): void {
    if (!readers.add(name, this)) return;
    getOrAdd(this.#names, readers, () => []).push(name);
    this.bytes += nameBytes + name.length;
  }

  leave(): void {
    for (const [readers, names] of this.#names) for (const name of names) readers.delete(name, this);
    this.#names.clear();
    this.bytes = 0;
  }
}

/**
 * Maps the name of each read to its readers. A single reader is stored without a set, because most names have only one, and a set would triple their
 * memory.
 */
class Readers {
  readonly #byName = new Map<string, Reader | Set<Reader>>();

  get isEmpty(): boolean {
    return this.#byName.size === 0;
  }

  /** Records that the reader has read the key or index entry `name`. Returns false if that was recorded already. */
  add(name: string, reader: Reader): boolean {
    const known = this.#byName.get(name);
    if (known === reader || (known instanceof Set && known.has(reader))) return false;
    if (known instanceof Set) known.add(reader);
    else this.#byName.set(name, known === undefined ? reader : new Set([known, reader]));
    return true;
  }

  delete(name: string, reader: Reader): void {
    const known = this.#byName.get(name);
    if (known === reader || (known instanceof Set && known.delete(reader) && known.size === 0))
      this.#byName.delete(name);
  }

  /** Marks the readers of a name as outdated, and removes them. One notice is enough for each, so further changes to a much-read row cost nothing. */
  outdate(name: string): void {
    const known = this.#byName.get(name);
    if (known === undefined) return;
    this.#byName.delete(name);
    for (const reader of known instanceof Set ? known : [known]) reader.outdate();
  }
}

/** The readers that have asked for children by the same fields. */
interface Children {
  /** This index stays empty. It only computes the entries that a document would have for these fields. */
  readonly index: FieldIndex;
  readonly readers: Readers;
}

/** Finds the live queries that a change in an included table affects: those whose includes have read the row, or have looked it up and not found it. */
export class IncludedReads {
  /** The readers that listen for changes. A reader leaves this set once its query is outdated. */
  readonly armed = new Set<Reader>();
  readonly #table: Table;
  readonly #byBytes = new Readers();
  /** The readers by the sort text of the key that they have read. All spellings of a key share that text. */
  readonly #byValue = new Readers();
  readonly #children = new Map<string, Children>();
  readonly #changes: () => number;

  /** `changes` returns a counter that grows with each change to the table. */
  constructor(table: Table, changes: () => number) {
    this.#table = table;
    this.#changes = changes;
  }

  get hasKeys(): boolean {
    return this.armed.size > 0 && !(this.#byBytes.isEmpty && this.#byValue.isEmpty);
  }

  get hasChildren(): boolean {
    return this.armed.size > 0 && this.#children.size > 0;
  }

  /**
   * Records that the reader has looked up a row by this key text, so that its query runs again when that row is written. It covers every key that the text
   * may refer to, even one that does not exist yet. If the text later comes to refer to further keys, the key index makes all queries run again.
   */
  noteRow(reader: Reader, text: Buffer, view: View): void {
    if (!this.armed.has(reader)) return;
    const { format } = this.#table;
    const keys = this.#table.keys.finder;
    reader.enter(this.#byBytes, text.toString('latin1'));
    if (keys?.haveSpellings) {
      const { exact, short } = keys.values.meanings(text);
      for (const value of [...exact, ...short]) reader.enter(this.#byValue, value);
      if (keys.recall(text, view) !== undefined) return;
    }
    // If the format cannot encode the text, there is no further key to note.
    const key = attempt(() => format.key.bytesOf(text, 'text'));
    if (Buffer.isBuffer(key) && !keys?.haveSpellings) reader.enter(this.#byBytes, key.toString('latin1'));
    else if (key !== undefined) this.#noteEncoded(reader, key).catch(() => {});
  }

  /**
   * Records that the reader also depends on the key as the latest schema encodes it, because that schema may fill in fields that the key text omits. The
   * schema comes from the registry, so this may finish after the read.
   */
  async #noteEncoded(reader: Reader, encoded: Buffer | Promise<Buffer>): Promise<void> {
    const [changes, key] = [this.#changes(), await encoded];
    const value = await this.#table.keys.finder?.valueOf(key);
    if (!this.armed.has(reader)) return;
    const { bytes } = reader;
    if (value === undefined) reader.enter(this.#byBytes, key.toString('latin1'));
    else reader.enter(this.#byValue, value);
    if (reader.bytes > bytes && this.#changes() !== changes) reader.outdate();
  }

  /** Notes that the reader has looked for the children that meet these conditions. Each condition must come from an `$eq`. */
  noteChildren(reader: Reader, conditions: readonly Condition[]): void {
    if (!this.armed.has(reader)) return;
    const fields = conditions.map(({ path }) => path.name);
    const name = JSON.stringify(fields);
    const { readers } = getOrAdd(this.#children, name, () => ({
      index: new FieldIndex(fields),
      readers: new Readers(),
    }));
    for (const entry of entriesOf(conditions)) reader.enter(readers, entry);
  }

  /**
   * Outdates the readers of a key that has changed or expired. Do not call it inside a write, because the index of keys may learn of the key only
   * afterwards.
   */
  siftKey(latin1: string): void {
    this.#byBytes.outdate(latin1);
    if (this.#byValue.isEmpty) return;
    const value = this.#table.keys.finder!.values.valueOf(Buffer.from(latin1, 'latin1'), false);
    if (value === null) this.outdateAll();
    else if (value !== undefined) this.#byValue.outdate(value);
  }

  /** Outdates the readers whose look-up of children matches this document. The document is the former or the new value of a changed row. */
  siftChild(document: Document): void {
    for (const [name, { index, readers }] of this.#children) {
      if (readers.isEmpty) {
        this.#children.delete(name);
        continue;
      }
      readers.outdate(anyChild);
      for (const entry of index.entriesOf(document)) {
        if (entry === sections.unindexed) this.outdateAll();
        else readers.outdate(entry.slice(1));
      }
    }
  }

  outdateAll(): void {
    for (const reader of this.armed) reader.outdate();
  }
}

/**
 * Returns the index entries under which a look-up of child rows is tracked, without their first byte (see `sections`). Every row that meets the conditions
 * has one of these entries. Returns `[anyChild]` if the entries cannot be listed, or are too many.
 */
function entriesOf(conditions: readonly Condition[]): string[] {
  let entries = [''];
  for (const { points } of conditions) {
    if (points === undefined || entries.length * points.length > meaningsMax) return [anyChild];
    entries = entries.flatMap((entry) => points.map((text) => entry + cut(text)));
  }
  return entries;
}
