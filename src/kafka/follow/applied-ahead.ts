import type { RecordSlices } from '../log.ts';

interface Range {
  readonly from: number;
  readonly to: number;
  readonly producerId: number | undefined;
  readonly producerEpoch: number | undefined;
}

/**
 * A node applies its own writes as soon as Kafka acknowledges them, and remembers each batch's offset range until the
 * reader has fetched that batch. This is the most ranges that it remembers for one partition. At this limit the reader
 * is probably stuck, so further batches are applied only once they are fetched.
 */
const rangesMax = 1_000;

/**
 * Tracks this process's batches that were applied on Kafka's acknowledgement, before the reader fetched them. An
 * unclean leader election can replace such a batch with other records. The reader alone would not notice that, because
 * it never saw the original batch.
 */
export class AppliedAhead {
  /** The offset ranges of the applied batches, by partition and in order. */
  readonly #ranges = new Map<number, Range[]>();

  /**
   * Remembers an acknowledged batch that is about to be applied before the reader has fetched it. Returns false if too
   * many are pending: do not apply it then.
   */
  add({ partition, offsets, nextOffset, producerId, producerEpoch }: RecordSlices): boolean {
    const ranges = this.#ranges.get(partition) ?? [];
    if (ranges.length >= rangesMax) return false;
    ranges.push({ from: offsets[0]!, to: nextOffset, producerId, producerEpoch });
    this.#ranges.set(partition, ranges);
    return true;
  }

  /**
   * Decides what to do with fetched records that end at `nextOffset`. Returns `new` if they still have to be applied,
   * and `applied` if they were applied when Kafka acknowledged them. Returns `replaced` if the topic no longer has the
   * batch that was applied at these offsets. Omit `producer` if the reader found a gap instead of records.
   */
  judge(
    partition: number,
    nextOffset: number,
    producer?: Pick<RecordSlices, 'producerId' | 'producerEpoch'>,
  ): 'new' | 'applied' | 'replaced' {
    const ranges = this.#ranges.get(partition);
    const first = ranges?.[0];
    if (first === undefined || nextOffset <= first.from) return 'new';
    const isSame = producer?.producerId === first.producerId && producer?.producerEpoch === first.producerEpoch;
    if (!isSame || nextOffset > first.to) return 'replaced';
    if (nextOffset === first.to) ranges!.shift();
    return 'applied';
  }
}
