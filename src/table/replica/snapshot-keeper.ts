import type { Format } from '../../formats/format.ts';
import { hasOnlyRows } from '../../formats/kept/kept-fields.ts';
import type { SeenSchemas } from '../../formats/versions/seen-schemas.ts';
import type { Lineage, Opening, ResumePoint } from '../../kafka/follow/lineage.ts';
import type { PartitionEnds } from '../../kafka/log.ts';
import { pause, unlessAborted } from '../../runtime/clock.ts';
import { rootMessage } from '../../runtime/errors.ts';
import type { Metrics } from '../../runtime/metrics.ts';
import { delayExit } from '../../runtime/process-end.ts';
import { commandLine } from '../../runtime/shell-words.ts';
import { type Trouble, trouble } from '../../runtime/troubles.ts';
import { valuesAmong } from '../../store/copies.ts';
import { keptSnapshots, type SnapshotPaths } from '../../store/snapshot/kept-snapshots.ts';
import type { SnapshotFile } from '../../store/snapshot/snapshot-file.ts';
import { SnapshotFault, type SnapshotHeader } from '../../store/snapshot/snapshot-format.ts';
import type { SnapshotReader } from '../../store/snapshot/snapshot-reader.ts';
import type { Homes } from '../homes.ts';
import type { Basics } from '../parts.ts';
import type { Placement } from '../placement.ts';
import type { Overruns } from './overruns.ts';
import {
  narrowedTo,
  otherCoverage,
  otherEmptyKey,
  otherSchemas,
  type Refusal,
  refusalOf,
  tooOld,
  unrecognized,
} from './resume.ts';
import type { SkippedRecords } from './skipped.ts';
import { type Comparison, SnapshotGuard, type SnapshotGuardOptions } from './snapshot-guard.ts';
import type { UnavailableColumns } from './unavailable-columns.ts';

export interface SnapshotOptions extends Pick<SnapshotPaths, 'keptPath'> {
  readonly file: SnapshotFile;
  readonly intervalMs: number;
}

export interface SnapshotKeeperOptions
  extends SnapshotOptions,
    Pick<SnapshotGuardOptions, 'retention' | 'memory'>,
    Pick<Basics, 'log' | 'store' | 'clock' | 'logger' | 'metrics'> {
  readonly homes: Homes;
  readonly skipped: SkippedRecords;
  readonly unavailable?: UnavailableColumns;
  readonly overruns: Overruns;
  /** Returns the topic and positions of the data in memory, or undefined while that data is incomplete. */
  readonly source: () => Lineage | undefined;
  /** Names the partitions that the node keeps, and its settings. See `snapshotCoverage`. */
  readonly coverage?: string | undefined;
  readonly placement: Placement;
  /** Drops the records of the partitions that the node does not keep. */
  dropOthers(partitions: number, signal: AbortSignal): Promise<void>;
  /** The schemas with which the records in memory were decoded, or undefined if memory depends on none. */
  readonly schemas?: Format['schemas'];
  readonly seen?: SeenSchemas | undefined;
  readonly readsBareEvents?: true | undefined;
  /** Returns whether memory has the key without bytes, or undefined if the table takes no such key. */
  readonly hasEmptyKey: () => boolean | undefined;
}

/** Where the content of memory came from at the start. */
export type StartedFrom =
  | { readonly place: 'snapshot'; readonly keys: number }
  /** The node read the topic from its beginning. `because` says why it used no snapshot. */
  | { readonly place: 'beginning'; readonly because: string };

/** The point from which to continue reading, and the start of each partition when the snapshot was written. */
export interface Resumed extends ResumePoint {
  readonly logStarts: readonly number[];
}

type Restored = Pick<SnapshotReader, 'header' | 'summary'>;

/** Placeholder settings for a topic that is known only from a snapshot. */
const unknownSettings = { cleanupPolicy: undefined, maxMessageBytes: 0, minInsyncReplicas: 1, replicationFactor: 1 };

/** When the node stops, it gives the final snapshot up if the disk has taken nothing for this long. */
const stalledMsMax = 12_000;
/** The log says why the node is still running if the final snapshot takes longer than this. */
const noticeAfterMs = 5_000;
/** How often the node looks which kept snapshots exist. Users delete them, and a swap may add one. */
const listEveryMs = 2_000;
/**
 * If the topic gets no records, the snapshot is rewritten after this fraction of `delete.retention.ms`, so that it
 * never becomes too old to use.
 */
const refreshPart = 0.25;
/** A table with this many kept snapshots gets no further one. That bounds their number without deleting any. */
const keptMax = 3;

/** Resumes from the last snapshot at the start, and writes a new one at intervals. */
export class SnapshotKeeper {
  /** Where memory was filled from, or undefined until that is decided. */
  startedFrom: StartedFrom | undefined;
  /** Whether memory was filled from a snapshot whose node has told change events without `op` from rows. */
  knewBareEvents = false;
  readonly #options: SnapshotKeeperOptions;
  readonly #guard: SnapshotGuard;
  readonly #stopping = new AbortController();
  #writing = new AbortController();
  #comparing = new AbortController();
  #isLate = false;
  /** Resolves when no file is being written or removed. */
  #idle: Promise<void> = Promise.resolve();
  #done: Promise<void> = Promise.resolve();
  #saved: Pick<SnapshotHeader, 'topicId' | 'positions' | 'logStarts' | 'caughtUpAtMs'> | undefined;
  /** The snapshot that `resumeEarly` loaded before Kafka answered. */
  #early: Restored | undefined;
  /** Whether the file is known not to match the topic, so that no start may resume from it. */
  #isDistrusted = false;
  /** Counts the events after which the file may have rows that memory lacks. */
  #doubts = 0;
  /** How many of `#doubts` a comparison has settled. The file must not be replaced until all are settled. */
  #settledDoubts = 0;
  #outcome: Refusal['code'] | 'resumed' | undefined;
  /** The paths of the snapshots that were set aside. */
  #kept: readonly string[] = [];
  /** Is called whenever the disk has taken another piece of a snapshot. */
  #onProgress: (() => void) | undefined;
  #restored = 0;
  #failures = 0;
  /** Why the last snapshot could not be written, or undefined if it could. */
  #failure: string | undefined;
  #last = { atMs: 0, durationMs: 0, bytes: 0 };

  constructor(options: SnapshotKeeperOptions) {
    this.#options = options;
    this.#guard = new SnapshotGuard({ ...options, path: options.file.path });
    this.#registerMetrics(options.metrics);
  }

  /** Fills the store from the snapshot if it may be used. Returns undefined if the whole topic has to be read. */
  async resume({ topic, ends }: Opening, signal: AbortSignal): Promise<Resumed | undefined> {
    const { ordered } = this.#options.file;
    const { log, coverage, schemas, clock } = this.#options;
    const now = { topic, ends, ordered, coverage, nowMs: clock.nowMs() };
    const refuse = async ({ header, summary }: Restored) =>
      refusalOf(header, summary, now) ??
      otherEmptyKey(header, this.#options.hasEmptyKey() !== undefined) ??
      (await unrecognized(header, log)) ??
      otherSchemas(summary, schemas);
    const early = this.#early;
    this.#early = undefined;
    const found = early === undefined ? await this.#restore(refuse, signal) : ((await refuse(early)) ?? early);
    if (found === undefined) return undefined;
    if ('code' in found) {
      this.#outcome = found.code;
      this.startedFrom = { place: 'beginning', because: found.reason };
      this.#options.logger.info(`${found.reason}; reading the topic from its beginning`);
      return undefined;
    }
    this.#outcome = 'resumed';
    return resumePoint(found, ends);
  }

  /**
   * Fills the store from the snapshot before Kafka has answered, unless the snapshot is too old or has other settings
   * or schemas. `resume` later checks it against the topic. Returns the topic as the snapshot describes it.
   */
  async resumeEarly(signal: AbortSignal): Promise<(Opening & { readonly resumed: ResumePoint }) | undefined> {
    const { coverage, schemas, clock, logger } = this.#options;
    const refuse = ({ header, summary }: Restored) =>
      otherCoverage(header, coverage) ??
      otherEmptyKey(header, this.#options.hasEmptyKey() !== undefined) ??
      tooOld(header, header.deleteRetentionMs, clock.nowMs()) ??
      otherSchemas(summary, schemas);
    const found = await this.#restore(refuse, signal);
    if (found === undefined || 'code' in found) return undefined;
    this.#early = found;
    const { topic, topicId, clusterId, positions, logStarts, deleteRetentionMs, caughtUpAtMs } = found.header;
    const ageMs = clock.nowMs() - caughtUpAtMs;
    logger.warn(`until Kafka answers, reads show the topic as it was ${Math.round(ageMs / 1000)} s ago`);
    const ends = positions.map((end, partition) => ({ partition, earliest: logStarts[partition]!, end }));
    return {
      topic: { ...unknownSettings, topic, topicId, clusterId, partitions: positions.length, deleteRetentionMs },
      ends,
      at: { wallMs: caughtUpAtMs, monotonicMs: clock.monotonicMs() - ageMs },
      resumed: resumePoint(found, ends),
    };
  }

  /**
   * Returns why the node must not create a topic that is missing, as advice for the user. The reason is that the
   * snapshot still has values of the topic, and may be their only copy. Returns undefined if there is no usable
   * snapshot with values.
   */
  async whyNotCreate(): Promise<string | undefined> {
    const { path } = this.#options.file;
    return this.#withSnapshot(async ({ header, summary }) => {
      const values = valuesAmong(summary);
      if (values === 0) return undefined;
      const cure = hasOnlyRows(header.coverage)
        ? 'It has only their rows, so their producer has to write them again'
        : `To write them to a new topic, run "${commandLine(['snapshot', 'load', path])}"`;
      return `it does not exist, but the snapshot ${path} has ${values} keys of it. ${cure}. To start with an empty topic, delete the file`;
    });
  }

  /** Call this when the topic is read from its beginning. A snapshot with rows that the topic lacks is set aside. */
  startOver(): void {
    this.#doubts += 1;
    // Reading the topic twice at once would delay the start, so the rows normally wait for `caughtUp`. A distrusted
    // file cannot wait, because a restart might resume from it.
    this.#compareSoon(this.#isDistrusted ? 'rows' : 'offsets');
  }

  /** Call this when memory has the whole topic. */
  caughtUp(): void {
    this.#compareSoon('rows');
  }

  /** Call this before memory drops the records that Kafka has deleted from the beginning of a partition. */
  startsMoved(): void {
    if (this.#options.retention?.isAllowed) return;
    this.#writing.abort();
    this.#doubts += 1;
    this.#compareSoon('rows');
  }

  #compareSoon(comparison: Comparison): void {
    const { file, logger } = this.#options;
    this.#idle = this.#idle.then(async () => {
      await this.#compare(comparison).catch((error: unknown) => {
        if (this.#comparing.signal.aborted) return;
        logger.warn(`cannot compare the snapshot ${file.path} with the topic yet: ${rootMessage(error)}`);
      });
    });
  }

  /** Sets the file aside if it has rows that the topic lacks. If this rejects, the file must not be replaced yet. */
  async #compare(comparison: Comparison): Promise<void> {
    const doubts = this.#doubts;
    if (doubts === this.#settledDoubts || this.#isLate) return;
    this.#comparing = new AbortController();
    const isKept = await this.#guard.protect(comparison, this.#comparing.signal);
    if (isKept) this.#saved = undefined;
    else if (comparison === 'offsets') return;
    else if (this.#isDistrusted) await this.#options.file.discard();
    this.#settledDoubts = doubts;
  }

  /** Rejects if a new snapshot would destroy the only copy of some rows, or would take disk space without a bound. */
  async #makeRoom(): Promise<void> {
    await this.#compare('rows');
    await this.#listKept();
    if (this.#kept.length >= keptMax && !(await this.#options.file.exists())) {
      throw new Error(`the table has too many kept snapshots, so delete one of ${this.#kept.join(', ')}`);
    }
  }

  /** Opens the snapshot and passes it to `use`. Returns undefined if there is no snapshot or it cannot be used. */
  async #withSnapshot<T>(use: (snapshot: SnapshotReader) => Promise<T>): Promise<T | undefined> {
    let snapshot: SnapshotReader | undefined;
    try {
      snapshot = await this.#options.file.open();
      return snapshot && (await use(snapshot));
    } catch (error) {
      this.#options.logger.warn(`cannot use the snapshot ${this.#options.file.path}: ${rootMessage(error)}`);
      return undefined;
    } finally {
      await snapshot?.close();
    }
  }

  /** Reads the snapshot into the store unless `refuse` returns a refusal. Returns undefined if `signal` was aborted. */
  async #restore(
    refuse: (found: Restored) => Promise<Refusal | undefined> | Refusal | undefined,
    signal: AbortSignal,
  ): Promise<Restored | Refusal | undefined> {
    const { file, homes, clock, logger } = this.#options;
    let snapshot: SnapshotReader | undefined;
    try {
      await file
        .removeUnfinished()
        .catch((error: unknown) => logger.warn(`could not remove an unfinished snapshot: ${rootMessage(error)}`));
      snapshot = await file.open();
      if (snapshot === undefined) return { code: 'absent', reason: 'there is no snapshot' };
      const narrowed = narrowedTo(this.#options.placement, snapshot);
      const { header, summary } = narrowed ?? snapshot;
      const refusal = await refuse({ header, summary });
      if (refusal !== undefined) return refusal;
      const startedMs = clock.monotonicMs();
      homes.records.resumed(header.owners);
      this.#options.overruns.resumed(summary.overruns);
      this.#options.seen?.restart(summary.seenSchemas);
      for (const fault of await file.restore(snapshot, signal)) {
        logger.warn(`cannot use an order in the snapshot ${file.path}: ${rootMessage(fault)}; sorting again`);
      }
      if (narrowed !== undefined) await this.#options.dropOthers(header.positions.length, signal);
      const seconds = ((clock.monotonicMs() - startedMs) / 1000).toFixed(1);
      const keys = narrowed === undefined ? valuesAmong(summary) : this.#options.store.size.values;
      logger.info(`resumed from the snapshot: ${keys} keys in ${seconds} s`);
      this.#restored = keys;
      this.startedFrom = { place: 'snapshot', keys };
      this.knewBareEvents = summary.readsBareEvents === true;
      this.#saved = narrowed === undefined ? header : undefined;
      this.#options.skipped.restart(header.skipped);
      this.#options.unavailable?.restart(header.unavailable);
      homes.resumed(header.partitioner, header.positions.length, header.strayKeys1);
      return { header, summary };
    } catch (error) {
      homes.records.clear();
      this.#options.overruns.clear();
      this.#options.seen?.restart();
      if (signal.aborted) return undefined;
      const what = error instanceof SnapshotFault ? 'is damaged' : 'cannot be read';
      return { code: 'unsound', reason: `the snapshot ${file.path} ${what}: ${rootMessage(error)}` };
    } finally {
      await snapshot?.close();
    }
  }

  /** Starts to write snapshots. */
  run(): void {
    this.#done = this.#writeAtIntervals();
    void this.#listAtIntervals();
  }

  get troubles(): Trouble[] {
    const kept = `the node has set aside ${this.#kept.join(' and ')}, which may have rows that Kafka has lost`;
    return [
      ...(this.#kept.length === 0 ? [] : [trouble('snapshot_kept', kept)]),
      ...(this.#failure === undefined ? [] : [trouble('snapshots_fail', this.#failure)]),
    ];
  }

  async #listAtIntervals(): Promise<void> {
    const { signal } = this.#stopping;
    for (let isPoll = false; !signal.aborted; isPoll = true) {
      await this.#listKept({ isPoll });
      await pause(this.#options.clock, listEveryMs, signal);
    }
  }

  async #listKept({ isPoll = false } = {}): Promise<void> {
    const { file, keptPath } = this.#options;
    this.#kept = await keptSnapshots({ path: file.path, keptPath }, { isPoll });
  }

  /** Writes a last snapshot, for as long as that makes progress. The caller must have stopped applying records. */
  async stop(): Promise<void> {
    const { clock, logger } = this.#options;
    this.#stopping.abort();
    this.#writing.abort();
    const late = new AbortController();
    const ended = unlessAborted(this.#done, late.signal);
    let cancel = clock.after(stalledMsMax, () => late.abort());
    const cancelNotice = clock.after(noticeAfterMs, () =>
      logger.info('the node is still writing a snapshot, and ends when that is complete'),
    );
    this.#onProgress = () => {
      cancel();
      cancel = clock.after(stalledMsMax, () => late.abort());
      delayExit(ended);
    };
    await ended;
    this.#onProgress = undefined;
    cancelNotice();
    cancel();
    if (!late.signal.aborted) return;
    this.#isLate = true;
    this.giveUp();
    logger.warn(`final snapshot timed out; ${this.#effectOfFailure}`);
  }

  /** Says, for a log line, what follows if a snapshot could not be written. */
  get #effectOfFailure(): string {
    return this.#saved === undefined
      ? 'no data is lost, but without a snapshot the next start reads the whole topic'
      : 'no data is lost: the previous snapshot stays, and the next start has more of the topic to read';
  }

  /**
   * Aborts the snapshot that is being written, because memory can no longer be trusted. The previous snapshot stays.
   */
  giveUp(): void {
    this.#writing.abort();
    this.#comparing.abort();
  }

  /**
   * Marks the snapshot as invalid, because it and memory no longer match the topic. `startOver` later deletes the file
   * or sets it aside.
   */
  discard(reason: string): void {
    this.giveUp();
    this.#saved = undefined;
    this.startedFrom = { place: 'beginning', because: reason };
    this.#isDistrusted = true;
  }

  async #writeAtIntervals(): Promise<void> {
    const { clock, intervalMs } = this.#options;
    const { signal } = this.#stopping;
    for (let isLast = false; !isLast; ) {
      await pause(clock, intervalMs, signal);
      isLast = signal.aborted;
      this.#idle = this.#idle.then(() => this.#write());
      await this.#idle;
    }
  }

  /** Whether to write a new snapshot, because the last one is missing, differs from memory, or is getting too old. */
  #isDue({ topic: { topicId }, positions, logStarts, caughtUpAtMs, deleteRetentionMs }: Lineage): boolean {
    const { clock, file } = this.#options;
    const saved = this.#saved;
    if (saved === undefined || saved.topicId !== topicId || file.hasNewOrders || file.hasOtherModels) return true;
    if (positions.some((position, partition) => position !== saved.positions[partition])) return true;
    // A new snapshot is due if Kafka's retention has deleted records, so that their values do not stay on this node's
    // disk.
    if (logStarts.some((start, partition) => start !== saved.logStarts[partition])) return true;
    const ageMs = clock.nowMs() - saved.caughtUpAtMs;
    // A new snapshot is due if the saved one is getting too old to resume from, and a new one would be more recent. It
    // is also due if the clock was set back, because a node refuses a snapshot from the future.
    return ageMs < 0 || (caughtUpAtMs > saved.caughtUpAtMs && ageMs > deleteRetentionMs * refreshPart);
  }

  /** Writes a snapshot if one is due. Never rejects. */
  async #write(): Promise<void> {
    const source = this.#options.source();
    if (this.#isLate || source === undefined || !this.#isDue(source)) return;
    this.#writing = new AbortController();
    const { signal } = this.#writing;
    const { file, logger } = this.#options;
    try {
      await this.#makeRoom();
      // The comparison may have taken long, and the topic may have changed meanwhile.
      if (!signal.aborted && this.#options.source() === source) await this.#save(source, signal);
    } catch (error) {
      if (signal.aborted) return;
      this.#failures += 1;
      this.#failure = `could not write the snapshot ${file.path}: ${rootMessage(error)}; ${this.#effectOfFailure}`;
      logger.warn(this.#failure);
    }
  }

  async #save(source: Lineage, signal: AbortSignal): Promise<void> {
    const { file, homes, coverage, schemas, clock, logger } = this.#options;
    const { deleteRetentionMs, logStarts, caughtUpAtMs, landmarksText: landmarks } = source;
    const { topic, topicId, clusterId } = source.topic;
    // The positions are taken before the first entry is written, so a restart reads again whatever is applied during
    // the write.
    const positions = [...source.positions];
    const startedMs = clock.monotonicMs();
    const saved = { topicId, positions, logStarts, caughtUpAtMs };
    const about = {
      ...saved,
      topic,
      landmarks,
      clusterId,
      partitioner: homes.keptBy(positions.length),
      strayKeys1: homes.savedStrays(positions.length),
      owners: homes.records.toText(),
      coverage,
      deleteRetentionMs,
      skipped: this.#options.skipped.counts,
      hasEmptyKey: this.#options.hasEmptyKey(),
      unavailable: this.#options.unavailable?.counts,
    };
    // The schemas are those of the positions, so that a restart meets a newer one again, and rebuilds what depends on
    // it.
    const seenSchemas = this.#options.seen?.toText();
    const reach = () => ({
      seenSchemas,
      readsBareEvents: this.#options.readsBareEvents,
      knownTo: [...source.positions],
      leaderEpochs: [...source.leaderEpochs],
      schemas: schemas?.toText(),
      overruns: this.#options.overruns.toText(),
    });
    const subject = { ...about, createdAtMs: clock.nowMs() };
    const { bytes, keys } = await file.write(subject, reach, signal, () => this.#onProgress?.());
    // The write may have been aborted just after the file was complete. Do not count the file as saved then. The abort
    // may come from a rebuild of the table, which later deletes the file or sets it aside.
    if (signal.aborted) return;
    const durationMs = clock.monotonicMs() - startedMs;
    this.#saved = saved;
    this.#failure = undefined;
    this.#isDistrusted = false;
    this.#last = { atMs: clock.nowMs(), durationMs, bytes };
    logger.info(`wrote a snapshot: ${keys} keys, ${bytes} bytes, ${(durationMs / 1000).toFixed(1)} s`);
  }

  #registerMetrics({ gauge, counter }: Metrics): void {
    gauge(
      'bitacora_snapshot_last_success_timestamp_seconds',
      'When the last snapshot was complete; 0 before the first of this process.',
      () => this.#last.atMs / 1000,
    );
    gauge(
      'bitacora_snapshot_duration_seconds',
      'How long the last snapshot took to write.',
      () => this.#last.durationMs / 1000,
    );
    gauge('bitacora_snapshot_bytes', 'Bytes of the last snapshot.', () => this.#last.bytes);
    gauge('bitacora_snapshot_restored_keys', 'Keys restored from a snapshot at the start.', () => this.#restored);
    counter('bitacora_snapshot_failures_total', 'Snapshots that could not be written.', () => this.#failures);
    gauge(
      'bitacora_snapshot_start',
      'Always 1; the label says whether the start resumed from a snapshot, or why not.',
      () => (this.#outcome === undefined ? {} : { [this.#outcome]: 1 }),
      'outcome',
    );
  }
}

/**
 * Returns where to continue reading after the snapshot. Partitions that were added since are read from their beginning.
 */
function resumePoint({ header, summary }: Restored, ends: readonly PartitionEnds[]): Resumed {
  const from = ends.map(({ partition, earliest }) => ({
    offset: header.positions[partition] ?? earliest,
    leaderEpoch: summary.leaderEpochs[partition] ?? -1,
    knownTo: summary.knownTo[partition] ?? earliest,
  }));
  return { from, caughtUpAtMs: header.caughtUpAtMs, logStarts: header.logStarts, landmarks: header.landmarks };
}
