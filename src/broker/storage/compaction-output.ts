import { type BatchHeader, readHeader } from '../../kafka/protocol/record-batch.ts';
import type { AbortedTransaction } from './aborted-transactions.ts';
import type { ScannedBatch } from './batch-scan.ts';
import { cleanedSuffix } from './file-names.ts';
import { Segment } from './segment.ts';

const writeBytes = 256 * 1024;

/**
 * Writes the segments that replace a group of compacted segments. One segment is enough, unless batches grow when they
 * are rewritten.
 */
export class CompactionOutput {
  readonly #folder: string;
  readonly #segmentBytesMax: number;
  readonly #indexIntervalBytes: () => number;
  readonly #segments: Segment[] = [];
  #pending: { readonly bytes: Buffer; readonly header: BatchHeader }[] = [];
  #pendingBytes = 0;
  #isUnchanged = true;

  constructor(
    folder: string,
    baseOffset: number,
    options: { readonly segmentBytesMax: number; readonly indexIntervalBytes: () => number },
  ) {
    this.#folder = folder;
    this.#segmentBytesMax = options.segmentBytesMax;
    this.#indexIntervalBytes = options.indexIntervalBytes;
    this.#begin(baseOffset);
  }

  /** Whether all batches were kept as they were. */
  get isUnchanged(): boolean {
    return this.#isUnchanged;
  }

  /** Copies a batch to the output unchanged. */
  keep({ header, buffer, at }: ScannedBatch): void {
    this.#add(Buffer.from(buffer.subarray(at, at + header.bytes)), header);
  }

  /** Adds a rewritten batch to the output in place of the original. */
  rewrite(bytes: Buffer): void {
    this.#isUnchanged = false;
    this.#add(bytes, readHeader(bytes));
  }

  /** Records that a batch was left out, so that the output counts as changed. */
  drop(): void {
    this.#isUnchanged = false;
  }

  /** Notes an aborted transaction, whose marker must be the batch that was added last. */
  noteAborted(transaction: AbortedTransaction): void {
    this.#segments.at(-1)!.noteAborted(transaction);
  }

  get segments(): readonly Segment[] {
    return this.#segments;
  }

  /**
   * Writes the remaining batches and forces all output files to the disk. The files become part of the partition only
   * later, when compaction replaces the old segments with them.
   */
  async finish(times: { readonly firstAppendMs: number; readonly lastAppendMs: number }): Promise<void> {
    this.#write();
    for (const segment of this.#segments) {
      segment.noteTimes(times.firstAppendMs, times.lastAppendMs);
      await segment.sync();
      segment.closeWriting();
    }
  }

  /** Closes the files and returns their paths, for deletion. */
  discard(): string[] {
    for (const segment of this.#segments) segment.release();
    return this.#segments.map(({ logPath }) => logPath);
  }

  #begin(baseOffset: number): void {
    const segment = new Segment(this.#folder, baseOffset, this.#indexIntervalBytes, cleanedSuffix);
    segment.create();
    this.#segments.push(segment);
  }

  #add(bytes: Buffer, header: BatchHeader): void {
    const segment = this.#segments.at(-1)!;
    const bytesBefore = segment.bytes + this.#pendingBytes;
    if (bytesBefore > 0 && bytesBefore + bytes.length > this.#segmentBytesMax) {
      this.#write();
      segment.closeWriting();
      this.#begin(header.baseOffset);
    }
    this.#pending.push({ bytes, header });
    this.#pendingBytes += bytes.length;
    if (this.#pendingBytes >= writeBytes) this.#write();
  }

  #write(): void {
    const segment = this.#segments.at(-1)!;
    if (this.#pending.length > 0) segment.write(Buffer.concat(this.#pending.map(({ bytes }) => bytes)));
    for (const { header } of this.#pending) segment.note(header, 0);
    this.#pending = [];
    this.#pendingBytes = 0;
  }
}
