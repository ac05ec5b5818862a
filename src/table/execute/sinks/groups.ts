import { createHash } from 'node:crypto';
import { isJson } from '../../../formats/documents/documents.ts';
import type { Path } from '../../../formats/documents/path.ts';
import type { Document } from '../../../formats/json/bytes.ts';
import { QueryGroups } from '../../../query/groups/groups.ts';
import type { Order, Place } from '../../../query/order.ts';
import type { Query } from '../../../query/query.ts';
import { textBytesMax } from '../../../query/sort-values.ts';
import type { Clock } from '../../../runtime/clock.ts';
import { paced } from '../../../runtime/turns.ts';
import type { ColumnScan } from '../../columns/column-scan.ts';
import { GroupCells } from '../../columns/group-cells.ts';
import type { Block } from '../../columns/row-pages.ts';
import type { ViewedQuery } from '../../view.ts';
import { pageBytesMax, type QueryFacts, type QueryResult } from '../result.ts';
import { Best } from './best.ts';
import type { Sink } from './sink.ts';

/** Turns all groups of a query into its result. */
export type GroupsEnd = (query: Query, groups: QueryGroups, facts: QueryFacts, clock: Clock) => Promise<QueryResult>;

/** Adds matches to groups. It has no `remove`, because a row's effect on a total such as `$min` cannot be undone. */
export class GroupSink implements Sink<Promise<QueryResult>> {
  readonly groups: QueryGroups;
  readonly paths: readonly Path[];
  readonly result: (facts: QueryFacts) => Promise<QueryResult>;
  #cells: GroupCells | undefined;

  /** The query must have a grouping. */
  constructor(query: Query & Pick<ViewedQuery, 'keeper'>, clock: Clock, end: GroupsEnd = groupPage) {
    this.groups = new QueryGroups(query.grouping!, query.keeper !== undefined);
    this.paths = query.grouping!.paths;
    this.result = (facts) => end(query, this.groups, facts, clock);
  }

  get bytes(): number {
    return this.groups.bytes;
  }

  add(_id: number, document: Document): boolean {
    if (!isJson(document)) return false;
    this.groups.add(document);
    return true;
  }

  addCells(scan: ColumnScan, block: Block): number {
    this.#cells ??= new GroupCells(scan, this.groups);
    const added = block.count === 0 ? 0 : this.#cells.add(block);
    block.offsets.copyWithin(0, added, block.count);
    return block.count - added;
  }
}

/** Sorts the groups, and returns the page that the query asks for. Rejects with `too_many_groups`. */
export async function groupPage(
  { order, limit, after }: Query,
  groups: QueryGroups,
  facts: QueryFacts,
  clock: Clock,
): Promise<QueryResult> {
  const placeOf = groupPlaces(order, groups);
  const best = new Best(limit, after);
  const pace = paced(clock);
  for (let group = 0; group < groups.counts.length; group += 1) {
    const turn = pace();
    if (turn !== undefined) await turn;
    const place = placeOf(group);
    if (best.admits(place)) best.add(group, place);
  }
  const chosen = best.sorted();
  return resultOfGroups(groups, chosen, best.bound !== undefined, facts, clock);
}

/** A group with its place in the order, and with its JSON once a result has shown it. */
export type PlacedGroup = readonly [group: number, place: Place] & { json?: string };

/** Returns a function that gives the place of a group in the order. */
export function groupPlaces(order: Order, groups: QueryGroups): (group: number) => Place {
  const { by, names } = groups.grouping;
  const sorted = order.fields.map(({ path }) => names.indexOf(path.name));
  return (group) => {
    const textOf = (member: number): string => shortened(groups.textOf(group, member));
    return order.placeOfTexts(sorted.map(textOf), by.map((_, field) => textOf(field)).join(''));
  };
}

/** Makes a result of as many of the chosen groups as fit into a page. Rejects with `too_many_groups`. */
export async function resultOfGroups(
  groups: QueryGroups,
  chosen: readonly PlacedGroup[],
  hasMore: boolean,
  { index, examined, notJson, undecodedField, positions }: QueryFacts,
  clock: Clock,
): Promise<QueryResult> {
  const pace = paced(clock);
  const page: string[] = [];
  let bytes = 0;
  for (const each of chosen) {
    if (bytes >= pageBytesMax) break;
    const turn = each.json === undefined ? pace() : undefined;
    if (turn !== undefined) await turn;
    each.json ??= groups.jsonOf(each[0]);
    page.push(each.json);
    bytes += each.json.length;
  }
  return {
    entries: [],
    groups: page,
    idleFields: groups.idleFields,
    passedOver: groups.passedOver,
    groupedRows: groups.counts.reduce((sum, count) => sum + count, 0),
    after: hasMore || page.length < chosen.length ? chosen[page.length - 1]![1] : undefined,
    count: undefined,
    index,
    examined,
    notJson,
    undecodedField,
    positions,
  };
}

/**
 * Replaces the end of a long text with a hash. A group's values go into the cursor for the next page, which must stay
 * short. The hash keeps different values different.
 */
function shortened(text: string): string {
  if (text.length <= textBytesMax) return text;
  return text.slice(0, textBytesMax) + createHash('sha256').update(text, 'latin1').digest().toString('latin1', 0, 16);
}
