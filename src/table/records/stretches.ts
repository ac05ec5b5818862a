import { headBytes } from '../../formats/records/record-row.ts';
import type { RecordHeaders, RecordSlices } from '../../kafka/log.ts';

/** Consecutive records of one partition, which leave memory together. */
export interface Stretch {
  /** The offset after the last record in this run of consecutive records. */
  end: number;
  bytes: number;
  oldestMs: number;
  newestMs: number;
}

/** The approximate overhead of a row in the store, besides its key, value and headers. */
const rowBytes = headBytes + 64;

/**
 * Tracks the approximate size and age of the records in memory, by stretch. A stretch is a run of consecutive records
 * of one partition.
 */
export class Stretches {
  /** For each partition, its stretches (runs of consecutive records), oldest first. */
  readonly #all: Stretch[][] = [];
  bytes = 0;

  /**
   * Accounts for newly applied records. They extend the last stretch (run of consecutive records) of their partition. A
   * new stretch begins whenever the last one has reached `bytesMax`.
   */
  add(records: RecordSlices, bytesMax: number): void {
    const { partition, count, offsets, timestampsMs, keyLengths, valueLengths, headers } = records;
    this.#all[partition] ??= [];
    const stretches = this.#all[partition];
    let last = stretches.at(-1);
    for (let i = 0; i < count; i += 1) {
      const timeMs = timestampsMs[i]!;
      if (last === undefined || last.bytes >= bytesMax) {
        last = { end: 0, bytes: 0, oldestMs: timeMs, newestMs: timeMs };
        stretches.push(last);
      }
      const bytes = rowBytes + keyLengths[i]! + valueLengths[i]! + headerBytes(headers?.get(i));
      last.end = offsets[i]! + 1;
      last.bytes += bytes;
      last.oldestMs = Math.min(last.oldestMs, timeMs);
      last.newestMs = Math.max(last.newestMs, timeMs);
      this.bytes += bytes;
    }
  }

  /**
   * Removes and returns the oldest stretch (run of consecutive records) among all partitions, or undefined if none is
   * left.
   *
   * A stretch is dated by its newest record, but no later than the oldest record of the partition's next stretch.
   * Otherwise one record with a future timestamp would keep all later records of its partition in memory.
   */
  takeOldest(): { readonly partition: number; readonly stretch: Stretch } | undefined {
    let partition = -1;
    let earliestMs = Number.POSITIVE_INFINITY;
    for (let each = 0; each < this.#all.length; each += 1) {
      const stretches = this.#all[each];
      if (!stretches?.length) continue;
      const endMs = Math.min(stretches[0]!.newestMs, stretches[1]?.oldestMs ?? Number.POSITIVE_INFINITY);
      if (endMs < earliestMs) {
        partition = each;
        earliestMs = endMs;
      }
    }
    if (partition < 0) return undefined;
    const stretch = this.#all[partition]!.shift()!;
    this.bytes -= stretch.bytes;
    return { partition, stretch };
  }

  dropBefore(starts: readonly number[]): void {
    for (const [partition, start] of starts.entries()) {
      const stretches = this.#all[partition] ?? [];
      while (stretches.length > 0 && stretches[0]!.end <= start) this.bytes -= stretches.shift()!.bytes;
    }
  }
}

function headerBytes(headers: RecordHeaders | undefined): number {
  if (headers === undefined) return 0;
  let bytes = 0;
  for (const [name, value] of headers) bytes += name.length + value.length;
  return bytes;
}
