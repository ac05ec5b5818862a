import type { EntryCursor } from '../../../store/entry-layout.ts';
import { type FieldIndex, sections, textBytesMax } from '../../index/field-index.ts';
import { compare } from '../../index/walk.ts';
import type { ViewedQuery } from '../../view.ts';
import type { QueryResult } from '../result.ts';
import { type QueryParts, rowOf } from '../search.ts';

const severalByte = sections.several.charCodeAt(0);
const unindexedByte = sections.unindexed.charCodeAt(0);

/** The result of looking up an equality in an index, when at most one row matches. */
export interface Probed {
  /** The name of the index. */
  readonly index: string;
  /** The matching row, or undefined if there is none. The cursor is valid until the store is used again. */
  readonly row: EntryCursor | undefined;
}

/**
 * Answers a plain equality straight from the only index on its field, if at most one row has the value. Otherwise it
 * returns undefined. If `point` is given, it is looked up instead of the filter's constant.
 */
export function probe({ rows, indexes, clock }: QueryParts, query: ViewedQuery, point?: string): Probed | undefined {
  const { filter, order, view } = query;
  const points = filter.isExact && filter.conditions.length === 1 ? filter.conditions[0]!.points : undefined;
  const sought = points?.length === 1 ? (point ?? points[0]!) : undefined;
  if (sought === undefined || sought.length >= textBytesMax - 1) return undefined;
  if (order.fields.length > 0 || query.after || query.isCount || view.hidesRows || !view.hasAllRows) return undefined;
  const index = onlyIndexOn(filter.conditions[0]!.path.name, indexes.all);
  if (index === undefined || (query.index ?? index.name) !== index.name) return undefined;
  if (index.texts.mayBeginWith(severalByte) || index.texts.mayBeginWith(unindexedByte)) return undefined;
  const start = sections.single + sought;
  let found = 0;
  let count = 0;
  index.texts.walkUp(start, ({ text, length, id }) => {
    if (compare(text, 0, Math.min(length, start.length), start) !== 0) return false;
    found = id;
    count += 1;
    return count === 1;
  });
  if (count !== 1) return count === 0 ? { index: index.name, row: undefined } : undefined;
  const row = rowOf(rows, view, found, clock.nowMs());
  if (row === undefined || indexes.mayBeOutdated(found) || !indexes.isSurelyDocument(found, row)) return undefined;
  return { index: index.name, row };
}

/** Converts the result of `probe` into the result that running the query in full would give. */
export function resultOf({ index, row }: Probed, positions: readonly number[]): QueryResult {
  return {
    entries: row === undefined ? [] : [[row.copyKey(), row.copy(), { text: row.keyText, first: '' }]],
    after: undefined,
    horizon: undefined,
    count: undefined,
    index,
    examined: row === undefined ? 0 : 1,
    notJson: 0,
    undecodedField: undefined,
    positions: positions.slice(),
  };
}

function onlyIndexOn(field: string, all: readonly FieldIndex[]): FieldIndex | undefined {
  let found: FieldIndex | undefined;
  for (const index of all) {
    if (!index.isBuilt || index.fields[0] !== field) continue;
    if (found !== undefined) return undefined;
    found = index;
  }
  return found;
}
