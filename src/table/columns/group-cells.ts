import { zoneWork } from '../../formats/times/zone.ts';
import type { QueryGroups } from '../../query/groups/groups.ts';
import { groupLimits } from '../../query/groups/limits.ts';
import type { RangeIds } from '../../query/groups/range-ids.ts';
import type { Operand, Pairs, Subtotal } from '../../query/groups/totals.ts';
import { valueTextOf } from '../../query/groups/value-texts.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { withRoomFor } from '../../runtime/with-room.ts';
import { type Cells, type Column, noCodes, pageRows } from './column.ts';
import type { ColumnScan } from './column-scan.ts';
import { codes, isShared } from './dictionary.ts';
import { countAll, lookUp, lookUpSlots } from './loops.ts';
import type { Block } from './row-pages.ts';

/**
 * Limits the (row, group) pairs that are collected from the columns for one block of rows. There can be more pairs than
 * rows, because a row may be in several groups. Rows of the block that do not fit under the limit are read one by one
 * instead.
 */
const pairsMax = 2 * pageRows;
/**
 * Limits the values that are fed into aggregates in one step of a grouping query. Each aggregate that reads a field
 * takes one value for each row and each group that the row is in. An exact sum may take a microsecond per value, so a
 * larger step would block the event loop for too long.
 */
const operandsMax = 8 * pageRows;
/** Limits the calls to `Intl` for time zones while one block of rows is grouped. The block ends early at this limit. */
const zoneAsksMax = 256;
const pairOffsets = new Uint16Array(pairsMax + groupLimits.groupsOfRow);
const pairGroups = new Int32Array(pairOffsets.length);
const singleIds = new Int32Array(groupLimits.fields);
/**
 * `FieldCells.idOf` returns this if a row has zero or several values to group by, as with an array. The ids of those
 * values are then in `FieldCells.ids`.
 */
const several = -1;
/**
 * The most ids that a grouping query caches for the arrays in one field. Grouping gives each distinct value an id. If a
 * row's field holds an array, each item has an id, and the list of those ids is cached for other rows with the same
 * array.
 */
const listedMax = 1 << 19;

/**
 * Reads the column of one field that the query groups by, and maps each row's value to the id that `QueryGroups` has
 * for that value.
 */
class FieldCells {
  /**
   * The extra result of `idOf` for a row that does not have exactly one value to group by, as with an array. Grouping
   * gives each distinct value of the field an id, and this list has the ids of the row's values. It may be empty, and
   * is valid only after `idOf` has returned `several`.
   */
  ids: readonly number[] = [];
  #cells!: Cells;
  /**
   * The times or numbers of the rows now being grouped, if the query groups this field into ranges (`every`). A row
   * with another kind of value has NaN. The array is undefined in other groupings, or if the column has no suitable
   * array of times or numbers for these rows.
   */
  #points: Float64Array | undefined;
  readonly #column: Column;
  readonly #rangeIds: RangeIds | undefined;
  readonly #areTimes: boolean;
  readonly #readsText: boolean;
  readonly #groups: QueryGroups;
  readonly #field: number;
  /** Caches the ids of doubles, or of the times of records. No column has both. */
  readonly #idOfNumber = new Map<number, number>();
  /**
   * Caches the group ids of each value in the column's dictionary, indexed by the value's dictionary code. An element
   * `n` means:
   * - 0: nothing is cached yet.
   * - Positive: the value has a single id, which is `n - 1`.
   * - Negative: the value has zero or several ids, which are in `#lists[-n - 1]`.
   */
  #known = new Int32Array(0);
  readonly #lists: (readonly number[])[] = [];
  #listed = 0;

  constructor(groups: QueryGroups, field: number, column: Column, readsText: boolean) {
    this.#readsText = readsText;
    this.#column = column;
    this.#groups = groups;
    this.#field = field;
    this.#rangeIds = groups.rangeIds[field];
    this.#areTimes = groups.grouping.ranges[field]?.areTimes ?? false;
  }

  turnTo(page: number): void {
    const cells = this.#column.pages[page]!;
    this.#cells = cells;
    const hasUnfitTimes = this.#column.hasTimeTexts && !this.#readsText;
    if (this.#areTimes) this.#points = hasUnfitTimes ? undefined : cells.moments;
    else this.#points = this.#rangeIds !== undefined && cells.codes === noCodes ? cells.numbers : undefined;
  }

  /**
   * The fast path for a grouping by one field. For each row in `offsets` from the index `first` on, it writes the row
   * and its group into `pairOffsets` and `pairGroups`. Returns the index at which it stopped.
   *
   * It stops at or shortly before a row that is not in exactly one group. It may also stop if a group is not cached, or
   * once the count of slow time zone look-ups reaches `asksEnd`.
   */
  pairKnown(offsets: Uint16Array, first: number, count: number, asksEnd: number): number {
    const end =
      this.#points === undefined
        ? lookUp(this.#cells.codes, this.#known, offsets, first, count, pairGroups)
        : this.#lookUpPoints(this.#points, offsets, first, count, asksEnd);
    if (end > first) pairOffsets.set(offsets.subarray(first, end), first);
    return end;
  }

  #lookUpPoints(points: Float64Array, offsets: Uint16Array, first: number, count: number, asksEnd: number): number {
    for (let row = first; ; row += 1) {
      row = lookUpSlots(points, this.#rangeIds!, offsets, row, count, pairGroups);
      const id = row === count || zoneWork.asks >= asksEnd ? several : this.idOf(offsets[row]!);
      if (id === several) return row;
      pairGroups[row] = id;
    }
  }

  idOf(offset: number): number {
    const point = this.#points === undefined ? Number.NaN : this.#points[offset]!;
    if (!Number.isNaN(point)) return this.#rangeIds!.idOf(point);
    const code = this.#cells.codes[offset]!;
    const known = code < this.#known.length ? this.#known[code]! : 0;
    if (known > 0) return known - 1;
    if (code === codes.number) return this.#idOfDouble(this.#cells.numbers[offset]!);
    if (code === codes.time) return this.#idOfRecordTime(offset);
    this.ids = known < 0 ? this.#lists[-known - 1]! : this.#read(code, offset);
    return this.ids.length === 1 ? this.ids[0]! : several;
  }

  #idOfDouble(number: number): number {
    if (this.#areTimes) return this.#groups.idOfUnranged(this.#field, 'numbers');
    if (this.#rangeIds !== undefined) return this.#rangeIds.idOf(number);
    let id = this.#idOfNumber.get(number);
    if (id === undefined) {
      id = this.#groups.idOf(this.#field, valueTextOf(number));
      this.#idOfNumber.set(number, id);
    }
    return id;
  }

  #idOfRecordTime(offset: number): number {
    // No time fits a range of numbers, so all times then have one id.
    const key = this.#rangeIds === undefined ? this.#cells.moments![offset]! : 0;
    return getOrAdd(this.#idOfNumber, key, () => this.#read(codes.time, offset)[0]!);
  }

  #read(code: number, offset: number): readonly number[] {
    const ids = this.#groups.idsOf(this.#field, this.#column.read(this.#cells, offset), this.#readsText);
    if (!isShared(code) || (ids.length !== 1 && this.#listed > listedMax)) return ids;
    this.#known = withRoomFor(code, this.#known);
    this.#known[code] = ids.length === 1 ? ids[0]! + 1 : -this.#lists.push(ids);
    if (ids.length !== 1) this.#listed += ids.length;
    return ids;
  }
}

/** Adds rows to a query's groups. It uses the values cached in columns, so the rows need not be decoded again. */
export class GroupCells {
  readonly #groups: QueryGroups;
  readonly #fields: readonly FieldCells[];
  /**
   * For each aggregate of the query, such as a `$sum`, the column that it reads. `$count` reads no column, and has
   * undefined.
   */
  readonly #operands: readonly (Column | undefined)[];
  readonly #pairsMax: number;

  /** `grouping` must have the types of the table that the columns belong to. */
  constructor(scan: Pick<ColumnScan, 'columnOf'>, groups: QueryGroups, grouping = groups.grouping) {
    const { by, values, readsText } = grouping;
    this.#groups = groups;
    this.#fields = by.map((path, field) => new FieldCells(groups, field, scan.columnOf(path), readsText[field]!));
    this.#operands = values.map(({ path }) => path && scan.columnOf(path));
    this.#pairsMax = Math.min(pairsMax, Math.floor(operandsMax / this.#operands.filter(Boolean).length));
  }

  /**
   * Adds the block's rows to the query's groups, in order, until it reaches a limit on the work per block. Returns how
   * many rows it has added, which is at least one. The query has to read the remaining rows one by one.
   */
  add({ page, offsets, count }: Pick<Block, 'page' | 'offsets' | 'count'>): number {
    const groups = this.#groups;
    const fields = this.#fields;
    for (const field of fields) field.turnTo(page);
    let row = 0;
    let pairs = 0;
    const asksEnd = zoneWork.asks + zoneAsksMax;
    for (; row < count && pairs < this.#pairsMax && zoneWork.asks < asksEnd; row += 1) {
      if (fields.length === 1 && row === pairs) {
        row = fields[0]!.pairKnown(offsets, row, count, asksEnd);
        pairs = row;
        if (row === count) break;
      }
      const offset = offsets[row]!;
      const group = fields.length === 1 ? fields[0]!.idOf(offset) : this.#groupOf(offset);
      if (group !== several) {
        pairOffsets[pairs] = offset;
        pairGroups[pairs++] = group;
      } else pairs = this.#addPairs(offset, pairs);
    }
    countAll(groups.counts, pairGroups, pairs);
    for (const [member, column] of this.#operands.entries()) if (column) this.#addOperands(member, column, page, pairs);
    return row;
  }

  /**
   * Returns the group of a row that has exactly one value in each grouping field. Otherwise returns `several`, and the
   * caller uses `#addPairs` to put the row into any number of groups. All fields are checked first, because combining
   * their values may create a group, which must not happen for a row that belongs to no group.
   */
  #groupOf(offset: number): number {
    const fields = this.#fields;
    for (let field = 0; field < fields.length; field += 1) {
      singleIds[field] = fields[field]!.idOf(offset);
      if (singleIds[field] === several) return several;
    }
    let group = 0;
    for (let field = 0; field < fields.length; field += 1) {
      group = this.#groups.combined(field, group, singleIds[field]!);
    }
    return group;
  }

  #addPairs(offset: number, first: number): number {
    const lists = this.#fields.map((field) => {
      const id = this.#fields.length === 1 ? several : field.idOf(offset);
      return id === several ? field.ids : [id];
    });
    let pairs = first;
    for (const group of this.#groups.groupsOf(lists)) {
      pairOffsets[pairs] = offset;
      pairGroups[pairs++] = group;
    }
    return pairs;
  }

  #addOperands(member: number, column: Column, page: number, pairs: number): void {
    const groups = this.#groups;
    const cells = column.pages[page]!;
    const { numbers, codes: byOffset } = cells;
    const added: Pairs = { offsets: pairOffsets, groups: pairGroups, count: pairs };
    groups.addAllTo(member, added, numbers, byOffset);
    if (byOffset === noCodes) return;
    let last: number = codes.missing;
    let operand: Operand | Subtotal | undefined;
    for (let pair = 0; pair < pairs; pair += 1) {
      const offset = pairOffsets[pair]!;
      if (byOffset[offset] === codes.number) continue;
      const identity = cells.identityOf(offset);
      if (identity !== last) operand = groups.operandOf(member, column.read(cells, offset));
      last = identity;
      if (operand !== undefined) groups.addTo(member, pairGroups[pair]!, operand);
    }
  }
}
