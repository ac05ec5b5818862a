// Turns what a statement needs of a table into DuckDB's SQL, which chooses the rows of the log as they are stored.

import type { Postgres } from '../catalogue/postgres.ts';
import type { RequiredText } from '../copy/required-text.ts';
import { absentName, type CopiedTable } from '../copy/shape.ts';
import { cast } from '../dialect/calls.ts';
import type { Foreseen } from '../dialect/dialect.ts';
import { cellIn, cellValue, hopOf } from '../dialect/json.ts';
import { comparable } from '../dialect/keys.ts';
import { columnOf } from '../dialect/queries.ts';
import { orderBy } from '../dialect/scope.ts';
import { constant, constantInPostgres, elementTexts } from '../dialect/texts.ts';
import { elementType, integerTypes, type Value } from '../dialect/value.ts';
import { type Condition, type Need, needsOf, type Sign, type Subject } from '../needs/needs.ts';
import { isSamePath, type StoredPath, storedNameOf } from '../paths/path.ts';
import type { JsonReads } from '../paths/probes.ts';
import { SqlError } from '../sql-error.ts';
import type { Statement } from '../statement.ts';
import { isExact } from '../types/column-type.ts';
import { allTime, hullOf, noTime, overlapOf, type TimeRange } from './coverage.ts';
import { always, type Term } from './terms.ts';

/** The rows and columns of one table that give a statement the same result as the whole table. */
export interface Wanted {
  readonly storedNames: ReadonlySet<string>;
  /** The cells of a path that `onlyChooses` rows are not kept, because the statement has the whole value. */
  readonly paths: readonly (StoredPath & { readonly onlyChooses: boolean })[];
  /** No wanted row has a timestamp outside this range. */
  readonly range: TimeRange;
  /** The JSON of a filter on partition and offset that all wanted rows pass. */
  readonly places: string | undefined;
  /** The condition on the rows, in DuckDB's SQL. */
  readonly filter: string;
  readonly term: Term;
  /** Lists conditions that follow from the filter. With `hasOnlyTexts`, they drop nearly all rows that it drops. */
  readonly texts?: readonly RequiredText[] | undefined;
  readonly hasOnlyTexts?: boolean | undefined;
  /** Set if the first `count` rows that pass the filter are enough. */
  readonly page: Page | undefined;
  /** Two values with the same signature choose the same rows, although a column may have grown wider in between. */
  readonly signature: string;
}

export interface Page {
  readonly count: number;
  /** It is empty if any rows will do. */
  readonly order: string;
  readonly isNewestFirst: boolean;
}

interface Filter extends Pick<Wanted, 'term' | 'texts' | 'hasOnlyTexts'> {
  readonly sql: string;
  readonly range: TimeRange;
  readonly places?: string | undefined;
  readonly signature: unknown;
  /** Whether `sql` holds for exactly the rows of the condition. Otherwise it holds for more. */
  readonly isExact: boolean;
}

const tests = { null: 'is null', notNull: 'is not null', true: 'is true', false: 'is false' } as const;
const operators: Partial<Record<Sign, string>> = { '=': '$eq', '<': '$lt', '<=': '$lte', '>': '$gt', '>=': '$gte' };
const unknown: Filter = { sql: 'true', term: always, range: allTime, signature: null, isExact: false };

/** Returns what the statement wants of each table. The tables must be those with which it was foreseen. */
export function wantedOf(foreseen: Foreseen, tables: readonly CopiedTable[], postgres: Postgres): Wanted[] {
  const { tree, translation } = foreseen;
  const needs = needsOf(tree, translation.definitions);
  const reads = foreseen.jsonReads();
  return tables.map((table, i) =>
    new Chooser(foreseen, table, reads[i]!, postgres).wanted(
      needs.filter(({ tableOid }) => translation.table(tableOid) === table),
    ),
  );
}

/**
 * Whether the statement wants only the table's newest matches, which memory may have. Records without a timestamp may
 * sort before those, so a statement that must be complete has to rule them out.
 */
export function mayHaveNewest({ page, range }: Wanted, { records }: Statement): boolean {
  if (!page?.isNewestFirst) return false;
  const isBounded = Number.isFinite(range.sinceMs) || Number.isFinite(range.untilMs);
  return records !== 'complete' || isBounded || /^[^,]* nulls last/.test(page.order);
}

/** Returns the SQL after WHERE that keeps the rows of a page. */
export function limitOf({ count, order }: Page): string {
  return `${order} limit ${count}`;
}

class Chooser {
  readonly #foreseen: Foreseen;
  readonly #table: CopiedTable;
  readonly #postgres: Postgres;
  readonly #paths: readonly StoredPath[];
  readonly #spared: JsonReads['spared'];
  /** The paths that the filter tests. */
  readonly #tested = new Set<StoredPath>();

  constructor(foreseen: Foreseen, table: CopiedTable, { paths, spared }: JsonReads, postgres: Postgres) {
    const wholeOf = (column: string): string =>
      table.storedNames[table.columns.findIndex(({ name }) => name === column)]!;
    this.#paths = paths.map((path) => ({ ...path, storedName: storedNameOf(wholeOf(path.column), path) }));
    this.#spared = spared;
    this.#foreseen = foreseen;
    this.#table = table;
    this.#postgres = postgres;
  }

  /** `needs` has an item for each place at which the statement names the table. One read serves them all. */
  wanted(needs: readonly Need[]): Wanted {
    const filter = this.#filter({ kind: 'or', parts: needs.map(({ condition }) => condition) });
    const own = needs.length === 1 && filter.isExact ? needs[0]!.page : undefined;
    const page = own && this.#page(own);
    const sorted = own?.order.map(({ column, ...direction }) => [this.#signatureOf(column), direction]);
    const whole = needs.flatMap(({ columns }) => columns).filter((i) => !this.#spared.has(i));
    const isWhole = ({ column }: StoredPath): boolean => whole.some((i) => this.#table.columns[i]!.name === column);
    return {
      storedNames: new Set(whole.map((i) => this.#table.storedNames[i]!)),
      paths: this.#paths
        .filter((path) => this.#tested.has(path) || !isWhole(path))
        .map((path) => ({ ...path, onlyChooses: isWhole(path) })),
      range: filter.range,
      places: filter.places,
      filter: filter.sql,
      term: filter.term,
      texts: filter.texts,
      hasOnlyTexts: filter.hasOnlyTexts,
      page,
      signature: JSON.stringify([filter.signature, page && [page.count, sorted]]),
    };
  }

  #page({ order, limit, offset }: NonNullable<Need['page']>): Wanted['page'] {
    const [taken, skipped] = [limit, offset].map((node) => (node ? this.#foreseen.fix(node)?.constant : null));
    const count = Number(taken ?? Number.NaN) + (skipped === null ? 0 : Number(skipped));
    if (!Number.isSafeInteger(count) || count < 0) return undefined;
    const sorts = order.map(({ column, isDescending, hasNullsFirst }) => ({
      value: this.#column(column),
      direction: `${isDescending ? 'desc' : 'asc'} nulls ${hasNullsFirst ? 'first' : 'last'}`,
    }));
    const isNewestFirst = sorts[0]?.value.sql === '_timestamp' && order[0]!.isDescending;
    return { count, order: orderBy(sorts), isNewestFirst };
  }

  #filter(condition: Condition): Filter {
    if ('parts' in condition) {
      const { kind } = condition;
      const parts = condition.parts.map((part) => this.#filter(part));
      const ranges = parts.map(({ range }) => range);
      const places = parts.flatMap((part) => part.places ?? []);
      const narrows = places.length > 0 && (kind === 'and' || places.length === parts.length);
      const needsAll = kind === 'and' || parts.length === 1;
      return {
        sql: `(${parts.map(({ sql }) => sql).join(` ${kind} `) || kind === 'and'})`,
        term: { kind, parts: parts.map(({ term }) => term) },
        range: kind === 'and' ? overlapOf(ranges) : ranges.reduce(hullOf, noTime),
        places: narrows ? `{"$${kind}":[${places}]}` : undefined,
        texts: needsAll ? parts.flatMap(({ texts = [] }) => texts) : [],
        hasOnlyTexts: needsAll && parts.every((part) => part.hasOnlyTexts || part === unknown),
        signature: [kind, parts.map(({ signature }) => signature)],
        isExact: parts.every((part) => part.isExact),
      };
    }
    const { column } = condition;
    if (condition.path.length === 0) {
      return this.#spared.has(column)
        ? unknown
        : this.#test(condition, this.#column(column), this.#signatureOf(column));
    }
    const path = this.#storedPathOf(condition);
    const cell = path && this.#cellOf(path, this.#column(column));
    if (path === undefined || cell === undefined) return unknown;
    const test = this.#test(condition, cellValue(this.#foreseen.translation.session, cell, path), path.storedName);
    // The statement does not evaluate a path that it compares with NULL.
    if (test.sql === 'false') return test;
    if (test === unknown) return unknown;
    this.#tested.add(path);
    const texts = test.texts?.map(({ text }) => ({ storedName: cell, text }));
    return { ...test, texts };
  }

  /** A copy has no column for a path if it has the whole value. */
  #cellOf(path: StoredPath, whole: Value): string | undefined {
    const stored = (this.#table.paths ?? this.#paths).find((other) => isSamePath(other, path));
    return stored?.storedName ?? (whole.sql === absentName ? undefined : cellIn(whole, path));
  }

  #storedPathOf({ column, path }: Subject): StoredPath | undefined {
    const hops = path.map(({ operand }) => this.#foreseen.fix(operand)).map((value) => value && hopOf(value));
    if (!hops.every((hop) => hop !== undefined)) return undefined;
    const tested = { column: this.#table.columns[column]!.name, hops, isText: path.at(-1)!.operator.endsWith('>>') };
    return this.#paths.find((stored) => isSamePath(stored, tested));
  }

  #test(condition: Extract<Condition, Subject>, column: Value, columnSignature: string): Filter {
    const signature = [condition.kind, columnSignature];
    if (!('operand' in condition)) {
      const term = { kind: condition.kind, subject: columnSignature };
      return { sql: `(${column.sql} ${tests[condition.kind]})`, term, range: allTime, signature, isExact: true };
    }
    const { kind } = condition;
    if (kind === 'none') return unknown;
    const operand = this.#foreseen.fix(condition.operand);
    const text = operand?.constant;
    if (operand === undefined || text === undefined) return unknown;
    const exact = { signature: [...signature, text], isExact: true };
    const itemOf = (item: string | null): Value => constant(elementType(operand.type)!, item);
    const items = text === null ? [] : kind === 'any' ? elementTexts(text).map(itemOf) : [operand];
    if (items.every((item) => item.constant === null)) {
      return { ...exact, sql: 'false', term: { kind: 'or', parts: [] }, range: noTime };
    }
    const [key, ...others] = this.#keys(column, items, kind === 'any' ? '=' : kind) ?? [];
    if (key === undefined) return unknown;
    const range = column.sql === '_timestamp' && kind !== 'any' ? this.#range(kind, operand.type, text!) : allTime;
    const places = placesOf(column, kind, items);
    const hasOnlyTexts = kind === '=' && column.type === 'text' && operand.type === 'text';
    const texts = hasOnlyTexts ? [{ storedName: column.sql, text: text! }] : [];
    const termOf = (item: Value): Term => ({
      kind: kind === 'any' ? '=' : kind,
      subject: columnSignature,
      operand: `${item.type} ${item.constant}`,
      rank: rankOf(column, item, range),
    });
    return {
      ...exact,
      term: { kind: 'or', parts: items.filter((item) => item.constant !== null).map(termOf) },
      places,
      texts,
      hasOnlyTexts,
      sql: `(${key} ${kind === 'any' ? 'in' : kind} (${others.join(', ')}))`,
      range,
    };
  }

  /** Returns the SQL by which the statement itself compares the column with the items. */
  #keys(column: Value, items: readonly Value[], sign: Sign): string[] | undefined {
    const { session } = this.#foreseen.translation;
    const { type } = items[0]!;
    const widened = type === 'numeric' && integerTypes.includes(column.type) ? cast(session, column, type) : column;
    const values = [widened, ...items];
    const hasInstant = values.some((value) => value.type === 'timestamptz');
    return comparable(hasInstant ? values.map((value) => cast(session, value, 'timestamptz')) : values, sign);
  }

  /** Returns a range that has all timestamps for which the comparison with the time holds. */
  #range(sign: Sign, type: string, time: string): TimeRange {
    const text = `select floor(extract(epoch from ${constantInPostgres(type, time)}::timestamptz) * 1000)`;
    try {
      const ms = Number(
        this.#postgres.evaluate({ text, settings: this.#foreseen.translation.session.settings })[0]![0],
      );
      return {
        sinceMs: /^(>=?|=)$/.test(sign) ? ms : allTime.sinceMs,
        untilMs: /^(<=?|=)$/.test(sign) ? ms + 1 : allTime.untilMs,
      };
    } catch (error) {
      // A date may lie beyond all timestamps.
      if (error instanceof SqlError && error.fault.state.startsWith('22')) return allTime;
      throw error;
    }
  }

  #column(index: number): Value {
    return columnOf(this.#table.columns[index]!.type, this.#table.storedNames[index]!);
  }

  /** Integers and decimals compare alike, whatever their sizes. */
  #signatureOf(index: number): string {
    const { type } = this.#table.columns[index]!;
    return `${this.#table.storedNames[index]} ${isExact(type) ? 'exact' : type}`;
  }
}

function placesOf(column: Value, kind: Sign | 'any', items: readonly Value[]): string | undefined {
  const numbers = items.map((item) => item.constant ?? '');
  const isPlace = column.sql === '_partition' || column.sql === '_offset';
  const areIntegers = integerTypes.includes(items[0]!.type) && numbers.every((text) => /^\d+$/.test(text));
  const test = kind === 'any' ? `"$in":[${numbers}]` : operators[kind] && `"${operators[kind]}":${numbers}`;
  return isPlace && areIntegers && test ? `{"$record.${column.sql.slice(1)}":{${test}}}` : undefined;
}

/** See `Term`. Floats get no rank, because a comparison with them may round the other side. */
function rankOf(column: Value, { type, constant }: Value, { sinceMs, untilMs }: TimeRange): number | undefined {
  const areExact = [column.type, type].every((each) => each === 'numeric' || integerTypes.includes(each));
  return (areExact ? [Number(constant)] : [sinceMs, untilMs - 1]).find(Number.isFinite);
}
