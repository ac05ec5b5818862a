import { closeSync, openSync } from 'node:fs';
import { descriptorLimit, filesWithin } from '../../runtime/descriptors.ts';

export interface ReadableFile {
  readonly logPath: string;
}

interface Handle {
  readonly fd: number;
  users: number;
  /** Whether the handle has left the cache, so that its last user must close it. */
  isDropped: boolean;
}

/**
 * A cache of files that are open for reading. It keeps the files in use, and the most recently used ones up to a limit.
 */
export class ReadHandles {
  readonly #idleMax: number;
  readonly #handles = new Map<ReadableFile, Handle>();

  constructor(idleMax: number) {
    this.#idleMax = idleMax;
  }

  get size(): number {
    return this.#handles.size;
  }

  /**
   * Returns a descriptor for the file, from the cache if possible. It stays readable until `release`, even if the file
   * is renamed or deleted.
   */
  acquire(file: ReadableFile): { readonly fd: number; release: () => void } {
    const handle = this.#handles.get(file) ?? { fd: openSync(file.logPath, 'r'), users: 0, isDropped: false };
    handle.users += 1;
    // Insert the entry again, so that the least recently used file stays first in the map.
    this.#handles.delete(file);
    this.#handles.set(file, handle);
    if (this.#handles.size > this.#idleMax) this.#closeIdle();
    let isReleased = false;
    return {
      fd: handle.fd,
      release: () => {
        if (isReleased) return;
        isReleased = true;
        handle.users -= 1;
        if (handle.users === 0 && handle.isDropped) closeSync(handle.fd);
      },
    };
  }

  /** Closes the file as soon as nobody uses it. */
  drop(file: ReadableFile): void {
    const handle = this.#handles.get(file);
    if (handle === undefined) return;
    this.#handles.delete(file);
    handle.isDropped = true;
    if (handle.users === 0) closeSync(handle.fd);
  }

  #closeIdle(): void {
    for (const [file, handle] of this.#handles) {
      if (this.#handles.size <= this.#idleMax) return;
      if (handle.users === 0) this.drop(file);
    }
  }
}

interface WritableFile {
  closeWriting(): void;
}

/**
 * Limits how many files are open for writing. Above the limit, the least recently written file is closed, and its next
 * write opens it again.
 */
export class WriteHandles {
  readonly #openMax: number;
  readonly #files = new Set<WritableFile>();

  constructor(openMax: number) {
    this.#openMax = openMax;
  }

  use(file: WritableFile): void {
    this.#files.delete(file);
    this.#files.add(file);
    if (this.#files.size <= this.#openMax) return;
    const [oldest] = this.#files;
    if (oldest === undefined) return;
    this.#files.delete(oldest);
    oldest.closeWriting();
  }

  drop(file: WritableFile): void {
    this.#files.delete(file);
  }
}

/** A semaphore for disk tasks that each keep a file open. It limits how many run at once, and queues the others. */
export class FileTurns {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(atOnceMax: number) {
    this.#free = atOnceMax;
  }

  /** Runs `work` when it is its turn. `work` must not call `take` itself, which could deadlock. */
  async take<T>(work: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free -= 1;
    else await new Promise<void>((resolve) => this.#waiting.add(resolve));
    try {
      return await work();
    } finally {
      const [next] = this.#waiting;
      if (next === undefined) this.#free += 1;
      else {
        this.#waiting.delete(next);
        next();
      }
    }
  }
}

// All partitions share these limits. The remaining file descriptors are for folders, indexes and the files of Node.js.
const filesMax = filesWithin(descriptorLimit());
export const readHandles = new ReadHandles(Math.min(256, Math.floor(filesMax / 4)));
export const writeHandles = new WriteHandles(Math.floor(filesMax / 2));
export const syncTurns = new FileTurns(Math.floor(filesMax / 16));
