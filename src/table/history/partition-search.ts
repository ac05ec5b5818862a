import type { KeyValues } from '../../formats/key-values.ts';
import { copyOfHeaderList, type HeaderList, type RecordSlices } from '../../kafka/log.ts';
import { PartitionReader, type ReadableLog } from '../../kafka/read/partition-reader.ts';
import type { Ahead, ReadAhead } from '../../kafka/read/read-ahead.ts';
import { paced } from '../../runtime/turns.ts';
import { rankMs } from '../../store/copies.ts';
import { keyBytesMax } from '../key-limits.ts';
import type { Row } from '../keys/row.ts';
import { type KeyRecord, recordAt, withBytes } from '../protocol/records.ts';
import type { View } from '../view.ts';
import type { Place } from './cursor.ts';

export interface FoundRecord extends KeyRecord {
  readonly headers: HeaderList;
}

export interface SearchParts {
  readonly log: ReadableLog;
  readonly ahead: ReadAhead;
  /** Returns the indexes of the key's records in the slices, in order. */
  readonly matches: (slices: RecordSlices) => Promise<readonly number[]>;
  /** The most records to keep from one range of offsets that the search reads. A page of history cannot use more. */
  readonly recordsMax: number;
}

/**
 * The search reads a range of offsets, called a window, at a time. The first window is small, because most histories
 * end in it. A window ends early once its unpacked records reach `unpackedBytesMax`.
 */
const firstWindowBytes = 128 * 1024;
const windowBytesMax = 2 * 1024 * 1024;
const unpackedBytesMax = 4 * 1024 * 1024;
/**
 * Limits the number of record headers that the search keeps from one range of offsets, because even a two-byte header
 * takes about 100 bytes of memory. At the limit, the older records of the range are left for the next step.
 */
const windowHeadersMax = 50_000;

/**
 * Finds a key's records in one partition, from the newest to the oldest.
 */
export class PartitionSearch {
  /** Whether Kafka has removed records, by compaction or retention, from the offsets searched so far. */
  hasHoles = false;
  /** How many bytes the search has read from Kafka, or has unpacked if those are more. */
  bytes = 0;
  /** The next window, once it has been ordered. */
  next: Ahead | undefined;
  readonly #parts: SearchParts;
  readonly #reader: PartitionReader;
  readonly #earliest: number;
  #below: number;
  #latestMs: number;
  #windowBytes = firstWindowBytes;
  /** The records that the search has found and not yet handed to the caller, the newest last. */
  #found: FoundRecord[] = [];

  constructor(parts: SearchParts, partition: number, earliest: number, { below, latestMs }: Place) {
    this.#parts = parts;
    this.#reader = new PartitionReader(parts.log, partition);
    this.#earliest = earliest;
    this.#below = below;
    this.#latestMs = latestMs;
  }

  /**
   * The point from which a later request can resume this search. Records that were found but not yet handed to the
   * caller will be found again from there.
   */
  get place(): Place {
    const next = this.#found.at(-1);
    if (next !== undefined) return { below: next.offset + 1, latestMs: Math.max(0, rankMs(next.timestampMs)) };
    return { below: this.#below > this.#earliest ? this.#below : 0, latestMs: this.#latestMs };
  }

  get offsetsLeft(): number {
    return Math.max(0, this.place.below - this.#earliest);
  }

  /** Returns the next record, or undefined if `readWindow` has to be called first. */
  take(): FoundRecord | undefined {
    return this.#found.pop();
  }

  /** Orders the next window, unless that has been done, or the search has records to hand out first. */
  order(): void {
    if (this.#found.length > 0 || this.#below <= this.#earliest) return;
    const range = { from: this.#earliest, to: this.#below };
    this.next ??= this.#parts.ahead.order({ reader: this.#reader, range, bytes: this.#windowBytes, isBackward: true });
  }

  /** Searches the next range of offsets, going backwards. */
  async readWindow(): Promise<void> {
    const { matches, recordsMax } = this.#parts;
    this.order();
    const piece = await this.next!.take();
    this.next = undefined;
    const pace = paced();
    let found: FoundRecord[] = [];
    let below = piece.from;
    let latestMs: number | undefined;
    let bytes = 0;
    for (const batch of piece.batches.toReversed()) {
      let own: FoundRecord[] = [];
      let batchBytes = 0;
      for (const slices of await batch.open()) {
        const { offsets, timestampsMs, count } = slices;
        const indexes = (await matches(slices)).filter((i) => offsets[i]! >= piece.from && offsets[i]! < piece.to);
        own = [...own, ...indexes.slice(-recordsMax).map((i) => foundAt(slices, i))].slice(-recordsMax);
        own = own.slice(oldestToKeep(own));
        for (let i = 0; i < count; i += 1) latestMs = Math.max(latestMs ?? 0, rankMs(timestampsMs[i]!));
        batchBytes = slices.buffer.length;
        await pace();
      }
      bytes += batchBytes;
      if (own.length > 0) found = [...own, ...found].slice(-recordsMax);
      found = found.slice(oldestToKeep(found));
      const isFull = found.length === recordsMax || (own.length > 0 && headerCountOf(found) >= windowHeadersMax);
      if (!isFull && bytes < unpackedBytesMax) continue;
      below = isFull ? found[0]!.offset : Math.max(piece.from, batch.baseOffset);
      break;
    }
    this.#found = found;
    this.#below = below;
    this.#latestMs = Math.min(this.#latestMs, latestMs ?? this.#latestMs);
    this.#windowBytes = below > piece.from ? firstWindowBytes : Math.min(windowBytesMax, 4 * this.#windowBytes);
    this.bytes += Math.max(bytes, piece.bytes);
    this.hasHoles ||= piece.hasHoles || piece.isLost;
  }
}

function headerCountOf(records: readonly FoundRecord[]): number {
  return records.reduce((sum, { headers }) => sum + headers.length, 0);
}

/**
 * Returns the index at which the newest records reach `windowHeadersMax` headers, or 0 if all records together have
 * fewer.
 */
function oldestToKeep(records: readonly FoundRecord[]): number {
  let headerCount = 0;
  for (let i = records.length - 1; i > 0; i -= 1) {
    headerCount += records[i]!.headers.length;
    if (headerCount >= windowHeadersMax) return i;
  }
  return 0;
}

function foundAt(slices: RecordSlices, i: number): FoundRecord {
  const headers = slices.headers?.get(i);
  return { ...recordAt(slices, i), headers: headers === undefined ? [] : copyOfHeaderList(headers) };
}

/**
 * Returns a function that finds the row's records in a batch, under every spelling within the view. The function may
 * reject with `schema_unavailable`.
 */
export function matchesOf(row: Row, values: KeyValues | undefined, view: View): SearchParts['matches'] {
  if (values === undefined || row.value === undefined) return async (slices) => withBytes(slices, row.key);
  const pace = paced();
  let version = Number.NaN;
  let wanted = values.valueOf(row.key, false);
  return async ({ count, buffer, keyStarts, keyLengths }) => {
    const found: number[] = [];
    for (let i = 0; i < count; i += 1) {
      if (keyLengths[i]! < 0 || keyLengths[i]! > keyBytesMax) continue;
      const key = buffer.subarray(keyStarts[i]!, keyStarts[i]! + keyLengths[i]!);
      if (!view.hasKey(key)) continue;
      const waiting = values.prepare(key) ?? pace();
      if (waiting !== undefined) await waiting;
      // `wanted` is the row's decoded key, as a string to compare other keys with. That string depends on the order of
      // the key's fields, which the node learns from stored keys. `values.version` changes when that order does, so
      // `wanted` is then computed again.
      if (version !== values.version) {
        version = values.version;
        wanted = values.valueOf(row.key, false);
      }
      if (key.equals(row.key) || (typeof wanted === 'string' && values.valueOf(key, false) === wanted)) found.push(i);
    }
    return found;
  };
}
