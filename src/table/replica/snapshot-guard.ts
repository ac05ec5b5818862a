import { rm } from 'node:fs/promises';
import { hasOnlyRows } from '../../formats/kept/kept-fields.ts';
import type { RetentionRule } from '../../kafka/follow/retention.ts';
import type { RecordSlices } from '../../kafka/log.ts';
import { checkWindowBytes, readAllKeys } from '../../kafka/read/all-keys.ts';
import { Backoff, pause, unlessAborted } from '../../runtime/clock.ts';
import { BitacoraError, rootMessage } from '../../runtime/errors.ts';
import { commandLine } from '../../runtime/shell-words.ts';
import { valuesAmong } from '../../store/copies.ts';
import { type SnapshotPaths, setAside } from '../../store/snapshot/kept-snapshots.ts';
import { SnapshotFault } from '../../store/snapshot/snapshot-format.ts';
import { SnapshotReader } from '../../store/snapshot/snapshot-reader.ts';
import { UnconfirmedRows } from '../../store/snapshot/unconfirmed-rows.ts';
import type { Basics } from '../parts.ts';
import { tooOld, unrecognized } from './resume.ts';

export interface SnapshotGuardOptions extends SnapshotPaths, Pick<Basics, 'log' | 'memory' | 'clock' | 'logger'> {
  /** If this rule allows retention, rows before the start of their partition do not count as lost. */
  readonly retention?: RetentionRule | undefined;
}

/**
 * How closely a snapshot is compared with its topic. `offsets` compares the topic's identity and its ends. `rows` also
 * reads the topic, which is the only way to tell lost records from compacted ones.
 */
export type Comparison = 'offsets' | 'rows';

const topicIsGone = 'its topic does not exist';
const changed = new BitacoraError('log_unavailable', 'The topic changed while it was read.');

/** Sets a snapshot aside, before it is replaced or deleted, if it may have the only copy of some rows. */
export class SnapshotGuard {
  readonly #options: SnapshotGuardOptions;

  constructor(options: SnapshotGuardOptions) {
    this.#options = options;
  }

  /**
   * Compares the snapshot with the topic, and returns whether it has set the file aside. Rejects if Kafka does not
   * answer, if the file cannot be renamed, or if `signal` aborts. The caller must then leave the file as it is.
   */
  async protect(comparison: Comparison, signal: AbortSignal): Promise<boolean> {
    const doubt = await this.#doubt(comparison, signal);
    if (doubt !== undefined) await this.#keep(doubt);
    return doubt !== undefined;
  }

  /**
   * Deletes the snapshot of a topic that the table no longer serves, or sets it aside. It waits for Kafka, and leaves
   * the file as it is if `signal` aborts. `mayBeDeleted` says that the topic was in order when the table left it, so
   * that its deletion since then was intended.
   */
  async release(mayBeDeleted: boolean, signal: AbortSignal): Promise<void> {
    const { path, clock } = this.#options;
    const backoff = new Backoff(500, 30_000);
    while (!signal.aborted) {
      try {
        const doubt = await this.#doubt('rows', signal);
        const isNeeded = doubt !== undefined && !(mayBeDeleted && doubt.reason === topicIsGone);
        return await (isNeeded ? this.#keep(doubt) : rm(path, { force: true }));
      } catch (error) {
        if (!signal.aborted && !(error instanceof BitacoraError)) throw error;
        await pause(clock, backoff.nextMs(), signal);
      }
    }
  }

  async #keep({ reason, advice }: Doubt): Promise<void> {
    const path = await setAside(this.#options, this.#options.clock.nowMs());
    this.#options.logger.error(`the snapshot is kept as ${path}, because ${reason}; ${advice(path)}`);
  }

  /** Returns why the snapshot must be kept, or undefined if there is none or Kafka has all its rows. */
  async #doubt(comparison: Comparison, signal: AbortSignal): Promise<Doubt | undefined> {
    let snapshot: SnapshotReader | undefined;
    try {
      snapshot = await SnapshotReader.open(this.#options.path);
      if (valuesAmong(snapshot.summary) === 0) return undefined;
      const reason = await unlessAborted(this.#compare(snapshot, comparison, signal), signal);
      signal.throwIfAborted();
      if (reason === undefined) return undefined;
      return { reason, advice: hasOnlyRows(snapshot.header.coverage) ? adviseProducer : adviseLoad };
    } catch (error) {
      const { code, syscall } = error as NodeJS.ErrnoException;
      if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
      if (!(error instanceof SnapshotFault) && syscall === undefined) throw error;
      return { reason: `it cannot be compared with the topic (${rootMessage(error)})`, advice: adviseDeletion };
    } finally {
      await snapshot?.close();
    }
  }

  async #compare(snapshot: SnapshotReader, comparison: Comparison, signal: AbortSignal): Promise<string | undefined> {
    const { log, retention, clock } = this.#options;
    const { header, summary } = snapshot;
    const topic = await log.describe();
    if (topic === undefined) return topicIsGone;
    const hasOtherId = header.topicId !== undefined && topic.topicId !== undefined && header.topicId !== topic.topicId;
    if (
      hasOtherId ||
      header.clusterId !== topic.clusterId ||
      (await unrecognized(header, log))?.code === 'other_topic'
    ) {
      return 'it was made from another topic';
    }
    const ends = await log.ends();
    if (summary.knownTo.some((position, partition) => position > (ends[partition]?.end ?? 0))) {
      return 'the topic has lost its latest records';
    }
    if (comparison === 'offsets') return undefined;
    const starts = retention?.isAllowed ? ends.map(({ earliest }) => earliest) : [];
    const rows = await UnconfirmedRows.read(snapshot, { nowMs: clock.nowMs(), starts, signal });
    await this.#confirm(rows, signal);
    if (rows.count === 0) return undefined;
    // Retention may have removed the missing rows since `starts` was taken.
    if ((await log.ends()).some(({ partition, earliest }) => earliest > (starts[partition] ?? earliest))) throw changed;
    const lack = `the topic lacks ${rows.count} of its rows`;
    if (tooOld(header, topic.deleteRetentionMs, clock.nowMs()) === undefined) return lack;
    return `${lack}, which were either lost, or deleted so long ago that their tombstones are gone`;
  }

  /** Reads the topic until it has confirmed all rows, or has no more records. */
  async #confirm(rows: UnconfirmedRows, signal: AbortSignal): Promise<void> {
    const { log, memory } = this.#options;
    const onRecords = ({ partition, count, buffer, keyStarts, keyLengths, offsets }: RecordSlices) => {
      for (let i = 0; i < count; i += 1) {
        const start = keyStarts[i]!;
        if (keyLengths[i]! >= 0) rows.confirm(buffer, start, start + keyLengths[i]!, partition, offsets[i]!);
      }
    };
    const held = memory?.working.account.open('log');
    held?.add(checkWindowBytes);
    await readAllKeys(log, onRecords, () => rows.count > 0 && !signal.aborted).finally(() => held?.release());
    signal.throwIfAborted();
  }
}

/** Why a snapshot must be kept, and what the user can do with the kept file. */
interface Doubt {
  readonly reason: string;
  advice(path: string): string;
}

function adviseLoad(path: string): string {
  return `to write its rows back, run "${commandLine(['snapshot', 'load', path])}"; delete the file when you no longer need it`;
}

function adviseProducer(): string {
  return 'it has only rows and not their records, so their producer has to write them again; then delete the file';
}

function adviseDeletion(): string {
  return 'delete the file unless Kafka has lost records';
}
