import { parseQuery } from '../../query/query.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { KeyRange, ScanPage } from '../../store/store.ts';
import { type Consistency, type Deadline, local, timed } from '../consistency.ts';
import type { QueryPage } from '../query-page.ts';
import { checkLimit, type Scan, scanLimitMax } from '../read/scan.ts';
import type { Rights } from '../rights.ts';
import { errorAsAnswer } from '../slices.ts';
import type { Table } from '../table.ts';
import type { View } from '../view.ts';
import { ApiGroup, asRunningQuery } from './api-group.ts';
import { QueryApi } from './queries.ts';

/**
 * The range of keys that a client asks for. `limit` is optional, because a caller that reads the whole range with the
 * method `RangeScan.all` needs none.
 */
export interface Range extends Omit<KeyRange, 'limit' | 'byValue'> {
  readonly limit?: number;
}

/** A range of rows, in which `from` and `to` are keys as text. */
export interface RowRange extends Range {
  /** The order of the scan. The default is `key` if `from` or `to` is given, and `bytes` otherwise. */
  readonly order?: 'bytes' | 'key' | undefined;
}

/** A scan of one range that the client may read. Its methods throw as those of `Scan` do. */
export type RangeScan = ReturnType<typeof rangeScan>;

/** Binds a scan to a range. The scan counts among the user's running queries while its pages are read. */
function rangeScan(rights: Rights, scan: Scan, range: KeyRange, deadline?: Deadline) {
  async function* running<T>(pages: AsyncIterable<T>): AsyncGenerator<T, void, undefined> {
    const release = rights.client?.hold?.('queries');
    try {
      yield* pages;
    } finally {
      release?.();
    }
  }
  return {
    range,
    get positions(): readonly number[] {
      return scan.positions;
    },
    /**
     * Prepares the first page, and returns a function that reads it. The page therefore takes no memory until it is
     * needed.
     */
    async first(): Promise<() => ScanPage> {
      await asRunningQuery(rights, async () => scan.fetch(range, deadline));
      return () => scan.page(range);
    },
    /**
     * Yields the entries for one response to the client. They come in several small pages, one per turn of the event
     * loop.
     */
    pages: () => running(scan.pages(range, deadline)),
    all: () => running(scan.all(range)),
  };
}

/** One response of a scan with a filter. */
export interface MatchScan extends Pick<QueryPage, 'positions' | 'notJson' | 'hints'> {
  pages(): Iterable<ScanPage>;
}

/** Lists and counts keys. Unlike a query, a scan refuses a client that may read only a part of its range. */
export class ScanApi extends ApiGroup {
  /** Lists the stored keys. Each spelling of a row counts as a separate key. */
  async bytes(range: Range, consistency: Consistency): Promise<RangeScan> {
    const checked = this.#checkedRange(range);
    return rangeScan(this.rights, await this.table.scan(consistency), checked);
  }

  /**
   * Whether a listed key is known to be an outdated spelling, so that a read by it does not return its stored value.
   */
  isOutdated(key: Buffer): boolean {
    const { keys, placement } = this.table;
    // With SHARD, this node's index cannot tell, because another node may have a later record of the key.
    return placement.isWhole && keys.isOutdated(key);
  }

  /** Lists each row once. */
  async rows(range: RowRange, consistency: Consistency): Promise<RangeScan> {
    const { table } = this;
    const checked = this.#checkedRange(range);
    const first = timed(consistency, table);
    const scan = await table.scan(first, 'rows');
    const { order = (range.from ?? range.to) === undefined ? 'bytes' : 'key' } = range;
    const byValue = order === 'key' && table.keys.haveOrder;
    const [from, to] = await Promise.all(
      [range.from, range.to].map((key) => (byValue ? key : key && table.keys.boundOf(key))),
    );
    return rangeScan(this.rights, scan, { ...checked, from, to, byValue }, first.deadline);
  }

  /** Lists the rows that match a filter, with their stored bytes. */
  async matches(range: RowRange, where: string, consistency: Consistency): Promise<MatchScan> {
    const { prefix, from, to, after, limit } = this.#checkedRange(range);
    if (from !== undefined || to !== undefined || range.order === 'key') {
      const detail = 'A scan with "where" goes by the bytes of keys, so leave "from", "to" and "order" out.';
      throw new BitacoraError('parameter_invalid', detail);
    }
    // The query has no sort, so its cursor is simply the key.
    const query = {
      ...parseQuery({ where, prefix, limit }),
      after: after && { text: after.toString('latin1'), first: '' },
    };
    const result = await new QueryApi(this.rights).explained(query, consistency);
    const page: ScanPage = {
      entries: result.entries.map(([key, stored]) => [key, stored]),
      after: result.after && Buffer.from(result.after.text, 'latin1'),
    };
    return { positions: result.positions, notJson: result.notJson, hints: result.hints, pages: () => [page] };
  }

  /**
   * Gives access to whole-table figures, such as the number of keys. Returns undefined if they would reveal keys that
   * the client may not read.
   */
  get totals(): Pick<Table, 'count' | 'randomKey' | 'expiring'> | undefined {
    return this.rights.allow('read') ? this.table : undefined;
  }

  /**
   * Returns the number of rows at this node, for the status pages. It counts only rows that the client may know of, and
   * returns undefined if it cannot count them.
   */
  rowCount(): Promise<number | undefined> {
    return this.#count(this.rights.shown);
  }

  /** Returns the number of rows that the client may read, or undefined if this node cannot count them. */
  async readableCount(): Promise<number | undefined> {
    return this.table.count() === undefined ? undefined : this.#count(this.rights.readable);
  }

  async #count(shown: View): Promise<number | undefined> {
    const { table } = this;
    if (!shown.hidesRows) return table.rowCount;
    if (shown.isScattered || !table.isReadyHere) return undefined;
    let count = 0;
    const error = await errorAsAnswer(async () => {
      for (const prefix of shown.prefixes) {
        for await (const { length } of (await table.scanHere(local)).all({ prefix, keysOnly: true })) count += length;
      }
    });
    return error === undefined ? count : undefined;
  }

  #checkedRange({ prefix, from, to, after, keysOnly = false, limit = scanLimitMax }: Range): KeyRange {
    const { kind, keys, name } = this.table;
    checkLimit(limit);
    this.rights.check('read', prefix);
    if (prefix?.length) kind.refuse?.('prefix', name);
    return { prefix, from, to, after: after && keys.afterOf(after), limit, keysOnly };
  }
}
