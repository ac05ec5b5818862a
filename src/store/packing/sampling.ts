import type { Entries } from '../entries.ts';
import type { KeyTable } from '../key-table.ts';
import { packableBytesMax } from './model.ts';

/** A sample takes at most this many bytes of one value, so that it has many rows and no step takes long. */
const pieceBytesMax = 4_096;
/**
 * A sample takes this share of the bytes that it passes in the store. So large values are represented in proportion to
 * their size, although only pieces of them are taken.
 */
const sampledShare = 1 / 8;
const rowsMax = 32_768;
/** A sample ends after it has looked at this many keys, even if too few had a value that can be packed. */
const looksMax = 2 ** 20;
/** Looking at a key takes about as long as learning from this many bytes. */
const lookWork = 8;

/**
 * Returns a sample of the values of different keys, and yields the work of each step. About half of its bytes come from
 * the keys with the `recent` hashes, if there are enough. The rest come from all over the store, in hash order.
 */
export function* sampleOf(
  entries: Entries,
  table: KeyTable,
  recent: Iterable<number>,
  bytesMax: number,
  takesPlain: () => boolean,
): Generator<number, Buffer[]> {
  const sources = [
    { hashes: recent[Symbol.iterator](), takenBytes: 0, share: 1 },
    { hashes: hashesIn(table), takenBytes: 0, share: sampledShare },
  ];
  const seen = new Set<number>();
  const rows: Buffer[] = [];
  for (let bytes = 0, looks = 0; bytes < bytesMax && rows.length < rowsMax && looks < looksMax; looks += 1) {
    yield lookWork;
    const source = sources.reduce((a, b) => (b.takenBytes < a.takenBytes ? b : a));
    const next = source.hashes.next();
    if (next.done) {
      if (source.takenBytes === Number.POSITIVE_INFINITY) break;
      source.takenBytes = Number.POSITIVE_INFINITY;
      continue;
    }
    const [reference] = seen.has(next.value) ? [] : table.withHash(next.value);
    const entry = reference === undefined ? undefined : entries.read(reference);
    if (entry?.model === 0 && !takesPlain()) continue;
    if (entry === undefined || entry.isBeaten || entry.valueBytes > packableBytesMax) continue;
    const length = Math.min(entry.valueBytes, pieceBytesMax);
    if (Math.random() * length >= source.share * entry.valueBytes) continue;
    const start = Math.floor(Math.random() * (entry.valueBytes - length));
    seen.add(next.value);
    rows.push(Buffer.from(entry.valueText.slice(start, start + length), 'latin1'));
    source.takenBytes += length;
    bytes += length;
  }
  return rows;
}

/** Yields the hashes of all keys, from a random one on. The table may change meanwhile. */
function* hashesIn(table: KeyTable): Generator<number, void> {
  const first = table.segmentAt(Math.floor(Math.random() * 2 ** 32)).end;
  for (let from = first; from < first + 2 ** 32; ) {
    const { slots, end } = table.segmentAt(from % 2 ** 32);
    from += end - (from % 2 ** 32);
    for (let at = 0; at < slots.length; at += 2) if (slots[at + 1] !== 0) yield slots[at]!;
  }
}
