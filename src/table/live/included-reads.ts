import { attempt } from '../../formats/codec.ts';
import type { Document } from '../../formats/json/bytes.ts';
import type { Condition } from '../../query/expr.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { cut, FieldIndex, sections } from '../index/field-index.ts';
import type { Table } from '../table.ts';
import type { View } from '../view.ts';

/**
 * Remembering a key or a join value that a live query has looked up takes about this many bytes, in addition to the
 * length of its string.
 */
const nameBytes = 120;
/**
 * Limits how many combinations of join values are remembered for one look-up of a live query's one-to-many join
 * (`include`). Each join value may have several encodings, and a join on several fields multiplies their numbers. Above
 * the limit, the query remembers `anyChild` instead, and runs again after a change to any row of the joined table.
 */
const meaningsMax = 64;
const anyChild = '';

/**
 * Remembers what one run of a live query has looked up in one table that it joins with `include`. Each look-up is
 * stored as a string, its *name*. The name is the key of a row or, for a one-to-many join, the encoded values of the
 * join fields.
 */
export class Reader {
  /** Estimates the memory that it takes to remember the live query's look-ups. */
  bytes = 0;
  /**
   * Marks the live query for a new run. This function is called while the store applies a record, so it must not read
   * the store.
   */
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
 * Maps each key or join value to the live queries that have looked it up, each represented by a `Reader`. A single
 * reader is stored without a set, because most keys have only one, and a set would triple their memory.
 */
class Readers {
  readonly #byName = new Map<string, Reader | Set<Reader>>();

  get isEmpty(): boolean {
    return this.#byName.size === 0;
  }

  /**
   * Records that a live query (`reader`) has looked up the key or join value `name`. Returns false if that was recorded
   * already.
   */
  add(name: string, reader: Reader): boolean {
    const known = this.#byName.get(name);
    if (known === reader || (known instanceof Set && known.has(reader))) return false;
    if (known instanceof Set) known.add(reader);
    else this.#byName.set(name, known === undefined ? reader : new Set([known, reader]));
    return true;
  }

  delete(name: string, reader: Reader): void {
    const known = this.#byName.get(name);
    if (known === reader || (known instanceof Set && known.delete(reader) && known.size === 0)) {
      this.#byName.delete(name);
    }
  }

  /**
   * Marks the live queries that have looked up the key or join value `name` as outdated, so that they run again. It
   * also removes them from the map, so further changes to a much-read row cost nothing until they have run.
   */
  outdate(name: string): void {
    const known = this.#byName.get(name);
    if (known === undefined) return;
    this.#byName.delete(name);
    for (const reader of known instanceof Set ? known : [known]) reader.outdate();
  }
}

/** Tracks the live queries that join this table one-to-many (with `include`) on the same fields. */
interface Children {
  /**
   * An index on the join fields that always stays empty. It serves only to encode the join values of a changed row, so
   * that they can be compared with the values that live queries have looked up.
   */
  readonly index: FieldIndex;
  readonly readers: Readers;
}

/**
 * Finds the live queries that must run again after a change in a table that they join with `include`. These are the
 * queries that have looked up the changed row, whether or not they found it.
 */
export class IncludedReads {
  /**
   * The live queries that join this table with `include` and are listening for its changes, each represented by a
   * `Reader`. A query leaves the set when it is marked for a new run, and returns when that run begins.
   */
  readonly armed = new Set<Reader>();
  readonly #table: Table;
  readonly #byBytes = new Readers();
  /**
   * The live queries that have looked up a row, by the canonical encoding of the row's key. That encoding is the same
   * for all spellings of a key.
   */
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
   * Records that a live query (`reader`) has looked up an included row by a key in text form, so that the query runs
   * again when that row is written. This covers every key that the text may refer to, even one that does not exist yet.
   * A new key schema can make the text refer to further keys, but all live queries on the table run again in that case.
   */
  noteRow(reader: Reader, text: Buffer, view: View): void {
    if (!this.armed.has(reader)) return;
    const { format, keys } = this.#table;
    reader.enter(this.#byBytes, text.toString('latin1'));
    if (keys.haveSpellings) {
      const { exact, short } = format.keyValues!.meanings(text);
      for (const value of [...exact, ...short]) reader.enter(this.#byValue, value);
      if (keys.recall(text, view) !== undefined) return;
    }
    // The live query is already registered under the key's text, as it was looked up. A change may arrive under the
    // bytes to which the table's format encodes that text, so register the query for that key too. If the text cannot
    // be encoded, there is no such key.
    const key = attempt(() => format.key.bytesOf(text, 'text'));
    if (Buffer.isBuffer(key) && !keys.haveSpellings) reader.enter(this.#byBytes, key.toString('latin1'));
    else if (key !== undefined) this.#noteEncoded(reader, key).catch(() => {});
  }

  /**
   * Makes a live query (`reader`) run again when the row with the key `encoded` changes. This key can differ from the
   * one that the query looked up, because the schema may have filled in default fields.
   *
   * `encoded` is a promise if the key's schema had to be fetched. A change during that wait would be missed, so the
   * query runs again if the table has changed at all meanwhile.
   */
  async #noteEncoded(reader: Reader, encoded: Buffer | Promise<Buffer>): Promise<void> {
    const changes = this.#changes();
    const key = await encoded;
    const { keyValues } = this.#table.format;
    await keyValues?.prepare(key);
    const value = keyValues?.valueOf(key, false) ?? undefined;
    if (!this.armed.has(reader)) return;
    const { bytes } = reader;
    if (value === undefined) reader.enter(this.#byBytes, key.toString('latin1'));
    else reader.enter(this.#byValue, value);
    if (reader.bytes > bytes && this.#changes() !== changes) reader.outdate();
  }

  /**
   * Records that a live query (`reader`) has looked up rows for a one-to-many join (`include`), so that the query runs
   * again when a row that meets `conditions` changes. Each condition must come from an `$eq`.
   */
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
   * Finds the live queries that have looked up this key for a join (`include`), and marks them for a new run. Call it
   * after the key's row has changed or expired, but not while the store is still applying the record. This method
   * decodes the key, and the table may learn how to decode a new key only afterwards.
   */
  siftKey(latin1: string): void {
    this.#byBytes.outdate(latin1);
    if (this.#byValue.isEmpty) return;
    const value = this.#table.format.keyValues!.valueOf(Buffer.from(latin1, 'latin1'), false);
    if (value === null) this.outdateAll();
    else if (value !== undefined) this.#byValue.outdate(value);
  }

  /**
   * Finds the live queries whose one-to-many joins (`include`) match a changed row, and marks them for a new run.
   * `document` is the row's value before or after the change.
   */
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
 * Encodes the field values that a one-to-many join (`include`) has looked up, so that changed rows can be compared with
 * them. `conditions` has one equality for each join field. Each returned string is an entry that a `FieldIndex` on
 * these fields would have for a matching row, without the entry's first character. Returns `[anyChild]`, which matches
 * every row, if the values cannot be listed or are too many.
 */
function entriesOf(conditions: readonly Condition[]): string[] {
  let entries = [''];
  for (const { points } of conditions) {
    if (points === undefined || entries.length * points.length > meaningsMax) return [anyChild];
    entries = entries.flatMap((entry) => points.map((text) => entry + cut(text)));
  }
  return entries;
}
