// Compares the records that an earlier run has left in a repartition topic with the stream's source.
import type { Log } from '../../kafka/log.ts';
import { checkWindowBytes } from '../../kafka/read/all-keys.ts';
import { type OffsetRange, PartitionReader, passOn } from '../../kafka/read/partition-reader.ts';
import { recordsOf } from './task.ts';
import { originHeader, originOf, type SourceRecord } from './work.ts';

/** The source is read once for about this many origins. */
const originsAtOnce = 500_000;

/**
 * Returns of how many records in `between` the source still has the original. Records that 0.4.0 or an earlier release
 * has written name no original, so the result is then `some`.
 */
export async function findOriginals(source: Log, between: Log): Promise<'none' | 'some' | 'all'> {
  let hasAny = false;
  let lacksAny = false;
  for await (const origins of originsIn(between)) {
    if (origins.has('')) return 'some';
    const { size } = await missingIn(source, origins);
    hasAny ||= size < origins.size;
    lacksAny ||= size > 0;
    if (hasAny && lacksAny) return 'some';
  }
  return hasAny ? 'all' : 'none';
}

async function* originsIn(between: Log): AsyncGenerator<Set<string>> {
  let origins = new Set<string>();
  for (const { partition, earliest, end } of await between.ends()) {
    for await (const piece of piecesOf(between, partition, { from: earliest, to: end })) {
      for (const { headers } of piece) origins.add(new Map(headers).get(originHeader)?.toString() ?? '');
      if (origins.size < originsAtOnce) continue;
      yield origins;
      origins = new Set();
    }
  }
  yield origins;
}

async function missingIn(source: Log, origins: ReadonlySet<string>): Promise<Set<string>> {
  const missing = new Set(origins);
  const ranges = new Map<number, OffsetRange>();
  for (const origin of missing) {
    const [partition = 0, offset = 0] = origin.split(':').map(Number);
    const { from = offset, to = 0 } = ranges.get(partition) ?? {};
    ranges.set(partition, { from: Math.min(from, offset), to: Math.max(to, offset + 1) });
  }
  for (const { partition, earliest, end } of await source.ends()) {
    const { from = 0, to = 0 } = ranges.get(partition) ?? {};
    for await (const piece of piecesOf(source, partition, { from: Math.max(from, earliest), to: Math.min(to, end) })) {
      for (const record of piece) missing.delete(originOf(record));
    }
  }
  return missing;
}

/** Yields the committed records of a range, and perhaps some behind it. */
async function* piecesOf(log: Log, partition: number, range: OffsetRange): AsyncGenerator<SourceRecord[]> {
  const reader = new PartitionReader(log, partition);
  for (let { from } = range; from < range.to; ) {
    const { batches, to } = await reader.first({ from, to: range.to }, checkWindowBytes);
    const records: SourceRecord[] = [];
    await passOn(batches, (batch) => {
      for (const each of recordsOf(batch, '')) if (each.record.offset >= from) records.push(each);
    });
    yield records;
    from = to;
  }
}
