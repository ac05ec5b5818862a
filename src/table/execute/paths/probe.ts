import { type FieldIndex, sections, textBytesMax } from '../../index/field-index.ts';
import { compare } from '../../index/walk.ts';
import type { ViewedQuery } from '../../view.ts';
import type { QueryEntry, QueryResult } from '../result.ts';
import { type QueryParts, rowOf } from '../search.ts';

const severalByte = sections.several.charCodeAt(0);
const unindexedByte = sections.unindexed.charCodeAt(0);

/**
 * Answers a plain equality straight from the only index on its field, if at most one row has the value. Otherwise it
 * returns undefined. The result is the one that a run would give.
 */
export function probe({ rows, indexes, clock, positions }: QueryParts, query: ViewedQuery): QueryResult | undefined {
  const { filter, order, view } = query;
  const points = filter.isExact && filter.conditions.length === 1 ? filter.conditions[0]!.points : undefined;
  if (points?.length !== 1 || points[0]!.length >= textBytesMax - 1) return undefined;
  if (order.fields.length > 0 || query.after || query.isCount || view.hidesRows || !view.hasAllRows) return undefined;
  const { name } = filter.conditions[0]!.path;
  const index = onlyIndexOn(name, indexes.all);
  if (index === undefined || (query.index ?? index.name) !== index.name) return undefined;
  if (index.texts.mayBeginWith(severalByte) || index.texts.mayBeginWith(unindexedByte)) return undefined;
  const start = sections.single + points[0];
  const ids: number[] = [];
  index.texts.walkUp(
    start,
    ({ text, length, id }) => compare(text, 0, Math.min(length, start.length), start) === 0 && ids.push(id) < 2,
  );
  if (ids.length > 1) return undefined;
  const entries: QueryEntry[] = [];
  const { 0: id } = ids;
  if (id !== undefined) {
    const row = rowOf(rows, view, id, clock.nowMs());
    if (row === undefined || indexes.mayBeOutdated(id) || !indexes.isSurelyDocument(id, row)) return undefined;
    entries.push([row.copyKey(), row.copy(), { text: row.keyText, first: '' }]);
  }
  return {
    entries,
    after: undefined,
    horizon: undefined,
    count: undefined,
    index: index.name,
    examined: ids.length,
    notJson: 0,
    undecodedField: undefined,
    positions: positions().slice(),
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
