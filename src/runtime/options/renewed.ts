import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { Clock } from '../clock.ts';
import { type Trouble, type Troubled, trouble } from '../troubles.ts';
import { type FileContents, recordingReads } from './option-files.ts';

export interface RenewalLog {
  error(line: string): void;
  info(line: string): void;
  /** Is called with each renewed value, so that a node can list its troubles. */
  register?(part: Troubled): void;
}

const checkEveryMs = 1_000;

/**
 * A value that is built from files, such as certificates, and is rebuilt when they change. If rebuilding fails, the
 * previous value stays in use.
 */
export class Renewed<T> {
  readonly #name: string;
  readonly #make: (previous: T | undefined) => T;
  readonly #log: RenewalLog;
  #value: T;
  #files: FileContents = new Map();
  #isChecked = false;
  #fault: string | undefined;

  /**
   * `name` describes the value in log lines, as a plural such as "credentials for Kafka". `make` builds the value. It
   * must read its files through option-files.ts, which records the files to watch. The constructor throws if the first
   * call of `make` does.
   */
  constructor(name: string, make: (previous: T | undefined) => T, log: RenewalLog) {
    this.#name = name;
    this.#make = make;
    this.#log = log;
    this.#value = recordingReads(this.#files, () => make(undefined));
    log.register?.(this);
  }

  get troubles(): Trouble[] {
    // Look whether the files were corrected. Without `watch`, only the next connection would.
    if (this.#fault !== undefined) this.#check();
    return this.#fault === undefined ? [] : [trouble('credentials_ignored', this.#ignored)];
  }

  get #ignored(): string {
    return `the ${this.#name} have changed but cannot be used, so the previous ones stay`;
  }

  /**
   * Returns the value, after rebuilding it if the files have changed. The files are checked only once in a synchronous
   * run of code. So a caller that reads a certificate and then its key gets a matching pair.
   */
  get current(): T {
    if (this.#isChecked) return this.#value;
    this.#isChecked = true;
    queueMicrotask(() => {
      this.#isChecked = false;
    });
    this.#check();
    return this.#value;
  }

  /**
   * Starts to check the files every second, so that an error is logged before the value is needed. A change counts only
   * when two checks in a row find it, because the first check may come when only one of two related files has been
   * updated.
   */
  watch(clock: Clock): void {
    const check = async (hadChanged: boolean): Promise<void> => {
      const same = [...this.#files].map(async ([path, bytes]) =>
        sameBytes(bytes, await readFile(path).catch(() => undefined)),
      );
      const hasChanged = (await Promise.all(same)).includes(false);
      if (hasChanged && hadChanged) this.#check();
      clock.after(checkEveryMs, () => void check(hasChanged && !hadChanged));
    };
    if (this.#files.size > 0) clock.after(checkEveryMs, () => void check(false));
  }

  #check(): void {
    if ([...this.#files].every(([path, bytes]) => sameBytes(bytes, tryToRead(path)))) return;
    this.#files = new Map();
    try {
      this.#value = recordingReads(this.#files, () => this.#make(this.#value));
      this.#fault = undefined;
      this.#log.info(`the ${this.#name} have changed: new connections use them`);
    } catch (error) {
      const { message } = error as Error;
      if (message === this.#fault) return;
      this.#fault = message;
      this.#log.error(`${this.#ignored}: ${message}`);
    }
  }
}

function tryToRead(path: string): Buffer | undefined {
  try {
    return readFileSync(path);
  } catch {
    return undefined;
  }
}

function sameBytes(a: Buffer | undefined, b: Buffer | undefined): boolean {
  return a === undefined || b === undefined ? a === b : a.equals(b);
}

/** Returns an object whose properties `names` are getters, which read the latest result of `current`. */
export function following<T extends object>(current: () => T, names: readonly string[]): T {
  const getters = names.map((name) => [name, { enumerable: true, get: () => current()[name as keyof T] }]);
  return Object.defineProperties({}, Object.fromEntries(getters)) as T;
}
