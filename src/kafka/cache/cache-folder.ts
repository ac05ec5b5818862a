import * as files from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { FatalError } from '../../runtime/errors.ts';
import { hasCode } from '../../runtime/files.ts';
import { FreshAnswer } from '../fresh-answer.ts';
import { type BatchFile, fileNamed, pathOf } from './batch-file.ts';

export type Disk = Pick<typeof files, 'open'>;

const topicFolderPattern = /^[0-9a-f]{16}(-[0-9a-f]{16}){2}$/;
const ignore = (): undefined => undefined;

/**
 * The cache's files, with a folder for each topic. Anybody may delete them at any time, so only `prepare`, `read` and
 * `write` reject. It never lists or deletes anything but what has a name of the cache's own making.
 */
export class CacheFolder {
  readonly #root: string;
  readonly #disk: Disk;
  readonly #listing = new FreshAnswer(async () => {
    await this.#checkRoot();
    const entries = await files.readdir(this.#root, { withFileTypes: true });
    return entries.flatMap((each) => (each.isDirectory() && topicFolderPattern.test(each.name) ? each.name : []));
  });

  constructor(path: string, disk: Disk = files) {
    this.#root = resolve(path, 'bitacora-cache-1');
    this.#disk = disk;
  }

  /** Rejects with a `FatalError` if the folder can never be used. */
  async prepare(): Promise<void> {
    try {
      await this.#makeRoot();
    } catch (error) {
      if (hasCode(error, 'ENOSPC', 'EDQUOT')) return;
      throw new FatalError(`cannot keep a cache in ${this.#root}: ${(error as Error).message}. Name another folder`);
    }
  }

  topicFolders(): Promise<string[]> {
    return this.#listing.next().catch(() => []);
  }

  /** Lists a topic's files by partition and first offset, the longest first. */
  async filesIn(folder: string): Promise<BatchFile[]> {
    const names = await files.readdir(join(this.#root, folder)).catch(() => []);
    const found = names.flatMap((name) => fileNamed(folder, name) ?? []);
    return found.sort((a, b) => a.partition - b.partition || a.from - b.from || b.to - a.to);
  }

  async usedAtMs(folder: string): Promise<number> {
    return (await files.stat(join(this.#root, folder)).catch(ignore))?.mtimeMs ?? 0;
  }

  markUsed(folder: string, atMs: number): Promise<void> {
    return files.utimes(join(this.#root, folder), atMs / 1000, atMs / 1000).catch(ignore);
  }

  async read<T>(file: BatchFile, use: (handle: files.FileHandle) => Promise<T>): Promise<T> {
    const handle = await this.#disk.open(join(this.#root, pathOf(file)), 'r');
    return use(handle).finally(() => handle.close());
  }

  /** Writes in place, because a file that is not whole fails its checksums. So a crash leaves no stray files. */
  async write(file: BatchFile, content: Buffer): Promise<void> {
    const create = () => this.#disk.open(join(this.#root, pathOf(file)), 'wx', 0o600);
    try {
      const handle = await create().catch(async (error: unknown) => {
        if (!hasCode(error, 'ENOENT')) throw error;
        await this.#makeRoot();
        await files.mkdir(join(this.#root, file.folder), { recursive: true, mode: 0o700 });
        return create();
      });
      await handle.writeFile(content).finally(() => handle.close());
    } catch (error) {
      // Another command has fetched the same batches.
      if (hasCode(error, 'EEXIST')) return;
      await this.remove([file]);
      throw error;
    }
  }

  async remove(doomed: readonly BatchFile[]): Promise<void> {
    await Promise.all(doomed.map((file) => files.unlink(join(this.#root, pathOf(file))).catch(ignore)));
  }

  async removeTopics(isDoomed: (folder: string) => boolean): Promise<void> {
    for (const folder of (await this.topicFolders()).filter(isDoomed)) {
      await this.remove(await this.filesIn(folder));
      await files.rmdir(join(this.#root, folder)).catch(ignore);
    }
  }

  async #makeRoot(): Promise<void> {
    await files.mkdir(this.#root, { recursive: true, mode: 0o700 });
    await this.#checkRoot();
  }

  /** Whoever can write to the folder can forge records. Windows has no such owners and modes. */
  async #checkRoot(): Promise<void> {
    if (process.geteuid === undefined) return;
    const stats = await files.lstat(this.#root);
    if (!stats.isDirectory() || stats.uid !== process.geteuid() || (stats.mode & 0o077) !== 0) {
      throw new Error('it must be a folder of your own with the mode 700');
    }
  }
}
