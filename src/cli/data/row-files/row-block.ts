import { lengthBytes, packedEnd, packedLength, packedRowsMax } from '../../../formats/packed-rows.ts';
import type { Row } from './row.ts';

/** A block ends with the row that takes it beyond this size. */
export const blockBytes = 512 * 1024;
/** `copyWords` reads and writes up to this many bytes beyond the end of what it copies. */
export const overrunBytes = 3;

/** Rows of a file as bytes, about as many as fit into one request. */
export class RowBlock {
  /** The keys and the JSON of the values, as packed rows. */
  readonly bytes: Buffer<ArrayBuffer>;
  /** Whether some value is a JSON string, which a table may store without its quotes. */
  readonly hasStrings: boolean;
  readonly #lines: readonly number[];

  constructor(bytes: Buffer<ArrayBuffer>, lines: readonly number[], hasStrings: boolean) {
    this.bytes = bytes;
    this.hasStrings = hasStrings;
    this.#lines = lines;
  }

  get length(): number {
    return this.#lines.length;
  }

  rows(): Row[] {
    const { bytes } = this;
    let end = 0;
    const next = (): string => {
      const start = end + lengthBytes;
      end = packedEnd(bytes, end);
      return bytes.toString('utf8', start, end);
    };
    return this.#lines.map((line) => ({ line, key: next(), json: next() }));
  }
}

export async function* rowsOfBlocks(blocks: AsyncIterable<RowBlock>): AsyncIterable<readonly Row[]> {
  for await (const block of blocks) yield block.rows();
}

/**
 * Collects rows into blocks. For each row, a reader calls `beginKey`, `beginValue` and `endRow`. In between, it adds
 * text with `write`, or calls `reserve` and puts bytes at `at` itself.
 */
export class BlockWriter {
  bytes = Buffer.allocUnsafeSlow(64 * 1024);
  view = viewOf(this.bytes);
  at = 0;
  #textStart = 0;
  #lines: number[] = [];
  #hasStrings = false;

  /** Makes room for this many more bytes. It may replace `bytes` and `view`. */
  reserve(count: number): void {
    const needed = this.at + count + 2 * lengthBytes + overrunBytes;
    if (needed <= this.bytes.length) return;
    const bytes = Buffer.allocUnsafeSlow(2 * needed);
    this.bytes.copy(bytes, 0, 0, this.at);
    this.bytes = bytes;
    this.view = viewOf(bytes);
  }

  write(text: string): void {
    this.reserve(3 * text.length);
    this.at += this.bytes.write(text, this.at);
  }

  copy(source: DataView, start: number, end: number): void {
    this.reserve(end - start);
    this.at = copyWords(source, start, end, this.view, this.at);
  }

  beginKey(): void {
    this.at += lengthBytes;
    this.#textStart = this.at;
  }

  beginValue(): void {
    this.#endText();
    this.beginKey();
  }

  /** Returns the block if this row has filled it. */
  endRow(line: number): RowBlock | undefined {
    this.#endText();
    if (this.bytes[this.#textStart] === 0x22) this.#hasStrings = true;
    return this.#lines.push(line) === packedRowsMax || this.at > blockBytes ? this.take() : undefined;
  }

  /** Adds a whole row, and returns the block if the row has filled it. */
  addRow({ line, key, json }: Row): RowBlock | undefined {
    this.beginKey();
    this.write(key);
    this.beginValue();
    this.write(json);
    return this.endRow(line);
  }

  /** Returns the rows collected since the last block as a new block, or undefined if there are none. */
  take(): RowBlock | undefined {
    if (this.at === 0) return undefined;
    const block = new RowBlock(Buffer.from(this.bytes.subarray(0, this.at)), this.#lines, this.#hasStrings);
    this.#lines = [];
    this.#hasStrings = false;
    this.at = 0;
    return block;
  }

  #endText(): void {
    this.view.setInt32(this.#textStart - lengthBytes, packedLength(this.at - this.#textStart), true);
  }
}

export function viewOf(bytes: Buffer): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/**
 * Copies four bytes at a time, and returns the end of the copy. For short texts, that is faster than a call of `copy`.
 * Both views need `overrunBytes` to spare.
 */
export function copyWords(source: DataView, start: number, end: number, target: DataView, at: number): number {
  for (let from = start, to = at; from < end; from += 4, to += 4) {
    target.setInt32(to, source.getInt32(from, true), true);
  }
  return at + end - start;
}
