import { type Patterns, patternTextOf } from '../../../formats/records/record-marks.ts';
import type { BatchHeader } from '../../../kafka/protocol/record-batch.ts';
import { type KernelMemory, startKernel } from '../../../runtime/kernels.ts';
import { onDemand } from '../../../runtime/on-demand.ts';
import { type Block, type BlockJob, columnBytesPerRow, narrowColumns, wideColumns } from './block.ts';

type ColumnName = (typeof wideColumns)[number] | (typeof narrowColumns)[number];
type Constant =
  | ColumnName
  | 'bytesMax'
  | 'rowsMax'
  | 'patterns'
  | 'patternBytes'
  | 'typeNames'
  | 'folds'
  | 'rowsWithHeaders'
  | 'packed'
  | 'records';

interface Exports extends KernelMemory, Record<Constant, { readonly value: number }> {
  unpackLz4(size: number, start: number, limit: number): number;
  split(
    start: number,
    end: number,
    firstRow: number,
    count: number,
    baseOffset: number,
    lastDelta: number,
    timeMs: number,
    hasOwnTimes: number,
  ): number;
  sieve(count: number, end: number, number: number, isInField: number): void;
}

/** The records of a batch, which are unpacked already unless their codec is lz4. */
export interface KernelBatch {
  readonly header: BatchHeader;
  bytes: Buffer;
}

/** The host of kernels/block.ts. Each thread has one, which keeps nothing between calls but folded characters. */
export class BlockKernel {
  static readonly shared = onDemand(() => {
    const exports = startKernel<Exports>('block', { fold: (code: number) => kernel!.#fold(code) });
    const kernel: BlockKernel | undefined = exports && new BlockKernel(exports);
    return { kernel };
  });
  /** Begins with the records of the last block, until the next `read`. */
  readonly lastRecords: Buffer;
  readonly #exports: Exports;
  readonly #memory: Buffer;

  private constructor(exports: Exports) {
    this.#exports = exports;
    this.#memory = Buffer.from(exports.memory.buffer);
    this.lastRecords = this.#memory.subarray(exports.records.value);
  }

  /** Returns undefined if a batch is damaged or unusual, or if the block would be too large. */
  read(batches: readonly KernelBatch[], job: BlockJob, omitsRecords: boolean): Block | undefined {
    const { records, bytesMax, rowsMax, typeNames, split } = this.#exports;
    if (batches.reduce((sum, { header }) => sum + header.count, 0) > rowsMax.value) return undefined;
    const names = job.typeNames.map((name) => String.fromCharCode(name.length) + name);
    this.#memory.write(`${names.join('')}\0`, typeNames.value, 'latin1');
    const limit = records.value + Math.min(job.bytesMax, bytesMax.value);
    let start = records.value;
    let rows = 0;
    for (const batch of batches) {
      const { count, baseOffset, lastOffset, isLogAppendTime, baseTimestampMs, maxTimestampMs } = batch.header;
      const timeMs = isLogAppendTime ? maxTimestampMs : baseTimestampMs;
      const end = this.#unpack(batch, start, limit);
      if (end === 0) return undefined;
      if (!split(start, end, rows, count, baseOffset, lastOffset - baseOffset, timeMs, Number(!isLogAppendTime))) {
        return undefined;
      }
      start = end;
      rows += count;
    }
    for (const [number, patterns] of job.sieves.entries()) this.#sieve(rows, start, number, patterns);
    return this.#copyOut(rows, start - records.value, !omitsRecords, job.buffer);
  }

  /** Returns where the unpacked records end, or 0. */
  #unpack({ header: { codec }, bytes }: KernelBatch, start: number, limit: number): number {
    const { packed, unpackLz4 } = this.#exports;
    if (bytes.length > limit - start) return 0;
    this.#memory.set(bytes, codec === 'lz4' ? packed.value : start);
    return codec === 'lz4' ? unpackLz4(bytes.length, start, limit) : start + bytes.length;
  }

  #sieve(count: number, end: number, number: number, { texts, isInField }: Patterns): void {
    if (texts[0] === '') return;
    const { patterns, patternBytes, sieve } = this.#exports;
    this.#memory.fill(0, patterns.value, patterns.value + 2 * patternBytes.value);
    for (const [i, text] of texts.entries()) {
      this.#memory.write(text, patterns.value + i * patternBytes.value, 'utf16le');
    }
    sieve(count, end, number, Number(isInField));
  }

  #copyOut(count: number, recordBytes: number, hasRecords: boolean, given: ArrayBuffer): Block {
    const size = columnBytesPerRow * count + recordBytes;
    const target = size <= given.byteLength ? Buffer.from(given) : Buffer.allocUnsafeSlow(size);
    let at = 0;
    const append = (name: Constant, bytes: number): void => {
      const start = this.#exports[name].value;
      at += this.#memory.copy(target, at, start, start + bytes);
    };
    for (const name of wideColumns) append(name, 8 * count);
    for (const name of narrowColumns) append(name, 4 * count);
    if (hasRecords) append('records', recordBytes);
    return {
      buffer: target.buffer as ArrayBuffer,
      count,
      recordBytes,
      hasRecords,
      hasHeaders: this.#exports.rowsWithHeaders.value > 0,
      decoded: [],
    };
  }

  #fold(code: number): void {
    const text = code === 0 ? '' : patternTextOf(code);
    // An entry of zeros would count as unknown, so one without units has a mark after its end.
    const entry = text.length > 4 ? '\uffff'.repeat(4) : text || '\0\uffff';
    this.#memory.write(entry, this.#exports.folds.value + 8 * code, 'utf16le');
  }
}
