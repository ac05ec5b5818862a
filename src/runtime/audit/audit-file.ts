import { closeSync, fchmodSync, fstatSync, openSync, readSync, writeFileSync } from 'node:fs';

const ownerOnly = 0o600;

/**
 * Appends text to a file that only its owner can read, or throws. The file is opened anew each time, so that it may be
 * renamed, emptied or deleted at any time.
 */
export function appendPrivately(path: string, text: string): void {
  const file = openSync(path, 'a+', ownerOnly);
  try {
    const stats = fstatSync(file);
    if (!stats.isFile()) throw new Error('it is not a regular file');
    if (process.platform !== 'win32' && (stats.mode & 0o077) !== 0) fchmodSync(file, ownerOnly);
    // A full disk or a crash may have left half a line, which must not spoil the next one.
    const last = Buffer.from('\n');
    if (stats.size > 0) readSync(file, last, 0, 1, stats.size - 1);
    writeFileSync(file, last.toString() === '\n' ? text : `\n${text}`);
  } finally {
    closeSync(file);
  }
}
