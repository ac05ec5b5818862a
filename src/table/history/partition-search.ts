import type { KeyValues } from '../../formats/key-values.ts';
import { copyOfHeaderList, type HeaderList, type Log, type RecordSlices } from '../../kafka/log.ts';
import { BitacoraError } from '../../runtime/errors.ts';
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
  readonly log: Pick<Log, 'readStretch' | 'ends'>;
  /** Returns the indexes of the key's records in the slices, in order. */
  readonly matches: (slices: RecordSlices) => Promise<readonly number[]>;
  /** The most records to keep from one range of offsets that the search reads. A page of history cannot use more. */
  readonly recordsMax: number;
}

/**
 * The search reads a range of offsets, called a window, at a time. If a window exceeds this many bytes, the search
 * retries with a shorter one.
 */
const windowBytesMax = 4 * 1024 * 1024;
/**
 * Limits the number of record headers that the search keeps from one range of offsets, because even a two-byte header
 * takes about 100 bytes of memory. At the limit, the older records of the range are left for the next step.
 */
const windowHeadersMax = 50_000;
const firstSpan = 1_024;
const growthMax = 8;

/**
 * Finds a key's records in one partition, from the newest to the oldest. Kafka reads only forwards, so the search reads
 * one range of offsets (a window) at a time, each before the previous one.
 */
export class PartitionSearch {
  /** Whether Kafka has removed records, by compaction or retention, from the offsets searched so far. */
  hasHoles = false;
  /** How many bytes the search has read from Kafka. */
  bytes = 0;
  readonly #parts: SearchParts;
  readonly #partition: number;
  #earliest: number;
  #below: number;
  #latestMs: number;
  /** The number of offsets that the next step of the search reads from Kafka. */
  #span = firstSpan;
  /** The records that the search has found and not yet handed to the caller, the newest last. */
  #found: FoundRecord[] = [];

  constructor(parts: SearchParts, partition: number, earliest: number, { below, latestMs }: Place) {
    this.#parts = parts;
    this.#partition = partition;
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

  /**
   * Searches the next range of offsets, going backwards. If the range holds too many bytes, it retries with shorter
   * ones.
   */
  async readWindow(): Promise<void> {
    while (this.#below > this.#earliest && !(await this.#tryWindow()));
  }

  /**
   * Searches the range of offsets just before the part that has been searched. Returns false if the range holds too
   * many bytes, or if Kafka has deleted its beginning. The range has then been shortened, and the caller must try
   * again.
   */
  async #tryWindow(): Promise<boolean> {
    const { log, matches, recordsMax } = this.#parts;
    const partition = this.#partition;
    const to = this.#below;
    const from = Math.max(this.#earliest, to - this.#span);
    let found: FoundRecord[] = [];
    let isFull = false;
    let latestMs: number | undefined;
    const onRecords = async (slices: RecordSlices): Promise<void> => {
      const { offsets, timestampsMs, count } = slices;
      const own = (await matches(slices)).filter((i) => offsets[i]! >= this.#earliest && offsets[i]! < to);
      if (own.length > 0) {
        found = [...found, ...own.slice(-recordsMax).map((i) => foundAt(slices, i))].slice(-recordsMax);
        const oldest = oldestToKeep(found);
        if (oldest > 0) found = found.slice(oldest);
        isFull ||= oldest > 0 || found.length === recordsMax;
      }
      for (let i = 0; i < count; i += 1) latestMs = Math.max(latestMs ?? 0, rankMs(timestampsMs[i]!));
    };
    let first = from;
    let next = from;
    let bytes = 0;
    while (next < to) {
      if (bytes >= windowBytesMax) {
        this.#span = Math.ceil(Math.min(next - from, to - next) / 2);
        return false;
      }
      const stretch = await log.readStretch({ partition, from: next, to, onRecords });
      if (stretch === undefined) return this.#skipDeleted(next);
      first = Math.min(first, stretch.first);
      next = stretch.next;
      bytes = bytes + stretch.bytes;
      this.bytes += stretch.bytes;
      this.hasHoles ||= stretch.hasHoles;
    }
    this.#found = found;
    this.#below = isFull ? found[0]!.offset : first;
    this.#latestMs = Math.min(this.#latestMs, latestMs ?? this.#latestMs);
    this.#span = Math.ceil((to - first) * Math.min(growthMax, windowBytesMax / 2 / bytes));
    return true;
  }

  async #skipDeleted(missing: number): Promise<false> {
    const { earliest = 0 } = (await this.#parts.log.ends())[this.#partition] ?? {};
    if (earliest <= missing) {
      throw new BitacoraError('log_unavailable', 'The topic has lost records during the search. Begin again.');
    }
    this.#earliest = earliest;
    this.hasHoles = true;
    return false;
  }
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
