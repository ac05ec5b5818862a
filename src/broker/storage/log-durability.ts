import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { syncFolder } from '../../runtime/files.ts';
import type { Logger } from '../../runtime/logger.ts';
import { offsetFileName, snapshotSuffix } from './file-names.ts';
import { GroupFlush } from './group-flush.ts';
import { manifestFile, manifestText, replaceManifest } from './manifest.ts';
import type { ProducerStates } from './producer-state.ts';
import { syncTurns } from './read-handles.ts';
import type { Segment } from './segment.ts';
import { replaceFile } from './whole-file.ts';

/** The live state of a log, which `LogDurability` reads whenever it flushes or saves. */
export interface ChangingLog {
  readonly segments: readonly Segment[];
  readonly logStartOffset: number;
  readonly cleanOffset: number;
  readonly endOffset: number;
  readonly producers: ProducerStates;
}

/**
 * Forces a log to the disk, and writes two kinds of files that let the next start skip scanning it. A snapshot file
 * stores the state of the producers at the start of a segment. The manifest file lists the segments that are known to
 * be complete.
 */
export class LogDurability {
  readonly #folder: string;
  readonly #logger: Logger;
  readonly #log: ChangingLog;
  readonly #flush: GroupFlush;
  /** The offsets at which the producers' state was saved. Each offset has a `.snapshot` file that is named after it. */
  #snapshots: readonly number[];
  /**
   * Counts the creations, renames and removals of files. If it differs from `#syncedNameChanges`, the folder must be
   * forced to the disk.
   */
  #nameChanges = 1;
  #syncedNameChanges = 0;
  #checkpoints: Promise<void> = Promise.resolve();
  #isStopping = false;

  constructor(options: {
    readonly folder: string;
    readonly logger: Logger;
    readonly log: ChangingLog;
    readonly snapshots: readonly number[];
  }) {
    this.#folder = options.folder;
    this.#logger = options.logger;
    this.#log = options.log;
    this.#snapshots = options.snapshots;
    const unsynced = options.log.segments.find(({ isSynced }) => !isSynced);
    this.#flush = new GroupFlush(unsynced?.baseOffset ?? options.log.endOffset, () =>
      syncTurns.take(() => this.#sync()),
    );
  }

  /** Whether a flush has failed permanently. No later flush can succeed then. */
  get hasFailed(): boolean {
    return this.#flush.hasFailed;
  }

  /** Resolves when everything before `offset` is on the disk. Rejects with a `KafkaError` KAFKA_STORAGE_ERROR. */
  upTo(offset: number): Promise<void> {
    return this.#flush.upTo(offset);
  }

  /** Makes the next flush force the folder to the disk too. Call this after creating, renaming or removing files. */
  noteNames(): void {
    this.#nameChanges += 1;
  }

  /** Writes the producers' current state to a snapshot file, which is named after the log's end offset. */
  writeSnapshot(): void {
    const { endOffset, producers } = this.#log;
    replaceFile(join(this.#folder, offsetFileName(endOffset, snapshotSuffix)), producers.snapshot());
    this.#snapshots = [...this.#snapshots, endOffset];
  }

  /**
   * Rewrites the manifest synchronously, and leaves out the segments in `without`. The file is not forced to the disk,
   * so after a power cut there may be an older manifest or none.
   */
  saveNow(without: readonly Segment[] = []): void {
    replaceFile(join(this.#folder, manifestFile), this.#manifestText(without));
  }

  /** Forces closed segments to the disk in the background, then adds them to the manifest. */
  checkpoint(): Promise<void> {
    this.#checkpoints = this.#checkpoints.then(async () => {
      if (this.#isStopping) return;
      try {
        await this.#flush.upTo(this.#log.segments.at(-1)!.baseOffset);
        await this.#save();
      } catch (error) {
        this.#logger.error({ err: error, folder: this.#folder }, 'Cannot write the manifest of a log');
      }
    });
    return this.#checkpoints;
  }

  /** Stops the background flushes and manifest updates that `checkpoint` starts, and waits for any that are running. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#checkpoints;
    await this.#flush.settled();
  }

  /**
   * Flushes the log and saves the producers' state, the indexes and the manifest, so that the next start need not scan
   * the log. Rejects with a `KafkaError` or a system error.
   */
  async settle(): Promise<void> {
    await this.#flush.upTo(this.#log.endOffset);
    this.writeSnapshot();
    this.#log.segments.at(-1)!.writeIndexes();
    await this.#save();
  }

  /** Forces everything to the disk and returns the end offset. */
  async #sync(): Promise<number> {
    const { endOffset } = this.#log;
    for (const segment of [...this.#log.segments]) {
      await segment.sync();
      if (segment !== this.#log.segments.at(-1)) segment.closeWriting();
    }
    await this.#syncNames();
    return endOffset;
  }

  async #syncNames(): Promise<void> {
    const changes = this.#nameChanges;
    if (changes === this.#syncedNameChanges) return;
    await syncFolder(this.#folder);
    this.#syncedNameChanges = changes;
  }

  async #save(): Promise<void> {
    await syncTurns.take(async () => {
      await replaceManifest(join(this.#folder, manifestFile), () => this.#manifestText([]));
      await this.#syncNames();
    });
    await this.#removeSnapshots();
  }

  #manifestText(without: readonly Segment[]): string {
    const { logStartOffset, cleanOffset } = this.#log;
    const known = this.#log.segments.filter((segment) => segment.isSynced && !without.includes(segment));
    const segments = known.flatMap(({ facts, checksums }) => (checksums === undefined ? [] : { ...facts, checksums }));
    return manifestText({ logStartOffset, cleanOffset, segments });
  }

  /**
   * Deletes the `.snapshot` files of the producers' state that recovery no longer needs. Recovery begins to scan at the
   * first segment that the manifest does not list, or else at the active segment. The files for earlier offsets can go.
   */
  async #removeSnapshots(): Promise<void> {
    const { segments } = this.#log;
    const isKnown = ({ isSynced, checksums }: Segment): boolean => isSynced && checksums !== undefined;
    const needed = segments.find((segment) => segment === segments.at(-1) || !isKnown(segment))!.baseOffset;
    const old = this.#snapshots.filter((offset) => offset < needed);
    this.#snapshots = this.#snapshots.filter((offset) => offset >= needed);
    for (const offset of old) await rm(join(this.#folder, offsetFileName(offset, snapshotSuffix)), { force: true });
  }
}
