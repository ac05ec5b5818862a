import { DocumentReader } from '../../formats/documents/documents.ts';
import { type FieldFilter, Filter } from '../../query/filter.ts';
import { type Check, type CheckedField, FieldCheck, type Hint } from '../../query/hints/field-check.ts';
import { FieldNames } from '../../query/hints/field-names.ts';
import { paced } from '../../runtime/turns.ts';
import type { Rows } from '../../store/rows.ts';
import type { Deadline } from '../consistency.ts';
import { keyWalk } from '../index/walk.ts';
import type { Basics } from '../parts.ts';
import type { View, ViewedQuery } from '../view.ts';
import { rowOf } from './search.ts';

/**
 * Limits the sample of rows from which hints are computed: the values examined, the keys visited, the total bytes, and
 * the size of one value. If you change these numbers, update docs/contributors/QUERIES.md.
 */
const limits = { values: 1_000, keys: 10_000, bytes: 2 * 1024 * 1024, valueBytes: 256 * 1024 } as const;
export const fieldsPerSample = 16;
/**
 * A prime above all ids. Stepping by it, modulo the number of ids, visits each id once, and spreads even the first
 * visits over the whole table.
 */
const idStep = 2_654_435_761;

/**
 * Returns hints on why a query may have found nothing, by checking its fields, and running `others`, on a sample of
 * the view's rows at this node. Sampling stops as soon as further rows cannot change the hints. The caller must await
 * the promises that the generator yields; none is yielded after the deadline.
 */
export function* hintsFor(
  table: Pick<Basics, 'store' | 'format' | 'placement' | 'clock'>,
  query: Pick<ViewedQuery, 'view' | 'texts'>,
  fields: readonly CheckedField[],
  deadline: Deadline | undefined,
  others: readonly Check[] = [],
  valuesMax: number = limits.values,
): Generator<Promise<void>, Hint[]> {
  const { store, clock } = table;
  const isLate = (): boolean => deadline !== undefined && deadline.leftMs < 0;
  // Give no hints until this node has sorted its keys, because sampling may need them in order. With SHARD, the query
  // can succeed before then, if other nodes answer it.
  if (!store.isOrdered || isLate()) return [];
  const rows = store.rows!;
  const reader = new DocumentReader(table.format.value);
  const names = new FieldNames();
  const pace = paced(clock);
  const turn = (): Promise<void>[] => (isLate() ? [] : [pace()].filter((waiting) => waiting !== undefined));
  const checks = others.slice(0, fieldsPerSample);
  for (const field of fields.slice(0, fieldsPerSample)) {
    checks.push(new FieldCheck(field));
    yield* turn();
  }
  const nowMs = clock.nowMs();
  let values = 0;
  let ids = 0;
  let bytes = 0;
  let isAll = table.placement.isWhole && !query.texts.prefix?.length;
  for (const id of idsOf(rows, query.view)) {
    const needsValue = values === 0 ? checks.length > 0 : checks.some(({ isOpen }) => isOpen);
    if (!needsValue || values === valuesMax || ids === limits.keys || bytes >= limits.bytes) {
      isAll = false;
      break;
    }
    ids += 1;
    const entry = rowOf(rows, query.view, id, nowMs);
    if (entry === undefined) continue;
    const stored = entry.bytes > limits.valueBytes ? 'too large' : entry.copy();
    const document = stored === 'too large' ? stored : reader.ofRow(entry.keyText, stored);
    // Apply the sample's byte limits to the decoded size too, because a decoded value may be much larger than the
    // stored one.
    const size = typeof document === 'object' ? document.end - document.start : 0;
    if (stored !== 'too large') bytes += Math.max(size, stored.latin1.length) * checks.length;
    if (typeof document === 'object' && size <= limits.valueBytes) {
      values += 1;
      for (const check of checks.filter(({ isOpen }) => isOpen)) {
        check.see(document);
        yield* turn();
      }
      if (checks.some(({ needsNames }) => needsNames)) names.add(document);
    } else if (document !== 'not JSON') isAll = false;
    yield* turn();
    // Give up if the store was cleared during the pause, as in a rebuild of the table. Clearing resets `isOrdered`, and
    // invalidates the row ids of the sample.
    if (!store.isOrdered || isLate()) return [];
  }
  const isShort = !isAll && valuesMax < limits.values;
  const hints = new Map<string, Hint>();
  for (const check of values === 0 ? [] : checks) {
    const hint = check.hint({ values, isAll, isShort, names });
    if (hint !== undefined) hints.set(hint.message, hint);
    yield* turn();
  }
  return [...hints.values()];
}

/**
 * Builds the condition "this field exists", so that `hintsFor` can check a field that the query does not compare with
 * anything.
 */
export function needing(field: string): FieldFilter {
  return Filter.parse(JSON.stringify({ [field]: { $exists: true } })).fields[0]!;
}

/**
 * Yields row ids for a sample of the view. The store may change between two ids. A view with key prefixes is sampled in
 * key order. Ids depend on the keys outside of the view too, so a sample by id could reveal something about those keys.
 */
export function* idsOf(rows: Rows, view: View): Generator<number, void> {
  // Yield nothing for a named view. This function selects rows only by key and does not apply the view's filter, so the
  // sample would include rows that the client must not see.
  if (view.filter !== undefined) return;
  if (view.hasAllKeys) {
    for (let i = 0, { idEnd } = rows, id = 0; i < idEnd; i += 1, id = (id + idStep) % idEnd) yield id;
    return;
  }
  let next = 0;
  const take = (id: number): boolean => {
    next = id;
    return false;
  };
  const walk = keyWalk(rows, view);
  while (!walk(take)) yield next;
}
