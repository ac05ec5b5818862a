import type { Clause, Condition, TextRange } from '../../formats/query/filter.ts';
import type { Query } from '../../formats/query/query.ts';
import { successor } from '../../formats/query/value-text.ts';
import { cut, type FieldIndex, sections, textBytesMax } from '../index/field-index.ts';

/** Entries of an index to examine. */
export interface Stretch {
  readonly index: FieldIndex;
  readonly from: string;
  readonly to: string;
  /** Set if they are in the order of the query's first sort field, whose text follows this beginning. */
  readonly sortedAfter: string | undefined;
  /** Each entry is that of a match, unless its value is not JSON or has changed since it was indexed. */
  readonly hasOnlyMatches: boolean;
  /** Nothing but the id follows the text of the first sort field. */
  readonly endsWithSort: boolean;
}

/** Stretches that have an entry for every document that matches. */
export type Plan = readonly Stretch[];

/** Limits the combinations of values in several `$in`. The filters of an `$or` share this limit. */
const beginningsMax = 4_000;
const entryBytes = 12;
/** An entry of an index takes about as long as this many rows in columns. */
const entryCost = 16;
const wideEntriesMin = 20_000;
const unindexedEnd = successor(sections.unindexed);

/** The cheapest way through indexes. `costsOf` compares several; by default, by the sizes of their stretches. undefined: none helps. */
export function planOf(
  { filter, grouping, order, limit, isCount }: Query,
  indexes: readonly FieldIndex[],
  costsOf = (plans: readonly Plan[]): readonly number[] => costsBySize(plans, isCount || grouping ? 0 : limit),
): Plan | undefined {
  const built = indexes.filter(({ isBuilt }) => isBuilt);
  const cheapest = (clause: Clause, sortedBy: string | undefined, combinationsMax: number): Plan | undefined => {
    const plans: Plan[] = [];
    for (const index of built) {
      const { name } = index.paths[0]!;
      if (name !== sortedBy && !clause.conditions.some(({ path }) => path.name === name)) continue;
      const plan = planIn(index, clause.conditions, clause === filter && filter.isExact, sortedBy, combinationsMax);
      if (plan !== undefined) plans.push(plan);
    }
    for (const clauses of clause.alternatives) {
      const share = combinationsMax / clause.alternatives.length / clauses.length;
      const parts = clauses.map((each) => cheapest(each, undefined, share));
      if (!parts.includes(undefined)) plans.push((parts as Plan[]).flat());
    }
    if (plans.length < 2) return plans[0];
    const costs = costsOf(plans);
    return plans[costs.indexOf(Math.min(...costs))];
  };
  return built.length === 0
    ? undefined
    : cheapest(filter, grouping ? undefined : order.fields[0]?.path.name, beginningsMax);
}

export function isSorted(plan: Plan): boolean {
  return plan.some(({ sortedAfter }) => sortedAfter !== undefined);
}

/** Whether the plan has so many entries that columns would pass over all rows in less time. */
export function isWide(plan: Plan, rowCount: number): boolean {
  return areMany(entriesOf(plan), rowCount);
}

/** An estimate. */
export function entriesOf(plan: Plan): number {
  return sizeOf(plan) / entryBytes;
}

/** The same for a number of entries. */
export function areMany(entries: number, rowCount: number): boolean {
  return entries > Math.max(wideEntriesMin, rowCount / entryCost);
}

function sizeOf(plan: Plan): number {
  return plan.reduce((sum, { index, from, to }) => sum + index.texts.bytesBetween(from, to), 1);
}

function costsBySize(plans: readonly Plan[], limit: number): number[] {
  const sizes = plans.map(sizeOf);
  const smallest = Math.min(...sizes);
  // A sorted walk ends at the limit, which it reaches the sooner the more of its entries match.
  return sizes.map((size, i) => (isSorted(plans[i]!) ? Math.min(size, (limit * entryBytes * size) / smallest) : size));
}

function planIn(
  index: FieldIndex,
  all: readonly Condition[],
  isExact: boolean,
  sortedBy: string | undefined,
  combinationsMax: number,
): Plan | undefined {
  let beginnings = [''];
  // The size of a filter limits each list by itself.
  const areTooMany = ({ length }: readonly unknown[]): boolean =>
    length > 1 && beginnings.length > 1 && length * beginnings.length > combinationsMax;
  let fixed = 0;
  let conditions: readonly Condition[] = [];
  for (; fixed < index.paths.length; fixed += 1) {
    const { name } = index.paths[fixed]!;
    conditions = all.filter(({ path }) => path.name === name);
    const points = conditions.find((each) => each.points !== undefined)?.points;
    if (points === undefined || areTooMany(points)) break;
    const longer: string[] = [];
    for (const beginning of beginnings) for (const point of points) longer.push(beginning + cut(point));
    beginnings = longer;
    conditions = [];
  }
  const isInOrder = sortedBy !== undefined && index.paths[fixed]?.name === sortedBy;
  if (conditions.some(({ ranges }) => areTooMany(ranges))) conditions = [];
  if (fixed === 0 && conditions.length === 0 && !isInOrder) return undefined;
  const hasOnlyMatches = isExact && areUsed(all, index, fixed, conditions);
  const endsWithSort = isInOrder && fixed + 1 === index.paths.length;
  const plan: Stretch[] = [];
  const push = (from: string, to: string, sortedAfter: string | undefined, isSingle: boolean): void => {
    plan.push({ index, from, to, sortedAfter, hasOnlyMatches: isSingle && hasOnlyMatches, endsWithSort });
  };
  const add = (section: string, ranges: readonly TextRange[] | undefined): void => {
    const isSingle = section === sections.single;
    for (const rest of beginnings) {
      const beginning = section + rest;
      const sortedAfter = isInOrder && isSingle ? beginning : undefined;
      if (ranges === undefined) push(beginning, successor(beginning), sortedAfter, isSingle);
      for (const [from, to] of ranges ?? []) {
        const end = to.length > textBytesMax ? successor(cut(to)) : to;
        push(beginning + cut(from), beginning + end, sortedAfter, isSingle);
      }
    }
  };
  const ranges = conditions.map((condition) => condition.ranges);
  add(sections.single, ranges.length === 0 ? undefined : ranges.reduce(common));
  // Each condition may hold for another item of an array.
  add(sections.several, ranges[0]);
  push(sections.unindexed, unindexedEnd, undefined, false);
  return plan;
}

/** Whether the stretches follow from all conditions, uncut: one for each of the first `fixed` fields, and `next` for the field after them. */
function areUsed(all: readonly Condition[], { paths }: FieldIndex, fixed: number, next: readonly Condition[]): boolean {
  const isUsed = (condition: Condition): boolean => {
    const { name } = condition.path;
    if (condition.ranges.some(([from, to]) => from.length >= textBytesMax || to.length >= textBytesMax)) return false;
    if (next.includes(condition)) return true;
    const at = paths.findIndex((path) => path.name === name);
    return at >= 0 && at < fixed && all.every((other) => other === condition || other.path.name !== name);
  };
  return all.every(isUsed);
}

function common(these: readonly TextRange[], those: readonly TextRange[]): readonly TextRange[] {
  const pairs = these.flatMap(([from, to]) =>
    those.map(([otherFrom, otherTo]): TextRange => [from > otherFrom ? from : otherFrom, to < otherTo ? to : otherTo]),
  );
  return [
    ...new Map(
      pairs.filter(([from, to]) => from < to).map((range) => [`${range[0].length} ${range.join('')}`, range]),
    ).values(),
  ];
}
