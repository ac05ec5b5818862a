import { crc32c } from '../../runtime/crc32c.ts';

export interface FingerprintedRecord {
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly timestampMs: number;
  /** The batch's producer id, or -1 if it has none. */
  readonly producerId: number;
}

/** Returns a text that tells a record from another one at the same offset. Compaction does not change it, but a copy by another producer does. */
export function fingerprintOf({ key, value, timestampMs, producerId }: FingerprintedRecord): string {
  const sumOf = (bytes: Buffer | null): string => (bytes === null ? '-' : crc32c(bytes).toString(16));
  return `${timestampMs} ${producerId} ${sumOf(key)} ${sumOf(value)}`;
}
