import { crc32c } from '../../runtime/crc32c.ts';

export interface FingerprintedRecord {
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly timestampMs: number;
  /** The batch's producer id, or -1 if it has none. */
  readonly producerId: number;
}

/**
 * Returns a fingerprint that distinguishes a record from a different record at the same offset, as in a recreated topic. Compaction does not change the
 * fingerprint. If another producer writes the same key, value and timestamp again, the new record gets a different fingerprint.
 */
export function fingerprintOf({ key, value, timestampMs, producerId }: FingerprintedRecord): string {
  const sumOf = (bytes: Buffer | null): string => (bytes === null ? '-' : crc32c(bytes).toString(16));
  return `${timestampMs} ${producerId} ${sumOf(key)} ${sumOf(value)}`;
}
