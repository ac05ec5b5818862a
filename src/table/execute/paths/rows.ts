import { compareKey, idWalk, keyWalk } from '../../index/walk.ts';
import { type AccessPath, costs } from '../search.ts';

/** If a query's key prefixes cover at most this many keys, its full scan always goes in key order. */
const fewKeys = 1_024;

/** Reads the rows in key order, for a page without a sort. It stops as soon as the page is full. */
export const byKey: AccessPath = ({ parts: { rows }, query: { view, order, after, limit }, best }) => {
  if (best === undefined || order.fields.length > 0) return undefined;
  const isBeyondPage = (id: number): boolean =>
    best.bound !== undefined && compareKey(rows.entryOf(id)!, best.bound.text) > 0;
  return {
    cost: () => 2 * costs.triedRows * costs.jump,
    open: () => keyWalk(rows, view, after && Buffer.from(after.text, 'latin1'), isBeyondPage),
    // Estimate how many rows must be examined in all to fill the page, from the share of matches so far. `best.bound`
    // is set once the page is full, and no further rows are needed then.
    expectedRows: (examined) => (best.bound === undefined ? (examined * limit) / (best.size + 1) : 0),
  };
};

/**
 * Scans all rows of the view. If the view is a small part of the table, it goes through the view's keys. Otherwise it
 * reads columns, or goes through all row ids if there are no columns. All three ways check the same rows, so the choice
 * tells a client nothing about rows that it may not see.
 */
export const throughAllRows: AccessPath = (search, costToBeat) => {
  const { rows, columns } = search.parts;
  const { view } = search.query;
  const leastCost = costs.fewRows * costs.jump;
  if (costToBeat <= leastCost) return undefined;
  const keys = view.hasAllKeys ? Number.POSITIVE_INFINITY : search.keyCount;
  if (keys <= fewKeys || keys * costs.jump < rows.idEnd) {
    return { cost: () => leastCost + keys * costs.jump, open: () => keyWalk(rows, view) };
  }
  const cost = leastCost + rows.idEnd;
  if (cost >= costToBeat) return undefined;
  const scan = search.useColumns();
  if (costToBeat === Number.POSITIVE_INFINITY || search.hasColumns) {
    return { cost: () => cost, open: () => (scan === undefined ? idWalk(rows) : search.walkCells(scan)) };
  }
  // Another plan is available, so leave this query to it, and build the columns in the background for later queries.
  columns?.build(scan?.used.map(({ path }) => path.name) ?? []);
  return undefined;
};
