import { type Reached, shown } from '../../formats/documents/path.ts';
import { timeMarkAt } from '../../formats/documents/value-text.ts';
import { type Document, firstItem, missing, nextItem, openBrace } from '../../formats/json/bytes.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { passedKindOf, unrangedKindOf } from '../hints/passed-over.ts';
import { Extremes, KeptExtremes } from './extremes.ts';
import { type Aggregate, type Grouping, readsTextAt } from './grouping.ts';
import { groupLimits } from './limits.ts';
import { RangeIds } from './range-ids.ts';
import { type Operand, operandOf, type Pairs, Subtotal, Sums, type Totals } from './totals.ts';
import { jsonOfValue, nullValue, valueTextAt, valueTextOf } from './value-texts.ts';

/** All ids of values and of combinations are below this number. */
const idEnd = 2 ** 17;
/**
 * Limits the bytes of all serialized groups. It is higher than `allBytes`, because they hold their texts and numbers in
 * Base64.
 */
const stateBytesMax = 3 * groupLimits.allBytes;

const tooManyBytes = `The values of all groups may have up to ${groupLimits.allBytes} bytes. Narrow the filter, or use shorter fields.`;
const inTooManyGroups = `A row may count in up to ${groupLimits.groupsOfRow} groups, and one has more items in the arrays of "by". Leave it out by the filter, or group by fewer arrays.`;

/** Holds the distinct values of one field in `by`, and their combinations with the values of the preceding fields. */
interface Level {
  readonly idOfValue: Map<string, number>;
  readonly values: string[];
  /**
   * Gives an id to each combination of values in the fields up to this one. The map's key packs two ids as
   * `before * idEnd + id`. `before` identifies the combination in the preceding fields, and `id` the value in this
   * field.
   */
  readonly idOfPair: Map<number, number>;
  readonly pairs: number[];
}

/**
 * Collects the groups of one query while rows are added. Groups and values have ids that count from 0. Methods throw
 * `too_many_groups`.
 */
export class QueryGroups {
  readonly grouping: Grouping;
  /** The number of rows in each group. */
  readonly counts: number[] = [];
  /**
   * The running totals of all groups, with one item for each aggregate of the query, such as a `$sum`. The item for a
   * `$count` is undefined, because `counts` has its result.
   */
  readonly totals: readonly (Totals | undefined)[];
  /**
   * The kinds of values that the query could not use, such as text in a `$sum`. The response reports them as hints.
   * There is one set for each aggregate, and then one for each field to group by, with the values that fit none of its
   * ranges.
   */
  readonly passedOver: readonly Set<string>[];
  /** The ids of the ranges for each field of `by`. A field without `every` has undefined. */
  readonly rangeIds: readonly (RangeIds | undefined)[];
  readonly #levels: readonly Level[];
  readonly #groupsMax: number;
  #bytes = 0;
  #stateBytes = 0;
  /** Grows whenever a value is noted in `passedOver`. */
  #passes = 0;

  /** Set `areKept` if rows will be removed. */
  constructor(grouping: Grouping, areKept = false) {
    this.grouping = grouping;
    this.totals = grouping.values.map((aggregate) => totalsOf(aggregate, areKept));
    this.passedOver = grouping.names.map(() => new Set());
    this.rangeIds = grouping.ranges.map(
      (ranges, field) => ranges && new RangeIds(ranges, (text) => this.idOf(field, text)),
    );
    this.#levels = grouping.by.map(() => ({ idOfValue: new Map(), values: [], idOfPair: new Map(), pairs: [] }));
    this.#groupsMax = Math.min(groupLimits.groups, Math.floor(groupLimits.valuesOfAllGroups / grouping.values.length));
    if (grouping.by.length === 0) this.#addGroup();
  }

  /** Estimates the memory that the groups take. */
  get bytes(): number {
    const cached = this.rangeIds.reduce((sum, ids) => sum + (ids?.bytes ?? 0), 0);
    return cached + 2 * this.#bytes + this.counts.length * (160 * this.#levels.length + 48 * this.totals.length);
  }

  /** The fields for which no row had a usable value. They may be misspelled. */
  get idleFields(): string[] {
    const { by, values } = this.grouping;
    return [
      ...by.filter((_, field) => this.counts.every((rows, group) => !rows || this.textOf(group, field) === nullValue)),
      ...values.flatMap(({ path }, member) =>
        path && this.counts.every((_, group) => this.totals[member]!.isEmpty(group)) ? path : [],
      ),
    ].map(({ name }) => name);
  }

  /** Adds a row that matches, and returns its groups. The document must be valid. */
  add(document: Document): readonly number[] {
    const groups = this.#groupsOfRow(document);
    if (groups.length === 0) return groups;
    for (const group of groups) this.counts[group]! += 1;
    for (const [member, { path }] of this.grouping.values.entries()) {
      const operand = path && this.operandOf(member, path.reach(document));
      if (operand !== undefined) for (const group of groups) this.addTo(member, group, operand);
    }
    return groups;
  }

  /**
   * Takes back a row that was added, and returns its groups, which stay even if they are empty now. Returns undefined
   * if the groups can no longer be used: a total is unknown, or the row may have been the only cause of a hint.
   */
  remove(document: Document): readonly number[] | undefined {
    const passes = this.#passes;
    const groups = this.#groupsOfRow(document);
    for (const group of groups) this.counts[group]! -= 1;
    for (const [member, { path }] of groups.length === 0 ? [] : this.grouping.values.entries()) {
      const operand = path && this.operandOf(member, path.reach(document));
      if (operand === undefined) continue;
      for (const group of groups) {
        const bytes = this.totals[member]!.remove?.(group, operand);
        if (bytes === undefined) return undefined;
        this.#grow(bytes);
      }
    }
    return this.#passes === passes ? groups : undefined;
  }

  #groupsOfRow(document: Document): readonly number[] {
    const ids = this.grouping.by.map((path, field) =>
      this.idsOf(field, path.reach(document), readsTextAt(path, document.types)),
    );
    return this.groupsOf(ids);
  }

  #passOver(member: number, kind: string): void {
    this.passedOver[member]!.add(kind);
    this.#passes += 1;
  }

  /**
   * Returns the value that a row adds to one aggregate, such as a sum. If the row's value is unusable, it records its
   * kind for a hint and returns undefined.
   */
  operandOf(member: number, first: Reached): Operand | Subtotal | undefined {
    const { by, values } = this.grouping;
    const path = values[member]!.path!;
    const reached = path.throughItems(first);
    const { at, depth } = reached;
    const addsItems =
      at !== missing &&
      depth < path.parts.length &&
      this.totals[member] instanceof Sums &&
      // If a field of the same array makes the groups, each item's group would get the numbers of all other items.
      !by.some(({ parts }) => path.parts.every((part, i) => i >= depth || part === parts[i]));
    if (!addsItems) return this.#singleOperandOf(member, reached);
    const subtotal = new Subtotal();
    this.#addItems(member, reached, subtotal);
    return subtotal;
  }

  #addItems(member: number, reached: Reached, subtotal: Subtotal): void {
    const path = this.grouping.values[member]!.path!;
    const { document, at, depth } = reached;
    if (at === missing || depth === path.parts.length) {
      const operand = this.#singleOperandOf(member, reached);
      if (operand !== undefined) subtotal.take(operand);
      return;
    }
    const { bytes, end } = document;
    for (let item = firstItem(bytes, at, end); item !== missing; item = nextItem(bytes, item, end)) {
      if (bytes[item] !== openBrace) continue;
      this.#addItems(member, path.throughItems(path.reachFrom(document, item, depth)), subtotal);
    }
  }

  #singleOperandOf(member: number, reached: Reached): Operand | undefined {
    const aggregate = this.grouping.values[member]!;
    const operand = operandOf(aggregate, reached);
    const kind = operand === undefined ? passedKindOf(reached) : undefined;
    if (kind !== undefined) this.#passOver(member, kind);
    return operand;
  }

  addTo(member: number, group: number, operand: Operand | Subtotal): void {
    this.#grow(this.totals[member]!.add(group, operand));
  }

  addAllTo(member: number, pairs: Pairs, numbers: Float64Array, codes: Uint32Array): void {
    this.#grow(this.totals[member]!.addAll(pairs, numbers, codes));
  }

  /**
   * Returns the ids of the values by which one field of `by` groups a row. As in a filter, the items of an array count
   * separately. Each id occurs once. `readsText` is that of the row's own table, because a query of the log may group
   * several tables.
   */
  idsOf(field: number, reached: Reached, readsText: boolean): number[] {
    const ids = new Set<number>();
    this.grouping.by[field]!.someFrom(reached, (document, at, isSpread) => {
      if (!isSpread) ids.add(this.#idAt(field, document, at, readsText));
      if (ids.size > groupLimits.groupsOfRow) throw refusal(inTooManyGroups);
      return false;
    });
    return [...ids];
  }

  #idAt(field: number, document: Document, at: number, readsText: boolean): number {
    const ranges = this.grouping.ranges[field];
    if (ranges === undefined) return this.idOf(field, valueTextAt(document, at));
    if (ranges.areTimes && !readsText && timeMarkAt(document, at) === 0) {
      return this.idOfUnranged(field, unrangedKindOf(document, at));
    }
    const point = ranges.pointAt(document, at);
    if (!Number.isNaN(point)) return this.rangeIds[field]!.idOf(point);
    const text = ranges.textAt(document, at);
    return text === undefined ? this.idOfUnranged(field, unrangedKindOf(document, at)) : this.idOf(field, text);
  }

  /**
   * Handles a value that the field's `every` cannot place in any range. It records the value's kind for a hint, and
   * returns the id of `null` in its place.
   */
  idOfUnranged(field: number, kind: string | undefined): number {
    if (kind !== undefined) this.#passOver(this.totals.length + field, kind);
    return this.idOf(field, nullValue);
  }

  /**
   * Returns the id of a value in one of the fields to group by, and adds the value if it is new. `text` is the value as
   * `valueTextAt` encodes it. With only one such field, the result is also the id of the group.
   */
  idOf(field: number, text: string): number {
    const { idOfValue, values } = this.#levels[field]!;
    const known = idOfValue.get(text);
    if (known !== undefined) return known;
    this.#checkSize(text, field);
    this.#checkRoom(values.length);
    this.#grow(text.length);
    idOfValue.set(text, values.length);
    if (this.#levels.length === 1) this.#addGroup();
    return values.push(text) - 1;
  }

  /**
   * Extends a combination of values by one field, and returns the id of the result. `before` identifies the values of
   * the preceding fields, and `id` the value of this field. After the last field, the result is the id of the group.
   */
  combined(field: number, before: number, id: number): number {
    if (field === 0) return id;
    const { idOfPair, pairs } = this.#levels[field]!;
    const pair = before * idEnd + id;
    const known = idOfPair.get(pair);
    if (known !== undefined) return known;
    this.#checkRoom(pairs.length);
    idOfPair.set(pair, pairs.length);
    const combination = pairs.push(pair) - 1;
    if (field < this.#levels.length - 1) return combination;
    this.#addGroup();
    // A new group has been added. Count its value in each field of `by` toward the memory limit. Do so even if other
    // groups have the same value, because each group gets its own copy later, when the groups are sorted or serialized.
    for (let each = 0; each <= field; each += 1) this.#grow(this.textOf(combination, each).length);
    return combination;
  }

  /** Returns the groups of a row, given the ids of its values in each field. */
  groupsOf(lists: readonly (readonly number[])[]): readonly number[] {
    if (lists.length === 1) return lists[0]!;
    const count = lists.reduce((product, { length }) => product * length, 1);
    if (count > groupLimits.groupsOfRow) throw refusal(inTooManyGroups);
    let combinations = count === 0 ? [] : [0];
    for (const [field, ids] of lists.entries()) {
      combinations = combinations.flatMap((before) => ids.map((id) => this.combined(field, before, id)));
    }
    return combinations;
  }

  /**
   * Returns one output field of a group, encoded as a string that sorts like the value. `member` is the output field's
   * index: the fields to group by come first, and then the aggregates.
   */
  textOf(group: number, member: number): string {
    const levels = this.#levels;
    if (member >= levels.length) {
      return this.totals[member - levels.length]?.textOf(group) ?? valueTextOf(this.counts[group]!);
    }
    let id = group;
    for (let field = levels.length - 1; field > member; field -= 1) id = Math.floor(levels[field]!.pairs[id]! / idEnd);
    const { values, pairs } = levels[member]!;
    return values[member === 0 ? id : pairs[id]! % idEnd]!;
  }

  jsonOf(group: number): string {
    const members = this.grouping.names.map((name, member) => {
      const text = this.textOf(group, member);
      this.#checkSize(text, member);
      return `${JSON.stringify(name)}:${jsonOfValue(text)}`;
    });
    return `{${members}}`;
  }

  /**
   * Serializes a group, so that another node can `merge` it. Call it only once for each group, because each call counts
   * against a limit.
   */
  stateOf(group: number): string {
    const keys = this.#levels.map((_, field) => Buffer.from(this.textOf(group, field), 'latin1').toString('base64'));
    const state = [this.counts[group], ...keys, ...this.totals.map((totals) => totals?.stateOf(group) ?? '')].join();
    // Add up the size of the serialized groups, which the next line limits. The limit on the groups' memory is not
    // enough, because a serialized sum may have hundreds of digits.
    this.#stateBytes += state.length;
    if (this.#stateBytes > stateBytesMax) throw refusal(tooManyBytes);
    return state;
  }

  /** Adds a group that another node has serialized with `stateOf`. */
  merge(state: string): void {
    const [count, ...members] = state.split(',');
    const keys = members.splice(0, this.#levels.length);
    const [group] = this.groupsOf(
      keys.map((key, field) => [this.idOf(field, Buffer.from(key, 'base64').toString('latin1'))]),
    );
    this.counts[group!]! += Number(count);
    for (const [member, totals] of this.totals.entries()) this.#grow(totals?.merge(group!, members[member]!) ?? 0);
  }

  #addGroup(): void {
    for (const totals of this.totals) totals?.addGroup(this.counts.length);
    this.counts.push(0);
  }

  #checkRoom(count: number): void {
    if (count < this.#groupsMax) return;
    const reason = this.#groupsMax < groupLimits.groups ? ' with so many values' : '';
    const cure = this.grouping.hasRanges ? 'make "every" larger' : 'group by a field with fewer different values';
    throw refusal(`A query${reason} may have up to ${this.#groupsMax} groups. Narrow the filter, or ${cure}.`);
  }

  #checkSize(text: string, member: number): void {
    if (text.length <= groupLimits.valueBytes) return;
    throw refusal(
      `A value of ${shown(this.grouping.names[member]!)} has more than ${groupLimits.valueBytes} bytes. Leave it out by the filter, or name a field inside it.`,
    );
  }

  #grow(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes > groupLimits.allBytes) throw refusal(tooManyBytes);
  }
}

/** Returns new totals for the aggregate, or undefined for `$count`, which needs none. Only kept totals can `remove`. */
function totalsOf({ operator }: Aggregate, areKept: boolean): Totals | undefined {
  if (operator === '$count') return undefined;
  if (operator === '$sum' || operator === '$avg') return new Sums(operator === '$avg');
  return new (areKept ? KeptExtremes : Extremes)(operator === '$max');
}

function refusal(detail: string): BitacoraError {
  return new BitacoraError('too_many_groups', detail);
}
