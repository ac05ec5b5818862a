import { type Document, missing, quote } from '../../formats/json/bytes.ts';
import { DocumentReader } from '../../formats/query/documents.ts';
import type { Hint } from '../../formats/query/hints/field-check.ts';
import { type Path, shown } from '../../formats/query/path.ts';
import type { FieldType } from '../../formats/query/types/field-type.ts';
import { visitLeaves } from '../../formats/query/types/leaves.ts';
import { kindAt, kinds, timeMarkAt } from '../../formats/query/value-text.ts';
import { isClock, timeForms } from '../../formats/times/time.ts';
import type { ReplicaParts } from '../replica/replica.ts';
import type { View, ViewedQuery } from '../view.ts';
import { idsOf } from './hints.ts';
import { rowOf } from './search.ts';

type Sampled = Pick<ReplicaParts, 'store' | 'format' | 'clock' | 'replica'>;

/** docs/API.md and docs/QUERIES.md state the numbers of rows. */
const limits = {
  timeRows: 16,
  unfitRowsMin: 10,
  unfitRowsMax: 200,
  ids: 2_000,
  bytes: 128 * 1024,
  valueBytes: 64 * 1024,
} as const;
const recordTime = '$record.time';

/** Returns the fields that queries compare as points in time, as far as a few rows of the view show. */
export function timeFieldsOf(table: Sampled, view: View): string[] {
  const { types } = table.format.value;
  const fields = new Set<string>();
  for (const row of sampleOf(table, view, limits.timeRows)) {
    visitLeaves(row, (field, document, at) => {
      const converted = types?.get(field)?.convert(document, at);
      const mark = converted === undefined ? timeMarkAt(document, at) : timeMarkAt(converted, 0);
      if (mark > 0 && !isClock(timeForms[mark - 1]!)) fields.add(field);
    });
  }
  if (!table.format.hasRecords || view.isEmpty) return [...fields];
  fields.delete(recordTime);
  return [...fields, recordTime];
}

/** Tells of values that do not fit the type of a field which the query names, as far as a sample of its view shows. */
export function unfitHints(table: Sampled, { filter, grouping, order, view }: ViewedQuery, examined: number): Hint[] {
  const { types } = table.format.value;
  if (types === undefined) return [];
  const named = [
    ...filter.fields.map(({ path }) => path),
    ...(grouping?.paths ?? order.fields.map(({ path }) => path)),
  ];
  const open = new Map(named.filter((path) => path.typeIn(types)).map((path): [string, Path] => [path.name, path]));
  const hints: Hint[] = [];
  // The sample of a small query must not take much longer than the query.
  const rows = Math.min(Math.max(examined, limits.unfitRowsMin), limits.unfitRowsMax);
  for (const row of open.size === 0 ? [] : sampleOf(table, view, rows)) {
    for (const [field, path] of open) {
      const type = path.typeIn(types)!;
      if (!path.some(row, (document, at, isSpread) => !isSpread && isUnfit(type, document, at))) continue;
      open.delete(field);
      const message = `Some values of ${shown(field)} do not fit its type ${type.name}, so ranges and sums leave them out, and they sort and group apart. Correct them, or the table's setting "types".`;
      hints.push({ code: 'type_unfit', field, message });
    }
  }
  return hints.sort((a, b) => (a.field < b.field ? -1 : 1));
}

/** The type has been applied to the value. Nothing is lost with one that is missing, null or empty. */
function isUnfit({ isTime }: FieldType, document: Document, at: number): boolean {
  const kind = kindAt(document, at);
  if (at === missing || kind === kinds.null || (kind === kinds.string && document.bytes[at + 1] === quote))
    return false;
  return isTime ? timeMarkAt(document, at) === 0 : kind !== kinds.number;
}

/** Yields valid documents of the view. It does so little work that it needs no turns. */
function* sampleOf({ store, format, clock, replica }: Sampled, view: View, rowsMax: number): Generator<Document, void> {
  // A table is ready before its keys are sorted. Only a walk within prefixes needs their order.
  const hasIds = store.isOrdered || (store.rows !== undefined && view.hasAllKeys && replica.hasCaughtUp);
  if (!hasIds || view.isEmpty) return;
  const reader = new DocumentReader(format.value);
  const nowMs = clock.nowMs();
  let [rows, ids, bytes] = [0, 0, 0];
  for (const id of idsOf(store.rows!, view)) {
    if (rows === rowsMax || ids++ === limits.ids || bytes >= limits.bytes) return;
    const entry = rowOf(store.rows!, view, id, nowMs);
    if (entry === undefined || entry.bytes > limits.valueBytes) continue;
    rows += 1;
    bytes += entry.bytes;
    const document = reader.of(entry.copy());
    if (typeof document === 'string') continue;
    // Decoding may make a value much larger.
    const size = document.end - document.start;
    bytes += Math.max(0, size - entry.bytes);
    if (size <= limits.valueBytes) yield document;
  }
}
