import { createHash } from 'node:crypto';
import type { DeclaredFields } from '../../formats/declared.ts';
import { rootOf, shown } from '../../formats/documents/path.ts';
import { FieldType } from '../../formats/documents/types/field-type.ts';
import type { FieldTypes } from '../../formats/documents/types/types.ts';
import {
  backslash,
  type Document,
  documentOf,
  firstItem,
  isValid,
  itemAfter,
  MemberPlaces,
  missing,
  openBrace,
  skipSpace,
  skipString,
  skipValue,
  valueAfter,
} from '../../formats/json/bytes.ts';
import { valuesIn } from '../../formats/vectors/values.ts';
import type { Vector } from '../../formats/vectors/vectors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import type { FeedFacts, FeedNeeds, RowBatch, Run, VectorBatch } from '../../table/api/table-api.ts';
import { type FieldTotals, vectorAt } from '../../table/feed/vector-batch.ts';
import { type Notice, notice } from '../notice.ts';
import { type ColumnPath, type StoredPath, vectorPathOf } from '../paths/path.ts';
import { CellBuffer, type CellType } from './cells.ts';
import { type ColumnListener, InferredColumn } from './column.ts';
import { jsonOf, withoutOddTexts } from './json-cells.ts';
import { Looks } from './looks.ts';
import { columnNames } from './names.ts';
import { PathColumn } from './path-column.ts';
import type { ColumnType, Contents, TableShape, WidenedColumn } from './shape.ts';
import type { ColumnTyping, TableTyping } from './typing.ts';

/**
 * A column of a copied table: its names, its type, and its buffered values (cells) that have not been written to DuckDB
 * yet.
 */
export interface ReadColumn {
  readonly name: string;
  readonly storedName: string;
  readonly type: ColumnType;
  readonly cells: CellBuffer;
  /**
   * The form in which the column's values are buffered for DuckDB, such as `epochMs` for a timestamp. If it is
   * omitted, they have the usual form of the column's SQL type.
   */
  readonly cellType?: CellType;
}

interface MergedBatch {
  readonly batch: VectorBatch;
  /** The fields that have had no column so far. */
  readonly waiting: Map<string, FieldTotals>;
  /** A field's own vector also serves its paths. Without it, each path has a vector. */
  readonly vectors: (readonly [InferredColumn, Vector, PathColumn?])[];
}

/** At most this many fields get a column. PostgreSQL allows 1,600 columns. */
const fieldsMax = 1_500;
/** Within a batch, up to this many fields get a provisional column. `endBatch` drops the rare ones. */
const candidatesMax = 20_000;
/** If there are too many fields, a field keeps its column only if this share of the rows has it. */
const commonShare = 0.01;
const yearTenThousandMs = 253_402_300_800_000;
const recordName = Buffer.from('"$record"');
const recordSource: Run['source'] = { isTyped: true, schema: undefined };
const bytesSchema: DeclaredFields = new Map();

/** Maps the members of `$record` to their columns. A column with a `type` exists even if no row has the member. */
const recordColumns: ReadonlyMap<string, readonly [name: string, type?: 'text' | 'nested']> = new Map([
  ['key', ['_record_key', 'text']],
  ['headers', ['_headers', 'nested']],
  ['headerValues', ['_header_values']],
  ['type', ['_type']],
]);

export const recordColumnNames: readonly string[] = [...recordColumns.values()].map(([name]) => name);
const ownNames: readonly string[] = ['_rest', '_value', '_key', '_version', '_timestamp', '_unfit'];
const recordNames = [...ownNames, '_partition', '_offset', ...recordColumnNames];

/**
 * Parses the rows of one table, and infers its SQL columns from them. On request, it also buffers each row's values,
 * column by column, for DuckDB.
 */
export class RowReader implements ColumnListener {
  /**
   * Set when the columns have changed so that the values converted so far are invalid, and the rows must be copied
   * again. The caller resets it.
   */
  hasLostCells = false;
  mayHaveEscapes = true;
  /** If this is set, a new field's values are buffered only if it has the field's name. */
  wantedFields: ReadonlySet<string> | undefined;
  /** The paths at which a value has been NULL because it did not fit its type. */
  readonly unfitPaths = new Set<string>();
  readonly #facts: FeedFacts;
  readonly #types: FieldTypes;
  /**
   * Whether a view or the setting `types` gives the columns their order. Otherwise they have the order in which rows
   * show them.
   */
  readonly #hasDeclaredOrder: boolean;
  readonly #looks = new Looks();
  readonly #fields = new Map<string, InferredColumn>();
  /** The columns for the members of `$record`, and for a `value` that is not an object. */
  readonly #members = new Map<string, InferredColumn>();
  readonly #key = new CellBuffer();
  readonly #version = new CellBuffer();
  readonly #time = new CellBuffer();
  readonly #partition = new CellBuffer();
  readonly #offset = new CellBuffer();
  /**
   * The cells of the column `_rest`, which exists only if the table has too many fields. It holds the fields that have
   * no column of their own.
   */
  #rest: CellBuffer | undefined;
  /** The cells of the column `_unfit`, which has the originals of the values that are NULL because of their type. */
  readonly #unfit = new CellBuffer();
  /** The JSON of the current row's values that do not fit their types, by their paths. */
  readonly #unfitValues = new Map<string, string[]>();
  readonly #rareKinds = new Map<number, [column: InferredColumn, kind: number][]>();
  /**
   * The key of each row that has a value of an unusual kind for its column, such as a text among numbers. The map is
   * indexed by row id, and long keys are cut. An error's hint uses it to name such a row.
   */
  readonly #rareKeys = new Map<number, string>();
  /** Caches the SQL column name of each field. */
  #names: Map<string, string> | undefined;
  #wantedPaths: readonly ColumnPath[] = [];
  #first: InferredColumn | undefined;
  #schema: DeclaredFields | undefined;
  readonly #places = new MemberPlaces();
  #merged: MergedBatch | undefined;
  /** No row with a higher id has a rare kind. That saves a look-up for most rows of a first pass. */
  #rareIdMax = Number.POSITIVE_INFINITY;
  #ignoresOtherFields = false;
  #columnCount = 0;
  #rowSerial = 0;
  #id = 0;

  constructor(facts: FeedFacts) {
    this.#facts = facts;
    const types = new Map(Object.entries(facts.types).map(([path, name]) => [path, new FieldType(name)]));
    this.#types = types;
    this.#hasDeclaredOrder = facts.members !== undefined || [...types.values()].some(({ fixed }) => fixed);
    const declared = [...types.keys()].filter(
      (field) => this.#hasDeclaredOrder || !facts.optionalFields?.includes(field),
    );
    for (const field of facts.members ?? declared.filter((path) => !/^\$|\./.test(path))) this.#field(field);
    for (const [member, [, type]] of facts.hasRecords ? recordColumns : []) {
      if (type !== undefined) this.#member(member).declare(new Map(), type);
    }
  }

  get columns(): ReadColumn[] {
    const of = (column: InferredColumn | undefined, name: string): ReadColumn[] =>
      column === undefined ? [] : [{ name, storedName: column.storedName, type: column.type, cells: column.cells }];
    const own = (name: string, type: ColumnType, cells: CellBuffer): ReadColumn => ({
      name,
      storedName: name,
      type,
      cells,
    });
    const place = [own('_partition', 'integer', this.#partition), own('_offset', 'bigint', this.#offset)];
    this.#names ??= columnNames([...this.#fields.keys()], this.#facts.hasRecords ? recordNames : ownNames);
    const fields = [...this.#fields.values()].sort((a, b) => Number(this.#lacksPlace(a)) - Number(this.#lacksPlace(b)));
    return [
      ...fields.flatMap((column) => of(column, this.#names!.get(column.field)!)),
      ...(this.#rest ? [own('_rest', 'json', this.#rest)] : []),
      ...of(this.#members.get('value'), '_value'),
      own('_key', 'text', this.#key),
      own('_version', 'text', this.#version),
      { ...own('_timestamp', 'timestamptz', this.#time), cellType: 'epochMs' },
      ...(this.#facts.hasRecords ? place : []),
      ...[...recordColumns].flatMap(([member, [name]]) => of(this.#members.get(member), name)),
      own('_unfit', 'json', this.#unfit),
    ];
  }

  /** Whether the column stands after the other fields, until a row or a schema gives it a place. */
  #lacksPlace(column: InferredColumn): boolean {
    return !this.#hasDeclaredOrder && !column.hasAppeared;
  }

  /** A copy of what the reader has learned. A new reader that is given it types further rows as this one would. */
  get typing(): TableTyping {
    const places = new Map(this.#all.map((column, place) => [column, place]));
    const of = (columns: Map<string, InferredColumn>) =>
      [...columns].map(([name, { typing }]) => [name, typing] as const);
    const rareKinds = [...this.#rareKinds].flatMap(([id, found]) =>
      found.map(([column, kind]) => [id, places.get(column)!, kind] as const),
    );
    const { unfitPaths } = this;
    const looks = this.#looks.typing;
    return structuredClone({ fields: of(this.#fields), members: of(this.#members), unfitPaths, rareKinds, looks });
  }

  set typing({ fields, members, unfitPaths, rareKinds, looks, ignoresOtherFields }: TableTyping) {
    this.#ignoresOtherFields = ignoresOtherFields ?? false;
    this.#fields.clear();
    for (const [field, typing] of fields) this.#fields.set(field, this.#newColumn(field, field, field, typing));
    for (const [name, typing] of members) {
      this.#members.set(name, this.#newColumn(name, `$record.${name}`, name, typing));
    }
    for (const path of unfitPaths) this.unfitPaths.add(path);
    const all = this.#all;
    for (const [id, place, kind] of rareKinds) getOrAdd(this.#rareKinds, id, () => []).push([all[place]!, kind]);
    for (const id of this.#rareKinds.keys()) this.#rareKeys.set(id, '');
    this.#looks.typing = looks;
  }

  /** Returns a reader that begins with this one's columns, and changes independently of it. */
  fork(): RowReader {
    const fork = new RowReader(this.#facts);
    const copyOf = ({ field, facts, storedName, typing }: InferredColumn): InferredColumn =>
      new InferredColumn(field, facts.field, storedName, this.#types, fork, typing);
    fork.#fields.clear();
    for (const [field, column] of this.#fields) fork.#fields.set(field, copyOf(column));
    for (const [member, column] of this.#members) fork.#members.set(member, copyOf(column));
    fork.#rest = this.#rest && new CellBuffer();
    fork.#schema = this.#schema;
    fork.#columnCount = this.#columnCount;
    fork.#rowSerial = this.#rowSerial;
    return fork;
  }

  /** Returns a fork that also has what hints and notices need: the sample, and the rows with rare kinds of value. */
  clone(): RowReader {
    const clone = this.fork();
    const columns = new Map(clone.#all.map((column) => [column.storedName, column]));
    clone.#looks.typing = structuredClone(this.#looks.typing);
    for (const [id, key] of this.#rareKeys) clone.#rareKeys.set(id, key);
    for (const [id, found] of this.#rareKinds) {
      clone.#rareKinds.set(
        id,
        found.map(([{ storedName }, kind]) => [columns.get(storedName)!, kind]),
      );
    }
    return clone;
  }

  /** Two readers with the same digest have the same columns, and further rows would widen them alike. */
  get digest(): string {
    const columns = this.#all.map(({ storedName, facts, typing }) => [storedName, facts, typing.summary]);
    const all = [this.#facts.types, columns, this.hasTooManyFields];
    return createHash('sha256').update(JSON.stringify(all)).digest('base64');
  }

  get hasTooManyFields(): boolean {
    return this.#rest !== undefined;
  }

  /** Chooses which of the present columns buffer their values. */
  bufferOnly(isWanted: (column: ReadColumn) => boolean): void {
    for (const column of this.columns) column.cells.isWanted = isWanted(column);
  }

  /** Chooses the paths whose cells are buffered, also in columns that appear later. It discards their present cells. */
  bufferPaths(paths: readonly ColumnPath[]): void {
    this.#wantedPaths = paths;
    for (const [name, column] of this.#named) this.#addPaths(column, name);
  }

  get pathColumns(): PathColumn[] {
    return this.#all.flatMap(({ paths }) => paths);
  }

  get storedPaths(): StoredPath[] {
    if (this.#wantedPaths.length === 0) return [];
    return [...this.#named].flatMap(([column, { paths }]) =>
      paths.map(({ path, storedName }) => ({ ...path, column, storedName })),
    );
  }

  #addPaths(column: InferredColumn, name: string): void {
    const paths = this.#wantedPaths.filter((path) => path.column === name);
    column.paths = paths.map((path) => new PathColumn(column.storedName, path));
  }

  /** The columns that hold fields or members of `$record`, by their names in SQL. */
  get #named(): Map<string, InferredColumn> {
    const names = new Map(this.columns.map(({ storedName, name }) => [storedName, name]));
    return new Map(this.#all.map((column) => [names.get(column.storedName)!, column]));
  }

  /** Whether the columns of all present fields buffer their values. */
  get buffersAllFields(): boolean {
    return [...this.#fields.values()].every(({ cells }) => cells.isWanted);
  }

  /** Says what a feed has to send so that the columns get their types. It is undefined if only whole rows will do. */
  get typeNeeds(): FeedNeeds | undefined {
    if (this.#rest !== undefined) return undefined;
    return { paths: [], rowCount: this.#looks.rowCount };
  }

  /** Says what a feed has to send so that the wanted cells are filled too. */
  get needs(): FeedNeeds | undefined {
    const { typeNeeds, wantedFields } = this;
    if (typeNeeds === undefined) return undefined;
    const fieldsThat = (areWanted: boolean): string[] =>
      [...this.#fields].flatMap(([field, { cells }]) => (cells.isWanted === areWanted ? field : []));
    const awaited = [...(wantedFields ?? [])].filter((field) => !this.#fields.has(field));
    const { hasRecords } = this.#facts;
    const places = hasRecords ? [this.#version, this.#key, this.#partition, this.#offset] : [this.#version];
    return {
      ...typeNeeds,
      paths: [...fieldsThat(true), ...awaited].map((field) => [field]).concat(this.#vectorPaths),
      otherFieldsBut: wantedFields === undefined ? fieldsThat(false) : undefined,
      members: [...recordColumns.keys()].filter((member) => this.#members.get(member)?.isBuffered ?? true),
      times: this.#time.isWanted,
      places: places.some(({ isWanted }) => isWanted),
      keys: !hasRecords && this.#key.isWanted,
    };
  }

  /** Lists the vectors that the wanted paths need, also in fields that have not appeared yet. */
  get #vectorPaths(): string[][] {
    const typedPaths = [...this.#types.keys()];
    const awaited = this.#wantedPaths.filter(({ column }) => !this.#fields.has(column));
    return [
      ...[...this.#fields].flatMap(([field, { paths }]) =>
        paths.map(({ path }) => vectorPathOf(field, path, typedPaths)),
      ),
      ...awaited.map((path) => vectorPathOf(path.column, path, typedPaths)),
    ];
  }

  shapeOf(table: string, unfilledFields: readonly string[]): TableShape {
    const columns = this.columns.map(({ name, type }) => ({ name, type }));
    return { name: table, columns, widened: this.widened, contents: this.#contentsOf(table, unfilledFields) };
  }

  #contentsOf(table: string, unfilledFields: readonly string[]): Contents {
    const { types, members } = this.#facts;
    const byName = this.#named;
    return {
      table: members === undefined ? table : undefined,
      types,
      unfilledFields,
      looks: this.#looks,
      fieldIn: (name) => byName.get(name)?.facts,
    };
  }

  /**
   * Estimates the bytes that a row takes in DuckDB besides its key and value. It grows with the number of columns,
   * because a NULL takes space too.
   */
  get emptyRowBytes(): number {
    return 64 + 4 * this.#fields.size;
  }

  get widened(): WidenedColumn[] {
    let names: Map<string, string> | undefined;
    return this.#all.flatMap((column) => {
      const { widening, type, storedName } = column;
      if (widening === undefined) return [];
      const { why, usual, oddKinds } = widening;
      names ??= new Map(this.columns.map((each) => [each.storedName, each.name]));
      const name = names.get(storedName)!;
      const findKey = (): string | undefined => {
        for (const [id, found] of this.#rareKinds) {
          if (found.some(([each, kind]) => each === column && kind & oddKinds)) return this.#rareKeys.get(id);
        }
        return undefined;
      };
      return { name, type, why, usual, oddKey: findKey };
    });
  }

  /** Returns notices about columns whose name or type differs from what users expect. */
  noticesFor(table: string): Notice[] {
    const names = new Map(this.columns.map(({ storedName, name }) => [storedName, name]));
    const notices: Notice[] = [];
    for (const column of this.#all) {
      const { field, storedName, type, whyWidened } = column;
      const name = names.get(storedName)!;
      // Report a column whose name differs from its field's name. A name that was only cut still works, because
      // PostgreSQL cuts it in statements too.
      if (this.#fields.get(field) === column && !field.startsWith(name)) {
        notices.push(notice('column_renamed', `The field ${shown(field)} of "${table}" is the column "${name}".`));
      }
      if (whyWidened !== undefined) {
        notices.push(
          notice('column_widened', `The column "${name}" of "${table}" has the type ${type}, because ${whyWidened}.`),
        );
      }
    }
    if (this.#rest) {
      notices.push(
        notice('too_many_fields', `"${table}" has too many fields, so the rare ones are in the column "_rest".`),
      );
    }
    return notices;
  }

  /**
   * Parses row `i` of the batch, and updates the column types. Returns false if the row's value is not JSON.
   * If `row` is not negative, it also writes the values into the columns' buffers, under that row number.
   */
  read(batch: RowBatch, bytes: Buffer, i: number, row: number): boolean {
    const form = batch.forms[i]!;
    const start = batch.keyEnds[i]!;
    const end = batch.valueEnds[i]!;
    const schema = form === 'bytes' ? bytesSchema : batch.schemas[i];
    let document: Document = {
      bytes,
      start: skipSpace(bytes, start, end),
      end,
      isTyped: form !== 'stored',
      types: undefined,
    };
    const places = this.#places;
    places.count = 0;
    if (form === 'undecoded' || (form === 'stored' && !isValid(document, 0, places))) return false;
    this.mayHaveEscapes = form === 'text' || batch.ids.length < searchedRowsMin || hasBackslash(batch, bytes);
    this.#id = batch.ids[i]!;
    this.#rowSerial += 1;
    if (schema !== undefined && schema !== this.#schema) this.declare(schema);
    if (form === 'text' || form === 'bytes') {
      document = documentOf(JSON.stringify(bytes.toString(form === 'text' ? 'utf8' : 'base64', start, end)));
    }
    if (form === 'bytes') this.#member('value').declare(bytesSchema, 'bytes');
    const root = rootOf(document);
    if (root.bytes[root.start] === openBrace) {
      if (form !== 'stored' || root !== document) {
        places.count = 0;
        places.addAll(root.bytes, root.start, root.end);
      }
      this.#readFields(root, schema, row);
    } else {
      this.#member('value').take(root, root.start, skipValue(root.bytes, root.start, root.end), schema, row);
    }
    if (this.#rareKeys.size < this.#rareKinds.size) this.#rareKeys.set(this.#id, keyIn(batch, bytes, i));
    if (this.#looks.wantsNext()) this.#looks.add(keyIn(batch, bytes, i), root);
    if (this.#unfitValues.size > 0) this.#putUnfit(row);
    if (row < 0) return true;
    if (!this.#facts.hasRecords) this.#key.put(row, bytes, i === 0 ? 0 : batch.valueEnds[i - 1]!, start);
    this.#putPlace(row, batch.partitions[i]!, batch.offsets[i]!);
    this.#putTime(row, batch.timestampsMs[i]!);
    return true;
  }

  /** Reads a run of rows from vectors, as `read` would read each. `row` is the number for the first of them. */
  readRun(batch: VectorBatch, run: Run, row: number): void {
    const { from, to, source } = run;
    if (source.schema !== undefined && source.schema !== this.#schema) this.declare(source.schema);
    this.mayHaveEscapes = true;
    this.#rowSerial += to - from;
    this.#looks.addRun(batch, run);
    for (const [column, vector, path] of this.#mergeFields(batch)) {
      if (path === undefined) column.takeRun(vector, run, row, true);
      else column.takePathRun(path, vector, run, row);
    }
    for (const [member, vector] of batch.members) {
      this.#members.get(member)?.takeRun(vector, { ...run, source: recordSource }, row, false);
    }
    if (row < 0) return;
    const { timestampsMs, partitions, offsets, keys } = batch;
    const shift = row - from;
    if (timestampsMs.length > 0) for (let i = from; i < to; i += 1) this.#putTime(i + shift, timestampsMs[i]!);
    if (offsets.length > 0) for (let i = from; i < to; i += 1) this.#putPlace(i + shift, partitions[i]!, offsets[i]!);
    if (keys === undefined) return;
    const { bytes } = valuesIn(keys, false);
    for (let i = from; i < to; i += 1) this.#key.put(i + shift, bytes, keys.offsets[i]!, keys.offsets[i + 1]!);
  }

  /**
   * Merges the batch's totals into each column once, as soon as a whole row or a schema has made that column. Returns
   * the columns that have vectors.
   */
  #mergeFields(batch: VectorBatch): MergedBatch['vectors'] {
    if (this.#merged?.batch !== batch) this.#merged = { batch, waiting: new Map(batch.fields), vectors: [] };
    const { waiting, vectors } = this.#merged;
    for (const [field, { rowCount, digits }] of waiting) {
      const column = this.#fields.get(field);
      if (column === undefined || this.#lacksPlace(column)) continue;
      waiting.delete(field);
      column.rowCount += rowCount;
      column.widen(0, digits);
      const vector = vectorAt(batch, [field]);
      if (vector !== undefined) vectors.push([column, vector]);
      for (const path of vector === undefined ? column.paths : []) {
        const own = vectorAt(batch, vectorPathOf(field, path.path));
        if (own !== undefined) vectors.push([column, own, path]);
      }
    }
    return vectors;
  }

  #putPlace(row: number, partition: number, offset: number): void {
    this.#version.putPair(row, partition, '-', offset);
    if (!this.#facts.hasRecords) return;
    this.#key.putPair(row, partition, ':', offset);
    this.#partition.putNumber(row, partition);
    this.#offset.putNumber(row, offset);
  }

  #putTime(row: number, timeMs: number): void {
    if (timeMs >= 0 && timeMs < yearTenThousandMs) this.#time.putNumber(row, timeMs);
  }

  /** Gives each field of the schema a column. */
  declare(schema: DeclaredFields): void {
    this.#schema = schema;
    for (const [field, type] of schema) this.#field(field)?.declare(schema, type);
  }

  /**
   * Ends a batch. If there are more than `fieldsMax` fields, it removes the columns of the rare ones, whose values then
   * go to `_rest`.
   */
  endBatch(): void {
    this.#merged = undefined;
    if (this.#fields.size <= fieldsMax) return;
    const weightOf = ({ field, rowCount }: InferredColumn): number =>
      this.#types.has(field) ? Number.MAX_VALUE : rowCount;
    const all = [...this.#fields.values()].sort((a, b) => weightOf(b) - weightOf(a));
    for (const [i, column] of all.entries()) {
      if (i >= fieldsMax || weightOf(column) < commonShare * this.#rowSerial) this.#fields.delete(column.field);
      column.next = undefined;
    }
    this.#first = undefined;
    this.#names = undefined;
    this.#rest = new CellBuffer();
    this.lostCells();
  }

  /**
   * Removes a row from each column's counts of rare kinds of value, such as a text among numbers. When such a count
   * reaches zero, the column's SQL type can narrow again. Call this when the row is gone, or is about to be read again.
   */
  forget(id: number): void {
    const found = id > this.#rareIdMax ? undefined : this.#rareKinds.get(id);
    if (found === undefined) return;
    for (const [column, kind] of found) column.forget(kind);
    this.#rareKinds.delete(id);
    this.#rareKeys.delete(id);
  }

  forgetRows(): void {
    this.#rareIdMax = -1;
    this.#rareKinds.clear();
    this.#rareKeys.clear();
    for (const column of this.#all) column.forgetRows();
  }

  /**
   * Gives each `text` or `json` column a narrower type if the rows that widened it are gone. The reader must have seen
   * all rows.
   */
  narrow(): void {
    for (const column of this.#all) column.narrow();
  }

  foundRare(column: InferredColumn, kind: number): void {
    this.#rareIdMax = Math.max(this.#rareIdMax, this.#id);
    getOrAdd(this.#rareKinds, this.#id, () => []).push([column, kind]);
  }

  lostCells(): void {
    this.hasLostCells = true;
  }

  foundUnfit(path: string, json: string): void {
    this.unfitPaths.add(path);
    getOrAdd(this.#unfitValues, path, () => []).push(json);
  }

  #putUnfit(row: number): void {
    const members = [...this.#unfitValues].map(
      ([path, values]) => `${JSON.stringify(path)}:${values.length === 1 ? values[0] : `[${values}]`}`,
    );
    this.#unfitValues.clear();
    if (row >= 0) this.#unfit.putText(row, withoutOddTexts(`{${members}}`));
  }

  get #all(): InferredColumn[] {
    return [...this.#fields.values(), ...this.#members.values()];
  }

  #readFields(document: Document, schema: DeclaredFields | undefined, row: number): void {
    const { bytes } = document;
    const { places, count } = this.#places;
    let previous: InferredColumn | undefined;
    let rest = '';
    for (let place = 0; place < 4 * count; place += 4) {
      const at = places[place]!;
      const nameEnd = places[place + 1]!;
      const start = places[place + 2]!;
      const valueEnd = places[place + 3]!;
      // Most rows have the same fields in the same order, so first try the field that came next last time.
      let column = previous === undefined ? this.#first : previous.next;
      const isExpected = column !== undefined && beginsWith(bytes, at, column.writtenName!);
      if (!isExpected && this.#facts.hasRecords && beginsWith(bytes, at, recordName)) {
        this.#readRecord(document, start, row);
        column = undefined;
      } else if (!isExpected) {
        column = this.#field(JSON.parse(bytes.toString('utf8', at, nameEnd)) as string);
        if (column === undefined) rest += row < 0 ? '' : `,${jsonOf(document, at, valueEnd)}`;
        else {
          column.writtenName ??= Buffer.from(bytes.subarray(at, nameEnd));
          if (previous === undefined) this.#first = column;
          else previous.next = column;
        }
      }
      // If an object repeats a member's name, only the first member counts, as in queries.
      if (column !== undefined && column.lastRow !== this.#rowSerial) {
        column.lastRow = this.#rowSerial;
        column.rowCount += 1;
        column.take(document, start, valueEnd, schema, row);
      }
      previous = column ?? previous;
    }
    if (rest !== '') this.#rest?.putText(row, `{${rest.slice(1)}}`);
  }

  #readRecord(document: Document, start: number, row: number): void {
    const { bytes, end } = document;
    for (let at = firstItem(bytes, start, end); at !== missing; ) {
      const nameEnd = skipString(bytes, at, end);
      const member = bytes.toString('latin1', at + 1, nameEnd - 1);
      const from = valueAfter(bytes, nameEnd, end);
      const to = skipValue(bytes, from, end);
      const hasColumn = recordColumns.has(member) || (member === 'value' && bytes[from] !== 0x6e);
      if (hasColumn) this.#member(member).take(document, from, to, undefined, row);
      at = itemAfter(bytes, to, end);
    }
  }

  /**
   * Returns the field's column, and creates it if needed. Returns undefined if there are too many fields to add this
   * one.
   */
  #field(field: string): InferredColumn | undefined {
    const fields = this.#fields;
    const hasRoom = this.#rest ? fields.size < fieldsMax && this.#schema?.has(field) : fields.size < candidatesMax;
    const known = fields.get(field);
    if (known !== undefined && this.#lacksPlace(known)) {
      fields.delete(field);
      fields.set(field, known);
    }
    if (!hasRoom || this.#ignoresOtherFields || known !== undefined) return known;
    // In two cases, adding this column means discarding the buffered values and copying all rows again. If the
    // catch-all column `_rest` exists, earlier rows may have stored this field there. If there are already `fieldsMax`
    // columns, buffering values for still more would take too much memory, so the rest of the batch is parsed without
    // buffering.
    if (this.#rest || fields.size >= fieldsMax) this.lostCells();
    const column = this.#newColumn(field, field, field);
    column.cells.isWanted = this.wantedFields?.has(field) ?? true;
    fields.set(field, column);
    return column;
  }

  #member(member: string): InferredColumn {
    return getOrAdd(this.#members, member, () =>
      this.#newColumn(member, `$record.${member}`, recordColumns.get(member)?.[0] ?? '_value'),
    );
  }

  #newColumn(field: string, path: string, likelyName: string, typing?: ColumnTyping): InferredColumn {
    this.#names = undefined;
    const column = new InferredColumn(field, path, `f${++this.#columnCount}`, this.#types, this, typing);
    this.#addPaths(column, likelyName);
    return column;
  }
}

/** Returns the key of the batch's row `i` for use in a message, cut to 400 bytes. */
export function keyIn({ keyEnds, valueEnds }: RowBatch, bytes: Buffer, i: number): string {
  const start = valueEnds[i - 1] ?? 0;
  return bytes.toString('utf8', start, Math.min(keyEnds[i]!, start + 400));
}

const searchedRowsMin = 64;
const backslashes = new WeakMap<RowBatch, boolean>();

/** One search through a whole batch is much faster than a loop over each of its texts. */
function hasBackslash(batch: RowBatch, bytes: Buffer): boolean {
  let has = backslashes.get(batch);
  if (has === undefined) {
    has = bytes.includes(backslash);
    backslashes.set(batch, has);
  }
  return has;
}

function beginsWith(bytes: Buffer, start: number, prefix: Buffer): boolean {
  for (let i = 0; i < prefix.length; i += 1) if (bytes[start + i] !== prefix[i]) return false;
  return true;
}

export function bufferOf({ bytes }: RowBatch): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
