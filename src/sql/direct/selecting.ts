// Finds the rows of a `Selection`. The table's query only has to lose no row, because each row that it finds is tested
// and sorted again with SQL's meaning.

import { comparableText, parseTime } from '../../formats/times/time.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import type { FeedState, RowCutter, RowPage } from '../../table/api/table-api.ts';
import type { ColumnType } from '../copy/shape.ts';
import type { Ordering, Sign } from '../needs/needs.ts';
import type { Cell } from '../statement.ts';
import { decline, type Operand, type Selection, type Test } from './plan.ts';
import type { SessionZone } from './session-zone.ts';
import type { TypedTable } from './typed-table.ts';
import type { Row } from './usual-rows.ts';
import { compare, type Family, shortest, valuesOf } from './values.ts';

type Page = RowPage<Row>;
type BoundTest = Test<readonly string[]>;

export interface SelectingOptions {
  readonly plan: Selection;
  readonly table: TypedTable;
  readonly facts: FeedState;
  /** The statement's parameters, and then its literals. */
  readonly inputs: readonly Cell[];
  readonly zone: SessionZone;
  readonly signal: AbortSignal;
}

export interface Selected {
  readonly rows: Cell[][];
  readonly positions: readonly number[];
  /** The index that found the rows, or `_key`. It is undefined if the planner has preferred to read all rows. */
  readonly index: string | undefined;
}

interface Found extends Omit<Selected, 'rows'> {
  /** The rows that pass the tests, in the statement's order. */
  readonly rows: Row[];
}

/** The node reads at most this many rows for one statement, and looks up at most `keysMax` keys. */
const rowsMax = 1_000;
const keysMax = 100;
/** The node reads at most this many rows straight from an index, because it does so without a pause. */
const leadingRowsMax = 200;
/** Limits the characters in the values of all comparisons. Each comparison and each value counts as some more. */
const operandCharactersMax = 128 * 1024;
const comparisonCharacters = 1_024;
const valueCharacters = 32;
/** Limits the characters of a result, which may have each column many times. Each cell counts as some more. */
const resultCharactersMax = 4 * 2 ** 20;
const cellCharacters = 8;
/** With several sort columns, the first query asks for this many more rows, to get all that tie in the first. */
const spareRows = 4;
/** A query sorts by the first 1,024 bytes of a text, which hold at least this many characters. */
const sortedLengthMax = 250;

const holds: Readonly<Record<Exclude<Sign, '=' | '<>'>, (order: number) => boolean>> = {
  '<': (order) => order < 0,
  '<=': (order) => order <= 0,
  '>': (order) => order > 0,
  '>=': (order) => order >= 0,
};
const operators = { '<': '$lt', '<=': '$lte', '>': '$gt', '>=': '$gte' } as const;

/** One run of a `Selection`. Its constructor and methods throw `Declined` unless the result is surely DuckDB's. */
export class Selecting {
  readonly #options: SelectingOptions;
  readonly #tests: readonly BoundTest[];
  readonly #cutter: RowCutter<Row>;
  readonly #offset: number;
  /** The number of rows up to the last one that the statement returns. */
  readonly #end: number;
  #operandCharacters = 0;

  constructor(options: SelectingOptions) {
    const { tests, limit, offset, summary } = options.plan;
    this.#options = options;
    this.#tests = tests.map((test) => this.#bind(test));
    this.#cutter = options.table.cutterOf(options.plan.columns);
    this.#offset = this.#countOf(offset) ?? 0;
    const count = this.#countOf(limit) ?? Number.POSITIVE_INFINITY;
    this.#end = this.#offset + (summary === 'exists' ? Math.min(count, 1) : count);
  }

  /** Returns undefined if it takes a query to find the rows, or if some writes have yet to be typed. */
  runAtOnce(): Selected | undefined {
    const { rows } = this.#options.table;
    if (rows.hasChanges || !rows.isOpen) return undefined;
    const pages = this.#pagesOfKeys();
    const found = pages === undefined ? this.#leading() : this.#byKeys(pages);
    return found && (rows.isOpen ? this.#resultOf(found) : changed());
  }

  async run(): Promise<Selected> {
    const pages = this.#pagesOfKeys();
    if (pages === undefined) return this.runAtOnce() ?? this.#resultOf(await this.#byIndex());
    await this.#catchUp();
    return this.#resultOf(this.#byKeys(pages));
  }

  #resultOf({ rows, positions, index }: Found): Selected {
    const { plan, table, zone } = this.#options;
    const selected = rows.slice(this.#offset, this.#end);
    if (plan.summary === 'count') return { rows: [[String(selected.length)]], positions, index };
    if (plan.summary === 'exists') return { rows: [[selected.length > 0 ? 't' : 'f']], positions, index };
    let characters = 0;
    const printed = ({ values }: Row): Cell[] =>
      plan.outputs.map((output) => {
        const isColumn = typeof output === 'number';
        const value = isColumn ? (values[output] ?? null) : output;
        characters += cellCharacters + (value?.length ?? 0);
        if (characters > resultCharactersMax) decline('The result is very large.');
        return isColumn && value !== null ? table.columns[output]!.print(value, zone) : value;
      });
    return { rows: selected.map(printed), positions, index };
  }

  #valuesOf({ typeOid, input, text }: Operand, column: ColumnType): (string | null)[] {
    return valuesOf(typeOid, input === undefined ? text! : this.#options.inputs[input]!, this.#options.zone, column);
  }

  #bind(test: Test): BoundTest {
    if ('parts' in test) return { kind: test.kind, parts: test.parts.map((part) => this.#bind(part)) };
    if (!('values' in test)) return test;
    const { family, type } = this.#options.table.columns[test.column]!;
    const values: string[] = [];
    let hasNull = false;
    this.#operandCharacters += comparisonCharacters;
    for (const operand of test.values) {
      for (const value of this.#valuesOf(operand, type)) {
        this.#operandCharacters += valueCharacters + (value?.length ?? 0);
        if (value === null) hasNull = true;
        else values.push(shortest(family!, value));
      }
      if (this.#operandCharacters > operandCharactersMax) decline('The conditions have very many or long values.');
    }
    if (values.length > rowsMax) decline(`A list has more than ${withCommas(rowsMax)} values.`);
    // No value differs from NULL, and even NULL differs from all items of an empty array.
    if (test.kind === '<>' && hasNull) return { kind: '=', column: test.column, values: [] };
    if (test.kind === '<>' && values.length === 0) return { kind: 'and', parts: [] };
    return { kind: test.kind, column: test.column, values };
  }

  #countOf(operand: Operand | undefined): number | undefined {
    const [count = null] = operand === undefined ? [] : this.#valuesOf(operand, 'bigint');
    if (count === null) return undefined;
    return /^\d{1,9}$/.test(count) ? Number(count) : decline('LIMIT or OFFSET is negative or very large.');
  }

  /** Returns undefined if the statement names no keys. */
  #pagesOfKeys(): Page[] | undefined {
    const { table } = this.#options;
    const test = this.#tests.find((each) => each.kind === '=' && table.columns[each.column]!.name === '_key');
    if (test?.kind !== '=') return undefined;
    const keys = test.values;
    if (keys.length > keysMax) decline(`The statement names more than ${keysMax} keys.`);
    const pages: Page[] = [];
    let bytes = 0;
    // Without a key, any look-up gives the positions, and its rows fail the test.
    for (const key of keys.length < 2 ? [keys[0] ?? ''] : new Set(keys)) {
      const page = table.rows.withKey(key, this.#cutter) ?? changed();
      bytes += page.rows.byteLength;
      if (bytes > 2 ** 20) tooMany();
      pages.push(page);
    }
    return pages;
  }

  #byKeys(pages: readonly Page[]): Found {
    const { plan, table } = this.#options;
    const rows: Row[] = [];
    for (const page of pages) rows.push(...table.read(page.rows, plan.columns));
    return { rows: this.#sorted(byId(rows)), positions: pages[0]!.positions, index: '_key' };
  }

  /** Finds the rows without a query, if the statement has only equalities, an order and a limit that fit an index. */
  #leading(): Found | undefined {
    const { plan, table } = this.#options;
    const [first, second] = plan.order;
    const sortedBy = first && table.columns[first.column]!.field;
    if (sortedBy === undefined || this.#end > leadingRowsMax || this.#hasPlainValues) return undefined;
    const equal = new Map<string, string>();
    for (const test of this.#tests) {
      if (test.kind !== '=' || test.values.length !== 1) return undefined;
      const { field, family } = table.columns[test.column]!;
      if (field === undefined || family === 'time') return undefined;
      equal.set(field, jsonOf(family, test.values[0]!));
    }
    const limit = this.#end + (second === undefined ? 0 : 1);
    const page = table.rows.leading({ equal, sortedBy, isDescending: first!.isDescending, limit }, this.#cutter);
    if (page === undefined) return undefined;
    const read = table.read(page.rows, plan.columns);
    // The index has sorted the rows, but times that differ in it may tie in SQL.
    const rows = second === undefined ? this.#passing(read) : this.#sorted(read);
    const { positions, index, isWhole } = page;
    return isWhole || this.#reachesEnd(rows, read.at(-1)) ? { rows, positions, index } : undefined;
  }

  get #hasPlainValues(): boolean {
    return this.#options.table.columns.some(({ name }) => name === '_value');
  }

  async #byIndex(): Promise<Found> {
    const { plan, table } = this.#options;
    if (this.#hasPlainValues) decline('Some values of the table are not objects.');
    const where = this.#filterOf({ kind: 'and', parts: this.#tests }) ?? '{}';
    // If the result shows no column, any matches will do.
    if (this.#end < rowsMax && plan.outputs.every((output) => typeof output !== 'number')) {
      const page = await this.#page({ where, limit: Math.max(1, this.#end) }, false);
      const rows = this.#sorted(await this.#read(page));
      if (page.isWhole || rows.length >= this.#end) return { ...page, rows };
    }
    const [first, second] = plan.order;
    const field = first && this.#end + spareRows < rowsMax ? table.columns[first.column]!.field : undefined;
    if (field === undefined) {
      const page = await this.#page({ where, limit: rowsMax }, true);
      return { ...page, rows: this.#sorted(byId(await this.#read(page))) };
    }
    // The query sorts by the first column only. The others may be ones that it cannot sort as SQL does.
    const sort = [first!.isDescending ? `-${field}` : field];
    for (const limit of [Math.max(1, this.#end) + (second === undefined ? 0 : spareRows), rowsMax]) {
      const page = await this.#page({ where, sort, limit }, false);
      const read = await this.#read(page);
      const rows = this.#sorted(read);
      const isEnough = page.isWhole || (this.#reachesEnd(rows, read.at(-1)) && !(await this.#missesNulls(where, page)));
      if (isEnough) return { ...page, rows };
    }
    return tooMany();
  }

  /** Whether no row that follows `last` in the query's order can be among the first rows in the statement's order. */
  #reachesEnd(rows: readonly Row[], last: Row | undefined): boolean {
    const { order } = this.#options.plan;
    const end = rows[Math.max(0, this.#end - 1)];
    if (end === undefined || (last!.values[order[0]!.column]?.length ?? 0) > sortedLengthMax) return false;
    return order.length === 1 || this.#compare(order[0]!, end, last!) < 0;
  }

  /**
   * Whether the statement wants NULLs at another end than the query puts them, and a match has one. A query sorts a
   * missing field lowest, and SQL by default highest.
   */
  async #missesNulls(where: string, page: Page): Promise<boolean> {
    const { column, isDescending, hasNullsFirst } = this.#options.plan.order[0]!;
    if (hasNullsFirst !== isDescending) return false;
    if (this.#tests.some((test) => 'column' in test && test.column === column && test.kind !== 'null')) return false;
    const nulls = `{"$and":[${where},${this.#filterOf({ kind: 'null', column })}]}`;
    const probe = await this.#page({ where: nulls, limit: 1 }, false);
    if (this.#options.table.rows.divided === undefined) checkMoment(page, probe);
    return probe.rows.cut.length > 0 || probe.rows.rest !== undefined || !probe.isWhole;
  }

  async #page(texts: { where: string; sort?: string[]; limit: number }, needsAll: boolean): Promise<Page> {
    const { table, signal } = this.#options;
    const page = await table.rows.matching(texts, needsAll, this.#cutter, signal).catch((error: unknown) => {
      if (error instanceof BitacoraError) decline(`The table's query has failed with ${error.code}.`);
      throw error;
    });
    if (page === 'no index') decline(noIndex);
    return page === 'too many' ? tooMany() : (page ?? changed());
  }

  async #catchUp(): Promise<void> {
    const { table, facts } = this.#options;
    if (!(table.rows.hasChanges ? await table.catchUp(facts) : table.rows.isOpen)) changed();
  }

  async #read({ rows }: Page): Promise<Row[]> {
    await this.#catchUp();
    return this.#options.table.read(rows, this.#options.plan.columns);
  }

  #passing(rows: readonly Row[]): Row[] {
    return rows.filter((row) => this.#tests.every((test) => this.#passes(test, row)));
  }

  /** Returns the rows that pass the tests, in the statement's order. Rows that tie keep their order. */
  #sorted(rows: readonly Row[]): Row[] {
    const { order } = this.#options.plan;
    const passing = this.#passing(rows);
    if (order.length === 0) return passing;
    return passing.sort((a, b) => order.reduce((found, by) => found || this.#compare(by, a, b), 0));
  }

  #compare({ column, isDescending, hasNullsFirst }: Ordering, { values: these }: Row, { values: those }: Row): number {
    const a = these[column] ?? null;
    const b = those[column] ?? null;
    if (a === null || b === null) return a === b ? 0 : (a === null) === hasNullsFirst ? -1 : 1;
    return compare(this.#options.table.columns[column]!.family!, a, b) * (isDescending ? -1 : 1);
  }

  #passes(test: BoundTest, row: Row): boolean {
    if ('parts' in test) return test.parts[test.kind === 'and' ? 'every' : 'some']((part) => this.#passes(part, row));
    const value = row.values[test.column] ?? null;
    if (!('values' in test)) return (value === null) === (test.kind === 'null');
    const { family } = this.#options.table.columns[test.column]!;
    if (value === null) return false;
    const { kind, values } = test;
    if (kind === '=' || kind === '<>') return values.includes(shortest(family!, value)) === (kind === '=');
    return values.some((other) => holds[kind](compare(family!, value, other)));
  }

  /** Returns the JSON of a filter that matches at least the rows which pass the test, or undefined for all rows. */
  #filterOf(test: BoundTest): string | undefined {
    if ('parts' in test) {
      const all = test.parts.map((part) => this.#filterOf(part));
      const parts = all.filter((part) => part !== undefined);
      if (parts.length === 0 || (test.kind === 'or' && parts.length < all.length)) return undefined;
      return parts.length === 1 ? parts[0] : `{"$${test.kind}":[${parts}]}`;
    }
    const { field, family } = this.#options.table.columns[test.column]!;
    if (field === undefined) return undefined;
    // A stored text may have another character where SQL has the replacement character.
    if ('values' in test && test.values.some((value) => value.includes('\ufffd'))) return undefined;
    const operand = !('values' in test)
      ? `"${test.kind === 'null' ? '$eq' : '$ne'}":null`
      : family === 'time' && test.values.length > 0
        ? timeOperators(test.kind, test.values)
        : plainOperators(
            test.kind,
            test.values.map((value) => jsonOf(family, value)),
          );
    return operand && `{${JSON.stringify(field)}:{${operand}}}`;
  }
}

export const noIndex = 'Neither _key nor an index leads to the rows.';

function jsonOf(family: Family | undefined, value: string): string {
  return family === 'text' || family === 'uuid' ? JSON.stringify(value) : value;
}

function plainOperators(sign: Sign, values: readonly string[]): string {
  if (sign === '=' || values.length === 0) return `"$in":[${values}]`;
  return sign === '<>' ? `"$nin":[null,${values}]` : `"${operators[sign]}":${values[0]}`;
}

/** SQL cuts a time to microseconds, so each of its values stands for a range of a filter's nanoseconds. */
function timeOperators(sign: Sign, values: readonly string[]): string | undefined {
  if (sign === '<>') return undefined;
  const sorted = values.toSorted();
  const from = `"${sorted[0]}Z"`;
  const to = `"${comparableText({ form: 'zoned', nanos: parseTime(sorted.at(-1)!)!.nanos + 999n })}"`;
  if (sign === '=') return `"$gte":${from},"$lte":${to}`;
  return `"${operators[sign]}":${sign === '<' || sign === '>=' ? from : to}`;
}

/** A new copy in DuckDB has its rows in this order, which shows where a statement leaves the order open. */
function byId(rows: Row[]): Row[] {
  return rows.length < 2 ? rows : rows.sort((a, b) => a.id - b.id);
}

function checkMoment(first: Page, second: Page): void {
  if (`${first.positions}` !== `${second.positions}`) changed();
}

function changed(): never {
  return decline('The table has changed while the node read it, or a row is very large.');
}

function tooMany(): never {
  return decline(`The node would have to read more than ${withCommas(rowsMax)} rows or 1 MiB.`);
}
