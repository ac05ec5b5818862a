import type { Path } from '../../formats/documents/path.ts';
import type { Format } from '../../formats/format.ts';
import { rowParts } from '../../formats/records/record-row.ts';
import { timeForms } from '../../formats/times/time.ts';
import type { Expr } from '../../query/expr.ts';
import { searchBytesPerTurn } from '../../query/filter.ts';
import type { QueryGroups } from '../../query/groups/groups.ts';
import { columnsMax } from '../../query/index-list.ts';
import { isValueField } from '../../query/undecoded.ts';
import { firstWhere } from '../../runtime/first-where.ts';
import { everyOffset, pageRows } from '../columns/column.ts';
import { chunkBytes } from '../columns/dictionary.ts';
import { type Batch, type Filler, fillersOf } from '../columns/fillers.ts';
import { GroupCells } from '../columns/group-cells.ts';
import { ColumnTest, type Selector, selectorFor } from '../columns/selection.ts';
import type { ViewedQuery } from '../view.ts';
import { BlockColumn } from './block-column.ts';
import type { PageBound } from './page-bound.ts';
import type { LogBlock, Taken } from './vector-sink.ts';

/** Lets a query give way to other work. */
export interface Pacer {
  goesOn(work: number): boolean;
  yield(): Promise<void>;
}

/** One step takes rows until its conditions and groups have this many bytes to read. The query can pause after it. */
const stepBytesMax = 64 * 1024;
/** A cell costs as much as reading this many bytes, besides those of its value. */
const cellBytes = 16;
/** The rows of the current step. All queries share the array, because no step pauses. */
const stepRows = new Uint16Array(pageRows);

/** Returns the distinct fields that `BlockQuery` reads for a query, or undefined if the query needs whole rows. */
export function blockPathsOf(
  { filter, grouping, inner }: ViewedQuery,
  { types }: Format,
  more: readonly Path[] = [],
): Path[] | undefined {
  // `$prefix` and `$contains` read times and converted values as responses show them.
  const needsRows = (expr: Expr): boolean => {
    if (expr.op !== 'test') return expr.op === 'search' || expr.args.some(needsRows);
    const { path, isOfShownRow, onTimes } = expr;
    return isOfShownRow ?? (onTimes !== undefined && (!isValueField(path) || path.typeIn(types) !== undefined));
  };
  const all = [...filter.fields.map(({ path }) => path), ...(grouping?.paths ?? []), ...more];
  const paths = [...new Map(all.map((path) => [path.name, path])).values()];
  return inner.length > 0 || paths.length > columnsMax || needsRows(filter.expr) ? undefined : paths;
}

/**
 * Applies a query's filter to blocks of one topic, with the loops of a table's columns. It counts the matches, or adds
 * them to groups. The matches of a query for entries are left to the caller, unless they come after a sorted page.
 */
export class BlockQuery {
  readonly query: ViewedQuery;
  readonly #columns: readonly BlockColumn[];
  readonly #fillers: readonly Filler[];
  /** For each column, whether it is filled before the filter runs. The others are filled only for matches. */
  readonly #areEarly: readonly boolean[];
  readonly #hasLabels: boolean;
  readonly #selector: Selector;
  /** The indexes of the vectors in which the filter cannot judge a time. */
  readonly #timeless = new Set<number>();
  readonly #groups: QueryGroups | undefined;
  readonly #groupCells: GroupCells | undefined;
  readonly #isAfterPage: ((row: number) => boolean) | undefined;
  readonly #declined = Buffer.alloc(pageRows);
  #batch: Batch | undefined;

  /** `paths` is the result of `blockPathsOf`. */
  constructor(
    query: ViewedQuery,
    paths: readonly Path[],
    format: Format,
    groups: QueryGroups | undefined,
    bound?: PageBound,
  ) {
    const { filter, grouping } = query;
    const grouped = grouping?.by.flatMap(({ name }, field) => (grouping.ranges[field] ? [] : name)) ?? [];
    const tested = filter.fields.map(({ path }) => path.name);
    const columnOf = ({ name }: Path): BlockColumn => this.#columns.find(({ path }) => path.name === name)!;
    this.query = query;
    this.#columns = paths.map(
      ({ name }, i) =>
        new BlockColumn(name, grouped.includes(name), (row) => this.#fillers[i]!.reach(this.#batch!, row)),
    );
    this.#fillers = fillersOf(this.#columns, format);
    // A key may turn out to need the plain decoder, which must be known before its record is judged.
    this.#areEarly = paths.map((path) => tested.includes(path.name) || path.rowParts === rowParts.labels);
    this.#hasLabels = paths.some((path) => path.rowParts === rowParts.labels);
    this.#selector = selectorFor(filter.expr, (test) => {
      if (test.onTimes) this.#timeless.add(paths.filter(isValueField).findIndex(({ name }) => name === test.path.name));
      return new ColumnTest(test, columnOf(test.path));
    });
    this.#isAfterPage = bound?.excludes.bind(bound, columnOf(bound.field.path));
    this.#groups = groups;
    this.#groupCells = groups && new GroupCells({ columnOf }, groups, grouping);
  }

  /** The memory that grows with the groups. */
  get bytes(): number {
    return this.#columns.reduce(
      (sum, { dictionary }) => sum + (dictionary.chunks.length > 1 ? dictionary.bytes : 0),
      0,
    );
  }

  /** Whether the filter has to read the block's rows as responses show them. */
  needsRows({ decoded }: LogBlock): boolean {
    for (const index of this.#timeless) {
      const { texts } = decoded.vectors[index]!;
      for (let at = 0; at < texts.length; at += 1) if (texts[at]! <= timeForms.length) return true;
    }
    return false;
  }

  /** Rejects with `too_many_groups`. */
  async take(block: LogBlock, pacer: Pacer): Promise<Taken> {
    const { rows } = block;
    const declined = this.#declined.fill(0);
    let matches = 0;
    this.#batch = batchOf(block, declined);
    for (let from = 0; from < rows.length; ) {
      const { end, count, work } = this.#listStep(block, from);
      matches += this.#step(count, block);
      from = end;
      if (!pacer.goesOn(work)) await pacer.yield();
    }
    this.#batch = undefined;
    const left: number[] = [];
    for (let row = declined.indexOf(1); row >= 0; row = declined.indexOf(1, row + 1)) left.push(row);
    return { matches, left };
  }

  /** Puts the next rows into `stepRows`, except those that are declined, or too large to judge without a pause. */
  #listStep(block: LogBlock, from: number): { end: number; count: number; work: number } {
    const { rows, slices, first } = block;
    const { vectors, sourceNumbers } = block.decoded;
    const { filter, grouping } = this.query;
    const passes = filter.passes + (grouping?.values.length ?? 0);
    // Mostly, rows follow each other and all are decoded. Their work is then known without a look at each.
    const start = rows[from]!;
    const last = rows.at(-1)!;
    if (!this.#hasLabels && last - start === rows.length - 1 - from) {
      const workUpTo = (row: number): number =>
        passes * vectors.reduce((sum, { offsets }) => sum + offsets[row]! - offsets[start]!, cellBytes * (row - start));
      const count = firstWhere(rows.subarray(from), (row) => workUpTo(row + 1) > stepBytesMax);
      if (count > 0 && (vectors.length === 0 || !sourceNumbers.subarray(start, start + count).includes(0))) {
        stepRows.set(rows.subarray(from, from + count));
        return { end: from + count, count, work: workUpTo(start + count) };
      }
    }
    let count = 0;
    let work = 0;
    let end = from;
    for (; end < rows.length && work < stepBytesMax; end += 1) {
      const row = rows[end]!;
      let bytes = cellBytes + (this.#hasLabels ? labelBytesOf(block, row) : 0);
      for (let i = 0; i < vectors.length; i += 1) bytes += vectors[i]!.offsets[row + 1]! - vectors[i]!.offsets[row]!;
      // The record of a tombstone lacks all fields, which is what the vectors say.
      const isDecoded = vectors.length === 0 || sourceNumbers[row] !== 0 || slices.valueLengths[first + row]! < 0;
      const isTaken = isDecoded && bytes * passes <= searchBytesPerTurn;
      this.#declined[row] = +!isTaken;
      if (isTaken) stepRows[count++] = row;
      work += bytes * passes;
    }
    return { end, count, work };
  }

  /** Handles the rows in `stepRows`, and returns how many matches it has taken. It declines the other matches. */
  #step(listed: number, { onMatch }: LogBlock): number {
    const declined = this.#declined;
    this.#fill(listed, true);
    // Only the filler of a key or a header declines rows.
    let count = this.#hasLabels ? 0 : listed;
    for (let i = count; i < listed; i += 1) if (declined[stepRows[i]!] === 0) stepRows[count++] = stepRows[i]!;
    if (count > 0) count = this.#selector.select(0, stepRows, count);
    if (onMatch !== undefined) for (let i = 0; i < count; i += 1) onMatch(stepRows[i]!);
    if (count === 0 || this.query.isCount) return count;
    this.#fill(count, false);
    const added = this.#groupCells?.add({ page: 0, offsets: stepRows, count }) ?? 0;
    let taken = added;
    for (let i = added; i < count; i += 1) {
      if (this.#isAfterPage?.(stepRows[i]!)) taken += 1;
      else declined[stepRows[i]!] = 1;
    }
    return taken;
  }

  #fill(count: number, isEarly: boolean): void {
    for (const [i, { cells, dictionary, makesGroups }] of this.#columns.entries()) {
      if (this.#areEarly[i] !== isEarly) continue;
      if (makesGroups) dictionary.chunksMax = 1 + Math.floor(this.#groups!.bytes / 4 / chunkBytes);
      this.#fillers[i]!.fill(this.#batch!, cells, stepRows, count, Number.POSITIVE_INFINITY);
    }
  }
}

function labelBytesOf(block: LogBlock, row: number): number {
  const { headers, keyLengths, valueLengths } = block.slices;
  const index = block.first + row;
  return headers?.get(index) === undefined ? keyLengths[index]! : block.load(row).bytes - valueLengths[index]!;
}

function batchOf(block: LogBlock, declined: Uint8Array): Batch {
  const { slices, first, decoded } = block;
  return {
    decoded,
    offsets: everyOffset,
    declined,
    vectorOf: (index) => decoded.vectors[index]!,
    placeOf(row, member) {
      if (member === 'partition') return slices.partition;
      return (member === 'time' ? slices.timestampsMs : slices.offsets)[first + row]!;
    },
    labelOf(row, reader) {
      const { chunk, valueStart } = block.load(row);
      return reader.reach(chunk.bytes, valueStart);
    },
  };
}
