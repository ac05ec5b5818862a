import type { Walk } from '../index/walk.ts';
import { throughIndexes, throughPagingIndex } from './paths/indexes.ts';
import { byKey, throughAllRows } from './paths/rows.ts';
import { type AccessPath, costs, type Offer, type Search } from './search.ts';

/** All access paths. If two cost the same, the earlier one is chosen. */
const paths: readonly AccessPath[] = [throughIndexes, byKey, throughAllRows, throughPagingIndex];

/** Reading a row in key order takes about this many times longer than in id order. The first factor holds without columns, and the second with them. */
const [keyCost, keyCostWithColumns] = [3, 30];
/** A private view abandons an index that covers more than this share of its rows. The choice must ignore columns, because they depend on other rows. */
const privatePartMax = 1 / 4;
/** An index walk examines this many rows, or twice the limit if that is more, before a walk by key may take turns with it. */
const turnRowsMin = 256;

/** Takes the cheapest offer of all paths. */
export const cheapest: AccessPath = (search, costMax) => {
  let best: Offer | undefined;
  let costToBeat = costMax;
  for (const path of paths) {
    const offer = path(search, costToBeat);
    const cost = offer?.cost() ?? costToBeat;
    if (cost < costToBeat) [best, costToBeat] = [offer, cost];
  }
  return best;
};

/**
 * Opens the offer's walk. For a page without a sort, an index walk may take turns with a walk by key, since either could be much faster. Other slow
 * walks are abandoned once `pays` returns false.
 */
export function walkOf(offer: Offer, search: Search): Walk {
  const { order, view } = search.query;
  const isByKey = search.best !== undefined && order.fields.length === 0;
  // A table of records never races a walk by key. A turn counts only the client's own records, so one turn could scan all records of other clients.
  const hasRival = isByKey && offer.index !== undefined && offer.expectedRows && view.recordKeys === undefined;
  return hasRival ? raced(offer, search) : offer.open();
}

/** Whether the offer is still worth following. Returns false if a pass over all rows is now estimated to be cheaper. */
export function pays(offer: Offer, search: Search): boolean {
  const { examined, query, parts, best } = search;
  if (offer.expectedRows === undefined || examined < costs.triedRows) return true;
  // A named view stays with its index, because a switch would depend on the rows of others, and show in the response.
  if (query.view.named !== undefined && offer.index !== undefined) return true;
  if (mayEstimate(search))
    return offer.expectedRows(examined) < parts.rows.idEnd / (search.hasColumns ? keyCostWithColumns : keyCost);
  if (best !== undefined || query.view.hasAllKeys) return true;
  return offer.expectedRows(examined) < Math.max(costs.fewRows, search.keyCount * privatePartMax);
}

function mayEstimate({ query: { view } }: Search): boolean {
  // A named view may use estimates, because its client does not learn how many rows a walk has examined.
  return view.hasAllKeys && view.granted === undefined;
}

/**
 * Returns a walk by key to race against the index, or undefined if the index is surely faster. The index walk must read all its entries, while a walk
 * by key stops as soon as the page is full.
 */
function rivalOf(offer: Offer, search: Search): Walk | undefined {
  const { query, parts } = search;
  const isNarrow =
    mayEstimate(search) && offer.expectedRows!(Number.POSITIVE_INFINITY) ** 2 < query.limit * parts.rows.idEnd;
  return isNarrow ? undefined : byKey(search, Number.POSITIVE_INFINITY)?.open();
}

/** Lets an index walk and a walk by key take turns until one ends, since either finds the whole page. That costs at most twice as much as the faster walk. */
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
