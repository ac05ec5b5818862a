import { paced } from '../../runtime/turns.ts';
import type { Brokers } from '../connection/brokers.ts';
import type { Stretch, StretchRequest } from '../log.ts';
import { KafkaError } from '../protocol/errors.ts';
import { hasSoundCrc, recordBytes } from '../protocol/record-batch.ts';
import { WireError } from '../protocol/wire.ts';
import { BatchColumns } from './batch-columns.ts';
import { type FetchOptions, nextBatches, unpackedBytesMax } from './single-fetch.ts';
import { TransactionFilter } from './transaction-filter.ts';

const fetchBytesMax = 1024 * 1024;
/**
 * The limit for the decompressed bytes that one call of `readStretch` reads. Compressed batches may unpack to far more
 * than was fetched.
 */
const readBytesMax = 4 * fetchBytesMax;

/**
 * Implements `Log.readStretch`: fetches some records from the offset `from` towards `to`, and passes them to
 * `onRecords`. A retriable error can occur only before any record is delivered, so a retry never delivers a record
 * twice.
 */
export async function readStretch(
  brokers: Brokers,
  topic: string,
  { partition, from, to, onRecords }: StretchRequest,
  { bytesMax = fetchBytesMax, isolation = 'read_committed' }: FetchOptions = {},
): Promise<Stretch | undefined> {
  const fetched = await nextBatches(brokers, { topic, partition, offset: from }, { bytesMax, isolation });
  if (fetched === undefined) return undefined;
  const { batches, count } = fetched.found;
  if (count === 0) {
    if (fetched.end < to) throw new KafkaError('OFFSET_NOT_AVAILABLE', `partition ${partition} has a new leader`);
    return { first: from, next: to, bytes: 0, hasHoles: true };
  }
  const filter = new TransactionFilter(isolation === 'read_committed' ? fetched.aborted : null);
  const columns = new BatchColumns();
  const pace = paced();
  const stretch = { first: from, next: from, bytes: 0, hasHoles: false };
  for (const { at, header } of batches) {
    const { baseOffset, lastOffset } = header;
    if (baseOffset > stretch.next) stretch.hasHoles = true;
    if (baseOffset >= to) return { ...stretch, next: to };
    if (!hasSoundCrc(fetched.bytes, at, header.bytes)) {
      throw new WireError(`the batch at offset ${baseOffset} of partition ${partition} has a wrong CRC`);
    }
    if (header.count <= lastOffset - baseOffset) stretch.hasHoles = true;
    stretch.first = Math.min(stretch.first, baseOffset);
    stretch.next = lastOffset + 1;
    stretch.bytes += header.bytes;
    if (!filter.drops(header) && header.count > 0) {
      const records = await recordBytes(fetched.bytes, at, header, unpackedBytesMax);
      stretch.bytes += Math.max(0, records.length - header.bytes);
      columns.start(partition, records, header, baseOffset);
      for (let slices = columns.next(); slices !== undefined; slices = columns.next()) {
        await onRecords(slices);
        await pace();
      }
    }
    if (stretch.next >= to || stretch.bytes >= readBytesMax) break;
    await pace();
  }
  return stretch;
}
