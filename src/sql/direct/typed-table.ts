import { createHash } from 'node:crypto';
import { nextQueryTurn } from '../../runtime/turns.ts';
import {
  type FeedFacts,
  type FeedState,
  type IndexedRows,
  noRowId,
  type PageRows,
  type RowBatch,
  type RowCutter,
} from '../../table/api/table-api.ts';
import { bufferOf, type ReadColumn, RowReader } from '../copy/row-reader.ts';
import type { TableShape } from '../copy/shape.ts';
import type { TableTyping } from '../copy/typing.ts';
import type { Notice } from '../notice.ts';
import { decline } from './plan.ts';
import { type Row, type UsualColumn, UsualRows } from './usual-rows.ts';
import { type CellForm, cellFormOf, type Family, familyOfColumn } from './values.ts';

export interface TypedColumn extends ReadColumn, CellForm, UsualColumn {
  readonly family: Family | undefined;
  /** The column's field, if filters and sorts see the same values in it as SQL does. */
  readonly field: string | undefined;
}

/**
 * A table with the columns that a SQL process has found. The node types each later write as that process would, and
 * closes this object as soon as one changes a column or a notice.
 */
export class TypedTable {
  readonly rows: IndexedRows;
  readonly shape: TableShape;
  readonly columns: readonly TypedColumn[];
  readonly notices: readonly Notice[];
  /** Two tables with the same fingerprint can use the same plans. */
  readonly fingerprint: string;
  readonly #reader: RowReader;
  readonly #usualRows: UsualRows;
  readonly #unfilledFields: readonly string[];
  readonly #summary: string;

  /** `rows` must have been opened before the SQL process began to read the rows of which `typing` tells. */
  constructor(name: string, rows: IndexedRows, facts: FeedFacts, typing: TableTyping) {
    const reader = new RowReader(facts);
    reader.typing = typing;
    reader.bufferOnly(() => false);
    const { columns, widened } = reader;
    const contents = reader.shapeOf(name, facts.unfilledFields).contents!;
    this.rows = rows;
    this.#reader = reader;
    this.#unfilledFields = facts.unfilledFields;
    this.shape = { name, columns, contents };
    this.notices = reader.noticesFor(name);
    this.columns = columns.map((column) => {
      const family = familyOfColumn(column.type);
      const { field = '', differsFromFilters } = contents.fieldIn(column.name) ?? {};
      // A filter reads dots and a leading `$` in a name, and a sort a leading `-`. A UUID has several spellings,
      // which filters tell apart unless the field has the type `uuid`.
      const isComparable = family !== undefined && (family !== 'uuid' || facts.types[field] === 'uuid');
      const isUsual =
        /^[^$.-][^.]*$/.test(field) &&
        !differsFromFilters &&
        !reader.unfitPaths.has(field) &&
        !widened.some((each) => each.name === column.name);
      const form = cellFormOf(column.cellType ?? column.type);
      const usualField = isUsual ? field : undefined;
      return { ...column, ...form, family, usualField, field: isComparable ? usualField : undefined };
    });
    this.#usualRows = new UsualRows(this.columns, facts);
    this.#summary = this.#summarise();
    this.fingerprint = createHash('sha256').update(`${this.#summary}${facts.unfilledFields}`).digest('base64');
  }

  /** Whether `catchUp` has nothing to do. */
  isCurrent({ unfilledFields }: FeedState): boolean {
    return this.rows.isOpen && !this.rows.hasChanges && unfilledFields.length + this.#unfilledFields.length === 0;
  }

  /** Types the rows that have changed, a few in each turn. Resolves with whether the columns are still the same. */
  async catchUp({ unfilledFields }: FeedState): Promise<boolean> {
    const { rows } = this;
    if (`${unfilledFields}` !== `${this.#unfilledFields}`) rows.close();
    while (rows.isOpen && rows.hasChanges) {
      if (!this.#takeChanges()) rows.close();
      else if (rows.hasChanges) await nextQueryTurn();
    }
    return rows.isOpen;
  }

  /** Returns the cutter with which to fetch the rows for a `read` of the same columns. */
  cutterOf(places: readonly number[]): RowCutter<Row> {
    return this.#usualRows.cutterOf(places);
  }

  /**
   * Returns some columns of the rows, and uses the page up. Call `catchUp` after fetching the rows, so that they
   * surely fit the columns.
   */
  read({ cut, rest }: PageRows<Row>, places: readonly number[]): Row[] {
    return rest === undefined ? cut : cut.concat(this.#readCells(rest, places));
  }

  /** Returns the names of the columns at `places` in which a row that was read has had an unfit value. */
  unfitAmong(places: readonly number[]): string[] {
    const { unfitPaths } = this.#reader;
    if (unfitPaths.size === 0) return [];
    return places.map((place) => this.columns[place]!.name).filter((name) => unfitPaths.has(name));
  }

  #readCells(batch: RowBatch, places: readonly number[]): Row[] {
    const rows = batch.ids.map((id): Row => ({ id, values: [] }));
    for (const place of places) this.columns[place]!.cells.isWanted = true;
    try {
      // The reader has counted these rows already, so they pass without their ids.
      batch.ids.fill(noRowId);
      if (!this.#read(batch, true)) decline('A row cannot be decoded.');
      for (const place of places) {
        const { cells, read } = this.columns[place]!;
        const texts = cells.texts(rows.length);
        for (let i = 0; i < rows.length; i += 1) rows[i]!.values[place] = texts[i] === null ? null : read(texts[i]!);
      }
      return rows;
    } finally {
      for (const place of places) {
        const { cells } = this.columns[place]!;
        cells.clear();
        cells.isWanted = false;
      }
    }
  }

  #takeChanges(): boolean {
    const reader = this.#reader;
    const changes = this.rows.takeChanges();
    for (const id of changes?.ids ?? []) reader.forget(id);
    if (changes === undefined || !this.#read(changes.rows, false)) return false;
    if (!this.rows.hasChanges) reader.narrow();
    return this.#summarise() === this.#summary;
  }

  /** Returns false if a row cannot be decoded. */
  #read(batch: RowBatch, keepsCells: boolean): boolean {
    const bytes = bufferOf(batch);
    return batch.forms.every((form, i) => {
      const isRead = form !== 'partial' && this.#reader.read(batch, bytes, i, keepsCells ? i : -1);
      this.#reader.forget(noRowId);
      return isRead;
    });
  }

  /** Returns a text with all that a plan or its notices take from the reader, apart from the sample of values. */
  #summarise(): string {
    const reader = this.#reader;
    const { name, contents } = this.shape;
    const columns = reader.columns.map((column) => [column.name, column.type, contents!.fieldIn(column.name)]);
    const widened = reader.widened.map((column) => column.name);
    return JSON.stringify([columns, widened, reader.noticesFor(name), [...reader.unfitPaths]]);
  }
}
