import type { RecordView } from '../../store/store.ts';

/** Maps each key of an owner's batch to the offset of its first record since the watch began, or to infinity if it has had none. */
export type KeyWatch = Map<string, number>;

/**
 * Records the first offset at which each watched key is written. The owner of a partition uses it to detect that another producer wrote a key after an
 * operation ran, but before the operation's batch was appended.
 */
export class FirstRecords {
  readonly #byPartition = new Map<number, KeyWatch>();

  /** Sets the partition's watch, in place of any earlier one. Pass undefined to end the watch. */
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
