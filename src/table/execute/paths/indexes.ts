import { successor } from '../../../formats/documents/value-text.ts';
import { shortText } from '../../../formats/sort-text.ts';
import type { Visited } from '../../../store/sorted-texts.ts';
import { idBytes } from '../../index/field-index.ts';
import { chained, compare, listWalk, type Walk } from '../../index/walk.ts';
import { type AccessPath, costs, type Offer, type Search } from '../search.ts';
import type { Best } from '../sinks/best.ts';
import { OwnEntries } from './own-entries.ts';
import { ownCostsOf, ownEntryCount } from './own-sample.ts';
import { entriesOf, indexesOf, isSorted, type Stretch, type Stretches, stretchesOf } from './stretches.ts';

/**
 * Plans a query that finds its rows through the table's indexes. By default it chooses the index with the fewest
 * entries to read. The response names that index, which would tell a client with limited rights something about rows
 * that it may not see. So for a named view the index is chosen by fixed rules, and for a client that is limited to key
 * prefixes by a sample of the client's own rows.
 */
export const throughIndexes: AccessPath = (search) => {
  const { query } = search;
  const { format, indexes } = search.parts;
  const { all } = indexes;
  const { view } = query;
  const usable = query.index === undefined ? all : all.filter(({ name }) => name === query.index);
  const costsOf = view.filter ? costsByRule(view.claimedFields) : view.hidesRows ? ownCostsOf(search) : undefined;
  const stretches = stretchesOf(query, format, usable, costsOf);
  if (stretches === undefined) return undefined;
  const used = indexesOf(stretches);
  return new IndexOffer(
    stretches,
    search,
    used.length === 1 ? used[0]!.name : used.map(({ name }) => name).join(' or '),
  );
};

/**
 * Returns a function that ranks the candidate indexes for a named view. It uses fixed rules instead of index sizes,
 * because the response names the chosen index, and must reveal nothing about hidden rows. In order of importance, it
 * prefers an index that:
 * 1. begins with a field that the view compares with the client's claims,
 * 2. has more fields that the filter compares for equality,
 * 3. is in the query's sort order.
 */
function costsByRule(claimed: readonly string[]): (choices: readonly Stretches[]) => number[] {
  const meritOf = ({ index, fixed }: Stretch): number =>
    2 * fixed + (index.fields.slice(0, fixed || 1).some((name) => claimed.includes(name)) ? 100 : 0);
  return (choices) =>
    choices.map((each) => -each.reduce((least, one) => Math.min(least, meritOf(one)), 1_000) - Number(isSorted(each)));
}

/**
 * Plans a later page of a sorted query through the `PagingIndex`, a temporary index on the sort field. Without it, each
 * page would examine all matches again. The index is internal, so the response does not report it.
 */
export const throughPagingIndex: AccessPath = (search, costToBeat) => {
  const { query, best } = search;
  const { rows, paging, format } = search.parts;
  const [field] = query.order.fields;
  if (field === undefined || query.after === undefined || best === undefined || query.index !== undefined) {
    return undefined;
  }
  if (query.view.hidesRows || !query.view.hasAllKeys) return undefined;
  if (rows.idEnd <= costs.fewRows || costToBeat <= costs.fewRows * costs.jump) return undefined;
  const index = paging?.forPage(field.path.name);
  const stretches =
    index && stretchesOf(query, format, [index])?.map((stretch) => ({ ...stretch, hasOnlyMatches: false }));
  return stretches && new IndexOffer(stretches, search, undefined);
};

/**
 * A plan that finds rows by reading ranges of indexes. It is a class rather than a set of closures, because every small
 * query creates one and calls few of its methods.
 */
class IndexOffer implements Offer {
  /**
   * The index's name for the response. It is undefined if the plan uses the `PagingIndex`, the internal index for
   * clients that page through a sort.
   */
  readonly index: string | undefined;
  readonly #stretches: Stretches;
  readonly #search: Search;
  #entries: number | undefined;

  constructor(stretches: Stretches, search: Search, index: string | undefined) {
    this.index = index;
    this.#stretches = stretches;
    this.#search = search;
  }

  cost(): number {
    const { query, best } = this.#search;
    const mayEndEarly = best !== undefined && (query.order.fields.length === 0 || isSorted(this.#stretches));
    return (mayEndEarly || query.view.hidesRows ? costs.triedRows : entriesOf(this.#stretches)) * costs.jump;
  }

  expectedRows(examined: number): number {
    const { best, query } = this.#search;
    // Return 0 for a count or a grouping (`best` is undefined), so that the planner never switches to a full scan:
    // `cost` has already counted all entries in the index ranges. The exception is a client that may see only some rows
    // (`hidesRows`), because its plans get a fixed cost.
    if (best === undefined && !query.view.hidesRows) return 0;
    this.#entries ??= best === undefined ? ownEntryCount(this.#search, this.#stretches) : entriesOf(this.#stretches);
    return best === undefined ? this.#entries : Math.min(examined, this.#entries);
  }

  isIntact(): boolean {
    return this.#stretches.every(({ index }) => index.isBuilt);
  }

  open(): Walk {
    const search = this.#search;
    const { indexes, paging } = search.parts;
    const own = search.query.view.hasAllKeys ? undefined : new OwnEntries(this.#stretches, search);
    const walks: Walk[] = [];
    // First visit the rows that have changed since they were indexed, because the index could miss them. `this.index`
    // is undefined if the plan reads the internal `PagingIndex`, which has its own list of such rows. The table's other
    // indexes share one list, the backlog.
    if (this.index === undefined) walks.push(listWalk(paging!.changed));
    else if (indexes.backlog.size > 0) walks.push(listWalk(indexes.backlog.ids));
    // Read each index range (`stretch`), unless its section of the index is empty. An index has separate sections for
    // rows with single values, rows with arrays, and rows that could not be indexed, and usually fills only one. If a
    // row enters an empty section during the query, it is handled like any other changed row.
    for (const stretch of this.#stretches) {
      if (stretch.index.texts.mayBeginWith(stretch.from.charCodeAt(0))) walks.push(indexWalk(stretch, search, own));
    }
    return own?.beside(chained(walks)) ?? chained(walks);
  }
}

function indexWalk(stretch: Stretch, { query, best }: Search, own: OwnEntries | undefined): Walk {
  const { order, after, grouping } = query;
  const { index, sortedAfter } = stretch;
  let { from, to } = stretch;
  const sorts = order.fields.length;
  const decides =
    grouping === undefined && stretch.hasOnlyMatches && (sorts === 0 || (sorts === 1 && stretch.endsWithSort));
  const descends = sortedAfter !== undefined && order.fields[0]!.isDescending;
  /** Leaves out the entries whose first sort field is lower than `low`, or higher than `high`. */
  const narrow = (low: string | undefined, high: string | undefined): void => {
    if (low !== undefined && sortedAfter + low > from) from = sortedAfter + low;
    const end = high === undefined ? to : successor(sortedAfter + high);
    if (end < to) to = end;
  };
  let bound: Best['bound'];
  if (sortedAfter !== undefined) narrow(descends ? undefined : after?.first, descends ? after?.first : undefined);
  return (examine) => {
    let isDone = true;
    const visit = ({ text, length, id }: Visited): boolean => {
      if (sortedAfter !== undefined && bound !== best!.bound) {
        ({ bound } = best!);
        narrow(descends ? bound!.first : undefined, descends ? undefined : bound!.first);
      }
      if (descends ? compare(text, 0, length, from) < 0 : compare(text, 0, length, to) >= 0) return false;
      const first = !decides
        ? undefined
        : sortedAfter === undefined
          ? ''
          : shortText(text, sortedAfter.length, length - idBytes);
      // Check after each row that the index still exists. Examining a row may add values to the column cache, and the
      // memory budget may then evict this index, if it is the temporary `PagingIndex`.
      if (examine(id, first) && index.isBuilt) return true;
      if (descends) to = shortText(text, 0, length);
      else from = `${shortText(text, 0, length)}\0`;
      isDone = false;
      return false;
    };
    const texts = own?.textsOf(stretch) ?? index.texts;
    if (descends) texts.walkDown(to, visit);
    else texts.walkUp(from, visit);
    return isDone;
  };
}
