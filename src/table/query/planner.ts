import { throughIndexes, throughPagingIndex } from './paths/indexes.ts';
import { byKey, throughAllRows } from './paths/rows.ts';
import { type AccessPath, costs, keyCountOf, type Offer, type Search } from './search.ts';
import type { Walk } from './walk.ts';

/** A later path is chosen only if it costs less. */
const paths: readonly AccessPath[] = [throughIndexes, byKey, throughAllRows, throughPagingIndex];

/** A row takes about this many times longer in the order of keys than in that of ids: without columns, and with. */
const [keyCost, keyCostWithColumns] = [3, 30];
/** A private view leaves an index that has more than this part of its rows. It must not go by the columns, which depend on other rows. */
const privatePartMax = 1 / 4;
/** An index has this many rows to itself, or twice the limit, before a walk by key may take turns with it. */
const turnRowsMin = 256;

export function cheapestPlan(search: Search): Plan {
  let best: Offer | undefined;
  let costToBeat = Number.POSITIVE_INFINITY;
  for (const path of paths) {
    const offer = path(search, costToBeat);
    const cost = offer?.cost() ?? costToBeat;
    if (cost < costToBeat) [best, costToBeat] = [offer, cost];
  }
  return new Plan(best!, search);
}

export function planThroughAllRows(search: Search): Plan {
  return new Plan(throughAllRows(search, Number.POSITIVE_INFINITY)!, search);
}

/** Returns undefined if no index helps. */
export function planThroughIndexes(search: Search): Plan | undefined {
  const offer = throughIndexes(search, Number.POSITIVE_INFINITY);
  return offer && new Plan(offer, search);
}

/** A query does not bet on a walk that may end early: it has a rival, or gives way once it has become too long. */
export class Plan {
  readonly index: string | undefined;
  readonly walk: Walk;
  readonly #offer: Offer;
  readonly #search: Search;
  #privateRowsMax: number | undefined;

  constructor(offer: Offer, search: Search) {
    const { order, view } = search.query;
    this.index = offer.index;
    this.#offer = offer;
    this.#search = search;
    const isByKey = search.best !== undefined && order.fields.length === 0;
    // A turn counts only the client's own records, so one by key could pass over all those of others.
    const hasRival = isByKey && offer.index !== undefined && offer.expectedRows && view.recordKeys === undefined;
    this.walk = hasRival ? raced(offer, search) : offer.open();
  }

  isIntact(): boolean {
    return this.#offer.isIntact?.() ?? true;
  }

  /** Returns false if a pass over all rows now promises to be cheaper. */
  pays(): boolean {
    const [offer, search] = [this.#offer, this.#search];
    const { examined, query, parts, best } = search;
    if (offer.expectedRows === undefined || examined < costs.triedRows) return true;
    if (mayEstimate(search))
      return offer.expectedRows(examined) < parts.rows.idEnd / (search.hasColumns ? keyCostWithColumns : keyCost);
    if (best !== undefined || query.view.hasAllKeys) return true;
    this.#privateRowsMax ??= Math.max(costs.fewRows, keyCountOf(search) * privatePartMax);
    return offer.expectedRows(examined) < this.#privateRowsMax;
  }
}

function mayEstimate({ query: { view } }: Search): boolean {
  return view.hasAllKeys && !view.isPrivate;
}

/** The index has to give all its entries, and a walk by key only as many rows as have a page of matches. */
function rivalOf(offer: Offer, search: Search): Walk | undefined {
  const { query, parts } = search;
  const isNarrow =
    mayEstimate(search) && offer.expectedRows!(Number.POSITIVE_INFINITY) ** 2 < query.limit * parts.rows.idEnd;
  return isNarrow ? undefined : byKey(search, Number.POSITIVE_INFINITY)?.open();
}

/** An index and a walk by key, each of which is enough, take turns until one ends. That costs at most twice as much as the better one. */
function raced(offer: Offer, search: Search): Walk {
  const turnRows = Math.max(turnRowsMin, 2 * search.query.limit);
  let current = offer.open();
  let waiting: Walk | undefined;
  let turnEnd = turnRows;
  return (examine) => {
    let goesOn = true;
    const inTurn: typeof examine = (id, first) => {
      goesOn = examine(id, first);
      return goesOn && search.examined < turnEnd;
    };
    while (goesOn) {
      if (current(inTurn)) return true;
      if (search.examined < turnEnd) continue;
      const next = waiting ?? rivalOf(offer, search);
      turnEnd = next === undefined ? Number.POSITIVE_INFINITY : search.examined + turnRows;
      [current, waiting] = [next ?? current, current];
    }
    return false;
  };
}
