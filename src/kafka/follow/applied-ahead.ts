import type { RecordSlices } from '../log.ts';

interface Range {
  readonly from: number;
  readonly to: number;
  readonly producerId: number | undefined;
  readonly producerEpoch: number | undefined;
}

/** The most batches of a partition that are applied ahead of the reader. A reader that is further behind is stuck, and later batches wait for it. */
const rangesMax = 1_000;

/**
 * The batches of this process that were applied when Kafka acknowledged them, and that the reader has yet to deliver. An unclean election
 * can put other records in their place. The reader would not notice that, because it has not read them.
 */
export class AppliedAhead {
  /** The offset ranges of the applied batches, by partition and in order. */
  readonly #ranges = new Map<number, Range[]>();

  /** Notes a batch that is about to be applied ahead of the reader. Returns false if the batch must wait for the reader instead. */
  add({ partition, offsets, nextOffset, producerId, producerEpoch }: RecordSlices): boolean {
    const ranges = this.#ranges.get(partition) ?? [];
    if (ranges.length >= rangesMax) return false;
    ranges.push({ from: offsets[0]!, to: nextOffset, producerId, producerEpoch });
    this.#ranges.set(partition, ranges);
    return true;
  }

  /** Compares what the reader found before `nextOffset` with the batches that were applied ahead. Without `producer`, the reader found a gap. */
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
