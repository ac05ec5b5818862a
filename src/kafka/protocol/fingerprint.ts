import { crc32c } from '../../runtime/crc32c.ts';

export interface FingerprintedRecord {
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly timestampMs: number;
  /** -1: the batch has none. */
  readonly producerId: number;
}

/** Tells a record from another one at the same offset. Compaction keeps it, and a copy by another producer has a different one. */
export function fingerprintOf({ key, value, timestampMs, producerId }: FingerprintedRecord): string {
  const sumOf = (bytes: Buffer | null): string => (bytes === null ? '-' : crc32c(bytes).toString(16));
  return `${timestampMs} ${producerId} ${sumOf(key)} ${sumOf(value)}`;
}
