import type { Clock } from '../../runtime/clock.ts';
import { type BatchFile, diskBytesOf } from './batch-file.ts';
import type { CacheFolder } from './cache-folder.ts';

/** The folder is measured again whenever this share of the limit has been written. */
const stepShare = 1 / 16;
/** Topics that this process has read within this time share the room by the times of their records. */
const inUseMs = 60_000;

/**
 * Keeps the folder within its limit. The topics that were used longest ago go first, and a topic's oldest records.
 * Processes do not know of each other, so each further one may exceed the limit by one step until it stops.
 */
export class CacheSizeLimit {
  readonly stepBytes: number;
  readonly #folder: CacheFolder;
  readonly #bytesMax: number;
  readonly #clock: Clock;
  readonly #readAtMs = new Map<string, number>();
  readonly #writes = new Set<Promise<unknown>>();
  #roomBytes = 0;
  #trimming: Promise<void> | undefined;
  /** The time of the oldest kept records, while the topics in use fill the folder. */
  #floorMs = 0;

  constructor(folder: CacheFolder, bytesMax: number, clock: Clock) {
    this.#folder = folder;
    this.#bytesMax = bytesMax;
    this.#clock = clock;
    this.stepBytes = bytesMax * stepShare;
  }

  noteRead(folder: string): void {
    this.#readAtMs.set(folder, this.#clock.monotonicMs());
  }

  /** Forgets that the folder was full, because it may have been emptied since. */
  reconsider(): void {
    this.#floorMs = 0;
  }

  /**
   * Makes room and calls `write`, unless the file would be the next to go. `rankMs` is the latest time in the file
   * and in those before it.
   */
  async admit(file: BatchFile, rankMs: number, write: () => Promise<void>): Promise<void> {
    const bytes = diskBytesOf(file);
    for (;;) {
      if (bytes > this.#bytesMax / 2 || rankMs < this.#floorMs) return;
      if (this.#trimming === undefined && bytes <= this.#roomBytes) break;
      await this.trim(Math.max(bytes, this.stepBytes));
    }
    this.#roomBytes -= bytes;
    const written = write();
    this.#writes.add(written);
    await written.finally(() => this.#writes.delete(written));
  }

  /** Deletes files until `roomBytes` are free, or joins such a call that is under way. */
  trim(roomBytes: number): Promise<void> {
    this.#trimming ??= this.#trim(roomBytes).finally(() => {
      this.#trimming = undefined;
    });
    return this.#trimming;
  }

  async #trim(roomBytes: number): Promise<void> {
    await Promise.allSettled(this.#writes);
    const ranked = (await Promise.all((await this.#folder.topicFolders()).map((each) => this.#ranked(each)))).flat();
    ranked.sort((a, b) => a.usedAtMs - b.usedAtMs || a.rankMs - b.rankMs || a.file.from - b.file.from);
    let excess = ranked.reduce((sum, { file }) => sum + diskBytesOf(file), roomBytes - this.#bytesMax);
    let count = 0;
    for (; excess > 0; count += 1) excess -= diskBytesOf(ranked[count]!.file);
    const doomed = ranked.slice(0, count);
    await this.#folder.remove(doomed.map(({ file }) => file));
    const last = doomed.at(-1);
    const isFull = last?.usedAtMs === Number.MAX_VALUE;
    // A deletion changes the time of its folder, but is no use of the topic.
    if (last !== undefined && !isFull) await this.#folder.markUsed(last.file.folder, last.usedAtMs);
    this.#floorMs = isFull ? (ranked[count]?.rankMs ?? 0) : 0;
    this.#roomBytes = roomBytes;
  }

  /** A file ranks as high as the latest record up to its end, because timestamps need not ascend. */
  async #ranked(folder: string): Promise<{ file: BatchFile; usedAtMs: number; rankMs: number }[]> {
    const idleMs = this.#clock.monotonicMs() - (this.#readAtMs.get(folder) ?? Number.NEGATIVE_INFINITY);
    const usedAtMs = idleMs < inUseMs ? Number.MAX_VALUE : await this.#folder.usedAtMs(folder);
    const latestMs = new Map<number, number>();
    return (await this.#folder.filesIn(folder)).map((file) => {
      const rankMs = Math.max(file.newestMs, latestMs.get(file.partition) ?? 0);
      latestMs.set(file.partition, rankMs);
      return { file, usedAtMs, rankMs };
    });
  }
}
