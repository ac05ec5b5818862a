import { writeInt64 } from '../../kafka/protocol/wire.ts';

/**
 * An aborted transaction, as a segment's transaction index stores it. The entries of an index are in the order of their
 * abort markers.
 */
export interface AbortedTransaction {
  readonly producerId: number;
  readonly firstOffset: number;
  /** The offset of the transaction's abort marker. */
  readonly lastOffset: number;
  /**
   * The log's last stable offset just after the abort marker was written. The transactions of later index entries all
   * start at or after this offset, so a search for transactions that start before it can stop at this entry.
   */
  readonly lastStableOffset: number;
}

/**
 * The size of an entry. Its fields, with their bytes, are: version 2, producerId 8, firstOffset 8, lastOffset 8,
 * lastStableOffset 8.
 */
const entryBytes = 34;
const entryVersion = 0;

export function writeAborted(transactions: readonly AbortedTransaction[]): Buffer {
  const buffer = Buffer.allocUnsafe(transactions.length * entryBytes);
  for (const [index, { producerId, firstOffset, lastOffset, lastStableOffset }] of transactions.entries()) {
    const at = index * entryBytes;
    buffer.writeInt16BE(entryVersion, at);
    writeInt64(buffer, producerId, at + 2);
    writeInt64(buffer, firstOffset, at + 10);
    writeInt64(buffer, lastOffset, at + 18);
    writeInt64(buffer, lastStableOffset, at + 26);
  }
  return buffer;
}

/** Decodes a transaction index. The caller must have verified its checksum. */
export function readAborted(buffer: Buffer): AbortedTransaction[] {
  const transactions: AbortedTransaction[] = [];
  for (let at = 0; at + entryBytes <= buffer.length; at += entryBytes) {
    transactions.push({
      producerId: Number(buffer.readBigInt64BE(at + 2)),
      firstOffset: Number(buffer.readBigInt64BE(at + 10)),
      lastOffset: Number(buffer.readBigInt64BE(at + 18)),
      lastStableOffset: Number(buffer.readBigInt64BE(at + 26)),
    });
  }
  return transactions;
}

/**
 * Returns the aborted transactions with records from `fromOffset` up to, but not including, `endOffset`. `lists` has
 * the entries of each segment, in order.
 */
export function abortedWithin(
  lists: Iterable<readonly AbortedTransaction[]>,
  fromOffset: number,
  endOffset: number,
): AbortedTransaction[] {
  const found: AbortedTransaction[] = [];
  for (const transactions of lists) {
    for (const transaction of transactions) {
      if (transaction.lastOffset >= fromOffset && transaction.firstOffset < endOffset) found.push(transaction);
      if (transaction.lastStableOffset >= endOffset) return found;
    }
  }
  return found;
}
