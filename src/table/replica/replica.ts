import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { plain } from '../../formats/format.ts';
import { schemasMax } from '../../formats/versions/seen-schemas.ts';
import { Follower, type FollowerOptions, type FollowerStatus } from '../../kafka/follow/follower.ts';
import type { Lineage, Opening, ResumePoint } from '../../kafka/follow/lineage.ts';
import type { RetentionRule } from '../../kafka/follow/retention.ts';
import { TopicCopy } from '../../kafka/follow/topic-copy.ts';
import { noPartitionerFault } from '../../kafka/follow/topic-guard.ts';
import type { TopicMemory } from '../../kafka/follow/topic-memory.ts';
import type { RecordSlices } from '../../kafka/log.ts';
import { pause } from '../../runtime/clock.ts';
import type { BitacoraError, FatalError } from '../../runtime/errors.ts';
import type { Service } from '../../runtime/lifecycle.ts';
import { deferred } from '../../runtime/promises.ts';
import { type Trouble, trouble } from '../../runtime/troubles.ts';
import { paced, pacedInBackground } from '../../runtime/turns.ts';
import { WorkingMemory } from '../../runtime/working-memory.ts';
import type { Share } from '../../store/share.ts';
import type { ExpiredValues } from '../../store/store.ts';
import type { Homes } from '../homes.ts';
import { takesEmptyKey } from '../key-limits.ts';
import { kindOf, type TableKind } from '../kind.ts';
import type { Basics } from '../parts.ts';
import { memoryPrefix, topicName } from '../peers.ts';
import type { Authorship } from '../protocol/records.ts';
import type { RecordWindow } from '../records/record-window.ts';
import { topicIdOf } from '../topic-id.ts';
import { Changes, type ChangesOptions } from '../watch/changes.ts';
import { type ApplyContext, ApplyCounters, applyRecords, storeFailure } from './apply.ts';
import { applyAsRows } from './apply-records.ts';
import { Dropper } from './dropper.ts';
import { ExpiryTimer } from './expiry-timer.ts';
import { FirstRecords } from './first-records.ts';
import { registerReplicaMetrics } from './metrics.ts';
import { dropMissedDeletions } from './missed-deletions.ts';
import { OffsetWaits } from './offset-waits.ts';
import { type OverrunRestorer, Overruns } from './overruns.ts';
import { Overtaking } from './overtaking.ts';
import { snapshotCoverage } from './resume.ts';
import { type Skipped, SkippedRecords } from './skipped.ts';
import { SnapshotKeeper, type SnapshotOptions, type StartedFrom } from './snapshot-keeper.ts';
import { Sweeper } from './sweeper.ts';
import { Tombstones } from './tombstones.ts';
import { UnavailableColumns } from './unavailable-columns.ts';
import { awaitValueSchemas } from './value-schemas.ts';

/** The members of a table that its replica calls. */
export interface TableHooks {
  /** Called whenever memory holds the whole topic, or a snapshot that is served until Kafka answers. */
  onComplete(): void;
  readonly spellingsToWake: ChangesOptions['spellingsOf'];
  readonly keys: { readonly haveSpellings: boolean };
  readonly writes: {
    /** Writes tombstones for expired values. If it is undefined, expired values are only dropped from memory. */
    readonly deleter: Pick<ExpiredValues, 'found'> | undefined;
    readonly restorer: OverrunRestorer | undefined;
  };
}

export interface ReplicaOptions
  extends Pick<Basics, 'log' | 'store' | 'memory' | 'placement' | 'peers' | 'clock' | 'logger' | 'metrics'>,
    Partial<Pick<Basics, 'format'>>,
    Pick<FollowerOptions, 'settings' | 'readOnly' | 'whyNotCreate' | 'whyWait'>,
    Pick<TopicMemory, 'prepare'>,
    Pick<ChangesOptions, 'recentBytesMax'>,
    Pick<ApplyContext, 'isSampled'>,
    Authorship {
  /** Without these options, every start reads the whole topic. */
  readonly snapshots?: SnapshotOptions | undefined;
  /** Returns the table, which is created after its replica. */
  readonly table: () => TableHooks | undefined;
  readonly homes: Homes;
  /** Whether to keep the key of a row that has passed `maxAge`, if a deletion could not find its record otherwise. */
  readonly keepsAgedKeys?: boolean | undefined;
  /**
   * The rule for a topic from which Kafka deletes old records by age or size. Its `isAllowed` says whether the node
   * serves such a topic. Without a rule, the node refuses it.
   */
  readonly retention?: RetentionRule | undefined;
  /**
   * If true, the node waits for a topic that is missing or unusable. Otherwise such a topic is a fatal error at the
   * start.
   */
  readonly waitsForTopic?: boolean;
  /** The most that a ready node may lag behind Kafka or a peer. An answer from older data states its age. */
  readonly readyLagMaxMs: number;
  /**
   * Whether the node counts as ready while it serves only its snapshot, because Kafka has not answered since the start.
   */
  readonly readyFromSnapshot?: boolean;
  /** Called when the table has been given up, because the node's tables take more than `memory` allows. */
  readonly onMemoryFull?: (() => void) | undefined;
  /** Decides which records a table of records keeps. It is undefined for a table of keys. */
  readonly window?: RecordWindow | undefined;
  /** Lets other threads read the store. */
  readonly share?: Share | undefined;
  /** Called when the table cannot be served, because the topic is unusable or memory is full. */
  readonly onFatal: (error: FatalError) => void;
}

export interface ReplicaStatus extends FollowerStatus {
  readonly ready: boolean;
  /** This is undefined if the table has no snapshots, or if the node has not decided yet where to start. */
  readonly startedFrom: StartedFrom | undefined;
  /** The number of keys with records in several partitions. */
  readonly splitKeys: number;
  readonly skipped?: Skipped;
}

/**
 * The parts of a table that exist once its replica is created. Parts that are created later select what they need with
 * `Pick`.
 */
export type ReplicaParts = Basics & { readonly replica: Replica; readonly homes: Homes };

/** The maintenance tasks that a table of keys and a table of records do differently. */
interface Upkeep extends Pick<FollowerOptions, 'narrow'>, Pick<TopicMemory, 'prepare'> {
  apply(context: ApplyContext, records: RecordSlices, nowMs: number): void;
  /**
   * Takes one step of the periodic clean-up, and returns true when a pass over the table is complete. A table of keys
   * removes expired values and old tombstones. A table of records only checks its memory limit.
   */
  sweep(lineage: Lineage | undefined): boolean;
  /** This is absent if other threads cannot read the table. */
  readonly share?: Share | undefined;
}

const closed = 'the table was closed';
const waitsForSchema = 'the node reads no further until the schema registry returns the schema of a record';
const misled = 'a key may have a later tombstone in another partition, which the node has dropped to save memory';
const newerSchema = 'the records have a newer schema, from which the rows that the table keeps must be filled';
const tooManySchemas = `the values carry more than ${schemasMax} schemas or 4 MiB of them, so "newestSchema" fills none of their rows; remove the setting, or write the schemas to a registry`;
const misreadEvents = 'an earlier release may have saved change events without "op" as rows, and missed deletions';
const sweepEveryMs = 2_000;
/**
 * The most steps that the periodic sweep for expired values and old tombstones takes before it pauses for
 * `sweepEveryMs`. At this rate, it can drop fifty thousand entries a second, and covers ten million keys in about three
 * minutes.
 */
const sweepsPerRound = 200;
/** The most calls of `Store.repack` in one round. That is enough to repack a million values. */
const repacksPerRound = 2_000;

/**
 * Keeps the store equal to the topic: applies records, drops what has expired or what Kafka has deleted, orders the
 * keys, and writes snapshots.
 */
export class Replica extends TopicCopy implements Service {
  readonly name = 'replica';
  readonly kind: TableKind;
  readonly changes: Changes;
  readonly sweeper: Sweeper;
  /** Tells users why the node is not reading the topic yet, or is not serving it. */
  delay: string | undefined;
  readonly firstRecords = new FirstRecords();
  readonly overruns: Overruns;
  readonly dropper: Dropper;
  /**
   * Resolves when the sort that follows catching up has ended: the keys are in order, or the topic was dropped, or the
   * node stops.
   */
  sorting: Promise<void> = Promise.resolve();
  /** Resolves when everything has been applied that the topic held at the start. */
  readonly caughtUp: Promise<void>;
  readonly #options: ReplicaOptions;
  readonly #memoryPrefix: string;
  readonly follower: Follower;
  #hasWarnedOfHomes = false;
  /** Whether other threads are kept from the store until it can no longer show a part of an atomic batch. */
  #isSharePaused = false;
  readonly #upkeep: Upkeep;
  readonly #tombstones: Tombstones;
  readonly #waits: OffsetWaits;
  readonly #expiryTimer: ExpiryTimer;
  readonly #snapshots: SnapshotKeeper | undefined;
  readonly #counters = new ApplyCounters();
  readonly skipped = new SkippedRecords(this.#counters);
  readonly unavailable = new UnavailableColumns();
  readonly #stopping = new AbortController();
  readonly #overtaking: Overtaking;
  #schemaDelay: string | undefined;
  /** Says why memory may have misread records, as when one of their schemas has changed since it was last empty. */
  #outdated: string | undefined;
  #sweeping: Promise<void> = Promise.resolve();

  constructor(options: ReplicaOptions) {
    super();
    this.#options = options;
    this.#overtaking = new Overtaking(this, options);
    const { store, homes, snapshots, placement, share, window, table, clock, logger } = options;
    this.kind = kindOf(options.format ?? plain);
    const { kept } = this.kind;
    const decoder = this.kind.decoding?.format;
    const versions = options.format?.versions;
    this.#memoryPrefix = memoryPrefix(kept);
    const { coverage } = placement;
    this.#waits = new OffsetWaits(clock);
    this.overruns = new Overruns(store, logger, options.memory?.working.account, () => table()?.writes.restorer);
    const lineage = () => this.lineage;
    const age = store.maxAgeMs === undefined ? [] : [`maxAge=${store.maxAgeMs}ms`];
    this.changes = new Changes({
      ...options,
      lineage,
      kept: [kept ?? [], age].flat().join(),
      onlyGrows: window !== undefined,
      keepsLosers: () =>
        !options.placement.isWhole &&
        (options.retention?.isAllowed === true || this.topic?.cleanupPolicy !== 'compact'),
      spellingsOf: (key) => (table() === undefined ? [] : table()!.spellingsToWake(key)),
      haveSpellings: () => table()?.keys.haveSpellings ?? false,
    });
    const parts = { ...options, lineage, changes: this.changes, overruns: this.overruns, counters: this.#counters };
    const keepsKeys = store.maxAgeMs !== undefined && options.keepsAgedKeys === true;
    this.sweeper = new Sweeper({
      ...parts,
      account: options.memory?.working.account ?? new WorkingMemory(),
      keepsKey: keepsKeys ? (key, partition) => this.#tombstones.isHardToFind(key, partition) : undefined,
    });
    this.#expiryTimer = new ExpiryTimer({
      ...parts,
      isServing: () => this.hasCaughtUp && !this.#hasEnded,
      deleter: () => table()?.writes.deleter,
      onAged: (key) => this.sweeper.noteAged(key),
      fail: (error) => this.#fail(error),
    });
    // A snapshot that is being written has announced in its version that it has all tombstones.
    this.#tombstones = new Tombstones({ ...parts, onFirstForgotten: () => this.#snapshots?.giveUp() });
    options.memory?.tombstones.set(store, this.#tombstones);
    this.dropper = new Dropper({
      ...parts,
      waits: this.#waits,
      look: () => this.follower.look(),
      hasEnded: () => this.#hasEnded,
      fail: (error) => this.#fail(error),
    });
    this.#upkeep = window ? this.#upkeepOfRecords(window) : this.#upkeepOfKeys();
    this.#snapshots =
      snapshots &&
      new SnapshotKeeper({
        ...parts,
        ...snapshots,
        source: () => this.#snapshotSource(),
        skipped: this.skipped,
        unavailable: this.unavailable,
        coverage: snapshotCoverage(coverage, [...this.kind.settings, ...age, ...(keepsKeys ? ['keepAgedKeys'] : [])]),
        dropOthers: (partitions, signal) => this.dropper.dropOthers(partitions, signal),
        schemas: decoder?.schemas,
        seen: versions?.seen,
        readsBareEvents: options.format?.deletions?.mayBeBareEvent && true,
        hasEmptyKey: () => (takesEmptyKey(options.format) ? store.copies(Buffer.alloc(0), 0).length > 0 : undefined),
      });
    const caughtUp = deferred();
    this.caughtUp = caughtUp.promise;
    const memory: TopicMemory = {
      resume: (opening, signal) => this.#resume(opening, signal),
      resumeEarly: async (signal) => {
        const early = await this.#snapshots?.resumeEarly(signal);
        // Begin to sort the keys only in the next turn of the event loop. By then, the topic's reader has created its
        // `Lineage` object from the snapshot. The sort stops whenever that object is replaced, because that normally
        // means a rebuild, so a sort that began earlier would stop at once.
        if (early !== undefined) this.sorting = yieldToEventLoop().then(() => this.#orderKeys());
        return early;
      },
      whyNotCreate: async () => this.#snapshots?.whyNotCreate(),
      startOver: () => {
        this.#outdated = undefined;
        this.#snapshots?.startOver();
      },
      prepare: options.prepare ?? this.#upkeep.prepare,
      appliesOwnWrites: options.prepare === undefined,
      apply: (records, lineage) => this.#apply(records, lineage),
      advanced: (partition, position, settledPosition) => {
        if (share !== undefined) share.positions[partition] = position;
        this.#resumeShare();
        this.#waits.advance(partition, settledPosition);
      },
      confirmed: () => this.#shareAge(),
      caughtUp: () => {
        // A schema may have changed while the snapshot or the topic was read.
        if (this.#outdated !== undefined) return this.#readAgain(this.#outdated);
        // The snapshot may have been written under a higher memory limit.
        this.checkMemory();
        // The follower has no lineage once the table has been given up.
        const { lineage } = this;
        if (lineage === undefined) return;
        if (homes.objection !== undefined) logger.warn(homes.objection);
        this.#warnOfHomes();
        this.#logLosses(lineage);
        this.#share();
        this.#snapshots?.caughtUp();
        caughtUp.resolve();
        this.sorting = this.#orderKeys();
        this.overruns.review();
        if (!this.#hasFailed) void this.#checkDeletions(lineage);
      },
      dropBefore: (starts, lineage) => {
        this.#snapshots?.startsMoved();
        return this.dropper.moveStarts(() => starts, lineage);
      },
      clear: (reason) => {
        this.#counters.rebuilds += 1;
        this.#snapshots?.discard(reason);
        this.#endWaits();
        share?.close();
        this.#isSharePaused = false;
        store.clear();
        homes.clear();
        this.overruns.clear();
        this.#tombstones.clear();
        window?.clear();
        this.skipped.restart();
        this.unavailable.restart();
        // If the topic is read again for the sake of its newest schema, its first rows already need that schema.
        if (this.#outdated === undefined) versions?.seen.restart();
      },
    };
    const { onFatal, ...following } = options;
    this.follower = new Follower({
      ...following,
      copy: this,
      memory,
      reads: placement.isWhole ? undefined : (partition) => placement.reads(partition),
      narrow: this.#upkeep.narrow,
      readOnly: options.readOnly || this.kind.whyReadOnly !== undefined,
      retention: options.retention ?? { isAllowed: false },
      ...(!options.waitsForTopic && { onFatal }),
    });
    decoder?.schemas?.onChange(() =>
      this.#readAgain(`the registry has another schema for some ${this.kind.decoding!.dependents}`),
    );
    if (versions?.fills) {
      versions.seen.onChange(() => {
        if (versions.seen.isOverrun) logger.warn(tooManySchemas);
        if (kept === undefined) return;
        // The rest of the topic may have still newer schemas, so it is read to its end first.
        this.#outdated = newerSchema;
        if (this.hasCaughtUp) this.#readAgain(newerSchema);
      });
    }
    registerReplicaMetrics(options, this.#counters, () => this.status());
  }

  #upkeepOfKeys(): Upkeep {
    const { share, format, table, clock, logger } = this.#options;
    const decoder = this.kind.decoding?.format;
    const onWait = (isWaiting: boolean): void => {
      if (isWaiting && this.#schemaDelay === undefined) logger.warn(waitsForSchema);
      this.#schemaDelay = isWaiting ? waitsForSchema : undefined;
    };
    const wait = { clock, signal: this.#stopping.signal, onWait };
    const needsTypes = format?.versions?.fills && format.keep !== undefined && decoder?.schemas !== undefined;
    const prepare = decoder && ((records: RecordSlices) => awaitValueSchemas(decoder, records, wait, needsTypes));
    return {
      share,
      prepare,
      apply: applyRecords,
      sweep: (lineage) => this.sweeper.step(lineage, table()?.writes.deleter),
    };
  }

  #upkeepOfRecords(window: RecordWindow): Upkeep {
    return {
      narrow: (ends) => window.narrow(ends),
      prepare: () => this.dropper.dropping,
      apply: (context, records, nowMs) => {
        applyAsRows(context, records, nowMs);
        window.applied(records);
      },
      sweep: (lineage) => {
        if (lineage !== undefined) this.checkMemory();
        return true;
      },
    };
  }

  async run(): Promise<void> {
    const { key, value } = this.#options.format ?? plain;
    const used = new Set([key.schemas, value.schemas, this.kind.decoding?.format.schemas]);
    for (const schemas of used) void schemas?.follow(this.#stopping.signal);
    this.#snapshots?.run();
    this.#sweeping = this.#sweep();
    await this.follower.run();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.follower.stop();
    this.#endWaits();
    await this.#sweeping;
    await this.#snapshots?.stop();
  }

  /** Stops, and frees the memory. */
  async close(writesSnapshot: boolean): Promise<void> {
    if (!writesSnapshot) this.#giveUp(closed);
    await this.stop();
    this.#giveUp(closed);
  }

  /**
   * Takes the table out of service for watchers and for other threads. All watches end with `error`, and other threads
   * can no longer read the store. Passing undefined puts the table back into service.
   */
  withdraw(error: BitacoraError | undefined): void {
    this.changes.withdraw(error);
    if (error !== undefined) this.#options.share?.close();
    else if (this.hasCaughtUp && !this.isFromSnapshot) this.#share();
  }

  #share(): void {
    this.#shareAge();
    this.#isSharePaused = this.mayBeTorn;
    if (!this.#isSharePaused && !this.#hasFailed && this.changes.positions.withdrawal === undefined) {
      this.#upkeep.share?.open(this.positions, topicIdOf(this.topic));
    }
  }

  #resumeShare(): void {
    if (this.#isSharePaused && this.hasCaughtUp && !this.mayBeTorn) this.#share();
  }

  /** Tells other threads until when they may answer without stating an age. */
  #shareAge(): void {
    const { readyLagMaxMs, share, clock } = this.#options;
    if (share !== undefined) share.staleAtMs[0] = clock.nowMs() - this.ageMs() + readyLagMaxMs;
  }

  /** Aborts when the table stops. */
  get stopping(): AbortSignal {
    return this.#stopping.signal;
  }

  get #hasFailed(): boolean {
    return this.state.kind === 'ended';
  }

  get #hasEnded(): boolean {
    return this.#hasFailed || this.#stopping.signal.aborted;
  }

  /** The age of the data in memory if a response has to state it, and otherwise undefined. */
  get staleMs(): number | undefined {
    return this.staleMsOf(this.lineage?.ageMs() ?? 0, this.isFromSnapshot);
  }

  /**
   * Returns the value for the response's header `Bitacora-Stale-Ms`, or undefined if the data is current. Data is stale
   * if it is only a snapshot, or older than `readyLagMaxMs`. An unknown age counts as the time since 1970, which
   * exceeds any client's limit.
   */
  staleMsOf(ageMs: number, isFromSnapshot = false): number | undefined {
    const { readyLagMaxMs, clock } = this.#options;
    if (ageMs <= readyLagMaxMs && !isFromSnapshot) return undefined;
    return Math.ceil(Math.min(ageMs, clock.nowMs()));
  }

  /** How long tombstones stay. The store learns this only with its first record or sweep. */
  get deleteRetentionMs(): number {
    return this.lineage?.deleteRetentionMs ?? this.#options.store.tombstoneRetentionMs;
  }

  /**
   * Identifies the topic and the form in which memory keeps its values. Nodes compare this name before they use each
   * other's answers.
   */
  get memoryName(): string | undefined {
    return this.topic && this.#memoryPrefix + topicName(this.topic);
  }

  /** Whether the settled position of `partition` reaches `position` within `timeoutMs`. */
  async reaches(partition: number, position: number, timeoutMs: number): Promise<boolean> {
    if (this.settledPosition(partition) >= position) return true;
    return this.#waits.wait(partition, position, timeoutMs);
  }

  status(): ReplicaStatus {
    const status = this.follower.status();
    const { store, placement } = this.#options;
    const { splitKeys } = store.size;
    const overtaken = this.#overtaking.review();
    const lagMs = Math.max(status.lagMs, overtaken?.ms ?? 0);
    const isLate = lagMs > this.#options.readyLagMaxMs;
    const isServing = status.state === 'serving';
    const why = status.reason ?? (isLate ? (this.#options.log.quotaError?.()?.reason ?? overtaken?.reason) : undefined);
    const cause = why === undefined ? '' : `: ${why}`;
    const serves = isServing || (status.state === 'degraded' && this.#options.readyFromSnapshot === true);
    const reason = serves && isLate ? `the node is ${Math.round(lagMs)} ms behind Kafka${cause}` : status.reason;
    const partitions = status.partitions.filter(({ partition }) => placement.holds(partition));
    const skipped = this.skipped.status;
    return {
      ...status,
      ...(skipped && { skipped }),
      partitions,
      reason: this.delay ?? this.#schemaDelay ?? reason,
      lagMs,
      ready: serves && !isLate,
      startedFrom: this.#snapshots?.startedFrom,
      splitKeys,
    };
  }

  /** Lists why memory is not equal to the topic, and what is wrong with the snapshots. */
  get troubles(): Trouble[] {
    if (this.state.kind === 'ended') return this.state.trouble === undefined ? [] : [this.state.trouble];
    if (this.delay !== undefined) return [trouble('table_waits', `the table waits: ${this.delay}`)];
    const schema = this.#schemaDelay === undefined ? [] : [trouble('schema_unavailable', this.#schemaDelay)];
    return [...this.follower.troubles, ...schema, ...(this.#snapshots?.troubles ?? [])];
  }

  #logLosses({ topic }: Lineage): void {
    for (const each of [this.skipped, this.unavailable]) each.log(this.#options.logger, topic.topic);
  }

  #apply(records: RecordSlices, lineage: Lineage): void {
    const { store, homes, placement, share, format, recordsAuthors, clock } = this.#options;
    const { firstRecords, overruns } = this;
    const changes = this.changes.isWatched ? this.changes : undefined;
    store.tombstoneRetentionMs = lineage.deleteRetentionMs;
    const partitions = lineage.positions.length;
    const isKept = placement.holds(records.partition);
    const counters = this.#counters;
    const { decoding } = this.kind;
    const { topicId } = lineage.topic;
    const observers = { firstRecords, overruns, changes, unavailable: this.unavailable, seen: format?.versions?.seen };
    const isFiltered = format?.keep?.where !== undefined;
    // Store every tombstone while this node lags and has watchers. A watcher may have a row from another node, and
    // Kafka may have compacted that row away before this node has read it.
    const needsTombstones = isFiltered && changes !== undefined && this.staleMs !== undefined;
    const leavesOut = isFiltered || store.maxAgeMs !== undefined;
    const context = {
      leftOut: leavesOut ? { tombstones: this.#tombstones, needsTombstones, isFiltered } : undefined,
      agings: this.changes.agings,
      store,
      homes,
      format,
      partitions,
      isKept,
      isSampled: this.#options.isSampled,
      decoding,
      recordsAuthors,
      counters,
      topicId,
      ...observers,
    };
    // Readers in other threads see all records of a batch or none, because the batch may be atomic.
    if (share !== undefined && lineage.mayBeTorn) {
      share.close();
      // Before the node has caught up, the hook `caughtUp` decides when to open the store.
      this.#isSharePaused = lineage.hasCaughtUp;
    }
    share?.begin();
    try {
      // Announce the values to the store only if it gets them unchanged. With `keep: rows`, it gets other bytes.
      const storesValues = isKept && format?.keep === undefined && context.isSampled === undefined;
      if (storesValues && !lineage.hasCaughtUp) store.foresee(records);
      this.#upkeep.apply(context, records, clock.nowMs());
      if (this.#tombstones.isMisledBy(records)) {
        lineage.lose(misled);
        this.follower.look();
      }
      this.checkMemory(records.count);
    } catch (error) {
      this.#fail(error);
    } finally {
      store.foresee(undefined);
      share?.end();
    }
    if (lineage.hasCaughtUp) this.#logLosses(lineage);
    if (lineage.hasCaughtUp && overruns.hasNew) overruns.review();
  }

  /** Drops the keys whose deletions a slow first read has missed. Reads are served meanwhile. */
  async #checkDeletions(lineage: Lineage): Promise<void> {
    if (!lineage.hasOutlastedTombstones) return;
    const { placement, window } = this.#options;
    // A table of records has no deletions to miss.
    if (window !== undefined) return lineage.droppedMissedDeletions();
    await dropMissedDeletions({
      ...this.#options,
      positions: lineage.positions.map((position, partition) => (placement.reads(partition) ? position : 0)),
      signal: this.#stopping.signal,
      settledPosition: (partition) => lineage.settledPosition(partition),
      isCurrent: () => lineage === this.lineage,
      drop: (ends, isMissed) => this.dropper.dropMissed(ends, isMissed, lineage),
    });
    if (this.#hasEnded || lineage !== this.lineage) return;
    lineage.droppedMissedDeletions();
    this.#resumeShare();
  }

  /**
   * Reads the topic again, as after a schema has changed. The records cannot be decoded again from memory, because
   * their original bytes are gone: delete events are stored as tombstones, and with `keep: rows` other records are
   * stored as decoded rows.
   */
  #readAgain(reason: string): void {
    this.#outdated = reason;
    this.#snapshots?.giveUp();
    this.lineage?.lose(reason);
    this.follower.look();
  }

  /**
   * Whether memory has rows that may be change events without `op`, as earlier releases saved them. Rows that
   * `keepFields` has cut do not tell. Other snapshots of those releases stay in use.
   */
  async #mayHaveMisreadEvents(signal: AbortSignal): Promise<boolean> {
    const { store, format, clock } = this.#options;
    const mayBeBareEvent = format?.deletions?.mayBeBareEvent;
    if (mayBeBareEvent === undefined || this.#snapshots!.knewBareEvents) return false;
    if (format!.keep?.fields !== undefined) return true;
    const pace = paced();
    for (let start = 0; start < 2 ** 32; ) {
      const { hashes, end } = store.hashesFrom(start);
      for (const { key } of hashes.flatMap((hash) => store.keysWithHash(hash, clock.nowMs()))) {
        const found = store.get(key, clock.nowMs());
        if (signal.aborted || (found !== undefined && mayBeBareEvent(found.value, found.contentType))) return true;
        await pace();
      }
      start = end;
    }
    return false;
  }

  /**
   * Loads the snapshot into the store, and returns the point from which to read the topic. Returns undefined if there
   * is no usable snapshot. Kafka's retention may have deleted records after the snapshot was written, and these are
   * dropped from the store first.
   */
  async #resume(opening: Opening, signal: AbortSignal): Promise<ResumePoint | undefined> {
    const resumed = await this.#snapshots?.resume(opening, signal);
    if (resumed === undefined) return undefined;
    if (await this.#mayHaveMisreadEvents(signal)) this.#outdated = misreadEvents;
    const starts = opening.ends.map(({ earliest }) => earliest);
    const hasMoved = resumed.logStarts.some((start, partition) => start < starts[partition]!);
    if (hasMoved) this.#snapshots?.startsMoved();
    // Drop the records that Kafka has deleted since the snapshot, and then wake all watchers, because no record will
    // tell them of these deletions. Watchers may be waiting already if the node has served the snapshot while Kafka was
    // unreachable.
    if (hasMoved && (await this.dropper.drop(starts))) this.changes.endRemovals();
    return resumed;
  }

  /** Sorts the keys in small steps, so that other work goes on. Ten million keys take a few seconds. */
  async #orderKeys(): Promise<void> {
    const { lineage } = this;
    const { store } = this.#options;
    const { signal } = this.#stopping;
    if (!signal.aborted) this.#options.table()?.onComplete();
    const pace = pacedInBackground();
    try {
      while (lineage === this.lineage && !signal.aborted && !store.buildIndex()) await pace();
      this.#options.memory?.takeBack();
    } catch (error) {
      this.#fail(error);
    }
  }

  /**
   * Cleans up until the table stops. Every two seconds, it begins the restores of overruns that are due, and checks the
   * next part of the store for expired values and old tombstones.
   */
  async #sweep(): Promise<void> {
    const pace = pacedInBackground();
    try {
      while (!this.#hasEnded) {
        if (this.hasCaughtUp && !this.isFromSnapshot) this.overruns.review();
        this.#overtaking.review();
        this.#warnOfHomes();
        if (this.hasCaughtUp) this.#options.homes.pruneStrays();
        // Listeners must hear of an expired value before the sweep drops it.
        await this.#expiryTimer.report();
        while (this.hasCaughtUp && !this.sweeper.dropSomeAged()) await pace();
        for (let left = sweepsPerRound; left > 0 && !this.#hasEnded; left -= 1) {
          if (this.#upkeep.sweep(this.lineage)) break;
          await pace();
        }
        await this.#forgetTombstones();
        await this.#repack();
        await pause(this.#options.clock, sweepEveryMs, this.#stopping.signal);
      }
    } catch (error) {
      this.#fail(error);
    }
  }

  #warnOfHomes(): void {
    const { homes, logger } = this.#options;
    // Only a node's writable tables restore overruns.
    const takesWrites = this.overruns.restorer() !== undefined;
    if (this.#hasWarnedOfHomes || !takesWrites || !this.hasCaughtUp || !homes.fitsNone(this.partitions!)) return;
    this.#hasWarnedOfHomes = true;
    const { problem, advice } = noPartitionerFault(this.topic!.topic);
    logger.warn(`${problem} ${advice}`);
  }

  /** Frees the memory of tombstones while no records arrive, as after a start from a snapshot or a refused write. */
  async #forgetTombstones(): Promise<void> {
    const { memory, store } = this.#options;
    const pace = pacedInBackground();
    for (let left = sweepsPerRound; left > 0 && !this.#hasEnded && memory?.forgetTombstones(store); left -= 1) {
      await pace();
    }
  }

  /** Trains a packing model and packs values again in the background, for when too few records arrive to drive it. */
  async #repack(): Promise<void> {
    const { store, clock } = this.#options;
    const pace = pacedInBackground();
    for (let left = repacksPerRound; left > 0 && !this.#hasEnded && store.repack(clock.nowMs()); left -= 1) {
      this.checkMemory();
      await pace();
    }
  }

  #snapshotSource(): Lineage | undefined {
    const { lineage, refusal } = this.follower;
    // Never save memory that may be wrong or torn. Memory also counts as doubtful while the topic is unusable.
    const isSound = lineage?.hasCaughtUp && !lineage.mayBeWrong && !lineage.mayBeTorn;
    return isSound && refusal === undefined ? lineage : undefined;
  }

  /**
   * Gives the table up and reports a fatal error. Call it when the store cannot take a record or sort its keys, most
   * likely because memory is full. Reading on would leave a record out, so nothing more is applied, read or written,
   * and the process has to end.
   */
  #fail(error: unknown): void {
    if (this.#hasFailed) return;
    const failure = storeFailure(error);
    this.#options.logger.debug({ err: error }, 'the store failed');
    this.#giveUp(failure.message, trouble('table_failed', failure.message));
    this.#options.onFatal(failure);
  }

  /**
   * Enforces the memory limits. If the topic exceeds MEMORY_MAX, it gives the table up and logs an error. The node
   * stays up, because a restart would end the same way. `recordCount` says how many records have just been applied.
   */
  checkMemory(recordCount = 0): void {
    const { memory, store } = this.#options;
    const { lineage } = this;
    // A store that has content without a lineage is being filled from a snapshot.
    if (lineage === undefined && store.memory.liveBytes === 0) return;
    if (memory === undefined) this.dropper.trim();
    if (this.#hasFailed) return;
    memory?.forgetTombstones(store, recordCount);
    if (!memory?.isExceededBy(store)) return;
    const { offsetsDone = 0, offsetsTotal = 1 } = lineage?.progress ?? {};
    const excess = memory.excess(store, lineage?.hasCaughtUp ? 1 : offsetsDone / offsetsTotal);
    this.#options.logger.error(`${excess}; raise MEMORY_MAX or make the topic smaller, then restart the node`);
    this.#giveUp(excess, trouble('table_too_large', excess));
    this.#options.onMemoryFull?.();
  }

  #giveUp(reason: string, failure?: Trouble): void {
    this.follower.giveUp(reason, failure);
    this.#snapshots?.giveUp();
    this.#options.share?.close();
    this.#endWaits();
    // Other tables of the node need the memory.
    this.#options.store.clear();
    this.overruns.clear();
  }

  #endWaits(): void {
    this.#waits.abandon();
    this.changes.clear();
    this.sweeper.forgetAged();
  }
}
