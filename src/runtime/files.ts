// This file hides the differences between the file systems of Linux, macOS and Windows.
import { constants, renameSync } from 'node:fs';
import * as files from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';

/** The pauses between the attempts to rename a file that is in use. */
const renamePausesMs = [10, 20, 40, 80, 150, 300, 600, 800];

/**
 * Flushes a folder's entries to disk, so that created, renamed and deleted files survive a crash. It does nothing on
 * Windows and on those shared folders that do not support this.
 */
export async function syncFolder(path: string, disk: Pick<typeof files, 'open'> = files): Promise<void> {
  try {
    const handle = await disk.open(path, 'r');
    await handle.sync().finally(() => handle.close());
  } catch (error) {
    if (!hasCode(error, 'EPERM', 'EISDIR', 'EINVAL', 'ENOTSUP')) throw error;
  }
}

/**
 * Renames a file or a folder, and replaces a file that has the new name. On Windows, it waits up to two seconds while
 * one of them is in use.
 */
export async function move(from: string, to: string, disk: Pick<typeof files, 'rename'> = files): Promise<void> {
  for (let attempt = 0; ; attempt += 1) {
    try {
      return await disk.rename(from, to);
    } catch (error) {
      await sleep(pauseMsAfter(error, attempt));
    }
  }
}

/** Like `move`, but blocks the thread. */
export function moveSync(from: string, to: string, rename = renameSync): void {
  for (let attempt = 0; ; attempt += 1) {
    try {
      rename(from, to);
      return;
    } catch (error) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pauseMsAfter(error, attempt));
    }
  }
}

/**
 * Returns the pause before a failed rename is retried, or throws the error if it is not worth a retry. Windows refuses
 * to replace an open file, or to rename a folder that contains one. That is often temporary, because virus scanners
 * open each new file for a moment.
 */
function pauseMsAfter(error: unknown, attempt: number): number {
  const isInUse = process.platform === 'win32' && hasCode(error, 'EPERM', 'EACCES', 'EBUSY');
  const pauseMs = isInUse ? renamePausesMs[attempt] : undefined;
  if (pauseMs === undefined) throw error;
  return pauseMs;
}

/**
 * Creates a hard link, and rejects with EEXIST if `to` exists. FAT and many shared folders have no hard links, so the
 * file is copied there. Other processes may then see an incomplete copy.
 */
export async function linkOrCopy(from: string, to: string): Promise<void> {
  try {
    await files.link(from, to);
  } catch (error) {
    if (hasCode(error, 'EEXIST', 'ENOENT')) throw error;
    await files.copyFile(from, to, constants.COPYFILE_EXCL);
  }
}

/** Whether names that differ only by case are usually the same file on this system. */
export function ignoresCase(): boolean {
  return process.platform === 'win32' || process.platform === 'darwin';
}

export function hasCode(error: unknown, ...codes: string[]): boolean {
  return codes.includes((error as NodeJS.ErrnoException).code ?? '');
}
