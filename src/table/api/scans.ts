import { parseQuery } from '../../formats/query/query.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { KeyRange, ScanPage } from '../../store/store.ts';
import type { Deadline } from '../deadline.ts';
import { type Consistency, local, timed } from '../peers.ts';
import type { QueryResult } from '../query/result.ts';
import { checkLimit, type Scan, scanLimitMax } from '../read/scan.ts';
import type { Rights } from '../rights.ts';
import type { Table } from '../table.ts';
import { QueryApi } from './queries.ts';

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
  readonly #deadline: Deadline | undefined;
  readonly range: KeyRange;

  constructor(scan: Scan, range: KeyRange, deadline?: Deadline) {
    this.#deadline = deadline;
    this.#scan = scan;
    this.range = range;
  }

  get positions(): readonly number[] {
    return this.#scan.positions;
  }

  /** Gets the first page. The returned function reads it, so that it need not wait in memory. */
  async first(): Promise<() => ScanPage> {
    await this.#scan.fetch(this.range, this.#deadline);
    return () => this.#scan.page(this.range);
  }

  /** The pages of one response. */
  pages(): AsyncGenerator<ScanPage, void, undefined> {
    return this.#scan.pages(this.range, this.#deadline);
  }

  all(): AsyncGenerator<ScanPage['entries'], void, undefined> {
    return this.#scan.all(this.range);
  }
}

/** One response of a scan with a filter. */
export interface MatchScan extends Pick<QueryResult, 'positions' | 'notJson'> {
  pages(): Iterable<ScanPage>;
}

/** Lists and counts keys. Unlike a query, a scan refuses a client that may read only a part of its range. */
export class ScanApi {
  readonly #rights: Rights;

  constructor(rights: Rights) {
    this.#rights = rights;
  }

  /** Lists the keys that the store has. */
  async bytes(range: Range, consistency: Consistency): Promise<RangeScan> {
    const checked = this.#checked(range);
    return new RangeScan(await this.#rights.table.scan(consistency), checked);
  }

  /** Lists each row once. */
  async rows(range: RowRange, consistency: Consistency): Promise<RangeScan> {
    const { table } = this.#rights;
    const checked = this.#checked(range);
    const first = timed(consistency, table);
    const scan = await table.scanRows(first);
    const { order = (range.from ?? range.to) === undefined ? 'bytes' : 'key' } = range;
    const byValue = order === 'key' && (table.keys.finder?.haveOrder ?? false);
    const [from, to] = await Promise.all(
      [range.from, range.to].map((key) => (byValue ? key : key && table.keys.boundOf(key))),
    );
    return new RangeScan(scan, { ...checked, from, to, byValue }, first.deadline);
  }

  /** Lists the rows that match a filter, with their stored bytes. */
  async matches(range: RowRange, where: string, consistency: Consistency): Promise<MatchScan> {
    const { prefix, from, to, after, limit } = this.#checked(range);
    if (from !== undefined || to !== undefined || range.order === 'key') {
      const detail = 'A scan with "where" goes by the bytes of keys, so leave "from", "to" and "order" out.';
      throw new BitacoraError('parameter_invalid', detail);
    }
    // Without a sort, the place of an entry is its key.
    const query = {
      ...parseQuery({ where, prefix, limit }),
      after: after && { text: after.toString('latin1'), first: '' },
    };
    const result = await new QueryApi(this.#rights).result(query, consistency);
    const page: ScanPage = {
      entries: result.entries.map(([key, stored]) => [key, stored]),
      after: result.after && Buffer.from(result.after.text, 'latin1'),
    };
    return { positions: result.positions, notJson: result.notJson, pages: () => [page] };
  }

  /** The table with its counts. undefined: they would tell of keys that the client may not read. */
  get totals(): Pick<Table, 'count' | 'randomKey' | 'expiring'> | undefined {
    return this.#rights.allow('read') ? this.#rights.table : undefined;
  }

  /** How many of the rows that the status pages may tell of this node keeps. undefined: it cannot tell now. */
  async rowCount(): Promise<number | undefined> {
    const { table, shown } = this.#rights;
    if (!shown.isPrivate) return table.rowCount;
    if (shown.recordKeys !== undefined || !table.isReadyHere) return undefined;
    try {
      let count = 0;
      for (const prefix of shown.prefixes) {
        const scan = await table.scanRowsHere(local);
        for await (const { length } of scan.all({ prefix, keysOnly: true })) count += length;
      }
      return count;
    } catch (error) {
      if (error instanceof BitacoraError) return undefined;
      throw error;
    }
  }

  #checked({ prefix, from, to, after, keysOnly = false, limit = scanLimitMax }: Range): KeyRange {
    const { kind, keys, name } = this.#rights.table;
    checkLimit(limit);
    this.#rights.check('read', prefix);
    if (prefix?.length) kind.refuse?.('prefix', name);
    return { prefix, from, to, after: after && keys.afterOf(after), limit, keysOnly };
  }
}
