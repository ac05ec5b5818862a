import type { Entries } from './entries.ts';
import type { OrderedIndex } from './ordered-index.ts';

export const idBytes = 4;
const idsPerPiece = 65_536;

/** A reader ignores a part whose name or version it does not know. */
export interface PartName {
  readonly name: string;
  readonly version: number;
}

/** An order that follows the entries of a dump and refers to them by id. It only saves time, since the entries are enough to rebuild it. */
export interface DumpPart extends PartName {
  /** Begins after the last entry has been taken. The store may change between two pieces. */
  readonly pieces: Iterable<Buffer>;
}

/** Has orders outside of the store that belong into its snapshots. */
export interface PartKeeper {
  /** Called before the first entry is taken. `end` follows, also if the dump fails. */
  beginDump(): { readonly parts: readonly DumpPart[]; end(): void };
  /** The parts that a dump would have now. */
  readonly ready: readonly PartName[];
  /** The parts that it can use. */
  readonly wanted: readonly PartName[];
  /** Called when the store has been filled, before it changes. */
  restored(name: PartName, pieces: readonly Buffer[]): void;
}

export const keyOrderName: PartName = { name: 'keys', version: 1 };

/** The ids in the order of their keys. It has each key once that the store has from the first piece to the last, and may have others. */
export function* keyOrderPieces(index: OrderedIndex, entries: Entries): Generator<Buffer, void> {
  for (let first = Buffer.alloc(0); ; ) {
    const piece = Buffer.allocUnsafeSlow(Math.min(idsPerPiece, index.count) * idBytes);
    const bytes = index.copyFrom(first, piece);
    if (bytes === 0) return;
    // No key lies between a key and the same one with a zero byte after it.
    first = Buffer.from(`${entries.textOf(piece.readUInt32LE(bytes - idBytes))}\0`, 'latin1');
    yield piece.subarray(0, bytes);
  }
}
