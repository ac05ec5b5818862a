import { DocumentReader } from '../../formats/documents/documents.ts';
import { Path } from '../../formats/documents/path.ts';
import { type Hint, hasField, PresenceCheck } from '../../query/hints/field-check.ts';
import { type Outcome, unknownFieldsIn, withoutProven } from '../../query/hints/proven-fields.ts';
import { ShadowCheck, unguardedKeyPaths } from '../../query/hints/shadowed-keys.ts';
import { comparedPaths, optionalPaths, repeatHints, usedPaths } from '../../query/hints/used-fields.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { paced } from '../../runtime/turns.ts';
import type { Deadline } from '../consistency.ts';
import { View, type ViewedQuery } from '../view.ts';
import { fieldsPerSample, hintsFor } from './hints.ts';
import type { QueryEntry } from './result.ts';
import { sampleOf } from './typed-fields.ts';

type Sampled = Parameters<typeof hintsFor>[0] & Parameters<typeof sampleOf>[0];

/** The sizes of the samples, in rows. If you change these numbers, update docs/contributors/QUERIES.md. */
const sampleRows = { ofSomeKeys: 2, short: 32, returned: 64, long: 1_000 } as const;
const keptMs = 10_000;
const examinedPerRow = 16;
const keptMax = 200;
const nameLengthMax = 4_000;
/** Holds the recent hints of each store, by the fields that were checked. */
const kept = new WeakMap<object, Map<string, { readonly hints: readonly Hint[]; readonly atMs: number }>>();

/**
 * Returns hints about used fields that rows lack, have twice, or have in place of their key. A sample takes far longer
 * than a look-up in an index, so queries of a whole table share their findings. Other queries get a sample that grows
 * with their own work.
 */
export function* usedFieldHints(
  table: Sampled,
  query: ViewedQuery,
  examined: number,
  deadline: Deadline | undefined,
): Generator<Promise<void>, readonly Hint[]> {
  const { store, clock } = table;
  const { view } = query;
  const name = sampleNameOf(table, query);
  if (name === undefined) return [];
  if (view.hidesRows || !view.hasAllKeys) {
    const affordable = Math.min(Math.floor(examined / examinedPerRow), sampleRows.long);
    const own = yield* sample(table, query, Math.max(affordable, sampleRows.ofSomeKeys), deadline);
    if (view.hidesRows || unknownFieldsIn(own).length === 0) return own;
    // The larger sample of the whole table tells a rare field from an unknown one.
    const ofAll = { ...query, view: View.all, texts: {} };
    const unknown = unknownFieldsIn(yield* usedFieldHints(table, ofAll, examined, deadline));
    return own.filter(({ code, field }) => code !== 'field_unknown' || unknown.includes(field));
  }
  const known = keptHints(table, name);
  if (known !== undefined) return known;
  const atMs = clock.nowMs();
  const hints = yield* sample(table, query, sampleRows.long, deadline);
  const recent = getOrAdd(kept, store, () => new Map());
  if (recent.size >= keptMax) recent.clear();
  if (name.length <= nameLengthMax) recent.set(name, { hints, atMs });
  return hints;
}

/** Whether it is known, without taking a sample, that `usedFieldHints` and `correctedHints` would return no hints. */
export function hasNoFieldHints(table: Sampled, query: ViewedQuery): boolean {
  const { view } = query;
  if (view.hidesRows || !view.hasAllKeys || usesKey(query)) return false;
  const name = sampleNameOf(table, query);
  return name === undefined || keptHints(table, name)?.length === 0;
}

function keptHints({ store, clock }: Sampled, name: string): readonly Hint[] | undefined {
  const known = kept.get(store)?.get(name);
  return known !== undefined && Math.abs(clock.nowMs() - known.atMs) < keptMs ? known.hints : undefined;
}

/** Returns the cache key for the hints of the query's sample, or undefined if the query gets no sample. */
function sampleNameOf(table: Sampled, query: ViewedQuery): string | undefined {
  const { store } = table;
  // A named view has no sample.
  if (query.view.filter !== undefined || !store.isOrdered) return undefined;
  const optional = optionalPaths(query);
  const used = usedPaths(query);
  const ofKey = keyPathsOf(table, query);
  if (optional.length + used.length + ofKey.length === 0) return undefined;
  // In a tiny table, one new row may well change the hints.
  return sampleName(query.view, Math.min(store.rows!.idEnd, sampleRows.short + 1), [optional, used, ofKey]);
}

let lastSample = { viewName: '', size: -1, lists: [] as readonly (readonly Path[])[], name: '' };

/**
 * Returns the cache key for a sample's hints. It remembers the last key, because building one is slow and most queries
 * need the same key as the query before.
 */
function sampleName({ name: viewName }: View, size: number, lists: readonly (readonly Path[])[]): string {
  const isLast = (paths: readonly Path[], i: number): boolean =>
    paths.length === lastSample.lists[i]!.length && paths.every((path, at) => path === lastSample.lists[i]![at]);
  if (size !== lastSample.size || viewName !== lastSample.viewName || !lists.every(isLast)) {
    const name = JSON.stringify([viewName, size, ...lists.map((paths) => paths.map((path) => path.name))]);
    lastSample = { viewName, size, lists, name };
  }
  return lastSample.name;
}

/** Corrects the hints of a sample by the result, whose rows the sample may have missed. */
export function* correctedHints(
  table: Sampled,
  outcome: Outcome & { readonly query: ViewedQuery },
  entries: readonly QueryEntry[],
  hints: readonly Hint[],
): Generator<Promise<void>, readonly Hint[]> {
  const { query } = outcome;
  const unknown = unknownFieldsIn(hints).map(Path.of);
  const shadows = keyPathsOf(table, query).map((path) => new ShadowCheck(path));
  if (query.view.hidesFields || unknown.length + shadows.length === 0) return hints;
  const reader = new DocumentReader(table.format.value);
  const pace = paced(table.clock, query.user);
  const returned = new Set<string>();
  const traces = [...unknown.map(traceOf), ...(shadows.length > 0 ? ['$record'] : [])];
  let decoded = 0;
  for (let at = 0; at < entries.length && decoded < sampleRows.returned; at += 1) {
    const { 0: key, 1: stored } = entries[at]!;
    const waiting = pace();
    if (waiting !== undefined) yield waiting;
    // Decoding all rows would double the time of a page. The first ones stand in for formats that store no names.
    const isSampled = at < sampleRows.short && !stored.latin1.startsWith('{');
    if (!isSampled && !traces.some((trace) => stored.latin1.includes(trace))) continue;
    decoded += 1;
    const document = reader.ofRow(key, stored);
    if (typeof document === 'string') continue;
    for (const check of shadows) check.see(document);
    for (const path of unknown) if (hasField(document, path)) returned.add(path.name);
  }
  const all = [...withoutProven(hints, [outcome], [...returned]), ...shadows.flatMap((check) => check.hint() ?? [])];
  return [...new Map(all.map((hint) => [hint.message, hint])).values()];
}

/** Returns a text that the JSON of a value has if its row has the field. Producers escape no ASCII letters. */
function traceOf({ name, readsKey }: Path): string {
  return readsKey ? '' : (name.match(/[a-z]\w*/gi)?.at(-1) ?? '');
}

function keyPathsOf({ format }: Sampled, query: ViewedQuery): Path[] {
  if (format.hasRecords || !usesKey(query)) return [];
  return unguardedKeyPaths(query.filter, comparedPaths(query)).slice(0, fieldsPerSample);
}

function usesKey(query: ViewedQuery): boolean {
  return comparedPaths(query).some(({ readsKey }) => readsKey);
}

function* sample(
  table: Sampled,
  query: ViewedQuery,
  rows: number,
  deadline: Deadline | undefined,
): Generator<Promise<void>, Hint[]> {
  const shadows = keyPathsOf(table, query).map((path) => new ShadowCheck(path));
  const posing = shadows.length === 0 ? [] : yield* hintsFor(table, query, [], deadline, shadows, rows);
  const checks = optionalPaths(query).map((path) => new PresenceCheck(path, rows));
  const rowsMax = Math.max(rows, sampleRows.short);
  const absent = checks.length === 0 ? [] : yield* hintsFor(table, query, [], deadline, checks, rowsMax);
  const documents = sampleOf(table, query.view, Math.min(rows, sampleRows.short));
  return [...posing, ...absent, ...repeatHints(query, table.format.names.value, documents)];
}
