import type { Walk } from '../index/walk.ts';
import { throughIndexes, throughPagingIndex } from './paths/indexes.ts';
import { byKey, throughAllRows } from './paths/rows.ts';
import { type AccessPath, costs, type Offer, type Search } from './search.ts';

/** A later path is chosen only if it costs less. */
const paths: readonly AccessPath[] = [throughIndexes, byKey, throughAllRows, throughPagingIndex];

/** A row takes about this many times longer in the order of keys than in that of ids: without columns, and with. */
const [keyCost, keyCostWithColumns] = [3, 30];
/** A private view leaves an index that has more than this part of its rows. It must not go by the columns, which depend on other rows. */
const privatePartMax = 1 / 4;
/** An index has this many rows to itself, or twice the limit, before a walk by key may take turns with it. */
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

/** A query does not bet on a walk that may end early: it has a rival, or gives way once it no longer `pays`. */
export function walkOf(offer: Offer, search: Search): Walk {
  const { order, view } = search.query;
  const isByKey = search.best !== undefined && order.fields.length === 0;
  // A turn counts only the client's own records, so one by key could pass over all those of others.
  const hasRival = isByKey && offer.index !== undefined && offer.expectedRows && view.recordKeys === undefined;
  return hasRival ? raced(offer, search) : offer.open();
}

/** Returns false if a pass over all rows now promises to be cheaper. */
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
