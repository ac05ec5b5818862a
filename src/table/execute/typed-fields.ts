import { DocumentReader } from '../../formats/documents/documents.ts';
import type { Path } from '../../formats/documents/path.ts';
import type { FieldTypes } from '../../formats/documents/types/types.ts';
import type { Document } from '../../formats/json/bytes.ts';
import type { Hint } from '../../query/hints/field-check.ts';
import { timesIn } from '../../query/hints/time-fields.ts';
import { spellingCheck, type TypeCheck, textTimeCheck, unfitCheck } from '../../query/hints/type-checks.ts';
import { comparedPaths } from '../../query/hints/used-fields.ts';
import { cutDocument } from '../../query/named-view.ts';
import { parseQuery } from '../../query/query.ts';
import type { Consistency } from '../consistency.ts';
import type { ReplicaParts } from '../replica/replica.ts';
import type { View, ViewedQuery } from '../view.ts';
import { idsOf } from './hints.ts';
import type { QueryResult } from './result.ts';
import { rowOf } from './search.ts';

type Sampled = Pick<ReplicaParts, 'store' | 'format' | 'clock' | 'replica'>;
type Checked = readonly [Path, TypeCheck];

/**
 * Limits on the samples that this file takes. If you change the numbers of rows, update docs/contributors/HTTP.md
 * and docs/contributors/QUERIES.md.
 */
const limits = {
  timeRows: 16,
  checks: 16,
  checkedRowsMin: 10,
  checkedRowsMax: 200,
  ids: 2_000,
  bytes: 128 * 1024,
  valueBytes: 64 * 1024,
} as const;
/** Matches a range whose bound is a text or `$now`. */
const textBound = /"\$[gl]te?"\s*:\s*["{]/;
const recordTime = '$record.time';

export interface TimeFields {
  readonly timeFields: readonly string[];
  /** Lists the time fields whose sampled values are all dates without a time. It is absent if there are none. */
  readonly dateFields?: readonly string[];
}

/** Returns the fields that queries compare as points in time, judging by a few rows of the view. */
export function timeFieldsOf(
  table: Sampled,
  view: View,
  rows: Iterable<Document> = sampleOf(table, view, limits.timeRows),
): TimeFields {
  const hasOnlyDates = timesIn(rows, table.format.value.types);
  if (table.format.hasRecords && !view.isEmpty && view.shows(recordTime)) {
    hasOnlyDates.delete(recordTime);
    hasOnlyDates.set(recordTime, false);
  }
  const timeFields = [...hasOnlyDates.keys()];
  const dateFields = timeFields.filter((field) => hasOnlyDates.get(field));
  return { timeFields, ...(dateFields.length > 0 && { dateFields }) };
}

/**
 * Returns the fields of a named view that queries compare as points in time, judging by the view's first rows. It gets
 * those rows with a query, because the usual sampling ignores the view's filter, and would include rows that the client
 * may not see.
 */
export async function timeFieldsOfView(
  table: Sampled & { query(query: ViewedQuery, consistency: Consistency): Promise<QueryResult> },
  view: View,
  consistency: Consistency,
): Promise<TimeFields> {
  const reader = new DocumentReader(table.format.value);
  const rows: (Document | undefined)[] = [];
  let after: QueryResult['after'];
  do {
    const result = await table.query(
      { ...view.ask(parseQuery({ limit: limits.timeRows - rows.length })), after },
      consistency,
    );
    for (const [, stored] of result.entries) {
      const row = reader.of(stored);
      rows.push(typeof row === 'string' ? undefined : cutDocument(row, view.shownFields!));
    }
    ({ after } = result);
  } while (after !== undefined && rows.length < limits.timeRows);
  return timeFieldsOf(
    table,
    view,
    rows.flatMap((row) => (row !== undefined && row.end <= limits.valueBytes ? row : [])),
  );
}

/**
 * Returns hints about fields of the query whose values do not fit their type, or need a type. It judges by a sample of
 * the query's view.
 */
export function typeHints(table: Sampled, query: ViewedQuery, examined: number): Hint[] {
  const { types } = table.format.value;
  const unfit = types === undefined ? [] : unfitChecks(query, types);
  const textTimes: Checked[] = [];
  for (const field of query.filter.fields) {
    if (field.path.typeIn(types) !== undefined || !textBound.test(field.json)) continue;
    const check = textTimeCheck(field);
    if (check !== undefined) textTimes.push([field.path, check]);
    textTimes.push([field.path, spellingCheck(field.path)]);
  }
  for (const { path } of query.grouping === undefined ? query.order.fields : []) {
    if (path.typeIn(types) === undefined) textTimes.push([path, spellingCheck(path)]);
  }
  // Return before allocating more, because every query runs this code and few have a field to check.
  if (unfit.length + textTimes.length === 0) return [];
  const open = new Set([...unfit, ...textTimes].slice(0, limits.checks));
  const hints = new Map<string, Hint>();
  // Choose the sample's size. To check fields that have a configured type (`unfit`), sample as many rows as the query
  // has examined, so that hints do not slow a small query down much. The size is kept between a minimum and a maximum.
  // For the other checks, the minimum is enough.
  const rows = Math.min(Math.max(unfit.length === 0 ? 0 : examined, limits.checkedRowsMin), limits.checkedRowsMax);
  for (const row of sampleOf(table, query.view, rows)) {
    for (const checked of open) {
      const [path, check] = checked;
      const isSettled = path.some(row, (document, at, isSpread) => {
        const verdict = !isSpread && check(document, at);
        if (typeof verdict === 'object') hints.set(verdict.field, verdict);
        return verdict !== false;
      });
      if (isSettled) open.delete(checked);
    }
    if (open.size === 0) break;
  }
  return [...hints.values()].sort((a, b) => (a.field < b.field ? -1 : 1));
}

function unfitChecks(query: ViewedQuery, types: FieldTypes): Checked[] {
  const named = comparedPaths(query);
  return [...new Map(named.map((path) => [path.name, path])).values()].flatMap((path): Checked[] => {
    const type = path.declaredIn(types);
    return type === undefined ? [] : [[path, unfitCheck(path, type)]];
  });
}

/**
 * Yields a sample of the view's valid documents. The sample is so small that it need not give other requests a turn.
 */
export function* sampleOf(
  { store, format, clock, replica }: Sampled,
  view: View,
  rowsMax: number,
): Generator<Document, void> {
  // Check whether the store can list row ids for the sample. A table may be ready before its keys are sorted. A view of
  // all keys can be sampled even then, but a view with key prefixes needs the sorted keys.
  const hasIds = store.isOrdered || (store.rows !== undefined && view.hasAllKeys && replica.hasCaughtUp);
  if (!hasIds || view.isEmpty) return;
  const reader = new DocumentReader(format.value);
  const nowMs = clock.nowMs();
  let rows = 0;
  let ids = 0;
  let bytes = 0;
  for (const id of idsOf(store.rows!, view)) {
    if (rows === rowsMax || ids++ === limits.ids || bytes >= limits.bytes) return;
    const entry = rowOf(store.rows!, view, id, nowMs);
    if (entry === undefined || entry.bytes > limits.valueBytes) continue;
    rows += 1;
    bytes += entry.bytes;
    const document = reader.ofRow(entry.keyText, entry.copy());
    if (typeof document === 'string') continue;
    // Apply the sample's byte limits to the decoded size too, because a decoded value may be much larger than the
    // stored one.
    const size = document.end - document.start;
    bytes += Math.max(0, size - entry.bytes);
    if (size <= limits.valueBytes) yield document;
  }
}
