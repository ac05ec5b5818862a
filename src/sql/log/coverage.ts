// Decides whether memory can answer a statement on a table of records, or the log has to. The node and the SQL process
// both use this file. See docs/adr/0056-sql-over-the-log.md.

import type { FeedFacts, LogBatch, LogFeed, LogSelection, TableApi } from '../../table/api/table-api.ts';
import type { LogLimits } from '../../table/log/log-query.ts';
import { type RecordsMode, recordsSetting, type Statement } from '../statement.ts';

/** The timestamps from `sinceMs` on, and before `untilMs`. Both bounds may be infinite. */
export interface TimeRange {
  readonly sinceMs: number;
  readonly untilMs: number;
}

/** The parts of `explore`, `mcp` and `sql --broker-list` that a node lacks. */
export interface ExploredTopics {
  /** Returns the range to which the user has limited an open table of records, if there is one. */
  rangeOf(name: string, nowMs: number): TimeRange | undefined;
  isEmpty(name: string): boolean;
  /** Keeps the tables from being closed to make room for others, until the signal aborts. */
  keep(names: readonly string[], signal: AbortSignal): void;
}

export type Feed = Pick<LogFeed, 'next' | 'close'>;

/** The topics that one statement reads without a table. Its client may read all of their records. */
export interface Unstored {
  /** Says which records of the topic a statement sees. Returns undefined if it must first be loaded as a table. */
  coverageOf(name: string): Promise<Coverage | undefined>;
  firstBatchOf(name: string): Promise<LogBatch>;
  /** Returns undefined if the name has a table. */
  openLog(name: string, selection: LogSelection): Promise<Feed | undefined>;
  /** From now on, all names need tables. */
  giveUp(): Promise<void>;
}

/** The members of a `SqlClient` that concern the log. */
export interface LogClient {
  /** Without the limits, no statement reads the log. */
  readonly logLimits?: LogLimits | undefined;
  /** The mode of the statements whose session has not chosen one. */
  readonly recordsMode?: RecordsMode | undefined;
  readonly explored?: ExploredTopics | undefined;
  readonly unstored?: Unstored | undefined;
}

/** Describes a table of records whose rows in memory are not the rows that statements should see. */
export interface Coverage {
  /** Memory has all records from this time on. It is minus infinity if memory has the whole topic. */
  readonly completeSinceMs: number;
  /** Whether memory begins there because of `since`, and not because it is full. */
  readonly isCutByAge: boolean;
  /** Only the records in this range exist for statements. It comes from --since and --until. */
  readonly range: TimeRange | undefined;
  /** Whether the range has left memory without a record, so that only the log can tell the table's columns. */
  readonly isEmpty: boolean;
  /** Set if the topic has no table. The other members then describe a table with room for all records. */
  readonly unstored?: {
    readonly facts: FeedFacts;
    readonly ends: readonly number[];
    /** Whether a real table would have that room, by an estimate. */
    readonly fitsMemory: boolean;
  };
}

export const allTime: TimeRange = { sinceMs: Number.NEGATIVE_INFINITY, untilMs: Number.POSITIVE_INFINITY };
export const noTime: TimeRange = { sinceMs: allTime.untilMs, untilMs: allTime.sinceMs };

export function contains(outer: TimeRange, inner: TimeRange): boolean {
  return outer.sinceMs <= inner.sinceMs && inner.untilMs <= outer.untilMs;
}

export function hullOf(a: TimeRange, b: TimeRange): TimeRange {
  return { sinceMs: Math.min(a.sinceMs, b.sinceMs), untilMs: Math.max(a.untilMs, b.untilMs) };
}

export function overlapOf(ranges: readonly TimeRange[]): TimeRange {
  return ranges.reduce(
    (a, b) => ({ sinceMs: Math.max(a.sinceMs, b.sinceMs), untilMs: Math.min(a.untilMs, b.untilMs) }),
    allTime,
  );
}

/** Returns the statement's mode, or undefined if it sees all tables just as memory has them. */
export function recordsModeOf(
  { explored, recordsMode }: LogClient,
  { ownSettings }: Statement,
): RecordsMode | undefined {
  const mode = (ownSettings?.[recordsSetting] as RecordsMode | undefined) ?? recordsMode;
  return mode === 'memory' && explored === undefined ? undefined : mode;
}

/** Returns undefined if the table's rows in memory are the right ones for every statement. */
export function coverageOf({ explored }: LogClient, { name, facts }: TableApi, nowMs: number): Coverage | undefined {
  const { completeSince, isCutByAge } = facts;
  const range = explored?.rangeOf(name, nowMs);
  if (completeSince === undefined || (completeSince === 'beginning' && range === undefined)) return undefined;
  const completeSinceMs = completeSince === 'beginning' ? Number.NEGATIVE_INFINITY : Date.parse(completeSince);
  return { completeSinceMs, isCutByAge, range, isEmpty: range !== undefined && explored!.isEmpty(name) };
}

/** Whether memory may lack records that a statement needs, given its bounds on `_timestamp`. */
export function lacksRecords(coverage: Coverage | undefined, needed = allTime): coverage is Coverage {
  if (coverage === undefined) return false;
  const { sinceMs, untilMs } = overlapOf([needed, coverage.range ?? allTime]);
  return sinceMs < untilMs && sinceMs < coverage.completeSinceMs;
}

/**
 * Returns a sentence that says why a statement reads a table from the log, or undefined if memory answers. `needed` has
 * the statement's bounds on `_timestamp`. Without it, the function tells whether any statement may read the log.
 */
export function whyLog(mode: RecordsMode | undefined, coverage: Coverage | undefined, needed = allTime) {
  if (mode === undefined || mode === 'memory' || !lacksRecords(coverage, needed)) return undefined;
  // A table's own setting `since` hides the older records in the log too.
  if (coverage.isCutByAge && coverage.range === undefined) return undefined;
  const since = new Date(coverage.completeSinceMs).toISOString();
  return `Memory has all records only from ${since} on, and the statement may need earlier ones.`;
}
