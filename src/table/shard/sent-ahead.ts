import { crc32 } from 'node:zlib';
import type { Copy } from '../../store/copies.ts';
import type { ChangePage } from '../watch/change.ts';
import { type Ahead, type AheadRecord, aheadRecordsMax, endsOf, type WatchPart } from '../watch/watch-position.ts';

type Place = Pick<Copy, 'partition' | 'offset'>;

/**
 * Notes records that lie ahead of a watcher's position, although the watcher has already got the latest state of their
 * rows. Their holders go on to send older records of the same keys, which the watcher must not get. Each page of a
 * divided table has its own instance.
 */
export class SentAhead {
  /** The notes from earlier pages, if the watcher has yet to pass one. */
  readonly earlier: Ahead | undefined;
  /** The last noted record of each key in each partition, from this page or an earlier one. */
  readonly #records = new Map<string, AheadRecord>();

  /** `ahead` and `parts` are from the watcher's position before the page. */
  constructor(ahead: Ahead | undefined, parts: readonly WatchPart[]) {
    this.earlier = ahead && unpassed(ahead, parts);
    for (const record of this.earlier?.records ?? []) this.#note(record);
  }

  add(key: Buffer, { partition, offset }: Place): void {
    this.#note({ partition, offset, keyHash: crc32(key) });
  }

  #note(record: AheadRecord): void {
    const name = nameOf(record.partition, record.keyHash);
    if (record.offset > (this.#records.get(name)?.offset ?? -1)) this.#records.set(name, record);
  }

  /** Whether a later record of this key in the same partition is noted. */
  hasLater(key: Buffer, { partition, offset }: Place): boolean {
    return this.#records.size > 0 && offset < (this.#records.get(nameOf(partition, crc32(key)))?.offset ?? 0);
  }

  /** Whether a later record in the same partition is noted without its key. */
  mayHaveLater({ partition, offset }: Place): boolean {
    return offset + 1 < (this.earlier?.ends[partition] ?? 0);
  }

  /**
   * Returns the page with the notes in its positions. `parts` are those of the page's position. The positions of single
   * changes name no keys, because only a watcher that was away resumes from one of them.
   */
  notedIn(page: ChangePage, parts: readonly WatchPart[]): ChangePage {
    if (this.earlier === undefined && this.#records.size === 0) return page;
    const all = { ends: this.earlier?.ends ?? [], records: [...this.#records.values()] };
    const ofAnyKey = { ends: endsOf(all), records: [] };
    const changes = page.changes.map((change) => ({ ...change, position: { ...change.position, ahead: ofAnyKey } }));
    const left = unpassed(all, parts);
    const ahead = left && left.records.length > aheadRecordsMax ? { ends: endsOf(left), records: [] } : left;
    return { ...page, changes, position: { ...page.position, ahead } };
  }
}

function nameOf(partition: number, keyHash: number): string {
  return `${partition} ${keyHash}`;
}

/** Returns the notes that the position `parts` has yet to pass, or undefined if there are none. */
function unpassed(ahead: Ahead, parts: readonly WatchPart[]): Ahead | undefined {
  const seen: number[] = [];
  for (const { partitions, position } of parts) {
    for (const [i, partition] of partitions.entries()) seen[partition] = position.seen[i] ?? 0;
  }
  const ends = Array.from(seen, (offset, partition) => {
    const end = ahead.ends[partition] ?? 0;
    return end > offset ? end : 0;
  });
  const records = ahead.records.filter(({ partition, offset }) => offset >= seen[partition]!);
  return records.length > 0 || ends.some((end) => end > 0) ? { ends, records } : undefined;
}
