import { parseQuery, type Query } from '../../formats/query/query.ts';
import { rowKeyIn } from '../../formats/records/record-row.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { KeyRange, ScanPage } from '../../store/store.ts';
import type { Consistency } from '../peers.ts';
import type { QueryResult } from '../query/result.ts';
import { type Scan, scanLimitMax } from '../read/scan.ts';
import type { Table } from '../table.ts';
import { refusePrefix } from './records.ts';
import type { Use } from './rows-for.ts';

/** The keys that a client asks for. Without `limit`, it reads `all`. */
export interface Range extends Omit<KeyRange, 'limit' | 'byValue'> {
  readonly limit?: number;
}

/** For rows, `from` and `to` are keys as text. */
export interface RowRange extends Range {
  /** By default, `key` with `from` or `to`, and else `bytes`. */
  readonly order?: 'bytes' | 'key' | undefined;
}

/** A scan of one range that the client may read. Its methods throw as those of `Scan` do. */
export class RangeScan {
  readonly #scan: Scan;
  readonly range: KeyRange;

  constructor(scan: Scan, range: KeyRange) {
    this.#scan = scan;
    this.range = range;
  }

  get positions(): readonly number[] {
    return this.#scan.positions;
  }

  /** Gets the first page. The returned function reads it, so that it need not wait in memory. */
  async first(): Promise<() => ScanPage> {
    await this.#scan.fetch(this.range);
    return () => this.#scan.page(this.range);
  }

  /** The pages of one response. */
  pages(): AsyncGenerator<ScanPage, void, undefined> {
    return this.#scan.pages(this.range);
  }

  all(): AsyncGenerator<ScanPage['entries'], void, undefined> {
    return this.#scan.all(this.range);
  }
}

/** Lists the keys that the store has. */
export async function scanBytes(use: Use, range: Range, consistency: Consistency): Promise<RangeScan> {
  const checked = checkedRange(use, range);
  return new RangeScan(await use.table.scan(consistency), checked);
}

/** Lists each row once. */
export async function scanRows(use: Use, range: RowRange, consistency: Consistency): Promise<RangeScan> {
  const { table } = use;
  const checked = checkedRange(use, range);
  const scan = await table.scanRows(consistency);
  const { order = (range.from ?? range.to) === undefined ? 'bytes' : 'key' } = range;
  const byValue = order === 'key' && (table.keys?.haveOrder ?? false);
  const [from, to] = await Promise.all(
    [range.from, range.to].map((key) => (byValue ? key : key && boundKey(table, key))),
  );
  return new RangeScan(scan, { ...checked, from, to, byValue });
}

/** One response of a scan with a filter. */
export interface MatchScan extends Pick<QueryResult, 'positions' | 'notJson'> {
  pages(): Iterable<ScanPage>;
}

/** Lists the rows that match a filter, with their stored bytes. Unlike a query, it refuses a client that may read only a part of the range. */
export async function scanMatches(
  use: Use,
  range: RowRange,
  where: string,
  run: (query: Query) => Promise<QueryResult>,
): Promise<MatchScan> {
  const { prefix, from, to, after, limit } = checkedRange(use, range);
  if (from !== undefined || to !== undefined || range.order === 'key') {
    const detail = 'A scan with "where" goes by the bytes of keys, so leave "from", "to" and "order" out.';
    throw new BitacoraError('parameter_invalid', detail);
  }
  // Without a sort, the place of an entry is its key.
  const place = after && { text: after.toString('latin1'), first: '' };
  const result = await run({ ...parseQuery({ where, prefix, limit }), after: place });
  const page: ScanPage = {
    entries: result.entries.map(([key, stored]) => [key, stored]),
    after: result.after && Buffer.from(result.after.text, 'latin1'),
  };
  return { positions: result.positions, notJson: result.notJson, pages: () => [page] };
}

/** How many of the rows with these prefixes this node keeps. undefined: it cannot tell now. */
export async function countRows(table: Table, prefixes: readonly Buffer[]): Promise<number | undefined> {
  if (!table.isReadyHere) return undefined;
  try {
    let count = 0;
    for (const prefix of prefixes) {
      const scan = await table.scanRowsHere({ level: 'local' });
      for await (const { length } of scan.all({ prefix, keysOnly: true })) count += length;
    }
    return count;
  } catch (error) {
    if (error instanceof BitacoraError) return undefined;
    throw error;
  }
}

function checkedRange(
  { table, rights }: Use,
  { prefix, from, to, after, keysOnly = false, limit = scanLimitMax }: Range,
): KeyRange {
  checkLimit(limit);
  rights?.check('read', prefix);
  if (table.format.hasRecords) refusePrefix(prefix);
  const last = (table.format.hasRecords && after && rowKeyIn(after)) || after;
  return { prefix, from, to, after: last, limit, keysOnly };
}

/** Throws unless a page may have this many entries. */
export function checkLimit(limit: number): void {
  if (limit >= 1 && limit <= scanLimitMax) return;
  throw new BitacoraError('parameter_invalid', `limit must be from 1 to ${scanLimitMax}.`);
}

/** The bytes of `from` or `to`. With the format `auto`, text that does not fit the subject stands for itself. */
async function boundKey({ format }: Table, text: Buffer): Promise<Buffer> {
  try {
    return await format.key.bytesOf(text, 'text');
  } catch (error) {
    const isMisfit = error instanceof BitacoraError && error.code === 'parameter_invalid';
    if (isMisfit && format.names.key === 'auto' && !format.hasRecords) return text;
    throw error;
  }
}
