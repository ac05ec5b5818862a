import type { FileText } from './file-text.ts';
import { RowError } from './row.ts';
import { overrunBytes, viewOf } from './row-block.ts';

/** A file with a longer row is read as text instead. As bytes, the row would be parsed again for each new piece. */
const rowBytesMax = 512 * 1024;

/**
 * Thrown when the fast parser, which works on bytes, cannot handle a file. The slower parser, which works on decoded
 * text, then reads the file and decides whether it has a fault.
 */
export class UnusualFile extends RowError {
  constructor() {
    super('the file changed while it was read: load it again when it is complete');
  }
}

/**
 * Returns the result of checking a file as bytes, or undefined if the file must be checked again as decoded text. Only
 * that second check reports faults, so that a file has the same first fault whatever its form.
 */
export function unlessUnusual<T>(checking: Promise<T>): Promise<T | undefined> {
  return checking.catch((error: unknown) => {
    if (error instanceof RowError) return undefined;
    throw error;
  });
}

/** A part of a file's text, in UTF-8. A reader takes the lines in `bytes[at, end)`, and advances `at`. */
export class ByteWindow {
  bytes = Buffer.alloc(0);
  view = viewOf(this.bytes);
  at: number;
  /** The position after the last line feed. */
  end = 0;
  #filled = 0;

  constructor(start = 0) {
    this.at = start;
  }

  /** Moves the window through `text`, and yields whenever it has more lines. Unread bytes stay in the window. */
  async *moves(text: FileText, isChecked: boolean): AsyncIterable<void> {
    for await (const piece of text.utf8Pieces()) {
      this.#add(piece);
      if (this.at < this.end) yield;
      if (!isChecked && this.#filled - this.at > rowBytesMax) throw new UnusualFile();
    }
    if (this.at < this.#filled) throw new UnusualFile();
  }

  #add(piece: Buffer): void {
    const old = this.bytes;
    const taken = Math.min(this.at, this.#filled);
    const kept = this.#filled - taken;
    this.#filled = kept + piece.length;
    if (this.#filled + overrunBytes > old.length) {
      this.bytes = Buffer.alloc(2 * this.#filled + overrunBytes);
      this.view = viewOf(this.bytes);
    }
    old.copy(this.bytes, 0, taken, taken + kept);
    piece.copy(this.bytes, kept);
    this.at -= taken;
    this.end = this.bytes.subarray(0, this.#filled).lastIndexOf(0x0a) + 1;
  }
}
