import { randomUUID } from 'node:crypto';
import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { crc32c } from '../../runtime/crc32c.ts';
import { packageFile } from '../../runtime/package-file.ts';

// PGlite takes seconds to create a database, so its data files are cached. The cache file is a tar archive, followed by
// the archive's checksum.

const checksumBytes = 4;

/** Returns the path of the cache file, which is inside the `node_modules` that contains PGlite. */
export async function cacheFile(): Promise<string> {
  const pglite = join(createRequire(packageFile('package.json')).resolve('@electric-sql/pglite'), '../..');
  const { version } = JSON.parse(await readFile(join(pglite, 'package.json'), 'utf8')) as { version: string };
  return join(pglite, '../../.cache/bitacora', `pglite-${version}-builtin.data`);
}

/** Returns the cached archive, or undefined if the file is missing or damaged. */
export async function readCache(file: string): Promise<Buffer | undefined> {
  const bytes = await readFile(file).catch(() => Buffer.alloc(0));
  const archive = bytes.subarray(0, -checksumBytes);
  return archive.length > 0 && checksumOf(archive).equals(bytes.subarray(-checksumBytes)) ? archive : undefined;
}

/** Writes the cache, or does nothing if the folder is not writable. Several processes may write at once. */
export async function writeCache(file: string, dump: () => Promise<Blob>): Promise<void> {
  const part = `${file}.${randomUUID()}`;
  try {
    await mkdir(dirname(file), { recursive: true });
    const archive = Buffer.from(await (await dump()).arrayBuffer());
    await writeFile(part, [archive, checksumOf(archive)]);
    await rename(part, file);
  } catch {
    await rm(part, { force: true }).catch(() => {});
  }
}

function checksumOf(archive: Buffer): Buffer {
  const checksum = Buffer.alloc(checksumBytes);
  checksum.writeUInt32BE(crc32c(archive) >>> 0);
  return checksum;
}
