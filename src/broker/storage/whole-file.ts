import { closeSync, fsyncSync, openSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { moveSync } from '../../runtime/files.ts';

const unfinishedSuffix = '.tmp';

/**
 * Replaces a file atomically, so that a killed process leaves the old or the new content. With `isSynced`, the content
 * is forced to the disk first.
 */
export function replaceFile(path: string, content: Buffer | string, { isSynced = false } = {}): void {
  const fd = openSync(`${path}${unfinishedSuffix}`, 'w');
  try {
    writeFileSync(fd, content);
    if (isSynced) fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
  moveSync(`${path}${unfinishedSuffix}`, path);
}

/** Writes a file and forces it to the disk. */
export async function writeSynced(path: string, content: Buffer | string): Promise<void> {
  const handle = await open(path, 'w');
  try {
    await handle.writeFile(content);
    await handle.sync();
  } finally {
    await handle.close();
  }
}
