import type { Query } from '../../query/query.ts';
import { shapeOf } from '../../query/shape.ts';
import { BitacoraError, type ErrorCode } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { FieldIndex } from '../index/field-index.ts';
import type { Basics } from '../parts.ts';
import type { ViewedQuery } from '../view.ts';
import { type IndexAdvice, indexAdvice, type WantedIndex, wantedIndexes } from './index-advice.ts';
import { QueryCounts, type QueryOutcome } from './query-counts.ts';
import type { QueryResult } from './result.ts';
import { costs } from './search.ts';

export interface QueryLogParts extends Pick<Basics, 'clock' | 'metrics'> {
  readonly table: string;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly indexes: { readonly all: readonly FieldIndex[] } | undefined;
  rowCount(): number;
}

/** The slow runs of queries that differ only in their constants. docs/QUERIES.md describes the members. */
export interface SlowQuery {
  readonly table: string;
  readonly query: string;
  readonly live: boolean;
  readonly runs: number;
  readonly failures: number;
  readonly lastTime: string;
  readonly durationMs: number;
  readonly error: ErrorCode | undefined;
  readonly index: string | null | undefined;
  readonly examined: number | undefined;
  readonly addIndexes: IndexAdvice['add'];
  readonly advice: string;
}

type Result = Pick<QueryResult, 'index' | 'examined' | 'count' | 'groupedRows'> & {
  readonly after: unknown;
  readonly entries?: readonly unknown[];
  readonly walked?: number;
};

/** Describes one slow run. It keeps neither the query nor the text of its error, since both may contain constants. */
interface Run extends Pick<SlowQuery, 'durationMs' | 'error' | 'index' | 'examined'> {
  readonly atMs: number;
  /** The indexes that would help, or a text that says why none would. */
  readonly wanted: readonly WantedIndex[] | string;
}

interface Entry extends Pick<SlowQuery, 'query' | 'live' | 'runs' | 'failures'> {
  readonly lastMs: number;
  readonly slowest: Run;
}

/** docs/QUERIES.md states these limits. */
export const slowLimits = { slowMs: 100, keptMs: 3_600_000, perTable: 20, perNode: 50, logEveryMs: 60_000 } as const;
/** An index cannot save much time for a query that examines fewer rows than this. */
const examinedMin = 1_000;

/** Counts the queries of one table, keeps the slowest recent ones, and logs slow queries at a limited rate. */
export class QueryLog {
  readonly #parts: QueryLogParts;
  readonly #counts: QueryCounts;
  readonly #entries = new Map<string, Entry>();
  /** Each log level has its own rate limit, so that slow queries cannot keep a failure out of the log. */
  readonly #lines = {
    info: { nextMs: Number.NEGATIVE_INFINITY, leftOut: 0 },
    warn: { nextMs: Number.NEGATIVE_INFINITY, leftOut: 0 },
  };

  constructor(parts: QueryLogParts) {
    this.#parts = parts;
    this.#counts = new QueryCounts(parts);
  }

  /** Runs a query, and notes how it went. */
  async measure<R extends Result>(query: Query, isLive: boolean, run: () => Promise<R>): Promise<R> {
    const startMs = this.#parts.clock.monotonicMs();
    try {
      const result = await run();
      this.note(query, isLive, startMs, result);
      return result;
    } catch (error) {
      this.note(query, isLive, startMs, error instanceof BitacoraError ? error.code : 'internal');
      throw error;
    }
  }

  /** Notes a run that began at `startMs` of the monotonic clock, and has ended now. */
  note(query: Query, isLive: boolean, startMs: number, end: Result | ErrorCode): void {
    const atMs = this.#parts.clock.monotonicMs();
    const durationMs = atMs - startMs;
    const isSlow = durationMs >= slowLimits.slowMs;
    const result = typeof end === 'string' ? undefined : end;
    const examined = result?.walked ?? result?.examined;
    const outcome: QueryOutcome = result ? (isSlow ? 'slow' : 'ok') : end === 'query_too_slow' ? 'too_slow' : 'failed';
    this.#counts.add(outcome, isLive, atMs, durationMs, examined ?? 0);
    // Do not log a query as slow if it failed with `too_stale`. It has only waited for Kafka, and has not run.
    if (end === 'too_stale') return;
    if (!isSlow && end !== 'query_too_slow' && end !== 'too_many_groups') return;
    const run: Run = {
      atMs,
      durationMs: Math.round(durationMs),
      error: typeof end === 'string' ? end : undefined,
      index: result && (result.index ?? null),
      examined,
      wanted: this.#wantedFor(query, end),
    };
    const shape = shapeOf(query);
    this.#keep(shape, isLive, run);
    this.#log(shape, run, outcome);
  }

  /** The slowest recent queries, in no particular order. The advice is based on the indexes that the table has now. */
  get slowest(): SlowQuery[] {
    const { table, clock } = this.#parts;
    this.#forgetOld();
    return [...this.#entries.values()].map(({ lastMs, slowest: { atMs, wanted, ...run }, ...entry }) => {
      const { add, advice } = this.#adviceOn(wanted);
      const lastTime = new Date(clock.nowMs() - (clock.monotonicMs() - lastMs)).toISOString();
      return { table, ...entry, lastTime, ...run, addIndexes: add, advice };
    });
  }

  #wantedFor(query: Query & Partial<ViewedQuery>, end: Result | ErrorCode): Run['wanted'] {
    if (end === 'query_too_slow') return wantedIndexes(query);
    if (end === 'too_many_groups') return 'Narrow the filter, or group by fields with fewer different values.';
    if (typeof end === 'string') return `No index helps: see ${end} in docs/reference/OPERATIONS.md.`;
    const examined = end.walked ?? end.examined;
    if (examined < examinedMin) {
      return 'It examined few rows, so no index helps. The node was busy or had to wait, or the values are large.';
    }
    const matches = end.count ?? end.groupedRows;
    const view = query.view?.declaration;
    // If a view's query used no index and found nothing, the view's filter may have a misspelled field. Say so before
    // advising an index.
    if (view?.tested.length && !end.index && !matches && !end.entries?.length) {
      return `It found no row in view "${view.name}". If the node warns of a field of that view, correct the field. Otherwise give the table an index for the view's "where".`;
    }
    const matchesMax = Math.max(costs.fewRows, this.#parts.rowCount() / costs.jump);
    if (matches !== undefined && (matches >= examined || matches > matchesMax)) {
      return 'It needs so many rows that no index helps. If only its first run is slow, name its fields in the table\'s "columns".';
    }
    return wantedIndexes(query, end.after !== undefined);
  }

  #adviceOn(wanted: Run['wanted']): IndexAdvice {
    if (typeof wanted === 'string') return { add: [], advice: wanted };
    return indexAdvice(wanted, this.#parts.indexes?.all ?? []);
  }

  #keep(query: string, live: boolean, run: Run): void {
    this.#forgetOld();
    const name = `${live} ${query}`;
    const { runs = 0, failures = 0, slowest = run } = this.#entries.get(name) ?? {};
    const isReplaced = run.durationMs >= slowest.durationMs || run.atMs - slowest.atMs > slowLimits.keptMs;
    const counts = { runs: runs + 1, failures: failures + (run.error === undefined ? 0 : 1) };
    this.#entries.set(name, { query, live, ...counts, lastMs: run.atMs, slowest: isReplaced ? run : slowest });
    if (this.#entries.size <= slowLimits.perTable) return;
    const [fastest] = [...this.#entries].reduce((a, b) => (b[1].slowest.durationMs < a[1].slowest.durationMs ? b : a));
    this.#entries.delete(fastest);
  }

  #forgetOld(): void {
    const oldestMs = this.#parts.clock.monotonicMs() - slowLimits.keptMs;
    for (const [name, { lastMs }] of this.#entries) if (lastMs < oldestMs) this.#entries.delete(name);
  }

  #log(shape: string, { atMs, durationMs, error, index, examined, wanted }: Run, outcome: QueryOutcome): void {
    const { table, logger } = this.#parts;
    // Warn only of failures that the query itself causes. Any other failure has an outside cause, which is logged as a
    // warning elsewhere.
    const level = outcome === 'too_slow' || error === 'too_many_groups' ? 'warn' : 'info';
    const lines = this.#lines[level];
    if (atMs < lines.nextMs) {
      lines.leftOut += 1;
      return;
    }
    const how = index === null ? 'without an index' : `with the index on ${index}`;
    const what =
      error === undefined
        ? `took ${durationMs} ms, and examined ${examined} rows ${how}`
        : `failed with ${error} after ${durationMs} ms`;
    const more = lines.leftOut === 0 ? '' : ` ${lines.leftOut} more were not logged since the last such line.`;
    logger[level](
      `a query of table "${table}" ${what}: ${shape}. ${this.#adviceOn(wanted).advice}${more} GET /queries/slow lists the slowest.`,
    );
    lines.nextMs = atMs + slowLimits.logEveryMs;
    lines.leftOut = 0;
  }
}
