import { type Bytes, plain, type TableFormat } from '../formats/format.ts';
import { Relations } from '../formats/query/include-plan.ts';
import { partitionAt } from '../formats/records/record-row.ts';
import type { HeaderList } from '../kafka/log.ts';
import type { Clock } from '../runtime/clock.ts';
import { BitacoraError } from '../runtime/errors.ts';
import type { Service } from '../runtime/lifecycle.ts';
import type { Metrics } from '../runtime/metrics.ts';
import { raisePosition } from '../runtime/positions.ts';
import type { Store, StoredValue, ValueView } from '../store/store.ts';
import { Columns } from './columns/columns.ts';
import { History } from './history/history.ts';
import type { Partitioning } from './homes.ts';
import { FieldIndexes, type IndexList } from './index/field-indexes.ts';
import { checkKey } from './key-limits.ts';
import { KeyFinder } from './keys/key-finder.ts';
import { RowScan } from './keys/row-scan.ts';
import type { WatchedRows } from './keys/row-watch.ts';
import { RowWrites } from './keys/row-writes.ts';
import {
  type CallOutcome,
  type Consistency,
  type HolderAnswer,
  type HolderQuestion,
  memoryName,
  type OwnerCall,
  type Peeked,
  type Reading,
} from './peers.ts';
import { LocalQueries } from './query/local-queries.ts';
import { QueryLog } from './query/query-log.ts';
import type { QueryResult } from './query/result.ts';
import { ConsistentReads, notYet } from './read/consistent-reads.ts';
import { Lookups, type MissLookupPolicy, notCaughtUp, readingOf } from './read/lookup.ts';
import { Scan } from './read/scan.ts';
import { ValueRoom } from './read/value-room.ts';
import type { RecordWindow } from './records/record-window.ts';
import type { ReplicaStatus } from './replica/replica.ts';
import { Samples } from './samples.ts';
import type { Shard } from './shard/shard.ts';
import { errorAsAnswer, inSlices } from './slices.ts';
import { SplitKeys } from './split-keys.ts';
import type { ViewedQuery } from './view.ts';
import type { ChangeListener, ChangePage, TableObserver, WatchRequest } from './watch/changes.ts';
import { watchTable } from './watch/table-watch.ts';
import type { Operation, OperationKeys, OwnedWrite, WriteGroup } from './write/operation.ts';
import { isOwnHeader } from './write/records.ts';
import type { Rehomed, RehomeRequest } from './write/rehome.ts';
import type { LoadMark } from './write/side-records.ts';
import { type Executed, type Ownership, type Wait, Writes, type WritesOptions, type Written } from './write/writes.ts';

export type { HeaderList } from '../kafka/log.ts';
export type { Memory, StoredValue, ValueView } from '../store/store.ts';
export type { IndexList } from './index/field-indexes.ts';
export { keyBytesMax } from './key-limits.ts';
export type { CallOutcome, Consistency, HolderAnswer, HolderQuestion, OwnerCall, Reading } from './peers.ts';
export type { QueryResult } from './query/result.ts';
export { type KeyRange, type Scan, type ScanPage, scanLimitMax } from './read/scan.ts';
export { type SplitKey, splitExamplesMax } from './split-keys.ts';
export type { Change, ChangeListener, ChangePage, WatchedKeys, WatchRequest } from './watch/changes.ts';
export { formatWatchPosition, parseWatchPosition, type WatchPosition } from './watch/watch-position.ts';
export type { Condition, Operation, OperationKeys, OwnedWrite, Transaction, WriteGroup } from './write/operation.ts';
export { isTime } from './write/operations.ts';
export type { Rehomed, RehomeRequest } from './write/rehome.ts';
export type { Executed, Ownership, Wait, Written } from './write/writes.ts';

/** How a table treats its clients. */
export interface TableLimits {
  readonly valueBytesMax: number;
  /** A consistent read waits no longer for what it has to see. */
  readonly readTimeoutMs: number;
  /** Includes the wait until this node has applied the write. */
  readonly writeTimeoutMs: number;
}

export interface TableParts extends TableLimits, WritesOptions {
  readonly indexes?: IndexList | undefined;
  /** The fields whose columns are built before the table is ready. */
  readonly columns?: readonly string[] | undefined;
  /** By default, that of the topic. */
  readonly name?: string;
  /** How its keys and values are written, for front ends that show them. Here they are bytes. */
  readonly format?: TableFormat;
  readonly missLookup: MissLookupPolicy;
  readonly window?: RecordWindow | undefined;
  readonly metrics: Metrics;
}

export interface WriteOptions extends Omit<OwnedWrite, 'key' | 'value'> {
  readonly wait: Wait;
}

/** What each of many keys has, or why that is not known. */
export type Readings = readonly (Reading | BitacoraError)[];

const local: Consistency = { level: 'local' };

/**
 * One topic as a map: keys and values in bytes, with versions. Every method throws or rejects with a `BitacoraError`; writes as
 * `Log.append` does, or with `topic_unusable`. Clients use it through `TableApi`, which knows of rights, rows and formats.
 */
export class Table implements Service {
  /** What clients call it. */
  readonly name: string;
  readonly topic: string;
  readonly format: TableFormat;
  readonly valueBytesMax: number;
  readonly store: Store;
  /** undefined: a key is its bytes. */
  readonly keys: KeyFinder | undefined;
  /** Set together with `keys`. */
  readonly rowWrites: RowWrites | undefined;
  readonly clock: Clock;
  /** undefined: the table keeps no order, and so has no queries. */
  readonly indexes: FieldIndexes | undefined;
  /** Set together with `indexes`. */
  readonly columns: Columns | undefined;
  readonly history: History;
  readonly recordsAuthors: boolean;
  readonly splitKeys: SplitKeys;
  readonly queryLog: QueryLog;
  readonly readTimeoutMs: number;
  relations = new Relations();
  protected readonly queries: LocalQueries;
  readonly #parts: TableParts;
  readonly #lookups: Lookups | undefined;
  protected readonly reads: ConsistentReads;
  readonly #nowMs = () => this.#parts.clock.nowMs();
  readonly writes: Writes;
  readonly #samples: Samples;

  constructor(parts: TableParts) {
    const { log, store, replica, peers, missLookup: policy, clock, metrics } = parts;
    this.topic = parts.topic;
    this.format = parts.format ?? plain;
    this.name = parts.name ?? parts.topic;
    this.valueBytesMax = parts.valueBytesMax;
    this.readTimeoutMs = parts.readTimeoutMs;
    this.store = store;
    this.splitKeys = new SplitKeys(store);
    this.#parts = parts;
    this.reads = new ConsistentReads(parts);
    this.clock = clock;
    this.#samples = new Samples({ store, format: this.format, clock });
    const latest = async (key: Buffer) => (await this.read(key, { level: 'linearizable' })).found;
    this.writes = new Writes(parts, {
      read: latest,
      keyIndex: () => this.keys?.index,
      expire: async (tombstone) => this.rowWrites?.expire(tombstone) ?? this.writes.write(tombstone, 'logged'),
    });
    this.#lookups =
      peers && new Lookups({ policy, keep: this.format.keep, peers, log, store, replica, clock, metrics });
    const { format, reads, writes: agreement } = this;
    const [values, read] = [format.keyValues, this.read.bind(this)];
    this.keys = values && new KeyFinder({ ...parts, format, values, reads, agreement, read });
    this.rowWrites = this.keys && new RowWrites({ ...parts, finder: this.keys, writes: this.writes, read: latest });
    replica.changes.spellingsOf = this.keys?.index.fewSpellings.bind(this.keys.index);
    this.indexes = store.rows && new FieldIndexes({ ...parts, rows: store.rows, format: format.value });
    this.indexes?.set(parts.indexes ?? []);
    const { indexes, keys } = this;
    const rowParts = { rows: store.rows!, format: format.value, keys: keys?.index };
    this.columns = indexes && new Columns({ ...parts, ...rowParts, indexes, isOrdered: () => store.isOrdered });
    this.columns?.set(parts.columns ?? []);
    this.queries = new LocalQueries({ ...parts, format, reads, keys, indexes, columns: this.columns });
    this.history = new History({ ...parts, format, reads, finder: keys });
    this.recordsAuthors = parts.recordsAuthors ?? false;
    this.queryLog = new QueryLog({ ...parts, table: this.name, indexes, rowCount: () => this.rowCount });
    replica.onComplete = () => {
      this.keys?.begin();
      this.indexes?.begin();
      this.columns?.begin();
      // Only a node has a log that people read, and these settings.
      if (parts.isOwner !== false) void this.#samples.advise(this.topic, parts.logger);
    };
    metrics.counter({
      name: 'bitacora_undecodable_total',
      help: 'Keys and values that were shown as bytes because they do not fit the format of the table.',
      read: () => format.counts?.undecodable ?? 0,
    });
  }

  /** Starts to read the topic. `status` says when the table is ready. */
  async run(): Promise<void> {
    await this.#parts.log.run();
    await this.#parts.replica.run();
    this.writes.run();
  }

  /** Leaves its partitions to other nodes from now on. */
  retire(): void {
    this.writes.retire();
  }

  stop(): Promise<void> {
    return this.#end(this.#parts.replica.stop());
  }

  /** Stops, and frees the memory. */
  close(writesSnapshot: boolean): Promise<void> {
    return this.#end(this.#parts.replica.close(writesSnapshot));
  }

  async #end(replicaEnded: Promise<void>): Promise<void> {
    const { log } = this.#parts;
    this.keys?.index.stop();
    this.indexes?.stop();
    // Side by side, so that a write that hangs does not cost the last snapshot.
    await Promise.all([log.drain?.(), replicaEnded]);
    await this.writes.stop();
    await log.stop();
  }

  /** Clients no longer use this table: watches end with the error, and reader threads leave it alone. */
  withdraw(error: BitacoraError): void {
    this.#parts.replica.withdraw(error);
  }

  /** Undoes `withdraw`. */
  offer(): void {
    this.#parts.replica.withdraw(undefined);
  }

  /** Another table takes the place of this one for those who `listen`. */
  passListeners(to: Table): void {
    this.#parts.replica.changes.passListeners(to.#parts.replica.changes, to.name === this.name);
  }

  /** Resolves when everything has been read that the topic held at the start. */
  get caughtUp(): Promise<void> {
    return this.#parts.replica.caughtUp;
  }

  /** undefined: this node keeps the whole table. */
  get shard(): Shard | undefined {
    return undefined;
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
    return this.shard === undefined && this.#parts.replica.hasCaughtUp ? this.store.size.values : undefined;
  }

  /** How many rows this node keeps, with those that have expired and are not removed yet. */
  get rowCount(): number {
    return this.store.size.values - (this.keys?.index.hidden ?? 0);
  }

  /** One character for each byte. undefined: only a scan can tell. */
  randomKey(): string | undefined {
    return this.count() === undefined ? undefined : this.store.rows?.randomKey(this.#parts.clock.nowMs());
  }

  /** See `Expiry.remove`. */
  removeExpired(keys?: readonly Buffer[]): Promise<boolean> {
    return this.writes.removeExpired(keys);
  }

  get expiring(): Readonly<TableParts['replica']['expiring']> {
    return this.#parts.replica.expiring;
  }

  get partitioning(): Partitioning | undefined {
    const { homes, replica } = this.#parts;
    return homes.partitioning(replica.partitions ?? 1);
  }

  /** See `Samples`. */
  get betterFormats(): string | undefined {
    return this.#samples.betterFormats;
  }

  /** Some values of the table. */
  get samples(): readonly Bytes[] {
    return this.#samples.values;
  }

  get ownership(): Ownership {
    return this.writes.ownership;
  }

  get isReadOnly(): boolean {
    return this.writes.isReadOnly;
  }

  setReadOnly(isReadOnly: boolean): void {
    this.writes.isReadOnly = isReadOnly;
  }

  /** What `bitacora load --topic` has last said of the topic. Rejects with `log_unavailable`. */
  lastLoad(): Promise<LoadMark | undefined> {
    return this.writes.lastLoad();
  }

  /** Why the topic is not read yet, or not used, as text for users. */
  get delay(): string | undefined {
    return this.#parts.replica.delay;
  }

  set delay(reason: string | undefined) {
    this.#parts.replica.delay = reason;
  }

  /** Whether this node can answer every kind of read from what it keeps, without a wait. */
  get isReadyHere(): boolean {
    const { store } = this;
    const isPrepared = this.keys?.delay === undefined && !this.columns?.isPreparing;
    return this.#parts.replica.status().ready && isPrepared && (store.isOrdered || !store.keepsOrder);
  }

  /** The first partition that no known node keeps. */
  get orphan(): number | undefined {
    return this.#parts.holders?.orphan;
  }

  /** Resolves when memory has all that the topic had at the call. Rejects as a linearizable read does. */
  reachEnd(): Promise<void> {
    return this.reads.reach({ level: 'linearizable' });
  }

  /** By partition, the next offset to apply. */
  get positions(): readonly number[] {
    return this.#parts.replica.positions;
  }

  /** How old the answers of local reads are, while Kafka has not answered since the start; undefined at other times. */
  get staleMs(): number | undefined {
    return this.#parts.replica.staleMs;
  }

  /** See `RecordWindow`. undefined: the rows are keys. */
  get completeSince(): string | undefined {
    return this.#parts.window?.completeSince;
  }

  status(): ReplicaStatus {
    const status = this.#parts.replica.status();
    const building = this.columns?.isPreparing ? 'the node is building columns' : undefined;
    const reason = status.ready ? (this.keys?.whyNotReady ?? building) : undefined;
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
    const headers = await this.#parts.log.headersAt(partition, offset, this.format.hasRecords ? undefined : key);
    return headers?.filter(([name]) => !isOwnHeader(name, this));
  }

  /** The value in memory, without copying it: only valid until other code runs. undefined: `read` knows more. */
  view(key: Buffer): ValueView | undefined {
    return this.#parts.replica.partitions === undefined ? undefined : this.#parts.store.view(key, this.#nowMs);
  }

  /** The value in memory, with its version. undefined: `read` knows more. */
  recall(key: Buffer): Reading | undefined {
    const found = this.view(key)?.copy();
    return found && readingOf(found, 0, this.#parts.replica);
  }

  /** What this node has in memory, whether or not it has read everything: for peers, which weigh it by its positions. */
  peek(key: Buffer): Peeked {
    const { store, replica, homes, clock } = this.#parts;
    const home = homes.of(key, this.check(key));
    return {
      ...readingOf(store.look(key, clock.nowMs()), home, replica),
      positions: replica.positions,
      caughtUp: replica.hasCaughtUp && replica.staleMs === undefined,
      topic: memoryName(replica.topic!, this.format.keep),
    };
  }

  /**
   * Reads many keys. Each gets what `read` returns, or its error. All that comes from this node's memory is read at one moment, so it never shows a
   * part of an atomic batch. Values beyond `valueBytesMax`, except the first, get `answer_too_large`; with 0, all values are empty.
   */
  async readMany(keys: readonly Buffer[], consistency: Consistency, valueBytesMax: number): Promise<Readings> {
    const { store, replica, clock } = this.#parts;
    const reached = new Map<number | undefined, Promise<void>>();
    const askedRoom = new ValueRoom(valueBytesMax);
    const asked = await inSlices(keys, (key) =>
      errorAsAnswer(async () => {
        const scope = this.#scopeOf(key, consistency);
        if (consistency.level !== 'local') {
          if (!reached.has(scope)) reached.set(scope, this.reads.reach(consistency, scope));
          await reached.get(scope);
        }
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
    const positions = new Map<number, number>();
    for (const reading of readings) {
      if (reading instanceof BitacoraError || reading?.source !== 'peer' || reading.found === undefined) continue;
      raisePosition(positions, reading.found.partition, reading.found.offset + 1);
    }
    await Promise.all([...positions].map(([partition, to]) => replica.reaches(partition, to, peers.timeoutMs)));
  }

  /**
   * Reads keys in their order, once they are sorted and memory is as `consistency` asks in all partitions. Peers are not asked.
   * Rejects with `scan_disabled`, `not_caught_up` or `scan_not_ready`, and as `read` does. The scan's methods throw the first three too, because a
   * topic may have to be read again at any time.
   */
  scan(consistency: Consistency): Promise<Scan> {
    return this.#opened(new Scan(this.#parts), consistency);
  }

  /** Like `scan`, but lists each row once. */
  scanRows(consistency: Consistency): Promise<Scan> {
    return this.scanRowsHere(consistency);
  }

  /** The same for whatever part of the table this node keeps. */
  scanRowsHere(consistency: Consistency): Promise<Scan> {
    return this.#opened(
      this.keys === undefined ? new Scan(this.#parts) : new RowScan(this.#parts, this.keys),
      consistency,
    );
  }

  async #opened(scan: Scan, consistency: Consistency): Promise<Scan> {
    await Promise.all([scan.sorted(), consistency.level === 'local' ? undefined : this.reads.reach(consistency)]);
    scan.check();
    return scan;
  }

  /** Rejects as `scan` does, or with `query_too_slow`, `too_many_groups` or `schema_unavailable`. */
  query(query: ViewedQuery, consistency: Consistency): Promise<QueryResult> {
    return this.queries.result(query, consistency);
  }

  /** A local query that an index answers without any wait. undefined: use `query`. */
  queryAtOnce(query: ViewedQuery): QueryResult | undefined {
    return this.shard === undefined ? this.queries.resultAtOnce(query) : undefined;
  }

  /**
   * Returns the changes since a position as soon as there are some, and the position for the next call, to any node. Rejects as `scan` does, with
   * `position_not_reached`, or with `position_gone`: the client must start again. Without `rows`, keys are bytes.
   */
  watch(request: WatchRequest, rows?: WatchedRows): Promise<ChangePage> {
    const { keys: finder, reads } = this;
    return watchTable({ parts: this.#parts, finder, reads, check: (key) => this.check(key) }, request, rows);
  }

  /** Calls the listener for each change that this node applies to a key with the prefix, until the returned function is called. */
  listen(prefix: Buffer, listener: ChangeListener): () => void {
    return this.#parts.replica.changes.listen(prefix, listener);
  }

  observe(observer: TableObserver): () => void {
    return this.#parts.replica.changes.observe(observer);
  }

  /** Writes one record. Deleting a key that does not exist is a write like any other. Without `async`, which would take a fifth of the time. */
  write(write: OwnedWrite, wait: Wait): Promise<Written> {
    try {
      return this.writes.write(write, wait);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  put(key: Buffer, value: Buffer, options: WriteOptions): Promise<Written> {
    return this.write({ ...options, key, value }, options.wait);
  }

  delete(key: Buffer, options: WriteOptions): Promise<Written> {
    return this.write({ ...options, key, value: null }, options.wait);
  }

  /** Makes all writes or none; no reader sees only some of them. Rejects with `partitions_differ` unless the keys belong to one partition. */
  writeTogether(group: WriteGroup, { wait }: Pick<WriteOptions, 'wait'>): Promise<readonly Written[]> {
    return this.writes.writeTogether(group, wait);
  }

  /**
   * Runs the operation at the owner of its keys' partition. Rejects with what it throws, with `partitions_differ`, or with
   * `condition_unconfirmed` if another producer wrote one of its keys at the same moment.
   */
  execute<Args, Result>(
    operation: Operation<Args, Result>,
    args: Args,
    { wait, author }: Pick<WriteOptions, 'wait' | 'author'>,
  ): Promise<Executed<Result>> {
    try {
      return this.writes.execute(operation, args, wait, author);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Has all nodes write keys by the topic's present number of partitions. Rejects with `rehome_refused` if they cannot. */
  rehome(request: RehomeRequest): Promise<Rehomed> {
    return this.writes.rehome(request);
  }

  /** Answers a node that keeps another part of the table. */
  async hold(_question: HolderQuestion): Promise<HolderAnswer> {
    throw new BitacoraError(
      'path_not_found',
      'This node has no SHARD. Only nodes that have one ask each other for keys.',
    );
  }

  /** Runs what another node has forwarded to this one as the owner of the partition. `guard` throws if the sender may not use the keys. */
  async writeAsOwner(request: OwnerCall, guard?: (keys: OperationKeys) => void): Promise<readonly CallOutcome[]> {
    return this.writes.runForwarded(request, guard);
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

  /** Where a missing row would be. The key of a record's row names its partition. */
  #partitionOf(key: Buffer): number {
    return this.format.hasRecords ? Math.min(partitionAt(key, 0), this.check(key) - 1) : this.homeOf(key);
  }

  /** The only partition that a read has to wait for; undefined: all that it names, or that there are. */
  #scopeOf(key: Buffer, { level }: Consistency): number | undefined {
    const { replica, homes } = this.#parts;
    const partitions = this.check(key);
    const isHomeEnough = level === 'linearizable' && replica.hasCaughtUp && homes.areKept(partitions);
    return isHomeEnough && !this.format.hasRecords ? homes.of(key, partitions) : undefined;
  }

  /** Throws for a key that cannot be, and while the topic is not known. Returns how many partitions there are. */
  protected check(key: Buffer): number {
    const { partitions } = this.#parts.replica;
    checkKey(key);
    if (partitions === undefined) throw notYet(this.#parts.replica, 'not_caught_up');
    return partitions;
  }
}
