import type { Entries } from '../entries.ts';
import type { KeyTable } from '../key-table.ts';
import { packableBytesMax } from './model.ts';

/** A longer value gives only a piece to a sample, so that the sample has many rows and no step takes long. */
const pieceBytesMax = 4_096;
const rowsMax = 32_768;
/** A sample ends after it has looked at this many keys, even if too few had a value that can be packed. */
const looksMax = 2 ** 20;
/** Looking at a key takes about as long as learning from this many bytes. */
const lookWork = 32;

/**
 * Copies the values of different keys, and yields the work of each step. Keys with the `recent` hashes alternate with
 * keys from all over the store, which come in the random order of their hashes.
 */
export function* sampleOf(
  entries: Entries,
  table: KeyTable,
  recent: Iterable<number>,
  bytesMax: number,
): Generator<number, Buffer[]> {
  const sources = [recent[Symbol.iterator](), hashesIn(table)];
  const seen = new Set<number>();
  const rows: Buffer[] = [];
  for (let bytes = 0, looks = 0; bytes < bytesMax && rows.length < rowsMax && looks < looksMax; looks += 1) {
    const next = sources[looks % sources.length]!.next();
    if (next.done) sources.splice(looks % sources.length, 1);
    if (sources.length === 0) break;
    yield lookWork;
    const [reference] = next.done || seen.has(next.value) ? [] : table.withHash(next.value);
    const entry = reference === undefined ? undefined : entries.read(reference);
    if (entry === undefined || entry.isBeaten || entry.valueBytes === 0 || entry.valueBytes > packableBytesMax) {
      continue;
    }
    const start = Math.floor(Math.random() * Math.max(0, entry.valueBytes - pieceBytesMax));
    seen.add(next.value);
    rows.push(entry.copy().value.subarray(start, start + pieceBytesMax));
    bytes += rows.at(-1)!.length;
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
