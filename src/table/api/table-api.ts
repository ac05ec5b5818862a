import type { TableFormat } from '../../formats/format.ts';
import type { OtherTables } from '../include/includes.ts';
import { type Client, Rights } from '../rights.ts';
import type { Table } from '../table.ts';
import { FeedApi } from './feeds.ts';
import { PeerApi } from './peer-api.ts';
import { QueryApi } from './queries.ts';
import { ReadApi } from './reads.ts';
import { ScanApi } from './scans.ts';
import { WatchApi } from './watches.ts';
import { type OnWritten, WriteApi } from './writes.ts';

export type { KeyVersion } from '../history/history.ts';
export type { Included, IncludedTables } from '../include/inclusion.ts';
export type { Key } from '../keys/row.ts';
export { LiveResults } from '../live/live-results.ts';
export type { LiveOutcome, Subscription } from '../live/shared-query.ts';
export { slowLimits } from '../query/query-log.ts';
export type { QueryPage } from '../query-page.ts';
export type { WatchFilter } from '../watch/watch-filter.ts';
export { noRecordNames, type PlainWrite, type Write } from './encoding.ts';
export type { FeedBatch, FeedFacts, Moment, RowFeed } from './feeds.ts';
export type { EachFound, Found, FoundIncluding } from './reads.ts';
export type { RowBatch } from './row-batch.ts';
export type { RangeScan } from './scans.ts';
export type { NextChanges } from './watches.ts';
export type { Failed } from './writes.ts';
export type { Client };

/** Facts about a table that tell nothing of its keys. */
export type TableFacts = Pick<
  Table,
  'shard' | 'staleMs' | 'completeSince' | 'areHomesKept' | 'hasOwners' | 'homeOf' | 'hasKeysByValue' | 'checkHasBytes'
>;

/**
 * A table as one client may use it, for one request. Every door (HTTP, Avro, Redis, the library, `load`) parses a request, makes a call
 * here, and encodes the result. Rights, keys by value, encoding, limits and pages are decided here or below, never at a door. Methods
 * throw or reject with a `BitacoraError`, as those of `Table` do, or with `access_denied`. See docs/adr/0029-one-layer-under-every-door.md.
 */
export class TableApi {
  readonly name: string;
  readonly topic: string;
  readonly format: TableFormat;
  readonly facts: TableFacts;
  readonly rights: Pick<Rights, 'checkAny' | 'summary' | 'shown'>;
  readonly #rights: Rights;
  readonly #others: OtherTables | undefined;
  readonly #onWritten: OnWritten | undefined;

  /** Without a client, it has all rights. Without `others`, it refuses includes. */
  constructor(table: Table, client?: Client, others?: OtherTables, onWritten?: OnWritten) {
    this.name = table.name;
    this.topic = table.topic;
    this.format = table.format;
    this.facts = table;
    this.#rights = new Rights(table, client);
    this.rights = this.#rights;
    this.#others = others;
    this.#onWritten = onWritten;
  }

  get reads(): ReadApi {
    return new ReadApi(this.#rights, this.#others);
  }

  get scans(): ScanApi {
    return new ScanApi(this.#rights);
  }

  get queries(): QueryApi {
    return new QueryApi(this.#rights, this.#others);
  }

  get watches(): WatchApi {
    return new WatchApi(this.#rights);
  }

  get feeds(): FeedApi {
    return new FeedApi(this.#rights);
  }

  get writes(): WriteApi {
    return new WriteApi(this.#rights, this.#onWritten);
  }

  get peers(): PeerApi {
    this.facts.checkHasBytes();
    return new PeerApi(this.#rights);
  }

  /** The same table, which also tells of each record that it has written for a request. */
  telling(onWritten: OnWritten): TableApi {
    return new TableApi(this.#rights.table, this.#rights.client, this.#others, onWritten);
  }
}
