import { plain, type TableFormat } from '../formats/format.ts';
import { Relations } from '../formats/query/include-plan.ts';
import type { NamedView } from '../formats/query/named-view.ts';
import type { HeaderList } from '../kafka/log.ts';
import type { Clock } from '../runtime/clock.ts';
import { BitacoraError } from '../runtime/errors.ts';
import type { Service } from '../runtime/lifecycle.ts';
import { getOrAdd } from '../runtime/maps.ts';
import type { Store, StoredValue, ValueView } from '../store/store.ts';
import { Columns } from './columns/columns.ts';
import { type Consistency, local, sessionAfter, timed } from './consistency.ts';
import { History } from './history/history.ts';
import type { Partitioning } from './homes.ts';
import { FieldIndexes, type IndexList } from './index/field-indexes.ts';
import { checkKey } from './key-limits.ts';
import { Keys, RecordKeys } from './keys/keys.ts';
import { KeysByValue } from './keys/keys-by-value.ts';
import type { WatchedRows } from './keys/row-watch.ts';
import type { TableKind } from './kind.ts';
import { Allowance } from './memory/allowance.ts';
import type { Basics } from './parts.ts';
import type { HolderAnswer, HolderQuestion, Peeked, Reading } from './peers.ts';
import { isOwnHeader } from './protocol/records.ts';
import { PagingIndex } from './query/paths/paging-index.ts';
import { QueryLog } from './query/query-log.ts';
import type { QueryResult } from './query/result.ts';
import { runAtOnce, runQuery } from './query/run.ts';
import type { QueryParts } from './query/search.ts';
import type { GroupsEnd } from './query/sinks/groups.ts';
import { ViewChecks } from './query/view-checks.ts';
import { ConsistentReads, notYet } from './read/consistent-reads.ts';
import { Lookups, type MissLookupPolicy, notCaughtUp, readingOf } from './read/lookup.ts';
import { Scan } from './read/scan.ts';
import { watchStoredKeys } from './read/stored-keys.ts';
import { ValueRoom } from './read/value-room.ts';
import type { RecordWindow } from './records/record-window.ts';
import type { Replica, ReplicaStatus } from './replica/replica.ts';
import { Samples } from './samples.ts';
import type { Shard } from './shard.ts';
import { errorAsAnswer, inSlices } from './slices.ts';
import { SplitKeys } from './split-keys.ts';
import type { ViewedQuery } from './view.ts';
import type { ChangePage } from './watch/change.ts';
import { type KeyListener, listenToKeys } from './watch/key-listeners.ts';
import { changesOfMatches, type WatchRequest, watchSelected } from './watch/watch-filter.ts';
import { Writes, type WritesOptions } from './write/writes.ts';

export type { HeaderList } from '../kafka/log.ts';
export type { KeyRange, Memory, ScanPage, StoredValue, ValueView } from '../store/store.ts';
export type { Consistency } from './consistency.ts';
export type { IndexList } from './index/field-indexes.ts';
export { keyBytesMax } from './key-limits.ts';
export type { CallOutcome, HolderAnswer, HolderQuestion, OwnerCall, Reading } from './peers.ts';
export type { Condition, Operation, OperationKeys, OwnedWrite, Transaction, WriteGroup } from './protocol/operation.ts';
export type { QueryResult } from './query/result.ts';
export { type Scan, scanLimitMax } from './read/scan.ts';
export { ValueRoom } from './read/value-room.ts';
export { type SplitKey, splitExamplesMax } from './split-keys.ts';
export type { Change, ChangePage, WatchedKeys } from './watch/change.ts';
export type { KeyListener } from './watch/key-listeners.ts';
export type { WatchRequest } from './watch/watch-filter.ts';
export { formatWatchPosition, parseWatchPosition, type WatchPosition } from './watch/watch-position.ts';
export type { Wait, Written } from './write/after-append.ts';
export { isTime } from './write/operations.ts';
export type { Rehomed, RehomeRequest } from './write/rehome.ts';
export type { Ownership } from './write/writes.ts';

export interface TableParts extends Omit<Basics, 'format'>, Omit<WritesOptions, keyof Basics> {
  readonly indexes?: IndexList | undefined;
  /** The fields whose columns are built before the table is ready. */
  readonly columns?: readonly string[] | undefined;
  /** By default, that of the topic. */
  readonly name?: string;
  /** How its keys and values are written, for front ends that show them. Here they are bytes. */
  readonly format?: TableFormat;
  readonly missLookup: MissLookupPolicy;
  readonly window?: RecordWindow | undefined;
}

/** What each of many keys has, or why that is not known. */
export type Readings = readonly (Reading | BitacoraError)[];

/**
 * One topic as a map: keys and values in bytes, with versions. Every method throws or rejects with a `BitacoraError`.
 * Clients use it through `TableApi`, which knows of rights, rows and formats.
 */
export class Table implements Service {
  /** What clients call it. */
  readonly name: string;
  readonly topic: string;
  readonly format: TableFormat;
  readonly valueBytesMax: number;
  readonly store: Store;
  readonly replica: Replica;
  /** undefined: this node keeps the whole table. */
  readonly shard: Shard | undefined;
  readonly kind: TableKind;
  readonly keys: Keys;
  readonly reads: ConsistentReads;
  readonly writes: Writes;
  readonly samples: Samples;
  readonly clock: Clock;
  /** undefined: the table keeps no order, and so has no queries. */
  readonly indexes: FieldIndexes | undefined;
  /** Set together with `indexes`. */
  readonly columns: Columns | undefined;
  readonly history: History;
  readonly recordsAuthors: boolean;
  readonly splitKeys: SplitKeys;
  readonly queryLog: QueryLog;
  readonly viewChecks: ViewChecks;
  readonly readTimeoutMs: number;
  relations = new Relations();
  #views: ReadonlyMap<string, NamedView> = new Map();
  readonly #queryParts: QueryParts;
  readonly #parts: TableParts;
  readonly #lookups: Lookups | undefined;
  readonly #nowMs = () => this.#parts.clock.nowMs();

  constructor(parts: TableParts) {
    const { log, store, replica, peers, missLookup: policy, clock, metrics } = parts;
    this.topic = parts.topic;
    this.format = parts.format ?? plain;
    this.name = parts.name ?? parts.topic;
    this.valueBytesMax = parts.valueBytesMax;
    this.readTimeoutMs = parts.readTimeoutMs;
    this.store = store;
    this.replica = replica;
    this.shard = parts.shard;
    this.kind = replica.kind;
    this.splitKeys = new SplitKeys(store);
    this.#parts = parts;
    this.reads = new ConsistentReads(parts);
    this.clock = clock;
    this.samples = new Samples({ store, format: this.format, clock });
    const latest = async (key: Buffer) => (await this.read(key, { level: 'linearizable' })).found;
    this.writes = new Writes(parts, {
      read: latest,
      keyIndex: () => this.keys.finder?.index,
      expire: (tombstone) => this.keys.expire(tombstone),
    });
    this.#lookups = peers && new Lookups({ policy, peers, log, store, replica, clock, metrics });
    const { format, kind, reads, writes } = this;
    const [values, keyParts] = [format.keyValues, { ...parts, format, reads, writes, latest }];
    this.keys = values
      ? new KeysByValue({ ...keyParts, values, read: this.read.bind(this) })
      : new (kind.hasRecords ? RecordKeys : Keys)(keyParts);
    const keys = this.keys.finder;
    replica.changes.spellingsOf = keys?.index.fewSpellings.bind(keys.index);
    this.indexes = store.rows && new FieldIndexes({ ...parts, rows: store.rows, format: format.value });
    this.indexes?.set(parts.indexes ?? []);
    const { indexes } = this;
    const rowParts = { rows: store.rows!, format: format.value };
    this.columns = indexes && new Columns({ ...parts, ...rowParts, indexes, isOrdered: () => store.isOrdered });
    this.columns?.set(parts.columns ?? []);
    this.#queryParts = {
      ...{ ...rowParts, indexes: indexes!, columns: this.columns, clock, positions: () => replica.positions },
      keyFormat: format,
      paging: indexes && new PagingIndex({ ...parts, ...rowParts, indexes }),
      keys: keys?.values.areUnique ? undefined : keys,
      allowance: parts.memory?.queries.local ?? new Allowance(),
    };
    this.history = new History({ ...parts, reads, finder: keys, hasGzip: format.names.value === 'gzip' });
    this.recordsAuthors = parts.recordsAuthors ?? false;
    this.queryLog = new QueryLog({ ...parts, table: this.name, indexes, rowCount: () => this.rowCount });
    this.viewChecks = new ViewChecks({ store, format, clock, logger: parts.logger });
    replica.onComplete = () => {
      keys?.begin();
      this.indexes?.begin();
      this.columns?.begin();
      // Only a node has a log that people read, and these settings.
      if (parts.isOwner !== false) void this.samples.advise(this.topic, parts.logger);
    };
    metrics.counter(
      'bitacora_undecodable_total',
      'Keys and values that were shown as bytes because they do not fit the format of the table.',
      () => format.counts?.undecodable ?? 0,
    );
  }

  /** Has the table's named views by their names. Tables must not share a view, because it caches filters with the table's types. */
  get views(): ReadonlyMap<string, NamedView> {
    return this.#views;
  }

  set views(views: ReadonlyMap<string, NamedView>) {
    this.#views = views;
    this.store.listeners.tell('viewsChanged');
  }

  /** Starts to read the topic. `status` says when the table is ready. */
  async run(): Promise<void> {
    await this.#parts.log.run();
    await this.replica.run();
    this.writes.run();
  }

  stop(): Promise<void> {
    return this.#end(this.replica.stop());
  }

  /** Stops, and frees the memory. */
  close(writesSnapshot: boolean): Promise<void> {
    return this.#end(this.replica.close(writesSnapshot));
  }

  async #end(replicaEnded: Promise<void>): Promise<void> {
    const { log } = this.#parts;
    this.keys.finder?.index.stop();
    this.indexes?.stop();
    // Side by side, so that a write that hangs does not cost the last snapshot.
    await Promise.all([log.drain?.(), replicaEnded]);
    await this.writes.stop();
    await log.stop();
  }

  /** Whether this node has found all keys in the partitions that the configured partitioner gives. */
  get areHomesKept(): boolean {
    const { homes, replica } = this.#parts;
    return homes.areKept(replica.partitions ?? 0);
  }

  /** Whether all writes go through the owners of their partitions. */
  get hasOwners(): boolean {
    return this.#parts.homes.agreed !== undefined;
  }

  /** The partition that this node writes the key to. */
  homeOf(key: Buffer): number {
    return this.#parts.homes.of(key, this.check(key));
  }

  /** How many keys have a value, with those that have expired and are not removed yet. undefined: only a scan can tell. */
  count(): number | undefined {
    return this.shard === undefined && this.replica.hasCaughtUp ? this.store.size.values : undefined;
  }

  /** How many rows this node keeps, with those that have expired and are not removed yet. */
  get rowCount(): number {
    return this.store.size.values - (this.keys.finder?.index.hidden ?? 0);
  }

  /** One character for each byte. undefined: only a scan can tell. */
  randomKey(): string | undefined {
    return this.count() === undefined ? undefined : this.store.rows?.randomKey(this.#parts.clock.nowMs());
  }

  get expiring(): Readonly<TableParts['replica']['sweeper']['expiring']> {
    return this.replica.sweeper.expiring;
  }

  get partitioning(): Partitioning | undefined {
    const { homes, replica } = this.#parts;
    return homes.partitioning(replica.partitions ?? 1);
  }

  /** Whether a text may name a row under other bytes. */
  get hasKeysByValue(): boolean {
    return this.keys.finder?.isPlain === false;
  }

  /** Whether this node can answer every kind of read from what it keeps, without a wait. */
  get isReadyHere(): boolean {
    const { store } = this;
    const isPrepared = this.keys.finder?.delay === undefined && !this.columns?.isPreparing;
    return this.replica.status().ready && isPrepared && (store.isOrdered || !store.keepsOrder);
  }

  /** The first partition that no known node keeps. */
  get orphan(): number | undefined {
    return this.#parts.holders?.orphan;
  }

  /** How old the answers of local reads are, while Kafka has not answered since the start; undefined at other times. */
  get staleMs(): number | undefined {
    return this.replica.staleMs;
  }

  /** See `RecordWindow`. undefined: the rows are keys. */
  get completeSince(): string | undefined {
    return this.#parts.window?.completeSince;
  }

  get isCutByAge(): boolean {
    return this.#parts.window?.isCutByAge ?? false;
  }

  status(): ReplicaStatus {
    const status = this.replica.status();
    const building = this.columns?.isPreparing ? 'the node is building columns' : undefined;
    const reason = status.ready ? (this.keys.finder?.whyNotReady ?? building) : undefined;
    return reason === undefined ? status : { ...status, ready: false, reason };
  }

  /**
   * Returns at once if there is nothing to wait for. Peers are asked for a key that was never in this node's memory. Throws or rejects
   * with `not_caught_up` if nobody knows of the key and this node has not read the part of the topic that may hold it: not knowing
   * is not absence. Rejects with `position_not_reached` or `log_unavailable` if the consistency cannot be had in time, and with
   * `position_unknown` if it never can, because the topic was recreated or truncated.
   */
  read(key: Buffer, consistency: Consistency = local): Reading | Promise<Reading> {
    this.check(key);
    const { level } = consistency;
    const isThere = level === 'local' || (level === 'session' && this.reads.isReached(consistency));
    if (isThere) return this.#readNow(key);
    return this.reads.reach(consistency, this.#scopeOf(key, consistency)).then(() => this.#readNow(key, consistency));
  }

  /**
   * The headers of the record of a value that `read` has found, without those that nodes make. Memory does not have them, so it rejects
   * with `log_unavailable` if there may be some and Kafka is away. undefined: Kafka has removed the record.
   */
  async headersOf(key: Buffer, { partition, offset, hasHeaders }: StoredValue): Promise<HeaderList | undefined> {
    if (hasHeaders === false) return [];
    const headers = await this.#parts.log.headersAt(partition, offset, this.kind.hasRecords ? undefined : key);
    return headers?.filter(([name]) => !isOwnHeader(name, this));
  }

  /** The value in memory, without copying it: only valid until other code runs. undefined: `read` knows more. */
  view(key: Buffer): ValueView | undefined {
    return this.replica.partitions === undefined ? undefined : this.#parts.store.view(key, this.#nowMs);
  }

  /** The value in memory, with its version. undefined: `read` knows more. */
  recall(key: Buffer): Reading | undefined {
    const found = this.view(key)?.copy();
    return found && readingOf(found, 0, this.replica);
  }

  /** What this node has in memory, whether or not it has read everything: for peers, which weigh it by its positions. */
  peek(key: Buffer): Peeked {
    const { store, replica, homes, clock } = this.#parts;
    const home = homes.of(key, this.check(key));
    return {
      ...readingOf(store.look(key, clock.nowMs()), home, replica),
      positions: replica.positions,
      caughtUp: replica.hasCaughtUp && replica.staleMs === undefined,
      topic: replica.memoryName!,
    };
  }

  /**
   * Reads many keys. Each gets what `read` returns, or its error. All that comes from this node's memory is read at one moment, so it never shows a
   * part of an atomic batch. Values beyond `valueBytesMax`, except the first, get `answer_too_large`; with 0, all values are empty.
   */
  async readMany(keys: readonly Buffer[], consistency: Consistency, valueBytesMax: number): Promise<Readings> {
    const { store, replica, clock } = this.#parts;
    const reached = new Map<number | undefined, Promise<void>>();
    const waiting = consistency.level === 'local' ? consistency : timed(consistency, this);
    const askedRoom = new ValueRoom(valueBytesMax);
    const asked = await inSlices(keys, (key) =>
      errorAsAnswer(async () => {
        const scope = this.#scopeOf(key, consistency);
        if (waiting.level !== 'local') await getOrAdd(reached, scope, () => this.reads.reach(waiting, scope));
        return this.view(key) === undefined ? askedRoom.admit(await this.#readNow(key, consistency)) : undefined;
      }),
    );
    await this.#catchUpWith(asked);
    const nowMs = clock.nowMs();
    const room = new ValueRoom(valueBytesMax);
    return keys.map((key, i) => {
      const before = asked[i];
      if (before instanceof BitacoraError) return before;
      if (replica.partitions === undefined) return notYet(replica, 'not_caught_up');
      const view = store.view(key, () => nowMs);
      if (view !== undefined) return room.take(view.valueBytes) ?? readingOf(view.copy(valueBytesMax > 0), 0, replica);
      const gone = store.look(key, nowMs);
      if (gone !== undefined) return readingOf(gone, 0, replica);
      if (before !== undefined) return room.admit(before);
      if (!replica.hasCaughtUp) return notCaughtUp('No peer was asked.');
      return readingOf(undefined, this.#partitionOf(key), replica);
    });
  }

  /** A value from a peer may belong to an atomic batch whose other keys are still old here. A healthy node has it within milliseconds. */
  async #catchUpWith(readings: readonly (Reading | BitacoraError | undefined)[]): Promise<void> {
    const { replica, peers } = this.#parts;
    if (readings.length < 2 || peers === undefined || !replica.hasCaughtUp) return;
    const { positions } = sessionAfter(
      readings.flatMap((each) => (each instanceof BitacoraError || each?.source !== 'peer' ? [] : (each.found ?? []))),
    );
    await Promise.all([...positions].map(([partition, to]) => replica.reaches(partition, to, peers.timeoutMs)));
  }

  /**
   * Reads keys in their order, once they are sorted and memory is as `consistency` asks in all partitions. With `rows`, it lists
   * each row once. Peers are not asked. Rejects with `scan_disabled`, `not_caught_up` or `scan_not_ready`, and as `read` does. The scan's methods throw the first three too, because a
   * topic may have to be read again at any time.
   */
  scan(consistency: Consistency, of: 'bytes' | 'rows' = 'bytes'): Promise<Scan> {
    return this.scanHere(consistency, of);
  }

  /** Scans whatever part of the table this node keeps, by default its rows. */
  async scanHere(consistency: Consistency, of: 'bytes' | 'rows' = 'rows'): Promise<Scan> {
    const scan = of === 'rows' ? this.keys.scan() : new Scan(this.#parts);
    await Promise.all([scan.sorted(undefined, consistency.deadline), this.reads.reach(consistency)]);
    scan.check();
    return scan;
  }

  /** Rejects as `scan` does, or with `query_too_slow`, `too_many_groups` or `schema_unavailable`. */
  query(query: ViewedQuery, consistency: Consistency): Promise<QueryResult> {
    return this.queryHere(query, consistency);
  }

  /** Like `query`, for whatever part of the table this node keeps. */
  async queryHere(query: ViewedQuery, asked: Consistency, end?: GroupsEnd): Promise<QueryResult> {
    const consistency = timed(asked, this);
    // Memory may be cleared between the end of the wait and this step.
    (await this.scanHere(consistency, 'bytes')).check();
    return runQuery(this.#queryParts, query, consistency.deadline, end);
  }

  /** A local query that an index answers without any wait. undefined: use `query`. */
  queryAtOnce(query: ViewedQuery): QueryResult | undefined {
    const isWhole = this.shard === undefined && this.replica.hasCaughtUp && this.store.isOrdered;
    return isWhole ? runAtOnce(this.#queryParts, query) : undefined;
  }

  /**
   * Returns the changes since a position as soon as there are some, and the position for the next call, to any node. Rejects as `scan` does, with
   * `position_not_reached`, or with `position_gone`: the client must start again. Without `rows`, keys are bytes.
   */
  watch(request: WatchRequest, rows?: WatchedRows): Promise<ChangePage> {
    const ofBytes = (each: WatchRequest): Promise<ChangePage> => watchStoredKeys(this, each);
    const watch = rows === undefined ? ofBytes : this.keys.watch(ofBytes, rows);
    const { query } = request;
    return query ? watchSelected(watch, request, this.clock, (all) => changesOfMatches(query, all)) : watch(request);
  }

  /** Calls the listener for each change that this node applies to a key with the prefix, until the returned function is called. */
  listen(prefix: Buffer, listener: KeyListener): () => void {
    return listenToKeys(this.store.listeners, prefix, listener);
  }

  /** Answers a node that keeps another part of the table. */
  async hold(_question: HolderQuestion): Promise<HolderAnswer> {
    const detail = 'This node has no SHARD. Only nodes that have one ask each other for keys.';
    throw new BitacoraError('path_not_found', detail);
  }

  /** `reached`: what memory has been waited for. */
  #readNow(key: Buffer, reached: Consistency = local): Reading | Promise<Reading> {
    const { store, replica, clock } = this.#parts;
    const known = store.look(key, clock.nowMs());
    if (known !== undefined) return readingOf(known, 0, replica);
    const home = this.#partitionOf(key);
    // After the wait of a linearizable read, no peer can know better.
    const reading = reached.level === 'linearizable' ? undefined : this.#lookups?.find(key, home);
    if (reading !== undefined) return reading;
    if (!replica.hasCaughtUp) throw notCaughtUp('No peer was asked.');
    return readingOf(undefined, home, replica);
  }

  /** Where a missing row would be. */
  #partitionOf(key: Buffer): number {
    const named = this.keys.partitionOf(key);
    return named === undefined ? this.homeOf(key) : Math.min(named, this.check(key) - 1);
  }

  /** The only partition that a read has to wait for; undefined: all that it names, or that there are. */
  #scopeOf(key: Buffer, { level }: Consistency): number | undefined {
    const { replica, homes } = this.#parts;
    const partitions = this.check(key);
    const isHomeEnough = level === 'linearizable' && replica.hasCaughtUp && homes.areKept(partitions);
    return isHomeEnough && !this.kind.hasRecords ? homes.of(key, partitions) : undefined;
  }

  /** Throws for a key that cannot be, and while the topic is not known. Returns how many partitions there are. */
  protected check(key: Buffer): number {
    const { partitions } = this.replica;
    checkKey(key);
    if (partitions === undefined) throw notYet(this.replica, 'not_caught_up');
    return partitions;
  }
}
