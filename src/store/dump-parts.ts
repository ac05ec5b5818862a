import type { Entries } from './entries.ts';
import type { OrderedIndex } from './ordered-index.ts';

export const idBytes = 4;
const idsPerPiece = 65_536;

/** Identifies an optional part of a dump, such as a saved index. When a dump is restored, a part with an unknown name or version is ignored. */
export interface PartName {
  readonly name: string;
  readonly version: number;
}

/** A sort order that is stored after the entries of a dump and refers to them by id. It only saves time, since it can be rebuilt from the entries. */
export interface DumpPart extends PartName {
  /** The part's bytes. Iteration begins after the dump has taken its last entry. The store may change between two pieces. */
  readonly pieces: Iterable<Buffer>;
}

/** An owner of sort orders that live outside the store, such as indexes of fields. Through this interface, they are saved in snapshots and restored. */
export interface PartKeeper {
  /** Starts saving the sort orders. It is called before the dump takes its first entry. `end` is always called afterwards, even if the dump fails. */
  beginDump(): { readonly parts: readonly DumpPart[]; end(): void };
  /** The names of the sort orders that could be saved if a dump began now. */
  readonly ready: readonly PartName[];
  /** The names of the sort orders that should be restored if a snapshot has them. */
  readonly wanted: readonly PartName[];
  /** Receives a sort order that was read from a snapshot. It is called after the store's entries have been restored, and before the store changes. */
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
