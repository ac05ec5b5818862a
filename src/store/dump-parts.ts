import type { Entries } from './entries.ts';
import type { OrderedIndex } from './ordered-index.ts';

export const idBytes = 4;
const idsPerPiece = 65_536;

/** Identifies a part of a dump. A reader ignores a part whose name or version it does not know. */
export interface PartName {
  readonly name: string;
  readonly version: number;
}

/** A sort order that is stored after the entries of a dump and refers to them by id. It only saves time, since it can be rebuilt from the entries. */
export interface DumpPart extends PartName {
  /** The part's bytes. Iteration begins after the dump has taken its last entry. The store may change between two pieces. */
  readonly pieces: Iterable<Buffer>;
}

/** Keeps sort orders, such as indexes of fields, that live outside the store but are saved in its snapshots. */
export interface PartKeeper {
  /** Starts saving the sort orders. It is called before the dump takes its first entry. `end` is always called afterwards, even if the dump fails. */
  beginDump(): { readonly parts: readonly DumpPart[]; end(): void };
  /** The parts that the keeper would save if a dump began now. */
  readonly ready: readonly PartName[];
  /** The parts that the keeper can use from a snapshot. */
  readonly wanted: readonly PartName[];
  /** Hands a saved part to the keeper. It is called after the store has been filled, and before the store changes. */
  restored(name: PartName, pieces: readonly Buffer[]): void;
}

export const keyOrderName: PartName = { name: 'keys', version: 1 };

/**
 * Yields the ids in the order of their keys, in pieces. The store may change between pieces. A key that exists the whole time appears exactly once. A
 * key that is added or dropped meanwhile may or may not appear.
 */
export function* keyOrderPieces(index: OrderedIndex, entries: Entries): Generator<Buffer, void> {
  for (let first = Buffer.alloc(0); ; ) {
    const piece = Buffer.allocUnsafeSlow(Math.min(idsPerPiece, index.count) * idBytes);
    const bytes = index.copyFrom(first, piece);
    if (bytes === 0) return;
    // Appending a zero byte to the last key gives the lowest key that can follow it.
    first = Buffer.from(`${entries.textOf(piece.readUInt32LE(bytes - idBytes))}\0`, 'latin1');
    yield piece.subarray(0, bytes);
  }
}
