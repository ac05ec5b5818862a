import type { StretchBatch } from '../../../kafka/log.ts';
import { uvarintBytes, writeUvarint, zigzag } from '../../../kafka/protocol/batch-encoder.ts';
import { batchHeaderBytes, sealBatch } from '../../../kafka/protocol/record-batch.ts';
import { getOrAdd } from '../../../runtime/maps.ts';
import type { MarkedSlices } from '../blocks/marked-slices.ts';
import type { TimeMark } from './excerpt.ts';

/** Collects some records of one block, and copies them into a batch. It is valid as long as the block is. */
export class Picks {
  count = 0;
  readonly #steps = new Map<MarkedSlices, Uint8Array>();

  /** Records may be added in any order, and twice. */
  add(slices: MarkedSlices, i: number): void {
    const isPicked = getOrAdd(this.#steps, slices, () => new Uint8Array(slices.count));
    this.count += 1 - isPicked[i]!;
    isPicked[i] = 1;
  }

  addAll(other: Picks): void {
    other.#forEach((slices, i) => this.add(slices, i));
  }

  /** Returns a batch for the offsets from `from` up to `to`. Timestamps must lie within 2^52 after the base. */
  toBatch(from: number, to: number, baseTimestampMs: number, maxTimestampMs: number): Buffer {
    const sizeOf = (slices: MarkedSlices, i: number): number =>
      1 +
      uvarintBytes(zigzag(slices.timestampsMs[i]! - baseTimestampMs)) +
      uvarintBytes(zigzag(slices.offsets[i]! - from)) +
      uvarintBytes(zigzag(slices.keyLengths[i]!)) +
      (endOf(slices, i) - slices.keyStarts[i]!);
    let bytes = batchHeaderBytes;
    this.#forEach((slices, i) => {
      const size = sizeOf(slices, i);
      bytes += uvarintBytes(zigzag(size)) + size;
    });
    const batch = Buffer.allocUnsafeSlow(bytes);
    let at = batchHeaderBytes;
    this.#forEach((slices, i) => {
      at = writeUvarint(batch, zigzag(sizeOf(slices, i)), at);
      batch[at] = 0;
      at = writeUvarint(batch, zigzag(slices.timestampsMs[i]! - baseTimestampMs), at + 1);
      at = writeUvarint(batch, zigzag(slices.offsets[i]! - from), at);
      at = writeUvarint(batch, zigzag(slices.keyLengths[i]!), at);
      at += slices.buffer.copy(batch, at, slices.keyStarts[i], endOf(slices, i));
    });
    const facts = { codecId: 0, count: this.count, lastOffsetDelta: to - 1 - from, baseTimestampMs, maxTimestampMs };
    sealBatch(batch, { baseOffset: from }, facts);
    return batch;
  }

  /**
   * Returns as few marks as rank the picked records as the block's batches do: one before each record that is earlier
   * than a batch before it, and one at the end.
   */
  marksFor(batches: readonly StretchBatch[], futureMs: number): TimeMark[] {
    const marks: TimeMark[] = [];
    let passed = 0;
    let maxTimestampMs = Number.NEGATIVE_INFINITY;
    const passUpTo = (offset: number): void => {
      for (; passed < batches.length && batches[passed]!.nextOffset <= offset; passed += 1) {
        const ms = batches[passed]!.maxTimestampMs;
        if (ms < futureMs) maxTimestampMs = Math.max(maxTimestampMs, ms);
      }
    };
    const mark = (): void => void marks.push({ nextOffset: batches[passed - 1]!.nextOffset, maxTimestampMs });
    this.#forEach(({ offsets, timestampsMs }, i) => {
      passUpTo(offsets[i]!);
      if (timestampsMs[i]! < maxTimestampMs && marks.at(-1)?.maxTimestampMs !== maxTimestampMs) mark();
    });
    passUpTo(Number.POSITIVE_INFINITY);
    if (passed > 0) mark();
    return marks;
  }

  #forEach(visit: (slices: MarkedSlices, i: number) => void): void {
    for (const [slices, isPicked] of [...this.#steps].sort(([a], [b]) => a.nextOffset - b.nextOffset)) {
      for (let i = isPicked.indexOf(1); i >= 0; i = isPicked.indexOf(1, i + 1)) visit(slices, i);
    }
  }
}

/** A record without headers ends with their count. */
export function endOf({ valueStarts, valueLengths, headerLengths }: MarkedSlices, i: number): number {
  return valueStarts[i]! + Math.max(0, valueLengths[i]!) + Math.max(1, headerLengths![i]!);
}
