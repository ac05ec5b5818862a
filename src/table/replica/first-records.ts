import type { RecordView } from '../../store/store.ts';

/**
 * The keys that an owner checks for writes by other producers while it commits a batch of operations. Each key maps to the offset of its first record since the
 * operations ran, or to infinity if the node has applied no such record.
 */
export type KeyWatch = Map<string, number>;

/**
 * Notes the first offset at which each of some chosen keys is written. The owner of a partition uses it to detect that another producer wrote a key after an
 * operation ran, but before the operation's batch was appended.
 */
export class FirstRecords {
  readonly #byPartition = new Map<number, KeyWatch>();

  /**
   * Starts to watch the keys of the map `watch` in the partition. When the node next applies a record of such a key, the record's offset is stored in the map.
   * This replaces any earlier map for the partition. Pass undefined to stop.
   */
  watch(partition: number, watch: KeyWatch | undefined): void {
    if (watch === undefined) this.#byPartition.delete(partition);
    else this.#byPartition.set(partition, watch);
  }

  /** Whether to call `applied` for records of the partition. */
  watches(partition: number): boolean {
    return this.#byPartition.has(partition);
  }

  applied({ buffer, keyStart, keyEnd, partition, offset }: RecordView): void {
    const watch = this.#byPartition.get(partition);
    const name = buffer.toString('latin1', keyStart, keyEnd);
    if (watch?.get(name) === Number.POSITIVE_INFINITY) watch.set(name, offset);
  }
}
