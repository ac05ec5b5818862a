import { closeSync, fsyncSync, openSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { moveSync } from '../../runtime/files.ts';

const unfinishedSuffix = '.tmp';

/** Replaces a file. A crash leaves the old one or the new one. */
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
