import type { Walk } from '../index/walk.ts';
import { throughIndexes, throughPagingIndex } from './paths/indexes.ts';
import { byKey, throughAllRows } from './paths/rows.ts';
import { type AccessPath, costs, type Offer, type Search } from './search.ts';

/** All access paths. If two cost the same, the earlier one is chosen. */
const paths: readonly AccessPath[] = [throughIndexes, byKey, throughAllRows, throughPagingIndex];

/**
 * Reading a row in key order or through an index takes about this many times as long as reading it in a full scan. The
 * second factor applies if the query's columns are built, because they make the full scan much faster.
 */
const keyCost = 3;
const keyCostWithColumns = 30;
/**
 * A count or a grouping that is limited to key prefixes switches from an index to a full scan if the index ranges hold
 * more than this share of the rows within the prefixes. The share ignores that columns make a full scan cheaper.
 * Whether columns exist depends on rows that may be hidden from the client, and the choice of plan must reveal nothing
 * about them.
 */
const privatePartMax = 1 / 4;
/**
 * When a query alternates between an index and key order, each turn covers this many rows, or twice the query's limit
 * if that is more.
 */
const turnRowsMin = 256;

/** Asks every access path for a plan, and returns the cheapest. */
export const cheapest: AccessPath = (search, costMax) => {
  let best: Offer | undefined;
  let costToBeat = costMax;
  for (const path of paths) {
    const offer = path(search, costToBeat);
    const cost = offer?.cost() ?? costToBeat;
    if (cost < costToBeat) {
      best = offer;
      costToBeat = cost;
    }
  }
  return best;
};

/**
 * Starts the iteration over rows for `offer`, the chosen plan. A page without a sort comes in key order, so a scan in
 * key order can stop as soon as the page is full. That may be much faster or much slower than the plan's index. For
 * such a page, the iteration may therefore take turns between the index and that scan.
 */
export function walkOf(offer: Offer, search: Search): Walk {
  const { order, view } = search.query;
  const isByKey = search.best !== undefined && order.fields.length === 0;
  // Decide whether the index takes turns with a scan in key order, until one of the two has finished. A turn ends after
  // a number of rows that the client may see. So take no turns in a table of records if the client is limited to key
  // prefixes. The prefixes cannot narrow the scan there, and one turn could pass over all records of other clients.
  const hasRival = isByKey && offer.index !== undefined && offer.expectedRows && !view.isScattered;
  return hasRival ? raced(offer, search) : offer.open();
}

/**
 * Whether a running query should keep its current plan, `offer`. Returns false if a full scan is now estimated to be
 * cheaper.
 */
export function pays(offer: Offer, search: Search): boolean {
  const { examined, query, parts, best } = search;
  if (offer.expectedRows === undefined || examined < costs.triedRows) return true;
  // A named view never abandons its index. The decision would depend on other clients' rows, and the response would
  // reveal it by naming the index.
  if (query.view.filter !== undefined && offer.index !== undefined) return true;
  if (query.view.mayEstimate) {
    return offer.expectedRows(examined) < parts.rows.idEnd / (search.hasColumns ? keyCostWithColumns : keyCost);
  }
  if (best !== undefined || query.view.hasAllKeys) return true;
  return offer.expectedRows(examined) < Math.max(costs.fewRows, search.keyCount * privatePartMax);
}

/**
 * Returns a scan in key order to race against the index, or undefined if the index is surely faster. The index must be
 * read to the end of its ranges, while a scan in key order stops as soon as the page is full.
 */
function rivalOf(offer: Offer, search: Search): Walk | undefined {
  const { query, parts } = search;
  const isNarrow =
    query.view.mayEstimate && offer.expectedRows!(Number.POSITIVE_INFINITY) ** 2 < query.limit * parts.rows.idEnd;
  return isNarrow ? undefined : byKey(search, Number.POSITIVE_INFINITY)?.open();
}

/**
 * Alternates between reading through the index and reading in key order, until one of the two ends. Either finds the
 * whole page, so this costs at most twice as much as the faster one.
 */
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
