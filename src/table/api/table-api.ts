import type { TableFormat } from '../../formats/format.ts';
import { membersOf } from '../../formats/json/text.ts';
import { checkKeptQuery } from '../../formats/kept/kept-fields.ts';
import type { Filter } from '../../formats/query/filter.ts';
import { type Query, withoutOverlap } from '../../formats/query/query.ts';
import type { HeaderList } from '../../kafka/log.ts';
import type { Right } from '../../runtime/access.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { ValueView } from '../../store/store.ts';
import type { HistoryRequest } from '../history/history.ts';
import { Includes } from '../include/includes.ts';
import type { Included, IncludedTables } from '../include/inclusion.ts';
import type { Key, Row } from '../keys/row.ts';
import type { WatchedRows } from '../keys/row-watch.ts';
import type { LiveRequest, LiveResults } from '../live/live-results.ts';
import type { Subscription } from '../live/subscription.ts';
import type { Consistency, Reading } from '../peers.ts';
import { Deadline } from '../query/allowance.ts';
import type { SlowQuery } from '../query/query-log.ts';
import type { QueryResult } from '../query/result.ts';
import type { Shard } from '../shard/shard.ts';
import { atOnce, inSteps, type Steps } from '../steps.ts';
import type { Readings, Table } from '../table.ts';
import type { ViewedQuery } from '../view.ts';
import type { ChangeListener, ChangePage, WatchRequest } from '../watch/changes.ts';
import { WatchFilter } from '../watch/watch-filter.ts';
import type { Operation, WrittenRecord } from '../write/operation.ts';
import { checkValueSize, checkWrittenKey, refuseDerivedRows } from '../write/write-checks.ts';
import type { Executed, Wait, WriteOutcome, Written } from '../write/writes.ts';
import { encode, encodeAll, type PlainWrite, type Write } from './encoding.ts';
import { historyOf, type KeyHistory } from './history.ts';
import { PeerApi } from './peer-api.ts';
import { type PageOptions, pageAtOnce, pageOf, type QueryPage } from './query-page.ts';
import { readRecord, readRecords, refusePrefix, watchRecords } from './records.ts';
import { type Client, Rights, type RightsSummary } from './rights.ts';
import { bytesOf, countingKey, isAllowed, local, rowsToRead, type Use, viewOf, withoutValue } from './rows-for.ts';
import {
  checkLimit,
  countRows,
  type MatchScan,
  type Range,
  type RangeScan,
  type RowRange,
  scanBytes,
  scanMatches,
  scanRows,
} from './scanning.ts';
import {
  type Amendment,
  amend,
  beginEach,
  execute,
  type Failed,
  findsRowsAtOnce,
  rowsToWrite,
  writeAll,
  writeEach,
  writeOne,
} from './writing.ts';

export type { KeyVersion } from '../history/history.ts';
export type { Included, IncludedTables } from '../include/inclusion.ts';
export type { Key } from '../keys/row.ts';
export { LiveResults } from '../live/live-results.ts';
export type { LiveOutcome } from '../live/shared-query.ts';
export type { Subscription } from '../live/subscription.ts';
export { slowLimits } from '../query/query-log.ts';
export type { WatchFilter } from '../watch/watch-filter.ts';
export { noRecordNames, type PlainWrite, type Write } from './encoding.ts';
export type { QueryPage } from './query-page.ts';
export type { Client } from './rights.ts';
export type { RangeScan } from './scanning.ts';
export type { Failed } from './writing.ts';

/** What a key has, and the bytes that it stands for. */
export interface Found {
  readonly key: Buffer;
  readonly reading: Reading;
}

/** The same with what its value includes. Both are undefined if the key has no value. */
export interface FoundIncluding extends Found {
  readonly included?: Included | undefined;
  readonly tables?: IncludedTables | undefined;
}

/** The other tables of a node. */
export interface OtherTables {
  /** Throws `table_unknown`. */
  find(name: string): Table;
}

/** The same among many keys. Without `key`, the client may not know the bytes. */
export interface EachFound {
  readonly key: Buffer | undefined;
  readonly reading: Reading | BitacoraError;
}

/** Returns the next page of a watch. Rejects as `Table.watch` does. */
export type NextChanges = (request: Omit<WatchRequest, 'keys' | 'needsAll'>) => Promise<ChangePage>;

type OnWritten = (record: Pick<WrittenRecord, 'key' | 'partition' | 'offset'>) => void;

const noKeys: readonly Buffer[] = [];
/** More would keep other requests waiting. */
const atOnceBytesMax = 128 * 1024;

/**
 * A table as one client may use it, for one request. Every door (HTTP, Avro, Redis, the library, `load`) parses a request, makes a call
 * here, and encodes the result. Rights, keys by value, encoding, limits and pages are decided here or below, never at a door. Methods
 * throw or reject with a `BitacoraError`, as those of `Table` do, or with `access_denied`. See docs/adr/0029-one-layer-under-every-door.md.
 */
export class TableApi {
  readonly #use: Use;
  readonly #client: Client | undefined;
  readonly #others: OtherTables | undefined;
  readonly #onWritten: OnWritten | undefined;

  /** Without a client, it has all rights. Without `others`, it refuses includes. */
  constructor(table: Table, client?: Client, others?: OtherTables, onWritten?: OnWritten) {
    this.#use = useOf(table, client);
    this.#client = client;
    this.#others = others;
    this.#onWritten = onWritten;
  }

  get name(): string {
    return this.#use.table.name;
  }

  get topic(): string {
    return this.#use.table.topic;
  }

  get format(): TableFormat {
    return this.#use.table.format;
  }

  get shard(): Shard | undefined {
    return this.#use.table.shard;
  }

  get staleMs(): number | undefined {
    return this.#use.table.staleMs;
  }

  get completeSince(): string | undefined {
    return this.#use.table.completeSince;
  }

  /** For doors that serve keys and values as bytes. */
  checkHasBytes(): void {
    if (!this.format.hasRecords) return;
    const detail = `"${this.name}" is a table of records, which has no bytes of keys and values. Use the HTTP API.`;
    throw new BitacoraError('parameter_invalid', detail);
  }

  /** Whether a text may name a row under other bytes. */
  get hasKeysByValue(): boolean {
    return this.#use.table.keys?.isPlain === false;
  }

  /** Facts about the table that tell nothing of its keys. */
  get info(): Pick<Table, 'areHomesKept' | 'hasOwners' | 'homeOf'> {
    return this.#use.table;
  }

  /** The table with its counts. undefined: they would tell of keys that the client may not read. */
  get totals(): Pick<Table, 'count' | 'randomKey' | 'expiring'> | undefined {
    const { table, rights } = this.#use;
    return rights === undefined || rights.allow('read') ? table : undefined;
  }

  get peers(): PeerApi {
    this.checkHasBytes();
    return new PeerApi(this.#use, this.#client?.isNode ?? false);
  }

  /** Whether status pages must leave out what depends on rows outside of the client's prefixes. */
  get isPartial(): boolean {
    return this.#use.rights?.shown !== undefined;
  }

  /** What the client may do here. undefined: everything. */
  get rights(): RightsSummary | undefined {
    return this.#use.rights?.summary;
  }

  /** The JSON of the relations of whose tables the client may read something. undefined: there is none. It logs no refusal. */
  get relations(): string | undefined {
    const { table, rights } = this.#use;
    const { json } = table.relations;
    if (json === undefined || rights === undefined) return json;
    if (rights.prefixes('read').length === 0) return undefined;
    const usable = [...membersOf(json)].filter(([name]) => {
      try {
        return this.#includes(name, true) !== undefined;
      } catch (error) {
        if (!(error instanceof BitacoraError)) throw error;
        // The parts of a key are checked after all rights. The client should learn that they do not fit.
        return error.code === 'parameter_invalid';
      }
    });
    return usable.length === 0 ? undefined : `{${usable.map(([name, each]) => `${JSON.stringify(name)}:${each}`)}}`;
  }

  /** How many of the client's rows this node keeps. undefined: it cannot tell now. */
  async rowCount(): Promise<number | undefined> {
    const { table, rights } = this.#use;
    const prefixes = rights?.shown;
    if (prefixes !== undefined && table.format.hasRecords) return undefined;
    return prefixes === undefined ? table.rowCount : countRows(table, withoutOverlap(prefixes));
  }

  /** Throws unless the client has one of the rights to some key. */
  checkRight(right: Right, other = right): void {
    this.#use.rights?.checkAny(right, other);
  }

  /** The same table, which also tells of each record that it has written for a request. */
  telling(onWritten: OnWritten): TableApi {
    return new TableApi(this.#use.table, this.#client, this.#others, onWritten);
  }

  /** Reads a row by its text. Returns at once if it is in memory. */
  get(text: Buffer, consistency: Consistency): Found | Promise<Found> {
    const { table, rights } = this.#use;
    if (table.format.hasRecords) return readRecord(this.#use, text, consistency);
    const isLocal = consistency.level === 'local';
    const key = table.keys === undefined ? bytesOf(table, { text }) : isLocal ? this.#recallKey(text) : undefined;
    if (key !== undefined) {
      const reading = this.read(key, consistency);
      return reading instanceof Promise ? reading.then((each) => ({ key, reading: each })) : { key, reading };
    }
    return rowsToRead(this.#use, [{ text }], consistency).then(async ({ rows: [row], consistency: left }) => {
      if (!isAllowed(rights, 'read', row!)) throw rights!.refusal('read');
      const counting = countingKey(rights, row!);
      const reading = await table.read(counting ?? row!.key, left);
      return { key: counting ?? row!.key, reading: counting ? reading : (withoutValue(reading) as Reading) };
    });
  }

  /** Like `get`, with the rows of other tables that `include` asks for. */
  async getIncluding(text: Buffer, include: string, consistency: Consistency): Promise<FoundIncluding> {
    const includes = this.#includes(include);
    const { table } = this.#use;
    const before = [...table.positions];
    const [found] = await Promise.all([(async () => this.get(text, consistency))(), includes.reach(consistency)]);
    // The row may have changed since it was read. The present positions would then claim a write that it lacks.
    const [read, latest] = [found.reading.found, this.recall(text)?.reading.found];
    const isLatest = latest !== undefined && latest.partition === read?.partition && latest.offset === read.offset;
    return inSteps(including(found, includes, isLatest ? [...table.positions] : before));
  }

  /** Like `recall`, with those rows. undefined: `getIncluding` knows more. */
  recallIncluding(text: Buffer, include: string): FoundIncluding | undefined {
    const found = this.recall(text);
    return found && atOnce(including(found, this.#includes(include, true), [...this.#use.table.positions]));
  }

  /** Reads as `readMany` does. Rejects if a text is no key of the table. */
  async getMany(keys: readonly Key[], consistency: Consistency, valueBytesMax: number): Promise<EachFound[]> {
    const { rights, table } = this.#use;
    if (table.format.hasRecords) return readRecords(this.#use, keys, consistency, valueBytesMax);
    const { rows, consistency: left } = await rowsToRead(this.#use, keys, consistency);
    const allowed = rows.filter((row) => isAllowed(rights, 'read', row));
    const counting = allowed.map((row) => countingKey(rights, row));
    const readings = await table.readMany(
      allowed.map(({ key }, i) => counting[i] ?? key),
      left,
      valueBytesMax,
    );
    let at = -1;
    return rows.map((row): EachFound => {
      if (row !== allowed[at + 1])
        return { key: row.isRefused ? undefined : row.key, reading: rights!.refusal('read') };
      at += 1;
      return { key: row.key, reading: counting[at] ? readings[at]! : withoutValue(readings[at]!) };
    });
  }

  /** Rejects if a text is no key of the table. */
  async checkKeys(keys: readonly Key[]): Promise<void> {
    await rowsToRead(this.#use, keys, local);
  }

  /** Reads exactly these bytes. Returns at once if there is nothing to wait for. */
  read(key: Buffer, consistency?: Consistency): Reading | Promise<Reading> {
    const { table, rights } = this.#use;
    rights?.check('read', key);
    return table.read(key, consistency);
  }

  /** Reads exactly these bytes. Each key gets its reading or its error. */
  async readMany(keys: readonly Buffer[], consistency: Consistency, valueBytesMax: number): Promise<Readings> {
    const { table, rights } = this.#use;
    if (rights === undefined) return table.readMany(keys, consistency, valueBytesMax);
    return (await this.getMany(keys, consistency, valueBytesMax)).map(({ reading }) => reading);
  }

  /** For a value that a read has returned. See `Table.headersOf`. */
  headersOf({ key, reading: { found } }: Found): Promise<HeaderList | undefined> {
    return found === undefined ? Promise.resolve([]) : this.#use.table.headersOf(key, found);
  }

  /** The value in memory, without copying it: only valid until other code runs. undefined: `read` knows more. */
  view(key: Buffer): ValueView | undefined {
    const { table, rights } = this.#use;
    rights?.check('read', key);
    return table.view(key);
  }

  /** A row in memory that the client may read. It logs no refusal. undefined: `get` knows more. */
  recall(text: Buffer): Found | undefined {
    const { table, rights } = this.#use;
    if (table.format.hasRecords) return undefined;
    const key = table.keys === undefined ? bytesOf(table, { text }) : this.#recallKey(text);
    const reading = key !== undefined && (rights?.allow('read', key) ?? true) ? table.recall(key) : undefined;
    return reading && { key: key!, reading };
  }

  /** For readers that cannot wait, and have all rights: the bytes to `read`. undefined: there is no such row. Throws `not_caught_up`. */
  keyAtOnce(key: Key): Buffer | undefined {
    const { table } = this.#use;
    return table.keys === undefined || Buffer.isBuffer(key) ? bytesOf(table, key) : table.keys.recallOrAbsent(key.text);
  }

  /** A page of the key's records in Kafka, the newest first. */
  history(request: HistoryRequest): Promise<KeyHistory> {
    return historyOf(this.#use, request);
  }

  scanBytes(range: Range, consistency: Consistency): Promise<RangeScan> {
    return scanBytes(this.#use, range, consistency);
  }

  scanRows(range: RowRange, consistency: Consistency): Promise<RangeScan> {
    return scanRows(this.#use, range, consistency);
  }

  scanMatches(range: RowRange, where: string, consistency: Consistency): Promise<MatchScan> {
    return scanMatches(this.#use, range, where, (query) => this.query(query, consistency));
  }

  /** Covers only the rows that the client may read. */
  async query(query: Query, consistency: Consistency): Promise<QueryResult> {
    const { table } = this.#use;
    const within = this.#readable(query);
    return table.queryLog.measure(within, false, () => table.query(within, consistency));
  }

  /** The same, with the values as JSON, and what they include. */
  async queryPage(query: Query, consistency: Consistency, options: PageOptions): Promise<QueryPage> {
    const { table } = this.#use;
    const within = this.#readable(query);
    const includes = query.texts.include === undefined ? undefined : this.#includes(query.texts.include);
    const run = async (): Promise<QueryPage> => {
      const deadline = new Deadline(table.clock, table.readTimeoutMs);
      const [result] = await Promise.all([table.query(within, consistency), includes?.reach(consistency)]);
      return pageOf(table, within, result, { ...options, deadline }, includes?.begin());
    };
    return table.queryLog.measure(within, false, run);
  }

  /** A local query that takes little work and no wait. It logs no refusal. undefined: `queryPage` knows more. */
  queryPageAtOnce(query: Query, options: PageOptions): QueryPage | undefined {
    const { table } = this.#use;
    checkKeptQuery(table.format.keep, query);
    const startMs = table.clock.monotonicMs();
    const within = viewOf(this.#use).ask(query);
    const result = within.view.prefixes.length > 0 && !table.format.hasRecords ? table.queryAtOnce(within) : undefined;
    let bytes = 0;
    for (const [, { latin1 }] of result?.entries ?? []) bytes += latin1.length;
    if (result === undefined || bytes > atOnceBytesMax) return undefined;
    const inclusion = query.texts.include === undefined ? undefined : this.#includes(query.texts.include, true).begin();
    const page = pageAtOnce(table, within, result, options, inclusion);
    if (page !== undefined) table.queryLog.note(query, false, startMs, page);
    return page;
  }

  /** The slowest recent queries of all clients. undefined: this client is no admin of the whole table. It logs no refusal. */
  get slowQueries(): readonly SlowQuery[] | undefined {
    const { table, rights } = this.#use;
    return (rights?.allow('admin') ?? true) ? table.queryLog.slowest : undefined;
  }

  /** Keeps the client up to date with the result of a query. See `LiveResults.subscribe`. */
  async live(
    results: LiveResults,
    request: Omit<LiveRequest, 'query'> & { readonly query: Query },
  ): Promise<Subscription> {
    const { table, rights } = this.#use;
    const query = this.#readable(request.query);
    const includes = query.texts.include === undefined ? undefined : this.#includes(query.texts.include);
    return results.subscribe(table, { ...request, query }, rights?.watch('read'), includes);
  }

  /** The filter of one watcher, until the signal aborts. */
  watchFilter(filter: Filter, signal: AbortSignal): WatchFilter {
    checkKeptQuery(this.format.keep, { filter });
    return new WatchFilter(filter, this.format.value, signal);
  }

  /** Watches the keys that the store has. */
  watchBytes(watched: { readonly key: Buffer } | { readonly prefix: Buffer }): NextChanges {
    return this.#watch(watched, undefined);
  }

  /** Watches one row by its text, or those with a prefix. See `WatchedRows` for `showsBytes`. */
  async watchRows(
    watched: { readonly text: Buffer } | { readonly prefix: Buffer },
    showsBytes = false,
  ): Promise<NextChanges> {
    const { rights } = this.#use;
    if ('prefix' in watched) return this.#watch(watched, { text: undefined, showsBytes });
    const [row] = (await rowsToRead(this.#use, [watched], local)).rows as [Row];
    if (!this.format.hasRecords && !isAllowed(rights, 'read', row)) throw rights!.refusal('read');
    return this.#watch({ key: row.key }, { text: watched.text, showsBytes });
  }

  /** Calls the listener for each change of a key with the prefix, until the returned function is called or the client loses the right. */
  listen(prefix: Buffer, listener: ChangeListener): () => void {
    const { table, rights } = this.#use;
    if (rights === undefined) return table.listen(prefix, listener);
    rights.check('read', prefix);
    const stop = table.listen(prefix, {
      changed: (key, record) => {
        rights.renew();
        if (rights.allow('read', prefix)) return listener.changed(key, record);
        // It logs the refusal.
        rights.refusal('read');
        stop();
        listener.refused?.();
      },
      cleared: () => listener.cleared(),
      refused: () => listener.refused?.(),
    });
    return stop;
  }

  /** Sets or deletes a row. Without `async`, which would take a fifth of the time. */
  write(write: Write, wait: Wait): Promise<Written> {
    try {
      const use = this.#use;
      const encoded = encode(use, write);
      const written =
        encoded instanceof Promise ? encoded.then((each) => writeOne(use, each, wait)) : writeOne(use, encoded, wait);
      return this.#onWritten === undefined ? written : written.then((each) => this.#told([each], each));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Makes all writes or none; no reader sees only some of them. Rejects with `partitions_differ` unless the keys belong to one partition. */
  async writeAll(writes: readonly Write[], wait: Wait): Promise<readonly Written[]> {
    const encoded = encodeAll(this.#use, writes);
    const written = await writeAll(this.#use, encoded instanceof Promise ? await encoded : encoded, wait);
    return this.#told(written, written);
  }

  /** Whether `writeAll` begins these writes by bytes at once, so that later writes cannot overtake them. */
  beginsAtOnce(writes: readonly Write[]): boolean {
    return findsRowsAtOnce(this.#use, writes);
  }

  /** Each write succeeds or fails by itself. If a key or value does not fit the table's format, it rejects and writes nothing. */
  async writeEach(writes: readonly Write[], wait: Wait): Promise<(Written | Failed)[]> {
    return writeEach(this.#use, await encodeAll(this.#use, writes), wait);
  }

  /** false: each write needs a plan for its row, so `setEach` could keep other requests waiting. */
  get setsQuickly(): boolean {
    return this.#use.table.rowWrites === undefined;
  }

  /** Like `write` for each, in one call. The keys must differ. */
  async setEach(writes: readonly PlainWrite[], wait: Wait): Promise<readonly WriteOutcome[]> {
    refuseDerivedRows(this.format);
    const outcomes = await beginEach(this.#use, writes, wait);
    if (this.#onWritten) for (const each of outcomes) if (!(each instanceof BitacoraError)) this.#onWritten(each);
    return outcomes;
  }

  /** Rejects if a value does not fit the table's format. */
  async checkValues(writes: readonly Write[]): Promise<void> {
    await encodeAll(this.#use, writes);
  }

  /** Returns the bytes of the keys that the writes would go to, and writes nothing. Rejects if one of them is beyond a limit. */
  async plan(writes: readonly Write[]): Promise<Buffer[]> {
    const encoded = await encodeAll(this.#use, writes);
    return (await rowsToWrite(this.#use, encoded)).map(({ key }, i) => {
      checkWrittenKey(key);
      checkValueSize({ key, value: encoded[i]!.value }, this.#use.table.valueBytesMax);
      return key;
    });
  }

  /** Changes fields of a value, or when it expires. Rejects with `key_not_found` if the key has no value. */
  async amend(amendment: Amendment, wait: Wait): Promise<Written> {
    return amend(this.#use, amendment, wait);
  }

  /** Runs an operation on exact bytes, and resolves when this node's reads see its writes. See `execute` for `replaced`. */
  execute<Args, Result>(operation: Operation<Args, Result>, args: Args, replaced = noKeys): Promise<Executed<Result>> {
    try {
      const executed = execute(this.#use, operation, args, replaced);
      return this.#onWritten === undefined ? executed : executed.then((each) => this.#told(each.records, each));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Does now what the node does by itself within seconds, so it needs no right. See `Expiry.remove`. */
  removeExpired(keys?: readonly Buffer[]): Promise<boolean> {
    return this.#use.table.removeExpired(keys);
  }

  /** Narrows the query to the rows that the client may read. */
  #readable(query: Query): ViewedQuery {
    const { rights } = this.#use;
    checkKeptQuery(this.format.keep, query);
    if (this.format.hasRecords) refusePrefix(query.texts.prefix);
    const within = viewOf(this.#use).ask(query);
    if ((within.view.recordKeys ?? within.view.prefixes).length === 0) throw rights!.refusal('read');
    return within;
  }

  /** `isQuiet`: it logs no refusal. */
  #includes(text: string, isQuiet = false): Includes {
    const others = this.#others;
    if (others === undefined)
      throw new BitacoraError(
        'parameter_invalid',
        '"include" needs a node, which has the other tables. Leave it out here.',
      );
    const given = this.#client;
    const client = given && isQuiet ? { entry: given.entry, latestEntry: () => given.entry, audit: () => {} } : given;
    return new Includes(text, this.#use, (name) => useOf(others.find(name), client));
  }

  #recallKey(text: Buffer): Buffer | undefined {
    const { table, rights } = this.#use;
    return table.keys!.recall(text, rights?.scope('read'))?.key;
  }

  /** Checks the rights before and after each wait, so that a client gets nothing after it has lost them. */
  #watch(keys: WatchRequest['keys'], rows: Omit<WatchedRows, 'scope'> | undefined): NextChanges {
    const { table, rights } = this.#use;
    const check = (key: Buffer): void => {
      rights?.renew();
      rights?.check('read', key);
    };
    return async ({ after, query, limit, waitMs, signal }) => {
      checkLimit(limit);
      const request = { keys, after, query, limit, waitMs, signal };
      if (table.format.hasRecords) return watchRecords(this.#use, request);
      const watched = 'key' in keys ? keys.key : keys.prefix;
      check(watched);
      const page = await table.watch(
        request,
        rows && { text: rows.text, showsBytes: rows.showsBytes, scope: rights?.scope('read') },
      );
      check(watched);
      // A text may name rows under other prefixes of the client.
      if (rights !== undefined && 'key' in keys) for (const { key } of page.changes) rights.check('read', key);
      return page;
    };
  }

  #told<T>(records: readonly Parameters<OnWritten>[0][], result: T): T {
    for (const record of records) this.#onWritten?.(record);
    return result;
  }
}

function useOf(table: Table, client: Client | undefined): Use {
  const author = table.recordsAuthors && !client?.isNode ? client?.entry.name : undefined;
  return { table, rights: client && new Rights(table.name, client, table.format.hasRecords), author };
}

function* including({ key, reading }: Found, includes: Includes, positions: readonly number[]): Steps<FoundIncluding> {
  if (reading.found === undefined) return { key, reading };
  const inclusion = includes.begin();
  const included = yield* inclusion.of(reading.found);
  return { key, reading, included, tables: inclusion.end(positions) };
}
