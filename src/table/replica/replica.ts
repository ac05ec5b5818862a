import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { plain } from '../../formats/format.ts';
import { Follower, type FollowerOptions, type FollowerStatus } from '../../kafka/follow/follower.ts';
import type { Lineage, Opening, ResumePoint } from '../../kafka/follow/lineage.ts';
import type { RetentionRule } from '../../kafka/follow/retention.ts';
import type { TopicMemory } from '../../kafka/follow/topic-memory.ts';
import type { RecordSlices, TopicDescription } from '../../kafka/log.ts';
import { pause } from '../../runtime/clock.ts';
import type { BitacoraError, FatalError } from '../../runtime/errors.ts';
import type { Service } from '../../runtime/lifecycle.ts';
import { deferred } from '../../runtime/promises.ts';
import type { Share } from '../../store/share.ts';
import type { ExpiredValues } from '../../store/store.ts';
import type { Homes } from '../homes.ts';
import { kindOf, type TableKind } from '../kind.ts';
import type { Basics } from '../parts.ts';
import { memoryPrefix, topicName } from '../peers.ts';
import type { Authorship } from '../protocol/records.ts';
import type { RecordWindow } from '../records/record-window.ts';
import { Changes, type ChangesOptions } from '../watch/changes.ts';
import { type ApplyContext, ApplyCounters, applyRecords, storeFailure } from './apply.ts';
import { applyAsRows } from './apply-records.ts';
import { Dropper } from './dropper.ts';
import { FirstRecords } from './first-records.ts';
import { registerReplicaMetrics } from './metrics.ts';
import { OffsetWaits } from './offset-waits.ts';
import { Overruns } from './overruns.ts';
import { snapshotCoverage } from './resume.ts';
import { type Skipped, SkippedRecords } from './skipped.ts';
import { SnapshotKeeper, type SnapshotOptions, type StartedFrom } from './snapshot-keeper.ts';
import { Sweeper } from './sweeper.ts';
import { UnavailableColumns } from './unavailable-columns.ts';
import { awaitValueSchemas } from './value-schemas.ts';

export interface ReplicaOptions
  extends Pick<Basics, 'log' | 'store' | 'memory' | 'shard' | 'clock' | 'logger' | 'metrics'>,
    Partial<Pick<Basics, 'format'>>,
    Pick<FollowerOptions, 'settings' | 'whyNotCreate' | 'whyWait'>,
    Pick<TopicMemory, 'prepare'>,
    Pick<ChangesOptions, 'recentBytesMax'>,
    Authorship {
  /** Absent: every start reads the whole topic. */
  readonly snapshots?: SnapshotOptions | undefined;
  readonly homes: Homes;
  /** By default, a topic whose values would vanish is refused. */
  readonly retention?: RetentionRule | undefined;
  /** A topic that cannot be used as it is, or does not exist, is waited for. Else that is fatal at the start. */
  readonly waitsForTopic?: boolean;
  /** A node that is further behind Kafka is not ready. */
  readonly readyLagMaxMs: number;
  /** Whether a node is ready that has nothing but its snapshot, because Kafka has not answered since the start. */
  readonly readyFromSnapshot?: boolean;
  /** The table has been given up, because the node's tables take more than `memory` allows. */
  readonly onMemoryFull?: (() => void) | undefined;
  /** Set for a table of records. */
  readonly window?: RecordWindow | undefined;
  /** For readers of the store in other threads. */
  readonly share?: Share | undefined;
  /** The table cannot be served: the topic is not fit for it, or memory is full. */
  readonly onFatal: (error: FatalError) => void;
}

export interface ReplicaStatus extends FollowerStatus {
  readonly ready: boolean;
  /** undefined: not decided yet, or the table has no snapshots. */
  readonly startedFrom: StartedFrom | undefined;
  /** Keys with records in several partitions. */
  readonly splitKeys: number;
  readonly skipped?: Skipped;
}

/** A table has these parts once its replica is made. Each later part takes what it needs, with `Pick`. */
export type ReplicaParts = Basics & { readonly replica: Replica; readonly homes: Homes };

/** The jobs that differ between a table of keys and a table of records. */
interface Upkeep extends Pick<FollowerOptions, 'narrow'>, Pick<TopicMemory, 'prepare'> {
  apply(context: ApplyContext, records: RecordSlices, nowMs: number): void;
  /** Takes one step of the work at intervals. Returns true at the end of a pass. */
  sweep(lineage: Lineage | undefined): boolean;
  /** Absent: other threads cannot read the table. */
  readonly share?: Share | undefined;
}

const closed = 'the table was closed';
const waitsForSchema = 'the node reads no further until the schema registry returns the schema of a record';
const sweepEveryMs = 2_000;
/** In each round: fifty thousand entries a second can go, and ten million keys are swept in about three minutes. */
const sweepsPerRound = 200;

/** Keeps the store equal to the topic: applies records, drops what has expired or what Kafka has deleted, orders the keys, and writes snapshots. */
export class Replica implements Service {
  readonly name = 'replica';
  readonly kind: TableKind;
  readonly changes: Changes;
  readonly sweeper: Sweeper;
  /** Writes tombstones for expired values; undefined: they are only dropped from memory. */
  expired: Pick<ExpiredValues, 'found'> | undefined;
  /** Called whenever memory has come to hold the whole topic, or a snapshot that is served in its place. */
  onComplete: (() => void) | undefined;
  /** Why the topic is not read yet, or not used, as text for users. */
  delay: string | undefined;
  readonly firstRecords = new FirstRecords();
  readonly overruns: Overruns;
  readonly dropper: Dropper;
  /** Resolves when the sort that follows catching up has ended: the keys are in order, or the topic was dropped, or the node stops. */
  sorting: Promise<void> = Promise.resolve();
  /** Resolves when everything has been applied that the topic held at the start. */
  readonly caughtUp: Promise<void>;
  readonly #options: ReplicaOptions;
  readonly #memoryPrefix: string;
  readonly #follower: Follower;
  readonly #upkeep: Upkeep;
  readonly #waits: OffsetWaits;
  readonly #snapshots: SnapshotKeeper | undefined;
  readonly #counters = new ApplyCounters();
  readonly #skipped = new SkippedRecords(this.#counters);
  readonly unavailable = new UnavailableColumns();
  readonly #stopping = new AbortController();
  #hasFailed = false;
  #schemaDelay: string | undefined;
  /** A schema has changed by which records were decoded, since memory was last empty. */
  #isOutdated = false;
  #sweeping: Promise<void> = Promise.resolve();

  constructor(options: ReplicaOptions) {
    this.#options = options;
    const { store, homes, snapshots, shard, share, window, clock, logger } = options;
    this.kind = kindOf(options.format ?? plain);
    const { kept } = this.kind;
    const decoder = this.kind.decoding?.format;
    this.#memoryPrefix = memoryPrefix(kept);
    const coverage = shard?.coverage;
    this.#waits = new OffsetWaits(clock);
    this.overruns = new Overruns(store, logger);
    const lineage = () => this.#follower.lineage;
    this.changes = new Changes({ ...options, lineage, coverage, kept, onlyGrows: window !== undefined });
    const parts = { ...options, lineage, changes: this.changes, overruns: this.overruns, counters: this.#counters };
    this.sweeper = new Sweeper(parts);
    this.dropper = new Dropper({
      ...parts,
      waits: this.#waits,
      look: () => this.look(),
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
        skipped: this.#skipped,
        unavailable: this.unavailable,
        coverage: snapshotCoverage(coverage, this.kind.settings),
        schemas: decoder?.schemas,
      });
    const caughtUp = deferred();
    this.caughtUp = caughtUp.promise;
    const memory: TopicMemory = {
      resume: (opening, signal) => this.#resume(opening, signal),
      resumeEarly: async (signal) => {
        const early = await this.#snapshots?.resumeEarly(signal);
        // Once the follower has taken it.
        if (early !== undefined) this.sorting = yieldToEventLoop().then(() => this.#orderKeys());
        return early;
      },
      whyNotCreate: async () => this.#snapshots?.whyNotCreate(),
      startOver: (opening) => {
        this.#isOutdated = false;
        this.#snapshots?.startOver(opening);
      },
      prepare: options.prepare ?? this.#upkeep.prepare,
      appliesOwnWrites: options.prepare === undefined,
      apply: (records, lineage) => this.#apply(records, lineage),
      advanced: (partition, position) => {
        if (share !== undefined) share.positions[partition] = position;
        this.#waits.advance(partition, position);
      },
      caughtUp: () => {
        // The schema may have changed while the snapshot was read.
        if (this.#isOutdated) this.#readAgain();
        // A snapshot was written without regard to the present limit.
        this.#checkMemory(this.#follower.lineage!);
        if (homes.objection !== undefined) logger.warn(homes.objection);
        this.#logLosses(this.#follower.lineage!);
        this.#share();
        caughtUp.resolve();
        this.sorting = this.#orderKeys();
        this.overruns.review();
      },
      dropBefore: (starts, lineage) => this.dropper.moveStarts(() => starts, lineage),
      clear: (reason) => {
        this.#counters.rebuilds += 1;
        this.#snapshots?.discard(reason);
        this.#endWaits();
        share?.close();
        store.clear();
        homes.clear();
        this.overruns.clear();
        window?.clear();
        this.#skipped.restart();
        this.unavailable.restart();
      },
    };
    const { onFatal, ...following } = options;
    this.#follower = new Follower({
      ...following,
      memory,
      reads: shard && ((partition) => shard.reads(partition)),
      narrow: this.#upkeep.narrow,
      retention: options.retention ?? { isAllowed: false },
      ...(!options.waitsForTopic && { onFatal }),
    });
    decoder?.schemas?.onChange(() => this.#readAgain());
    registerReplicaMetrics(options, this.#counters, () => this.status());
  }

  #upkeepOfKeys(): Upkeep {
    const { share, clock, logger } = this.#options;
    const decoder = this.kind.decoding?.format;
    const onWait = (isWaiting: boolean): void => {
      if (isWaiting && this.#schemaDelay === undefined) logger.warn(waitsForSchema);
      this.#schemaDelay = isWaiting ? waitsForSchema : undefined;
    };
    const wait = { clock, signal: this.#stopping.signal, onWait };
    const prepare = decoder && ((records: RecordSlices) => awaitValueSchemas(decoder, records, wait));
    return { share, prepare, apply: applyRecords, sweep: (lineage) => this.sweeper.step(lineage, this.expired) };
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
        if (lineage !== undefined) this.#checkMemory(lineage);
        return true;
      },
    };
  }

  async run(): Promise<void> {
    const { key, value } = this.#options.format ?? plain;
    for (const { schemas } of [key, value]) void schemas?.follow(this.#stopping.signal);
    this.#snapshots?.run();
    this.#sweeping = this.#sweep();
    await this.#follower.run();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#follower.stop();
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

  /** With an error, watches end with it and other threads stop reading. undefined undoes that. */
  withdraw(error: BitacoraError | undefined): void {
    this.changes.withdraw(error);
    if (error !== undefined) this.#options.share?.close();
    else if (this.hasCaughtUp && this.staleMs === undefined) this.#share();
  }

  #share(): void {
    if (!this.#hasFailed && this.changes.positions.withdrawal === undefined) this.#upkeep.share?.open(this.positions);
  }

  get #hasEnded(): boolean {
    return this.#hasFailed || this.#stopping.signal.aborted;
  }

  /** Partitions of the topic; undefined until Kafka has answered. */
  get partitions(): number | undefined {
    return this.#follower.lineage?.positions.length;
  }

  /** By partition, the next offset to apply. The array changes as records are applied. */
  get positions(): readonly number[] {
    return this.#follower.lineage?.positions ?? [];
  }

  /** Whether everything has been applied that the topic held when the node started to read it. */
  get hasCaughtUp(): boolean {
    return this.#follower.lineage?.hasCaughtUp ?? false;
  }

  /** How old memory is, if it is what a snapshot had because Kafka has not answered since the start; else undefined. */
  get staleMs(): number | undefined {
    const { isEarly, lineage } = this.#follower;
    return isEarly ? Math.max(0, this.#options.clock.nowMs() - lineage!.caughtUpAtMs) : undefined;
  }

  /** Somebody has seen partitions that this node does not read yet. */
  look(): void {
    this.#follower.look();
  }

  /** The next offset of the partition to apply. */
  position(partition: number): number {
    return this.#follower.lineage?.positions[partition] ?? 0;
  }

  /** Whether everything has been applied that the partition held when the node started to read it. */
  isCaughtUp(partition: number): boolean {
    return this.#follower.lineage?.isCaughtUp(partition) ?? false;
  }

  /** Where the partition ended when Kafka was last asked, and never below the applied position. */
  end(partition: number): number {
    return this.#follower.lineage?.end(partition) ?? 0;
  }

  /** The topic that is being read; undefined until Kafka has answered. */
  get topic(): TopicDescription | undefined {
    return this.#follower.lineage?.topic;
  }

  /** Names what is in memory, for other nodes. */
  get memoryName(): string | undefined {
    return this.topic && this.#memoryPrefix + topicName(this.topic);
  }

  /** Why writes are refused, for a person; undefined when they are not. */
  get refusal(): string | undefined {
    return this.#follower.refusal;
  }

  /** Why this node cannot read new records of the partition, as text for users; undefined if it can. */
  blockedBy(partition: number): string | undefined {
    return this.#follower.blockedBy(partition);
  }

  /** Whether the applied position of `partition` reaches `position` within `timeoutMs`. */
  async reaches(partition: number, position: number, timeoutMs: number): Promise<boolean> {
    if (this.position(partition) >= position) return true;
    return this.#waits.wait(partition, position, timeoutMs);
  }

  status(): ReplicaStatus {
    const status = this.#follower.status();
    const { store, shard } = this.#options;
    const { splitKeys } = store.size;
    const isLate = status.lagMs > this.#options.readyLagMaxMs;
    const isServing = status.state === 'serving';
    const why = status.reason ?? (isLate ? this.#options.log.quotaError?.()?.reason : undefined);
    const cause = why === undefined ? '' : `: ${why}`;
    const reason =
      isServing && isLate ? `the node is ${Math.round(status.lagMs)} ms behind Kafka${cause}` : status.reason;
    const isReady = (isServing && !isLate) || (status.state === 'degraded' && this.#options.readyFromSnapshot === true);
    const partitions = status.partitions.filter(({ partition }) => shard?.holds(partition) ?? true);
    const skipped = this.#skipped.status;
    return {
      ...status,
      ...(skipped && { skipped }),
      partitions,
      reason: this.delay ?? this.#schemaDelay ?? reason,
      ready: isReady,
      startedFrom: this.#snapshots?.startedFrom,
      splitKeys,
    };
  }

  #logLosses({ topic }: Lineage): void {
    for (const each of [this.#skipped, this.unavailable]) each.log(this.#options.logger, topic.topic);
  }

  #apply(records: RecordSlices, lineage: Lineage): void {
    const { store, homes, shard, share, recordsAuthors, clock } = this.#options;
    const { firstRecords, overruns } = this;
    const changes = this.changes.isWatched ? this.changes : undefined;
    store.tombstoneRetentionMs = lineage.deleteRetentionMs;
    const partitions = lineage.positions.length;
    const isKept = shard?.holds(records.partition) ?? true;
    const [counters, { decoding }, { topicId }] = [this.#counters, this.kind, lineage.topic];
    const hearers = { firstRecords, overruns, changes, unavailable: this.unavailable };
    const context = { store, homes, partitions, isKept, decoding, recordsAuthors, counters, topicId, ...hearers };
    // Readers in other threads see all records of a batch or none, because the batch may be atomic.
    share?.begin();
    try {
      this.#upkeep.apply(context, records, clock.nowMs());
      this.#checkMemory(lineage);
    } catch (error) {
      this.#fail(error);
    } finally {
      share?.end();
    }
    if (lineage.hasCaughtUp) this.#logLosses(lineage);
    if (lineage.hasCaughtUp && overruns.hasNew) overruns.review();
  }

  /** Memory has only a tombstone of a delete event, and maybe only the rows of other records, so the records have to come from Kafka again. */
  #readAgain(): void {
    this.#isOutdated = true;
    this.#snapshots?.giveUp();
    this.#follower.lineage?.lose(`the registry has another schema for some ${this.kind.decoding!.dependents}`);
    this.#follower.look();
  }

  /** The snapshot may have records that Kafka has deleted since. They go before the node serves it as current. */
  async #resume(opening: Opening, signal: AbortSignal): Promise<ResumePoint | undefined> {
    const resumed = await this.#snapshots?.resume(opening, signal);
    if (resumed === undefined) return undefined;
    const starts = opening.ends.map(({ earliest }) => earliest);
    const hasMoved = resumed.logStarts.some((start, partition) => start < starts[partition]!);
    // There may be watchers if the node has served the snapshot while Kafka was away.
    if (hasMoved && (await this.dropper.drop(starts))) this.changes.endRemovals();
    return resumed;
  }

  /** Step by step beside everything else: ten million keys take some seconds. */
  async #orderKeys(): Promise<void> {
    const { lineage } = this.#follower;
    const { store } = this.#options;
    const { signal } = this.#stopping;
    if (!signal.aborted) this.onComplete?.();
    try {
      while (lineage === this.#follower.lineage && !signal.aborted && !store.buildIndex()) await yieldToEventLoop();
      this.#options.memory?.takeBack();
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Sweeps a part of the store every two seconds. */
  async #sweep(): Promise<void> {
    try {
      while (!this.#hasEnded) {
        if (this.hasCaughtUp && this.staleMs === undefined) this.overruns.review();
        for (let left = sweepsPerRound; left > 0 && !this.#hasEnded; left -= 1) {
          if (this.#upkeep.sweep(this.#follower.lineage)) break;
          await yieldToEventLoop();
        }
        await pause(this.#options.clock, sweepEveryMs, this.#stopping.signal);
      }
    } catch (error) {
      this.#fail(error);
    }
  }

  #snapshotSource(): Lineage | undefined {
    const { lineage, refusal } = this.#follower;
    // While the topic is not what it should be, nobody knows what memory is worth.
    if (!lineage?.hasCaughtUp || lineage.loss !== undefined || refusal !== undefined) return undefined;
    // The next look at the topic finds that out too; until then, memory must not be written down as complete.
    return lineage.cutOff(lineage.positions) === undefined ? lineage : undefined;
  }

  /**
   * The store could not take a record or order its keys, most likely because memory is full. Reading on would leave a hole, so
   * nothing more is applied, read or written, and the process has to end.
   */
  #fail(error: unknown): void {
    if (this.#hasFailed) return;
    const failure = storeFailure(error);
    this.#options.logger.debug({ err: error }, 'the store failed');
    this.#giveUp(failure.message);
    this.#options.onFatal(failure);
  }

  /** If the topic takes more than MEMORY_MAX, the node stays up and says so, since a restart would end the same way. */
  #checkMemory(lineage: Lineage): void {
    const { memory, store } = this.#options;
    if (memory === undefined) this.dropper.trim();
    if (this.#hasFailed || !memory?.isExceededBy(store)) return;
    const { offsetsDone, offsetsTotal } = lineage.progress;
    const excess = memory.excess(store, lineage.hasCaughtUp ? 1 : offsetsDone / offsetsTotal);
    this.#options.logger.error(`${excess}; raise MEMORY_MAX or make the topic smaller, then restart the node`);
    this.#giveUp(excess);
    this.#options.onMemoryFull?.();
  }

  #giveUp(reason: string): void {
    this.#hasFailed = true;
    this.#snapshots?.giveUp();
    this.#follower.giveUp(reason);
    this.#options.share?.close();
    this.#endWaits();
    // Other tables of the node need the memory.
    this.#options.store.clear();
  }

  #endWaits(): void {
    this.#waits.abandon();
    this.changes.clear();
  }
}
