import { createHash, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { attempt } from '../../formats/codec.ts';
import { crc32c } from '../../runtime/crc32c.ts';
import { packageFile } from '../../runtime/package-file.ts';

// PGlite takes seconds to create a database, so its data files are cached. The cache file is an archive, followed by
// the archive's checksum.

const formatVersion = 2;
const checksumBytes = 4;

/**
 * Returns the path of the cache file, which is inside the `node_modules` that contains PGlite. `recipe` must have all
 * that decides what the database holds, so that a release with another recipe uses another file.
 */
export function cacheFile(recipe: string): string {
  const pglite = join(createRequire(packageFile('package.json')).resolve('@electric-sql/pglite'), '../..');
  const { version } = JSON.parse(readFileSync(join(pglite, 'package.json'), 'utf8')) as { version: string };
  const hash = createHash('sha256').update(recipe).digest('hex').slice(0, 16);
  return join(pglite, '../../.cache/bitacora', `pglite-${version}-v${formatVersion}-${hash}.data`);
}

/** Returns the cached archive, or undefined if the file is missing or damaged. */
export function readCache(file: string): Buffer | undefined {
  const bytes = attempt(() => readFileSync(file)) ?? Buffer.alloc(0);
  const archive = bytes.subarray(0, -checksumBytes);
  return archive.length > 0 && checksumOf(archive).equals(bytes.subarray(-checksumBytes)) ? archive : undefined;
}

/** Writes the cache, or returns false if the folder is not writable. Several processes may write at once. */
export async function writeCache(file: string, dump: () => Buffer): Promise<boolean> {
  const part = `${file}.${randomUUID()}`;
  try {
    await mkdir(dirname(file), { recursive: true });
    const archive = dump();
    await writeFile(part, [archive, checksumOf(archive)]);
    await rename(part, file);
    return true;
  } catch {
    await rm(part, { force: true }).catch(() => {});
    return false;
  }
}

function checksumOf(archive: Buffer): Buffer {
  const checksum = Buffer.alloc(checksumBytes);
  checksum.writeUInt32BE(crc32c(archive) >>> 0);
  return checksum;
}
