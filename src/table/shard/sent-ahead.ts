import { crc32 } from 'node:zlib';
import type { Copy } from '../../store/copies.ts';
import type { ChangePage } from '../watch/change.ts';
import { type Ahead, aheadKeysMax, type WatchPart } from '../watch/watch-position.ts';
import { hasPassed } from './heard-changes.ts';

type Place = Pick<Copy, 'partition' | 'offset'>;
type Sent = Place & { readonly key: Buffer };

/**
 * Notes records that lie ahead of a watcher's position, although the watcher has already got the latest state of their
 * rows. Their holders go on to send older records of the same keys, which the watcher must not get. Each page of a
 * divided table has its own instance.
 */
export class SentAhead {
  /** The records from earlier pages, if the watcher has yet to pass one. */
  readonly earlier: Ahead | undefined;
  readonly #earlierKeys: ReadonlySet<number> | undefined;
  /** The records of this page, by partition and key. */
  readonly #sent = new Map<string, Sent>();

  /** `ahead` and `parts` are from the watcher's position before the page. */
  constructor(ahead: Ahead | undefined, parts: readonly WatchPart[]) {
    this.earlier = ahead && unpassed(ahead, parts);
    this.#earlierKeys = this.earlier?.keys && new Set(this.earlier.keys);
  }

  add(key: Buffer, { partition, offset }: Place): void {
    this.#sent.set(nameOf(key, partition), { key, partition, offset });
  }

  /** Whether a later record of this key in the same partition may have been noted. */
  mayOvertake(key: Buffer, { partition, offset }: Place): boolean {
    const sent = this.#sent.size === 0 ? undefined : this.#sent.get(nameOf(key, partition));
    if (sent !== undefined && offset < sent.offset) return true;
    return offset + 1 < (this.earlier?.ends[partition] ?? 0) && (this.#earlierKeys?.has(crc32(key)) ?? true);
  }

  /**
   * Returns the page with these records in its positions. `parts` are those of the page's position. The positions of
   * single changes name no keys, which keeps each event short. Only a watcher that was away resumes from one of them.
   */
  notedIn(page: ChangePage, parts: readonly WatchPart[]): ChangePage {
    if (this.earlier === undefined && this.#sent.size === 0) return page;
    const ahead = { ends: raised(this.earlier?.ends ?? [], this.#sent.values()), keys: undefined };
    const changes = page.changes.map((change) => ({ ...change, position: { ...change.position, ahead } }));
    return { ...page, changes, position: { ...page.position, ahead: this.#leftAt(parts) } };
  }

  #leftAt(parts: readonly WatchPart[]): Ahead | undefined {
    const earlier = this.earlier && unpassed(this.earlier, parts);
    const sent = [...this.#sent.values()].filter((record) => !hasPassed(parts, record));
    if (sent.length === 0) return earlier;
    const keys = [...new Set([...(earlier?.keys ?? []), ...sent.map(({ key }) => crc32(key))])];
    const areNamed = keys.length <= aheadKeysMax && (earlier === undefined || earlier.keys !== undefined);
    return { ends: raised(earlier?.ends ?? [], sent), keys: areNamed ? keys : undefined };
  }
}

function nameOf(key: Buffer, partition: number): string {
  return `${partition} ${key.toString('latin1')}`;
}

/** Returns `ahead` without the partitions in which the position `parts` has passed all of its records. */
function unpassed({ ends, keys }: Ahead, parts: readonly WatchPart[]): Ahead | undefined {
  const left = parts.flatMap(({ partitions, position }) =>
    partitions.flatMap((partition, i) => {
      const end = ends[partition] ?? 0;
      return end > (position.seen[i] ?? 0) ? [{ partition, offset: end - 1 }] : [];
    }),
  );
  return left.length === 0 ? undefined : { ends: raised([], left), keys };
}

function raised(ends: readonly number[], records: Iterable<Place>): number[] {
  const all = [...ends];
  for (const { partition, offset } of records) all[partition] = Math.max(all[partition] ?? 0, offset + 1);
  return Array.from(all, (end) => end ?? 0);
}
