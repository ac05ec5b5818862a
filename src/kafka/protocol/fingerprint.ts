import { crc32c } from '../../runtime/crc32c.ts';

export interface FingerprintedRecord {
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly timestampMs: number;
  /** The batch's producer id, or -1 if it has none. */
  readonly producerId: number;
}

/**
 * Returns a fingerprint of a record's timestamp, producer id, key and value. It tells the record from a different one
 * at the same offset, as in a recreated topic. Because it includes the producer id, it differs even if another producer
 * has written the same data again. Compaction does not change it.
 */
export function fingerprintOf({ key, value, timestampMs, producerId }: FingerprintedRecord): string {
  const sumOf = (bytes: Buffer | null): string => (bytes === null ? '-' : crc32c(bytes).toString(16));
  return `${timestampMs} ${producerId} ${sumOf(key)} ${sumOf(value)}`;
}
