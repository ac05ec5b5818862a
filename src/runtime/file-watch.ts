import { readFile } from 'node:fs/promises';
import type { Clock } from './clock.ts';
import { optionText, pipes, readOptionBytes } from './options/option-files.ts';
import { decodeLoosely } from './text-file.ts';

export interface FileWatcher {
  /** Called when the files have changed. */
  changed(): void;
  /** Called when the files cannot be read. It is not called again until they change. */
  failed(error: Error): void;
  /** Called after each check that has nothing new to report. */
  unchanged?(): void;
}

const checkEveryMs = 1_000;

/**
 * Reads the files that options name, and reloads them when they change. It polls every second, because editors and
 * Kubernetes replace a file with a new one, which file system events miss. A change counts only when two reads in a row
 * agree. The first read may see a half-written file, or an update of only one of two related files.
 */
export class WatchedFiles {
  readonly #paths: ReadonlyArray<readonly [env: string, path: string]>;
  readonly #decode: typeof optionText;
  #texts: readonly string[];
  #cancel: () => void = () => {};
  #isStopped = false;
  /**
   * Whether a file is gone, empty or forbidden, so that `texts` no longer says what its owner wants. A failure for lack
   * of memory or file handles does not count, because clients could cause it.
   */
  isLost = false;

  /**
   * `paths` maps the name of each option to its file. Throws a `FatalError` if a file cannot be read, or if it is empty
   * and `mayBeEmpty` is false.
   */
  constructor(paths: Readonly<Record<string, string>>, { mayBeEmpty = false } = {}) {
    this.#paths = Object.entries(paths);
    this.#decode = mayBeEmpty ? (_env, _path, bytes) => decodeLoosely(bytes) : optionText;
    this.#texts = this.#paths.map(([env, path]) => this.#decode(env, path, readOptionBytes(env, path)));
  }

  /** The contents of the files, in the order of their paths. */
  get texts(): readonly string[] {
    return this.#texts;
  }

  watch(clock: Clock, watcher: FileWatcher): void {
    let reported = JSON.stringify(this.#texts);
    let before = reported;
    const check = async (): Promise<void> => {
      const reads = this.#paths.map(async ([env, path]) =>
        this.#decode(env, path, pipes.get(path) ?? (await readFile(path))),
      );
      const texts = await Promise.all(reads).catch((error: Error) => error);
      if (this.#isStopped) return;
      const found = texts instanceof Error ? texts.message : JSON.stringify(texts);
      if (found === before && found !== reported) {
        reported = found;
        this.isLost = texts instanceof Error && (this.isLost || !/^E(MFILE|NFILE|NOMEM)\b/.test(texts.message));
        if (texts instanceof Error) watcher.failed(texts);
        else {
          this.#texts = texts;
          watcher.changed();
        }
      } else if (found === reported) watcher.unchanged?.();
      before = found;
      checkLater();
    };
    const checkLater = (): void => {
      this.#cancel = clock.after(checkEveryMs, () => void check());
    };
    checkLater();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }
}
