import type { RecordView } from '../../store/store.ts';

/**
 * The keys and rows that an owner checks for writes by other producers while it commits a batch of operations. It notes
 * the offset of the first record of each since the operations ran.
 */
export class KeyWatch {
  /** Maps each watched key to the offset of its first record, or to infinity if the node has applied none. */
  readonly #keys = new Map<string, number>();
  /** Maps the name of each watched row to the offset of its first record under any spelling, or to infinity. */
  readonly #rows = new Map<string, number>();
  /** The offset of the first record whose key's schema was not at hand, so that it may belong to any row. */
  #firstUnknown = Number.POSITIVE_INFINITY;
  readonly #rowNameOf: (key: Buffer) => string | undefined | null;

  constructor(rowNameOf: (key: Buffer) => string | undefined | null) {
    this.#rowNameOf = rowNameOf;
  }

  /** Watches a key, which has one character for each byte. With `rowName`, it watches all spellings of the key. */
  add(name: string, rowName: string | undefined): void {
    this.#keys.set(name, Number.POSITIVE_INFINITY);
    if (rowName !== undefined) this.#rows.set(rowName, Number.POSITIVE_INFINITY);
  }

  /** Notes a record of the key at this offset. */
  written(key: Buffer, offset: number): void {
    lower(this.#keys, key.toString('latin1'), offset);
    const rowName = this.#rows.size === 0 ? undefined : this.#rowNameOf(key);
    if (rowName === null) this.#firstUnknown = Math.min(this.#firstUnknown, offset);
    else if (rowName !== undefined) lower(this.#rows, rowName, offset);
  }

  /** Whether a watched key or its row may have a record before the offset `end`. */
  isWrittenBefore(name: string, rowName: string | undefined, end: number): boolean {
    if (this.#keys.get(name)! < end) return true;
    return rowName !== undefined && Math.min(this.#rows.get(rowName)!, this.#firstUnknown) < end;
  }
}

function lower(offsets: Map<string, number>, name: string, offset: number): void {
  if (offset < (offsets.get(name) ?? Number.NEGATIVE_INFINITY)) offsets.set(name, offset);
}

/**
 * Tells the `KeyWatch` of each partition about the records that the node applies. The owner of a partition uses it to
 * detect that another producer wrote a key after an operation ran, but before the operation's batch was appended.
 */
export class FirstRecords {
  readonly #byPartition = new Map<number, KeyWatch>();

  /** Replaces the watch of the partition. Pass undefined to stop watching. */
  watch(partition: number, watch: KeyWatch | undefined): void {
    if (watch === undefined) this.#byPartition.delete(partition);
    else this.#byPartition.set(partition, watch);
  }

  /** Whether to call `applied` for records of the partition. */
  watches(partition: number): boolean {
    return this.#byPartition.has(partition);
  }

  applied({ buffer, keyStart, keyEnd, partition, offset }: RecordView): void {
    this.#byPartition.get(partition)?.written(buffer.subarray(keyStart, keyEnd), offset);
  }
}
