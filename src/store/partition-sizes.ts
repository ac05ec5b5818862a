import type { PartitionSize } from './store.ts';

/** The fields of a stored record that `PartitionSizes` needs. For a tombstone, `valueBytes` is 0. */
interface Counted {
  readonly partition: number;
  readonly isTombstone: boolean;
  readonly keyStart: number;
  readonly keyEnd: number;
  readonly valueBytes: number;
}

const empty: PartitionSize = { values: 0, tombstones: 0, keyBytes: 0, valueBytes: 0 };

/** Counts the records of each partition, and their unpacked bytes. */
export class PartitionSizes {
  #sizes: { -readonly [Name in keyof PartitionSize]: number }[] = [];

  of(partition: number): PartitionSize {
    return this.#sizes[partition] ?? empty;
  }

  /** Updates the sizes of a record's partition. `sign` is 1 if the record is added, and -1 if it is removed. */
  count({ partition, isTombstone, keyStart, keyEnd, valueBytes }: Counted, sign: 1 | -1): void {
    this.#sizes[partition] ??= { ...empty };
    const size = this.#sizes[partition];
    size.keyBytes += sign * (keyEnd - keyStart);
    size.valueBytes += sign * valueBytes;
    if (isTombstone) size.tombstones += sign;
    else size.values += sign;
  }

  clear(): void {
    this.#sizes = [];
  }
}
