import type { Path } from '../../formats/documents/path.ts';
import type { ColumnScan } from '../columns/column-scan.ts';
import type { ViewedQuery } from '../view.ts';
import type { RowMatcher } from './row-matcher.ts';
import { costs, type QueryParts } from './search.ts';

/**
 * A query that reads in key order or through an index begins to use columns only after this many rows, so that a small
 * query builds no columns.
 */
const rowsWithoutColumns = 1_024;
/**
 * A query starts with an allowance of this many rows that it may decode from stored JSON into columns, which speed up
 * later queries. Each match adds to the allowance, because columns pay off for matching rows. When the allowance is
 * used up, the query tests its remaining rows on the stored JSON, which is faster, and a background build completes the
 * columns.
 */
const storedRowsMax = 50_000;
/**
 * In a table with more rows than this, a query decodes all rows into columns, without a limit. If the query runs out of
 * time, its next try continues from the rows that are already decoded.
 */
const manyRows = 12_000_000;

const sampledRows = 32;
/**
 * A query samples rows to estimate how many of them a quick search of their stored bytes would rule out. A sampled row
 * with more bytes than this is not searched, and counts as not ruled out.
 */
const sampledBytesMax = 8 * 1024;
/**
 * The fractional parts of this number's multiples spread evenly, so a repeating pattern in the rows cannot bias the
 * sample.
 */
const goldenRatio = 0.618_033_988_75;

/** Decides whether and when one run of a query reads columns, and which of them are built afterwards. */
export class QueryColumns {
  readonly #parts: QueryParts;
  readonly #query: ViewedQuery;
  readonly #resultPaths: readonly Path[];
  readonly #matcher: Pick<RowMatcher, 'textSieve' | 'sifts'>;
  #scan: ColumnScan | undefined;
  /**
   * The column scan that this run has set aside, because searching the stored bytes for the query's text is faster than
   * building the columns. They may be built after the run.
   */
  #postponed: ColumnScan | undefined;
  #hasAsked = false;

  /** `resultPaths` has the fields that the sink reads from each match. */
  constructor(
    parts: QueryParts,
    query: ViewedQuery,
    resultPaths: readonly Path[],
    matcher: Pick<RowMatcher, 'textSieve' | 'sifts'>,
  ) {
    this.#parts = parts;
    this.#query = query;
    this.#resultPaths = resultPaths;
    this.#matcher = matcher;
  }

  /** Whether the query uses columns, and all of them are fully built. */
  get areBuilt(): boolean {
    return this.#scan?.used.every(({ isBuilt }) => isBuilt) ?? false;
  }

  /** Returns the scan for a run that goes row by row, and has examined this many. */
  scanAfter(examined: number): ColumnScan | undefined {
    return examined > rowsWithoutColumns ? this.use() : this.#scan;
  }

  /** Makes the query read columns from now on. Returns undefined if it cannot. */
  use(): ColumnScan | undefined {
    if (this.#hasAsked) return this.#scan;
    this.#hasAsked = true;
    const { filter, grouping, inner } = this.#query;
    const tested = filter.fields.map(({ path }) => path);
    // `$search` has to read the rows themselves, so columns are useful only if the filter has other conditions too.
    if (filter.hasSearch && tested.length === 0) return undefined;
    this.#scan = this.#parts.columns?.scan(filter.expr, tested, filter.hasSearch ? [] : this.#resultPaths, inner);
    if (!this.areBuilt && this.#isSearchFaster()) {
      this.#postponed = this.#scan;
      this.#scan = undefined;
    }
    // Limit how many rows this query decodes into columns. Beyond the limit it reads rows directly, and a background
    // build completes the columns. There is no limit for a grouped query, or for a scan that has no columns to build,
    // such as a count of all rows. Nor is there one for packed values, which are quicker to decode than to test, unless
    // a search for the filter's text can rule rows out.
    const { arePacked, idEnd } = this.#parts.rows;
    const isLimited = grouping === undefined && (!arePacked || this.#matcher.sifts) && idEnd <= manyRows;
    if (this.#scan?.used.length && isLimited) this.#scan.storedRowsLeft = storedRowsMax;
    return this.#scan;
  }

  /**
   * Returns the fields whose columns should be built in the background after the run, or undefined if there are none.
   */
  unbuiltAfter(examined: number): string[] | undefined {
    const scan = this.#scan?.isBuilding ? this.#scan : examined > costs.fewRows ? this.#postponed : undefined;
    return scan?.used.map(({ path }) => path.name);
  }

  /**
   * Whether searching the stored bytes of all rows for the query's text is faster than building columns for the query.
   * That is so if the table is large, and the search rules out most rows of a small sample.
   */
  #isSearchFaster(): boolean {
    const { rows } = this.#parts;
    const sieve = this.#matcher.textSieve;
    if (sieve === undefined || rows.idEnd <= costs.fewRows) return false;
    let score = 0;
    for (let i = 1; i <= sampledRows; i += 1) {
      const entry = rows.currentOf(Math.floor(((i * goldenRatio) % 1) * rows.idEnd));
      if (entry !== undefined) score += entry.bytes <= sampledBytesMax && sieve.rulesOut(entry) ? 1 : -3;
    }
    return score > 0;
  }
}
