import { plain, type TableFormat } from '../formats/format.ts';
import { isCompacted } from '../kafka/follow/retention.ts';
import type { HeaderList } from '../kafka/log.ts';
import { Relations } from '../query/include-plan.ts';
import type { NamedView } from '../query/named-view.ts';
import type { Clock } from '../runtime/clock.ts';
import type { Service } from '../runtime/lifecycle.ts';
import { type Trouble, trouble } from '../runtime/troubles.ts';
import { withCommas } from '../runtime/with-commas.ts';
import { KeyRun, keyStates } from '../store/key-run.ts';
import type { Store, StoredValue, ValueView } from '../store/store.ts';
import { Columns } from './columns/columns.ts';
import { type Consistency, local, timed } from './consistency.ts';
import { answerFromMemory } from './execute/held-answers.ts';
import { PagingIndex } from './execute/paths/paging-index.ts';
import type { Probed } from './execute/paths/probe.ts';
import { QueryLog } from './execute/query-log.ts';
import type { QueryResult } from './execute/result.ts';
import { probeAtOnce, runAtOnce, runQuery } from './execute/run.ts';
import type { QueryParts } from './execute/search.ts';
import type { GroupsEnd } from './execute/sinks/groups.ts';
import { ViewChecks } from './execute/view-checks.ts';
import { History } from './history/history.ts';
import type { Partitioning } from './homes.ts';
import { FieldIndexes, type IndexList } from './index/field-indexes.ts';
import { checkKey, isKeyLength } from './key-limits.ts';
import { Keys, RecordKeys } from './keys/keys.ts';
import { KeysByValue } from './keys/keys-by-value.ts';
import type { WatchedRows } from './keys/row-watch.ts';
import type { TableKind } from './kind.ts';
import type { TableLog } from './log/source.ts';
import { type Allowances, allowancesOf } from './memory/allowance.ts';
import type { ReserveValues } from './memory/page-memory.ts';
import type { Basics } from './parts.ts';
import {
  type HolderAnswer,
  type HolderQuestion,
  type Peeked,
  type PeekedMany,
  type Progress,
  peekedBytesMax,
  peekedValueBytesMax,
  type Reading,
} from './peers.ts';
import type { Placement } from './placement.ts';
import { isOwnHeader } from './protocol/records.ts';
import { BatchReads, type Readings } from './read/batch-reads.ts';
import { ConsistentReads, notYet } from './read/consistent-reads.ts';
import { HeldWatches } from './read/held-changes.ts';
import { Lookups, type MissLookupPolicy, notCaughtUp, readingOf } from './read/lookup.ts';
import { type Asked, Misses } from './read/misses.ts';
import { PeerBatches } from './read/peer-batches.ts';
import { Scan } from './read/scan.ts';
import { watchStoredKeys } from './read/stored-keys.ts';
import { strayTroubles } from './read/stray-troubles.ts';
import type { RecordWindow } from './records/record-window.ts';
import type { Replica, ReplicaStatus, TableHooks } from './replica/replica.ts';
import { emptiness } from './replica/skipped.ts';
import { Samples } from './samples.ts';
import { SplitKeys } from './split-keys.ts';
import { topicIdOf } from './topic-id.ts';
import type { View, ViewedQuery } from './view.ts';
import type { ChangePage } from './watch/change.ts';
import { type KeyListener, listenToKeys } from './watch/key-listeners.ts';
import { changesOfMatches, type WatchRequest, watchSelected } from './watch/watch-filter.ts';
import { SizeLimit } from './write/size-limit.ts';
import { Writes, type WritesOptions } from './write/writes.ts';

export type { HeaderList } from '../kafka/log.ts';
export type { KeyRange, Memory, ScanPage, StoredValue } from '../store/store.ts';
export type { Consistency } from './consistency.ts';
export type { QueryResult } from './execute/result.ts';
export type { IndexList } from './index/field-indexes.ts';
export { keyBytesMax } from './key-limits.ts';
export type { CallOutcome, HolderAnswer, HolderQuestion, OwnerCall, Reading } from './peers.ts';
export type { Condition, Operation, OperationKeys, OwnedWrite, Transaction, WriteGroup } from './protocol/operation.ts';
export type { Readings } from './read/batch-reads.ts';
export type { Asked } from './read/misses.ts';
export { type Scan, scanLimitMax } from './read/scan.ts';
export { ValueRoom } from './read/value-room.ts';
export { type SplitKey, splitExamplesMax } from './split-keys.ts';
export type { Change, ChangePage, WatchedKeys } from './watch/change.ts';
export type { KeyListener } from './watch/key-listeners.ts';
export type { WatchRequest } from './watch/watch-filter.ts';
export {
  formatPagePosition,
  formatWatchPosition,
  parseWatchPosition,
  type WatchPosition,
} from './watch/watch-position.ts';
export type { Wait, Written } from './write/after-append.ts';
export type { Rehomed, RehomeRequest } from './write/rehome.ts';
export type { Ownership } from './write/writes.ts';

export interface TableParts extends Omit<Basics, 'format'>, Omit<WritesOptions, keyof Basics | 'sizeLimit'> {
  /** The size in bytes beyond which writes may not grow the table. */
  readonly sizeMax?: number | undefined;
  readonly indexes?: IndexList | undefined;
  /** The fields whose columns are built before the table is ready. */
  readonly columns?: readonly string[] | undefined;
  readonly optionalFields?: readonly string[] | undefined;
  /** The name of the table. By default, it is the name of the topic. */
  readonly name?: string;
  /** The format in which doors show keys and values. The table itself treats them as bytes. */
  readonly format?: TableFormat;
  readonly missLookup: MissLookupPolicy;
  /** Whether everyone who can read the node's troubles may also read the table. If so, a trouble may quote a key. */
  readonly isPublic?: boolean | undefined;
  readonly window?: RecordWindow | undefined;
  /** Returns the topic for queries over the log. Throws if they may not read it. */
  readonly openLog?: (() => TableLog) | undefined;
}

/**
 * One `KeyRun` for all methods that are given keys as Buffers. They can share it, because none of them calls other code
 * while it uses the run.
 */
const ownRun = new KeyRun();

/**
 * One topic as a map: keys and values in bytes, with versions. Every method throws or rejects with a `BitacoraError`.
 * Clients use it through `TableApi`, which knows of rights, rows and formats.
 */
export class Table implements Service, TableHooks {
  /** The name that clients use for the table. */
  readonly name: string;
  readonly topic: string;
  readonly format: TableFormat;
  readonly valueBytesMax: number;
  readonly store: Store;
  readonly replica: Replica;
  readonly placement: Placement;
  readonly kind: TableKind;
  readonly keys: Keys;
  readonly reads: ConsistentReads;
  readonly batches: BatchReads;
  readonly writes: Writes;
  readonly sizeLimit: SizeLimit;
  readonly samples: Samples;
  readonly clock: Clock;
  /** The indexes. With ORDERED_INDEX=off, they are undefined, and the table serves no queries. */
  readonly indexes: FieldIndexes | undefined;
  /** The columns. They exist only if `indexes` does. */
  readonly columns: Columns | undefined;
  readonly history: History;
  readonly heldWatches: HeldWatches;
  readonly log: TableLog['log'];
  readonly openLog: TableParts['openLog'];
  readonly recordsAuthors: boolean;
  readonly optionalFields: readonly string[] | undefined;
  readonly splitKeys: SplitKeys;
  readonly queryLog: QueryLog;
  readonly viewChecks: ViewChecks;
  readonly readTimeoutMs: number;
  readonly memory: TableParts['memory'];
  readonly working: Allowances;
  relations = new Relations();
  #views: ReadonlyMap<string, NamedView> = new Map();
  readonly #queryParts: QueryParts;
  readonly #parts: TableParts;
  readonly #lookups: Lookups | undefined;
  readonly #misses: Misses | undefined;
  readonly #nowMs = () => this.#parts.clock.nowMs();

  constructor(parts: TableParts) {
    const { log, store, replica, peers, missLookup: policy, clock, metrics } = parts;
    this.topic = parts.topic;
    this.format = parts.format ?? plain;
    this.name = parts.name ?? parts.topic;
    this.valueBytesMax = parts.valueBytesMax;
    this.readTimeoutMs = parts.readTimeoutMs;
    this.memory = parts.memory;
    this.working = parts.memory?.working ?? allowancesOf();
    this.store = store;
    this.replica = replica;
    this.placement = parts.placement;
    this.kind = replica.kind;
    this.splitKeys = new SplitKeys(store);
    this.#parts = parts;
    this.reads = new ConsistentReads(parts);
    this.clock = clock;
    this.samples = new Samples({ store, format: this.format, clock });
    const latest = async (key: Buffer) => (await this.read(key, { level: 'linearizable' })).found;
    const keyIndex = () => this.keys.finder?.index;
    this.sizeLimit = new SizeLimit({ ...parts, keyIndex });
    const writeParts = { ...parts, sizeLimit: this.sizeLimit };
    this.writes = new Writes(writeParts, {
      keyIndex,
      expire: (tombstone) => this.keys.expire(tombstone),
    });
    const keyReads = { ...parts, find: (run: KeyRun) => this.find(run), partitionOf: this.#partitionOf };
    if (peers !== undefined) {
      const lookups = new Lookups({ policy, peers, log, store, replica, clock, metrics });
      this.#lookups = lookups;
      this.#misses = new Misses({ ...keyReads, lookups, peers });
    }
    this.batches = new BatchReads({
      ...keyReads,
      reads: this.reads,
      misses: this.#misses,
      peerBatches: peers && policy !== 'never' ? new PeerBatches({ ...keyReads, peers }) : undefined,
      scopeOf: (key, consistency) => this.#scopeOf(key, consistency),
    });
    const { format, kind, reads, writes } = this;
    const values = format.keyValues;
    const keyParts = { ...parts, format, reads, writes, latest };
    this.keys = values
      ? new KeysByValue({ ...keyParts, values, read: this.read.bind(this) })
      : new (kind.hasRecords ? RecordKeys : Keys)(keyParts);
    const keys = this.keys.finder;
    this.indexes = store.rows && new FieldIndexes({ ...parts, rows: store.rows, format: format.value });
    this.indexes?.set(parts.indexes ?? []);
    const { indexes } = this;
    const rowParts = { rows: store.rows!, format: format.value };
    this.columns = indexes && new Columns({ ...parts, ...rowParts, indexes, isOrdered: () => store.isOrdered });
    this.columns?.set(parts.columns ?? []);
    if (format.versions?.fills) format.versions.seen.onChange(() => indexes?.rebuild());
    this.#queryParts = {
      ...rowParts,
      indexes: indexes!,
      columns: this.columns,
      clock,
      positions: () => replica.positions,
      keyFormat: format,
      paging: indexes && new PagingIndex({ ...parts, ...rowParts, indexes }),
      keys: keys?.values.areUnique ? undefined : keys,
      allowance: this.working.local,
    };
    const inflatedBy = format.inflates?.value ? format.names.value : undefined;
    this.history = new History({ ...parts, reads, keyValues: values, keyIndex, inflatedBy });
    this.heldWatches = new HeldWatches(this);
    this.log = log;
    this.openLog = parts.openLog;
    this.optionalFields = parts.optionalFields;
    this.recordsAuthors = parts.recordsAuthors ?? false;
    this.queryLog = new QueryLog({ ...parts, table: this.name, indexes, rowCount: () => this.rowCount });
    this.viewChecks = new ViewChecks({ ...parts, format });
    metrics.counter(
      'bitacora_undecodable_total',
      'Keys and values that were shown as bytes because they do not fit the format of the table.',
      () => format.counts?.undecodable ?? 0,
    );
  }

  onComplete(): void {
    this.keys.finder?.begin();
    this.indexes?.begin();
    this.columns?.begin();
    this.samples.noteSchemas();
    // Log a warning if other format settings would suit the topic better. Skip it in the library and in
    // `bitacora load` (where `isOwner` is false), because the warning names settings of a node.
    if (this.#parts.isOwner !== false) void this.samples.advise(this.topic, this.#parts.logger);
  }

  spellingsToWake(key: Buffer) {
    const { finder } = this.keys;
    return finder === undefined ? [] : finder.index.fewSpellings(key);
  }

  /**
   * The table's named views, by name. Tables must not share a view, because a view caches filters that depend on the
   * table's types.
   */
  get views(): ReadonlyMap<string, NamedView> {
    return this.#views;
  }

  set views(views: ReadonlyMap<string, NamedView>) {
    this.#views = views;
    this.sizeLimit.hasInserts = [...views.values()].some(({ rules }) => rules.insert !== undefined);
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
    // Both run at the same time, so that a write that hangs does not prevent the last snapshot.
    await Promise.all([log.drain?.(), replicaEnded]);
    await this.writes.stop();
    await log.stop();
  }

  /**
   * Whether the user has named a partitioner, and every record that this node has read is in the partition that this
   * partitioner chooses for its key.
   */
  get areHomesKept(): boolean {
    const { homes, replica } = this.#parts;
    return homes.areKept(replica.partitions ?? 0);
  }

  /** Says whether, as far as this node can tell, any key of the table has records in several partitions. */
  get spread(): { readonly areHomesKept: boolean; readonly hasSplitKeys: boolean } {
    return { areHomesKept: this.areHomesKept, hasSplitKeys: this.store.size.splitKeys > 0 };
  }

  get hasMaxAge(): boolean {
    return this.store.maxAgeMs !== undefined;
  }

  /** The name of the current list `strayKeys`, which changes with the list, or one of `strayMarks`. */
  get strayMark(): string {
    return this.#parts.homes.strayMark(this.replica.partitions ?? 0);
  }

  /** The keys for which this node has a record outside the key's home. */
  get strayKeys(): Buffer[] {
    return [...this.#parts.homes.strays.keys].map((key) => Buffer.from(key, 'latin1'));
  }

  /** Whether the node is still sorting its keys or building an index. */
  get isBuilding(): boolean {
    const { store, indexes } = this;
    const isSorting = store.keepsOrder && !store.isOrdered;
    return isSorting || (indexes?.all.some(({ isBuilt, failure }) => !isBuilt && failure === undefined) ?? false);
  }

  /** Whether this node can tell in which partitions a key may be written, as a watch of one key with SHARD needs. */
  get isPartitionerFollowed(): boolean {
    const { homes, replica } = this.#parts;
    return homes.isFollowed(replica.partitions ?? 0);
  }

  /** Whether all writes go through the owners of their partitions. */
  get hasOwners(): boolean {
    return this.#parts.homes.haveOwners;
  }

  /** Returns the partition that this node writes the key to. */
  homeOf(key: Buffer): number {
    return this.#parts.homes.of(key, this.check(key));
  }

  /**
   * Returns how many rows have a value, including expired ones that are not removed yet. Returns undefined if only a
   * scan can tell.
   */
  count(): number | undefined {
    return this.placement.isWhole && this.replica.hasCaughtUp ? this.rowCount : undefined;
  }

  /** Returns how many rows this node keeps, including expired ones that are not removed yet. */
  get rowCount(): number {
    return this.store.size.values - (this.keys.finder?.index.hidden ?? 0);
  }

  /**
   * Returns how many records the table has left out because they have no key. The count covers the whole table, so it
   * is 0 for a client that may see only some rows.
   */
  keylessCountFor(view: View): number {
    return view.hidesRows ? 0 : this.replica.skipped.keylessCount;
  }

  /** Returns `rowCount` as text for the log, such as "2,010 keys" or "2,010 records". */
  get rowCountText(): string {
    return `${withCommas(this.rowCount)} ${this.kind.hasRecords ? 'records' : 'keys'}`;
  }

  /**
   * Returns a random key, with one character for each byte. It probes a limited number of random rows, and returns
   * undefined if none of them has a value. It also returns undefined with SHARD, with ORDERED_INDEX=off, or before the
   * node has caught up. The table may still have keys then, which a scan can find.
   */
  randomKey(): string | undefined {
    const key = this.count() === undefined ? undefined : this.store.rows?.randomKey(this.#parts.clock.nowMs());
    return key !== undefined && this.keys.isOutdated(Buffer.from(key, 'latin1')) ? undefined : key;
  }

  get expiring(): Readonly<TableParts['replica']['sweeper']['expiring']> {
    return this.replica.sweeper.expiring;
  }

  get partitioning(): Partitioning | undefined {
    const { homes, replica } = this.#parts;
    return homes.partitioning(replica.partitions ?? 1);
  }

  /** Whether keys are identified by their decoded values, so that a key's text may differ from its stored bytes. */
  get hasKeysByValue(): boolean {
    return this.keys.finder?.isPlain === false;
  }

  /**
   * Whether this node's own part of the table can serve every kind of read at once: it has caught up, and has prepared
   * its keys and columns.
   */
  get isReadyHere(): boolean {
    const { store } = this;
    const isPrepared = this.keys.finder?.delay === undefined && !this.columns?.isPreparing;
    return this.replica.status().ready && isPrepared && (store.isOrdered || !store.keepsOrder);
  }

  /** The positions that a local read includes if it begins now. */
  get readPositions(): number[] {
    const { replica, holders } = this.#parts;
    return replica.positions.map((own, at) =>
      holders === undefined || holders.holds(at) ? own : holders.required(at),
    );
  }

  /**
   * The partitioner, and for each partition whether this node keeps it. A client uses this to choose the node to ask.
   * It is undefined unless a key's home alone decides that.
   */
  get keptHomes(): { readonly partitioner: string; readonly kept: readonly boolean[] } | undefined {
    const { homes, holders, replica } = this.#parts;
    if (holders?.strayKeys === undefined || this.keys.haveSpellings || !replica.hasCaughtUp) return undefined;
    const { partitioner, partitions } = homes.agreed ?? homes.proposal(replica.partitions!);
    // If a load balancer would avoid this node, report no partition as kept, so that clients send it no reads.
    const isFit = this.status().ready && replica.staleMsOf(replica.ageMs()) === undefined;
    return { partitioner, kept: Array.from({ length: partitions }, (_, home) => isFit && this.placement.holds(home)) };
  }

  /** The nodes that keep the parts of a divided table. It is undefined for a whole one. */
  get holders(): TableParts['holders'] {
    return this.#parts.holders;
  }

  /** With SHARD, the first partition that no responding node keeps. It is undefined if there is none. */
  get orphan(): number | undefined {
    return this.#parts.holders?.orphan;
  }

  /**
   * Returns the age of the data if it is only a snapshot, or older than `readyLagMaxMs`. Otherwise it returns
   * undefined.
   */
  get staleMs(): number | undefined {
    return this.replica.staleMs;
  }

  /**
   * The time since which a table of records has all records, as `RecordWindow` reports it. It is undefined for other
   * tables.
   */
  get completeSince(): string | undefined {
    return this.#parts.window?.completeSince;
  }

  /** Whether this is a table of records whose topic Kafka compacts, so that it may lack overwritten records. */
  get hasCompactedRecords(): boolean {
    const { topic } = this.replica;
    return this.kind.hasRecords === true && topic !== undefined && isCompacted(topic);
  }

  /** The id of the topic in memory, or undefined until the node has opened the topic. */
  get topicId(): string | undefined {
    return topicIdOf(this.replica.topic);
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

  /** Lists the troubles of all parts of the table. Each gets the table's name, unless it concerns the whole node. */
  get troubles(): Trouble[] {
    const { ready, reason = 'the table is not ready', logAnswers, skipped } = this.status();
    const { values, tombstones } = this.store.size;
    const orphan = this.replica.hasCaughtUp ? this.orphan : undefined;
    const missing =
      orphan === undefined ? [] : [trouble('shard_missing', ready ? `no node serves partition ${orphan}` : reason)];
    const reading = [...this.replica.troubles, ...missing];
    // While Kafka does not respond, that explains why writes fail.
    const whyWritesFail = logAnswers ? this.#parts.log.whyWritesFail?.() : undefined;
    const all = [
      ...(whyWritesFail === undefined ? [] : [trouble('writes_fail', whyWritesFail)]),
      ...reading,
      ...(this.writes.isReadOnly ? [] : this.sizeLimit.troubles),
      ...(ready || reading.some(({ severity }) => severity === 'error') ? [] : [trouble('catching_up', reason)]),
      // With SHARD, one node cannot tell whether the whole table is empty.
      ...(ready && values + tombstones === 0 && this.placement.isWhole ? emptiness(skipped) : []),
      ...(this.#parts.memory?.packingTroubles(this.store.threatenedBytes) ?? []),
      ...(this.indexes?.troubles ?? []),
      ...(this.placement.isWhole ? [] : strayTroubles({ ...this.#parts, format: this.format })),
    ];
    return all.map((each) => (each.code === 'kafka_unreachable' ? each : { ...each, table: this.name }));
  }

  /**
   * Reads a key, and returns at once if there is nothing to wait for. It asks peers for a key that was never in this
   * node's memory. Throws or rejects with `not_caught_up` if no node knows the key and this node has not yet read the
   * part of the topic that may hold it. Rejects with `position_not_reached` or `log_unavailable` if the consistency
   * cannot be reached in time. Rejects with `position_unknown` if it can never be reached, because the topic was
   * recreated or truncated.
   */
  read(key: Buffer, consistency: Consistency = local): Reading | Promise<Reading> {
    this.check(key);
    const { level } = consistency;
    const isThere = level === 'local' || (level === 'session' && this.reads.isReached(consistency));
    if (isThere) return this.#readNow(key);
    return this.reads.reach(consistency, this.#scopeOf(key, consistency)).then(() => this.#readNow(key, consistency));
  }

  /** Whether a read with this session has nothing to wait for, so that `find` can answer it. */
  isReached(session: Extract<Consistency, { level: 'session' }>): boolean {
    return this.reads.isReached(session);
  }

  /** Waits until local reads of any key meet `consistency`. Rejects as `read` does. */
  reach(consistency: Consistency): Promise<void> {
    return this.reads.reach(consistency);
  }

  /** Returns this node's position in the partition. No read so far has seen a later one. */
  position(partition: number): number {
    return this.replica.position(partition);
  }

  /**
   * Returns the record headers of a value that `read` has found, except the headers that nodes add themselves. Returns
   * undefined if Kafka has removed the record. Headers are fetched from Kafka, so it rejects with `log_unavailable` if
   * the record may have headers and Kafka is down.
   */
  async headersOf(key: Buffer, { partition, offset, hasHeaders }: StoredValue): Promise<HeaderList | undefined> {
    if (hasHeaders === false) return [];
    const headers = await this.#parts.log.headersAt(partition, offset, this.kind.hasRecords ? undefined : key);
    return headers?.filter(([name]) => !isOwnHeader(name, this));
  }

  /**
   * Returns the value in memory without copying it, so it is valid only until other code runs. Returns undefined if
   * memory has no value; call `read` then.
   */
  view(key: Buffer): ValueView | undefined {
    return this.replica.partitions === undefined ? undefined : this.#parts.store.view(key, this.#nowMs);
  }

  /**
   * Returns a copy of the key's value in the table. Unlike `read`, it does not ask peers that may have read further.
   */
  async stored(key: Buffer): Promise<StoredValue | undefined> {
    return this.placement.isWhole ? this.view(key)?.copy() : (await this.read(key)).found;
  }

  /**
   * Looks up the keys of `run` in memory, for a local read. A key without a record stays `unknown` if its absence is
   * uncertain. With `isForPeer`, such a key counts as `absent`.
   */
  find(run: KeyRun, isForPeer = false): void {
    const { store, replica } = this.#parts;
    if (replica.partitions === undefined) {
      run.giveUp();
      return;
    }
    store.find(run, this.#nowMs);
    const { states, starts, ends } = run;
    let isAbsent: boolean | undefined = isForPeer || undefined;
    for (let i = 0; i < run.count; i += 1) {
      if (states[i] !== keyStates.unknown) continue;
      const length = ends[i]! - starts[i]!;
      isAbsent ??= replica.hasCaughtUp && !this.#lookups?.mayAsk;
      if (!isKeyLength(length, this.format)) states[i] = keyStates.unusual;
      else if (isAbsent) states[i] = keyStates.absent;
    }
  }

  /** Returns the partition to report for key `i` of `run`. The key's state must be `found` or `absent`. */
  partitionAt(run: KeyRun, i: number): number {
    return run.references[i] === 0 ? this.#partitionOf(run.keyAt(i)) : run.entry(i).partition;
  }

  /** Returns the value in memory, with its version. Returns undefined if memory has no value; call `read` then. */
  recall(key: Buffer): Reading | undefined {
    ownRun.begin(key);
    ownRun.add(0, key.length);
    this.find(ownRun);
    const found = ownRun.states[0] === keyStates.found ? ownRun.entry(0).copy() : undefined;
    ownRun.end();
    return found && readingOf(found, 0, this.replica);
  }

  /**
   * Answers a peer's look-up from memory, even if this node has not caught up. The peer judges the answer by its
   * positions.
   */
  peek(key: Buffer): Peeked {
    const { store, replica, homes, clock } = this.#parts;
    const home = homes.of(key, this.check(key));
    return { ...readingOf(store.look(key, clock.nowMs()), home, replica), ...this.#progress };
  }

  /** Answers a peer's look-up of many keys from one state of memory, as `peek` does for one. */
  peekMany(run: KeyRun): PeekedMany {
    if (this.replica.partitions === undefined) throw notYet(this.replica, 'not_caught_up');
    this.find(run, true);
    const values = new Map<number, StoredValue>();
    const skipped: number[] = [];
    let leftBytes = peekedBytesMax;
    for (let i = 0; i < run.count; i += 1) {
      if (run.states[i] === keyStates.absent) continue;
      const bytesMax = Math.min(leftBytes, peekedValueBytesMax);
      const mayFit = run.states[i] === keyStates.found && run.valueLengths[i]! <= bytesMax;
      const value = mayFit ? run.entry(i).copy() : undefined;
      const bytes = run.valueLengths[i]! + (value?.contentType?.length ?? 0);
      if (value === undefined || bytes > bytesMax) skipped.push(i);
      else {
        values.set(i, value);
        leftBytes -= bytes;
      }
    }
    return { values, skipped, ...this.#progress };
  }

  get #progress(): Progress {
    const { positions, hasCaughtUp, isFromSnapshot, memoryName } = this.replica;
    return { positions, caughtUp: hasCaughtUp && !isFromSnapshot, topic: memoryName! };
  }

  /**
   * Reads many keys at one moment, between two atomic batches, and returns a reading or an error for each. Once the
   * values exceed `valueBytesMax`, further values get `answer_too_large`, but the first value always fits. If
   * `valueBytesMax` is 0, values are returned without their bytes. `reserve` is called after the waits for Kafka and
   * peers, so that they hold no memory that others need.
   */
  readMany(
    keys: readonly Buffer[],
    consistency: Consistency,
    valueBytesMax: number,
    reserve?: ReserveValues,
  ): Promise<Readings> {
    return this.batches.read(keys, consistency, valueBytesMax, reserve);
  }

  /** Asks peers for the keys of `run` that `find` has just left `unknown`. See `Misses.ask`. */
  askPeers(run: KeyRun, from: number, asked: Asked, valueBytesMax: number): Promise<void> | undefined {
    return this.#misses?.ask(run, from, asked, valueBytesMax);
  }

  /** A linearizable read asks no peers, because after its wait no peer can have anything that the read must see. */
  #lookupsAfter({ level }: Consistency): Lookups | undefined {
    return level === 'linearizable' ? undefined : this.#lookups;
  }

  /**
   * Returns a scan of the keys in their order, once they are sorted and all partitions meet `consistency`. With `rows`,
   * it lists each row once. It asks no peers. Rejects with `scan_disabled`, `not_caught_up` or `scan_not_ready`, and as
   * `read` does. The scan's methods throw these three errors too, because the node may have to read the topic again at
   * any time.
   */
  scan(consistency: Consistency, of: 'bytes' | 'rows' = 'bytes'): Promise<Scan> {
    return this.scanHere(consistency, of);
  }

  /**
   * Returns a scan of the partitions that this node keeps, without asking other nodes. By default, it lists each row
   * once.
   */
  async scanHere(asked: Consistency, of: 'bytes' | 'rows' = 'rows'): Promise<Scan> {
    const consistency = timed(asked, this);
    if (!this.replica.hasCaughtUp) await this.reads.added(consistency);
    const scan = of === 'rows' ? this.keys.scan() : new Scan(this.#parts);
    await Promise.all([scan.sorted(undefined, consistency.deadline), this.reads.reach(consistency)]);
    // The node may have learnt of added partitions during that wait.
    if (!this.replica.hasCaughtUp) await this.reads.added(consistency);
    scan.check();
    return scan;
  }

  /**
   * Runs a query. Rejects as `scan` does, or with `query_too_slow`, `too_many_groups` or `schema_unavailable`. With
   * SHARD, it does not call `end`.
   */
  query(query: ViewedQuery, consistency: Consistency, end?: GroupsEnd): Promise<QueryResult> {
    return this.queryHere(query, consistency, end);
  }

  /** Runs a query on the partitions that this node keeps, without asking other nodes. */
  async queryHere(query: ViewedQuery, asked: Consistency, end?: GroupsEnd): Promise<QueryResult> {
    const consistency = timed(asked, this);
    // Wait as a scan does, and then check once more that the keys are complete and sorted. Memory may have been cleared
    // just after the wait ended.
    (await this.scanHere(consistency, 'bytes')).check();
    const result = await runQuery(this.#queryParts, query, consistency.deadline, end);
    if (result.index !== undefined) this.indexes?.replacePlaceholders();
    return result;
  }

  /**
   * Runs a local query if an index can answer it without any wait. Otherwise it returns undefined; call `query` then.
   */
  queryAtOnce(query: ViewedQuery): QueryResult | undefined {
    return this.placement.isWhole ? this.queryHereAtOnce(query) : undefined;
  }

  /** Works like `queryAtOnce`, but for the partitions that this node keeps. */
  queryHereAtOnce(query: ViewedQuery): QueryResult | undefined {
    const result = this.#answersAtOnce ? runAtOnce(this.#queryParts, query) : undefined;
    if (result !== undefined) this.indexes?.replacePlaceholders();
    return result;
  }

  /** Finds the only row that matches an equality query, as `queryAtOnce` does, but does not copy it from the store. */
  probe(query: ViewedQuery, point: string): Probed | undefined {
    return this.placement.isWhole && this.#answersAtOnce ? probeAtOnce(this.#queryParts, query, point) : undefined;
  }

  get #answersAtOnce(): boolean {
    return this.replica.hasCaughtUp && this.store.isOrdered;
  }

  /**
   * Waits for changes since a position. Returns them with the position for the next call, which may go to any node.
   * Without `rows`, each spelling is watched as a key of its own. Rejects as `scan` does, with `position_not_reached`,
   * or with `position_gone`, after which the client must start again.
   */
  watch(request: WatchRequest, rows?: WatchedRows): Promise<ChangePage> {
    const ofBytes = (each: WatchRequest): Promise<ChangePage> => watchStoredKeys(this, each);
    const watch = rows === undefined ? ofBytes : this.keys.watch(ofBytes, rows);
    const { query } = request;
    return query ? watchSelected(watch, request, this.clock, (all) => changesOfMatches(query, all)) : watch(request);
  }

  /**
   * Calls the listener for each change that this node applies to a key with the prefix, until the returned function is
   * called.
   */
  listen(prefix: Buffer, listener: KeyListener): () => void {
    return listenToKeys(this.store.listeners, prefix, listener);
  }

  /** Answers another node's request for partitions that this node keeps of a divided table. It asks no other node. */
  hold(question: HolderQuestion): Promise<HolderAnswer> {
    return answerFromMemory(this, question);
  }

  /**
   * Reads a key from memory, or else from peers. `reached` is the consistency that the caller has already waited for.
   */
  #readNow(key: Buffer, reached: Consistency = local): Reading | Promise<Reading> {
    const { store, replica, clock } = this.#parts;
    const known = store.look(key, clock.nowMs());
    if (known !== undefined) return readingOf(known, 0, replica);
    const reading = this.#lookupsAfter(reached)?.find(key, this.#partitionOf);
    if (reading !== undefined) return reading;
    if (!replica.hasCaughtUp) throw notCaughtUp('No peer was asked.');
    return readingOf(undefined, this.#partitionOf(key), replica);
  }

  /** Returns the partition to report for a key that has no record. */
  readonly #partitionOf = (key: Buffer): number => {
    const named = this.keys.partitionOf(key);
    return named === undefined ? this.homeOf(key) : Math.min(named, this.check(key) - 1);
  };

  /**
   * Returns the key's home if the read is linearizable and the key can be in no other partition, so that the read needs
   * to wait for the home alone. Returns undefined for all other reads.
   */
  #scopeOf(key: Buffer, { level }: Consistency): number | undefined {
    const { replica, homes } = this.#parts;
    const partitions = this.check(key);
    const isHomeEnough = level === 'linearizable' && replica.hasCaughtUp && homes.areKept(partitions);
    return isHomeEnough && !this.kind.hasRecords ? homes.of(key, partitions) : undefined;
  }

  /** Returns the number of partitions. Throws if the key is empty or too long, or if the topic is not known yet. */
  protected check(key: Buffer): number {
    const { partitions } = this.replica;
    checkKey(key, this.format);
    if (partitions === undefined) throw notYet(this.replica, 'not_caught_up');
    return partitions;
  }
}
