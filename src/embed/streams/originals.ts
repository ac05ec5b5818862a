import type { Log } from '../../kafka/log.ts';
import { checkWindowBytes } from '../../kafka/read/all-keys.ts';
import { PartitionReader, passOn } from '../../kafka/read/partition-reader.ts';
import { addToCount } from '../../runtime/maps.ts';

/** This many different timestamps take about 50 MB. */
const timestampsMax = 1_000_000;

/**
 * Whether the source still has the original of each record in the repartition topic `between`. A regrouped record has
 * only its timestamp in common with its original. With `mayMultiply`, one original may stand for several records.
 */
export async function hasAllOriginals(source: Log, between: Log, mayMultiply: boolean): Promise<boolean> {
  const wanted = new Map<number, number>();
  let oldestMs = Infinity;
  for await (const timestampsMs of timestampsIn(between)) {
    for (const each of timestampsMs) {
      addToCount(wanted, each, 1);
      oldestMs = Math.min(oldestMs, each);
    }
    if (wanted.size > timestampsMax) return false;
  }
  if (wanted.size === 0) return true;
  // Kafka gives negative times other meanings.
  for await (const timestampsMs of timestampsIn(source, oldestMs < 0 ? undefined : oldestMs)) {
    for (const each of timestampsMs) {
      if (mayMultiply) wanted.delete(each);
      else if (wanted.has(each)) addToCount(wanted, each, -1);
    }
    if (wanted.size === 0) return true;
  }
  return false;
}

/** Yields the timestamps of a topic's committed records, piece by piece. It may leave out those before `sinceMs`. */
async function* timestampsIn(log: Log, sinceMs?: number): AsyncGenerator<number[]> {
  const ends = await log.ends();
  const starts = await log.firstOffsetsSince(ends.map(() => sinceMs));
  for (const { partition, earliest, end } of ends) {
    const reader = new PartitionReader(log, partition);
    for (let from = starts[partition] ?? earliest; from < end; ) {
      const { batches, to } = await reader.first({ from, to: end }, checkWindowBytes);
      const found: number[] = [];
      await passOn(batches, ({ count, offsets, timestampsMs }) => {
        for (let i = 0; i < count; i += 1) if (offsets[i]! >= from) found.push(timestampsMs[i]!);
      });
      yield found;
      from = to;
    }
  }
}
