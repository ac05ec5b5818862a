import { invalid, shown } from '../../formats/documents/path.ts';
import { Span, spanUnits } from '../../formats/times/span.ts';
import { isClock, parseTime } from '../../formats/times/time.ts';
import { type PartitionerName, partitioners } from '../../kafka/partitioner.ts';
import { Filter } from '../../query/filter.ts';
import { parseQuery, type Query, type QueryTexts, queryAt } from '../../query/query.ts';
import { BitacoraError, invalidParameters } from '../../runtime/errors.ts';
import { type LogCursor, parseLogCursor } from './cursor.ts';

/** A query over the log as a client gives it. */
export interface LogTexts extends QueryTexts {
  /** Only records with this timestamp or a later one exist for the query. See `boundMsOf`. */
  readonly since?: string | undefined;
  /** Only records with an earlier timestamp exist for the query. */
  readonly until?: string | undefined;
  /** Whether to read each partition to its end, although its records have long been later than `until`. */
  readonly readToEnd?: boolean | undefined;
  /** Whether a page without `sort` begins at the start of each partition, and not at the end. */
  readonly oldestFirst?: boolean | undefined;
  /** The producers' partitioner. The query then reads only the partitions of the keys that its filter names. */
  readonly partitioner?: string | undefined;
  /** Further groupings of the matches, which share the read. A facet's filter is added to that of the query. */
  readonly facets?: readonly FacetTexts[] | undefined;
}

type FacetTexts = Pick<QueryTexts, 'where' | 'group' | 'sort' | 'limit'>;

export interface LogRequest {
  /** The query, with `$now` resolved. */
  readonly query: Query;
  /** The query of each facet, or the reason why it is refused. */
  readonly facets?: readonly (Query | BitacoraError)[] | undefined;
  /** Whether matches are sent as they are found, in the order of the log. Otherwise the result needs all records. */
  readonly isStream: boolean;
  readonly isOldestFirst: boolean;
  /** The most matches of a stream. A caller may raise it beyond the limit of a page. */
  readonly matchesMax: number;
  readonly sinceMs: number | undefined;
  readonly untilMs: number | undefined;
  readonly readsToEnd: boolean;
  readonly partitioner?: PartitionerName | undefined;
  /** The filter by which partitions and offsets are chosen. By default, it is that of the query. */
  readonly places?: Filter | undefined;
  /**
   * Whether a stream with `isOldestFirst` goes beyond a partition's end, or beyond `ends`, after it has met holes. It
   * then has the records for whose sake compaction has removed others meanwhile. Without `ends`, it also waits briefly
   * for the transactions that are open at its start.
   */
  readonly readsOn?: boolean;
  /** If this is set, the query reads no partition beyond its offset here, and no partition that has none. */
  readonly ends?: readonly number[] | undefined;
  /** Where the previous page of a stream has ended. */
  readonly cursor: LogCursor | undefined;
}

/** The latest time that a `Date` can hold. */
const timeMsMax = 8.64e15;
/** docs/LOG.md states these limits. The bytes are limited because the facets are parsed without a pause. */
const facetsMax = { count: 32, bytes: 65_536 } as const;

/** Parses and validates a query over the log. Throws `parameter_invalid`. */
export function parseLogRequest(texts: LogTexts, nowMs: number): LogRequest {
  const { after, since, until, oldestFirst = false, readToEnd = false } = texts;
  if (texts.include !== undefined) throw invalid('A query over the log takes no "include".');
  if (texts.prefix?.length) throw invalid('A query over the log takes no "prefix". Filter by "$record.key" instead.');
  const isStream = !texts.count && texts.group === undefined && !texts.sort?.length;
  if (oldestFirst && !isStream) throw invalid('"oldestFirst" goes without "sort", "count" and "group".');
  if (texts.facets && !texts.count && texts.group === undefined) throw invalid('"facets" needs "count" or "group".');
  const partitioner = texts.partitioner as PartitionerName | undefined;
  if (partitioner !== undefined && !Object.hasOwn(partitioners, partitioner)) {
    throw invalid(`"partitioner" must be one of ${Object.keys(partitioners).join(', ')}.`);
  }
  const query = queryAt(parseQuery(isStream ? { ...texts, after: undefined } : texts), nowMs);
  const cursor = isStream && after !== undefined ? parseLogCursor(after, oldestFirst) : undefined;
  const sinceMs = since === undefined ? undefined : boundMsOf('since', since, nowMs);
  const untilMs = until === undefined ? undefined : boundMsOf('until', until, nowMs);
  // A duration means another time on each page, so later pages keep the bounds of the first.
  const bounds = cursor ?? { sinceMs, untilMs };
  if (bounds.sinceMs !== undefined && bounds.untilMs !== undefined && bounds.sinceMs >= bounds.untilMs) {
    throw invalidParameters(
      ['since', 'until'],
      '"since" must be earlier than "until". A duration counts back from now, as in since 2d and until 1d.',
    );
  }
  return {
    query,
    facets: texts.facets && parseFacets(texts.facets, query.filter, nowMs),
    isStream,
    isOldestFirst: oldestFirst,
    matchesMax: query.limit,
    sinceMs: bounds.sinceMs,
    untilMs: bounds.untilMs,
    readsToEnd: readToEnd,
    partitioner,
    cursor,
  };
}

function parseFacets(facets: readonly FacetTexts[], common: Filter, nowMs: number): (Query | BitacoraError)[] {
  if (facets.length > facetsMax.count) throw invalid(`A query may have up to ${facetsMax.count} facets.`);
  if (facets.reduce((sum, { where = '', group = '' }) => sum + Buffer.byteLength(where + group), 0) > facetsMax.bytes) {
    throw invalid(`All facets may have up to ${facetsMax.bytes} bytes. Move shared conditions to the query's "where".`);
  }
  return facets.map((facet) => parseFacet(facet, common, nowMs));
}

function parseFacet(facet: FacetTexts, common: Filter, nowMs: number): Query | BitacoraError {
  if (facet.group === undefined) throw invalid('Each facet needs "group".');
  try {
    const own = queryAt(parseQuery(facet), nowMs);
    return { ...own, filter: facet.where === undefined ? common : Filter.both(common, own.filter) };
  } catch (error) {
    if (error instanceof BitacoraError) return error;
    throw error;
  }
}

/**
 * Returns the time that a date, a time or a duration means. A duration counts back from now. A date means its midnight.
 * A date or a time without an offset is in UTC. Throws `parameter_invalid`.
 */
export function boundMsOf(name: string, text: string, nowMs: number): number {
  const span = Span.parse(text);
  if (span !== undefined) return span.from(Math.floor(nowMs), -1);
  const time = parseTime(text);
  if (time !== undefined && !isClock(time.form)) {
    // Timestamps are whole milliseconds, so rounding up changes no comparison with either bound.
    const ms = Number((time.nanos + 999_999n) / 1_000_000n);
    if (Math.abs(ms) < timeMsMax) return ms;
  }
  throw invalidParameters(
    [name],
    `"${name}" cannot be ${shown(text)}. Write a date such as 2026-03-01, a time such as 2026-03-01T10:00Z, or a duration such as 5d, with one of the units ${spanUnits}.`,
  );
}
