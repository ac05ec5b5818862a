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

export interface Plan extends Pick<Offer, 'index' | 'isIntact'> {
  readonly walk: Walk;
  /** Returns false if a pass over all rows now promises to be cheaper. */
  pays(): boolean;
}

export function cheapestPlan(search: Search): Plan {
  let best: { readonly offer: Offer; readonly cost: number } | undefined;
  for (const path of paths) {
    const costToBeat = best?.cost ?? Number.POSITIVE_INFINITY;
    const offer = path(search, costToBeat);
    const cost = offer?.cost() ?? costToBeat;
    if (cost < costToBeat) best = { offer: offer!, cost };
  }
  return planOf(best!.offer, search);
}

export function planThroughAllRows(search: Search): Plan {
  return planOf(throughAllRows(search, Number.POSITIVE_INFINITY)!, search);
}

/** Returns undefined if no index helps. */
export function planThroughIndexes(search: Search): Plan | undefined {
  const offer = throughIndexes(search, Number.POSITIVE_INFINITY);
  return offer && planOf(offer, search);
}

/** A query does not bet on a walk that may end early: it has a rival, or gives way once it has become too long. */
function planOf(offer: Offer, search: Search): Plan {
  const { index, isIntact = () => true, expectedRows } = offer;
  const { query, parts, best } = search;
  const { view, limit } = query;
  const mayEstimate = view.hasAllKeys && !view.isPrivate;
  let walk = offer.open();
  // A turn counts only the client's own records, so one by key could pass over all those of others.
  if (index !== undefined && expectedRows && best && query.order.fields.length === 0 && view.recordKeys === undefined) {
    // The index has to give all its entries, and a walk by key only as many rows as have a page of matches.
    const isNarrow = (): boolean =>
      mayEstimate && expectedRows(Number.POSITIVE_INFINITY) ** 2 < limit * parts.rows.idEnd;
    const rival = (): Walk | undefined => (isNarrow() ? undefined : byKey(search, Number.POSITIVE_INFINITY)?.open());
    walk = raced(walk, rival, Math.max(turnRowsMin, 2 * limit), search);
  }
  let privateRowsMax: number | undefined;
  const pays = (): boolean => {
    if (expectedRows === undefined || search.examined < costs.triedRows) return true;
    if (mayEstimate)
      return expectedRows(search.examined) < parts.rows.idEnd / (search.hasColumns ? keyCostWithColumns : keyCost);
    if (best !== undefined || view.hasAllKeys) return true;
    privateRowsMax ??= Math.max(costs.fewRows, keyCountOf(search) * privatePartMax);
    return expectedRows(search.examined) < privateRowsMax;
  };
  return { index, isIntact, walk, pays };
}

/** Two walks, each of which is enough, take turns until one ends. That costs at most twice as much as the better one. */
function raced(walk: Walk, rivalOf: () => Walk | undefined, turnRows: number, search: Search): Walk {
  let current = walk;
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
      const next = waiting ?? rivalOf();
      turnEnd = next === undefined ? Number.POSITIVE_INFINITY : search.examined + turnRows;
      [current, waiting] = [next ?? current, current];
    }
    return false;
  };
}
