import { createHash } from 'node:crypto';
import { withDeadline } from '../../runtime/clock.ts';
import { hasCode } from '../../runtime/files.ts';
import type { Brokers } from '../connection/brokers.ts';
import type { Stretch, StretchBatch, StretchRequest, TopicDescription } from '../log.ts';
import { BufferPool } from '../protocol/buffer-pool.ts';
import { keptStretch } from '../read/stretch.ts';
import { type BatchFile, contentOf, readChunks } from './batch-file.ts';
import { CacheFolder, type Disk } from './cache-folder.ts';
import { CacheSizeLimit } from './size-limit.ts';

export interface CacheOptions {
  readonly folder: string;
  readonly bytesMax: number;
  /** Tells the user why something is not kept. */
  note(line: string): void;
  readonly disk?: Disk;
}

type Listing = Awaited<ReturnType<Brokers['allTopics']>>;
type SweepTopic = (topic: string) => Promise<void>;

const sweepEveryMs = 300_000;
const idleBytesMax = 32 * 1024 * 1024;
const usualStretchBytes = 1024 * 1024;
const finishWithinMs = 2_000;

/**
 * Keeps the batches that one client fetches, for all its topics. `CachedTopic` decides which files may be used. See
 * docs/adr/0071-a-cache-on-disk.md.
 */
export class DiskCache {
  readonly folder: CacheFolder;
  readonly limit: CacheSizeLimit;
  readonly #options: CacheOptions;
  readonly #brokers: Brokers;
  readonly #pool: BufferPool;
  readonly #told = new Set<string>();
  readonly #checks = new Set<Promise<unknown>>();
  /** The first part of the names of this cluster's folders, once Kafka has told its id. */
  #cluster: string | undefined;
  #cancelSweep: (() => void) | undefined;
  #isStopped = false;

  constructor(options: CacheOptions, brokers: Brokers) {
    this.#options = options;
    this.#brokers = brokers;
    this.folder = new CacheFolder(options.folder, options.disk);
    this.limit = new CacheSizeLimit(this.folder, options.bytesMax, brokers.clock);
    this.#pool = new BufferPool(idleBytesMax, brokers.clock, brokers.account);
  }

  /** Lets running checks delete what they must, so call it while Kafka can still be asked. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelSweep?.();
    await withDeadline(Promise.all(this.#checks), finishWithinMs, this.#brokers.clock);
    await this.limit.trim(0);
    this.#pool.clear();
  }

  /** Makes `stop` wait for a check, which must not reject. */
  track(check: Promise<unknown>): void {
    this.#checks.add(check);
    void check.then(() => this.#checks.delete(check));
  }

  folderOf({ clusterId = '', topic, topicId = '' }: Pick<TopicDescription, 'clusterId' | 'topic' | 'topicId'>): string {
    this.#cluster = hashOf(clusterId);
    return `${this.#cluster}-${hashOf(topic)}-${hashOf(topicId)}`;
  }

  /** Lists the files of all topics that have this name, in any cluster. */
  async filesOf(topic: string): Promise<BatchFile[]> {
    const middle = `-${hashOf(topic)}-`;
    const folders = (await this.folder.topicFolders()).filter((name) => name.includes(middle));
    return (await Promise.all(folders.map((name) => this.folder.filesIn(name)))).flat();
  }

  /** Deletes what this cluster's topics of this name have left, except the folder `kept`. */
  forget(topic: string, kept?: string): Promise<void> {
    const prefix = `${this.#cluster}-${hashOf(topic)}-`;
    return this.folder.removeTopics((name) => name.startsWith(prefix) && name !== kept);
  }

  /** Begins to delete what Kafka has erased from any topic, because nobody may ask about that topic again. */
  keepSwept(listing: Listing, sweepTopic: SweepTopic): void {
    const sweep = (asked: Promise<Listing>): void => {
      this.track(asked.then((each) => this.#sweep(each, sweepTopic)).catch(() => {}));
      this.#cancelSweep = this.#brokers.clock.after(sweepEveryMs, () => sweep(this.#brokers.allTopics()));
    };
    if (this.#cancelSweep === undefined && !this.#isStopped) sweep(Promise.resolve(listing));
  }

  async #sweep({ clusterId, topics }: Listing, sweepTopic: SweepTopic): Promise<void> {
    const cluster = hashOf(clusterId ?? '');
    this.#cluster = cluster;
    const listed = new Map(
      topics.map(({ name, topicId }) => [
        this.folderOf({ clusterId: clusterId ?? '', topic: name ?? '', topicId }),
        name,
      ]),
    );
    await this.folder.removeTopics((name) => name.startsWith(cluster) && !listed.has(name));
    const kept = (await this.folder.topicFolders()).flatMap((name) => listed.get(name) ?? []);
    await Promise.allSettled(kept.map(sweepTopic));
  }

  /** Reads from a file that has the offset `from`. If that fails, it deletes the file and returns undefined. */
  async read(topic: string, file: BatchFile, request: StretchRequest): Promise<Stretch | undefined> {
    const wanted = { ...request, bytesMax: request.bytesMax ?? usualStretchBytes };
    const pool = this.#pool;
    try {
      const { bytes, next } = await this.folder.read(file, (handle) => readChunks(handle, file, wanted, pool));
      return keptStretch(this.#brokers, topic, { ...wanted, to: Math.min(wanted.to, next) }, bytes, () =>
        pool.give(bytes),
      );
    } catch {
      await this.folder.remove([file]);
      return undefined;
    }
  }

  /** Returns whether the file was written. See `CacheSizeLimit.admit` for `rankMs`. */
  async write(file: BatchFile, batches: readonly StretchBatch[], rankMs: number): Promise<boolean> {
    let isWritten = false;
    const write = async (): Promise<void> => {
      if (this.#isStopped) return;
      const content = contentOf(file, batches, this.#pool);
      await this.folder.write(file, content).finally(() => this.#pool.give(content));
      isWritten = true;
    };
    await this.limit.admit(file, rankMs, write).catch((error: NodeJS.ErrnoException) => {
      // Somebody is deleting the folder, which is allowed.
      if (hasCode(error, 'ENOENT')) return;
      const reason = hasCode(error, 'ENOSPC', 'EDQUOT') ? 'the disk is full' : (error.code ?? error.message);
      this.tell(`The cache cannot write to ${this.#options.folder}: ${reason}. What it lacks is fetched from Kafka.`);
    });
    return isWritten;
  }

  /** Tells the user a line, once for each `subject`. */
  tell(line: string, subject = line): void {
    if (this.#told.has(subject)) return;
    this.#told.add(subject);
    this.#options.note(line);
  }
}

function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 16);
}
