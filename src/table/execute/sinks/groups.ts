import { createHash } from 'node:crypto';
import { isJson } from '../../../formats/documents/documents.ts';
import type { Path } from '../../../formats/documents/path.ts';
import type { Document } from '../../../formats/json/bytes.ts';
import { Groups } from '../../../query/groups/groups.ts';
import type { Query } from '../../../query/query.ts';
import { textBytesMax } from '../../../query/sort-values.ts';
import type { Clock } from '../../../runtime/clock.ts';
import { paced } from '../../../runtime/turns.ts';
import type { ColumnScan } from '../../columns/column-scan.ts';
import { GroupCells } from '../../columns/group-cells.ts';
import type { Block } from '../../columns/row-pages.ts';
import { pageBytesMax, type QueryFacts, type QueryResult } from '../result.ts';
import { Best } from './best.ts';
import type { Sink } from './sink.ts';

/** Turns all groups of a query into its result. */
export type GroupsEnd = (query: Query, groups: Groups, facts: QueryFacts, clock: Clock) => Promise<QueryResult>;

/** Adds matches to groups. It has no `remove`, because a row's effect on a total such as `$min` cannot be undone. */
export class GroupSink implements Sink<Promise<QueryResult>> {
  readonly groups: Groups;
  readonly paths: readonly Path[];
  readonly result: (facts: QueryFacts) => Promise<QueryResult>;
  #cells: GroupCells | undefined;

  /** The query must have a grouping. */
  constructor(query: Query, clock: Clock, end: GroupsEnd = groupPage) {
    this.groups = new Groups(query.grouping!);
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
  groups: Groups,
  facts: QueryFacts,
  clock: Clock,
): Promise<QueryResult> {
  const { by, names } = groups.grouping;
  const sorted = order.fields.map(({ path }) => names.indexOf(path.name));
  const best = new Best(limit, after);
  const pace = paced(clock);
  for (let group = 0; group < groups.counts.length; group += 1) {
    const turn = pace();
    if (turn !== undefined) await turn;
    const textOf = (member: number): string => shortened(groups.textOf(group, member));
    const place = order.placeOfTexts(sorted.map(textOf), by.map((_, field) => textOf(field)).join(''));
    if (best.admits(place)) best.add(group, place);
  }
  const page: string[] = [];
  const chosen = best.sorted();
  let bytes = 0;
  for (const [group] of chosen) {
    if (bytes >= pageBytesMax) break;
    const turn = pace();
    if (turn !== undefined) await turn;
    page.push(groups.jsonOf(group));
    bytes += page.at(-1)!.length;
  }
  return {
    ...facts,
    entries: [],
    groups: page,
    idleFields: groups.idleFields,
    passedOver: groups.passedOver,
    groupedRows: groups.counts.reduce((sum, count) => sum + count, 0),
    after: page.length < chosen.length ? chosen[page.length - 1]![1] : best.bound,
    count: undefined,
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
