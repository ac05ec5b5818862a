import { readFileSync, statSync } from 'node:fs';
import { FatalError } from '../errors.ts';
import { decodeLoosely } from '../text-file.ts';
import { mayHaveSecret, shownValue } from './as-typed.ts';

/** The contents of files, by path. The value is undefined for a file that could not be read. */
export type FileContents = Map<string, Buffer | undefined>;

export const pemStart = '-----BEGIN ';

/** Caches the contents of pipes. A pipe, such as the shell's `<(command)`, can be read only once. */
export const pipes = new Map<string, Buffer>();
let recording: FileContents | undefined;

/** Calls `make`, and adds the files that it reads through this module to `files`, also if it throws. */
export function recordingReads<T>(files: FileContents, make: () => T): T {
  recording = files;
  try {
    return make();
  } finally {
    recording = undefined;
  }
}

/**
 * Reads the text file that an option names. If `path` is itself PEM text, it is returned as it is. Throws a
 * `FatalError` if the file is unreadable or empty.
 */
export function readOptionFile(env: string, path: string): string {
  return path.includes(pemStart) ? path : optionText(env, path, readOptionBytes(env, path));
}

/** Reads the file that an option names. Throws a `FatalError` if it cannot be read. */
export function readOptionBytes(env: string, path: string): Buffer {
  try {
    if (!pipes.has(path) && !statSync(path).isFile()) pipes.set(path, readFileSync(path));
    if (pipes.has(path)) return pipes.get(path)!;
    const bytes = readFileSync(path);
    recording?.set(path, bytes);
    return bytes;
  } catch (error) {
    recording?.set(path, undefined);
    const { code, message } = error as NodeJS.ErrnoException;
    const reason = mayHaveSecret(path) ? code : message;
    throw new FatalError(`${env} is ${shownValue(path)}: expected a readable file (${reason})`);
  }
}

/**
 * Decodes the file that an option names. Throws a `FatalError` if it is empty, because an empty secret or CA list would
 * silently turn a check off.
 */
export function optionText(env: string, path: string, bytes: Buffer): string {
  const text = decodeLoosely(bytes);
  if (text.trim() !== '') return text;
  throw new FatalError(`${env} is ${JSON.stringify(path)}, but that file is empty: fill it, or unset ${env}`);
}
