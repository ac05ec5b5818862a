import type { Caching } from '../../kafka/client.ts';
import { folderPath } from '../../runtime/options/option-types.ts';
import { byteSize } from '../../runtime/options/quantities.ts';
import { UsageError, type ValuesOf } from '../../runtime/options/read-options.ts';

const defaultGibibytes = 10;
/** A read counts as long from this many bytes on. */
export const longReadBytes = 64 * 1024 * 1024;

export const cacheOptions = {
  cache: {
    env: 'BITACORA_CACHE',
    type: folderPath,
    help: 'Keep the fetched records of uncompacted topics in this folder, so that later questions and commands fetch only new ones. See docs/LOG.md.',
  },
  cacheBytesMax: {
    env: 'BITACORA_CACHE_BYTES_MAX',
    type: byteSize(1024 * 1024),
    defaultNote: `${defaultGibibytes}GiB`,
    help: 'The size limit of --cache. A larger topic keeps its newest part.',
  },
} as const;

/**
 * Returns the cache that the options ask for, or else suggests one after a repeated long read. A command that
 * `asksOnce` leaves no trace by which the next could tell that it repeats a read, so any long read counts there.
 */
export function cachingOf(
  { cache: folder, cacheBytesMax }: ValuesOf<typeof cacheOptions>,
  note: (line: string) => void,
  asksOnce: boolean,
): Caching {
  if (folder !== undefined) return { cache: { folder, bytesMax: cacheBytesMax ?? defaultGibibytes * 2 ** 30, note } };
  if (cacheBytesMax !== undefined) throw new UsageError('--cache-bytes-max limits a cache: add --cache FOLDER');
  const reason = asksOnce ? 'A further question will fetch these records again' : 'Many records were fetched again';
  let counted = 0;
  return {
    onCacheable(bytes, isRepeated) {
      if (counted >= longReadBytes || !(asksOnce || isRepeated)) return;
      counted += bytes;
      if (counted >= longReadBytes) note(`${reason}. With --cache FOLDER, they are kept on disk.`);
    },
  };
}
