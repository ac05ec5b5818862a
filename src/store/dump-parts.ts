import type { Entries } from './entries.ts';
import type { OrderedIndex } from './ordered-index.ts';

export const idBytes = 4;
const idsPerPiece = 65_536;

/**
 * Identifies an optional section of a snapshot, such as a saved index. When a snapshot is restored, a section with an
 * unknown name or version is ignored.
 */
export interface PartName {
  readonly name: string;
  readonly version: number;
}

/**
 * An optional section of a snapshot that holds a sort order: the order of the keys, or an index of fields. It follows
 * the entries and refers to them by id. It only saves time, since the order can be rebuilt from the entries.
 */
export interface DumpPart extends PartName {
  /**
   * The bytes of this section of the snapshot, in pieces. The snapshot writer iterates over them after it has copied
   * all of the store's entries. The iterator must tolerate writes to the store between two pieces.
   */
  readonly pieces: Iterable<Buffer>;
}

/**
 * An owner of sort orders that live outside the store, such as indexes of fields. Through this interface, they are
 * saved in snapshots and restored.
 */
export interface PartKeeper {
  /**
   * Starts saving the indexes for a snapshot. It is called before the first entry is copied from the store. `end` is
   * always called afterwards, even if the snapshot fails.
   */
  beginDump(): { readonly parts: readonly DumpPart[]; end(): void };
  /** The names of the indexes that are fully built, so that a snapshot begun now would include them. */
  readonly ready: readonly PartName[];
  /** The names of the indexes that should be restored if a snapshot has them. */
  readonly wanted: readonly PartName[];
  /**
   * Receives an index that was read from a snapshot. It is called after the store's entries have been restored, and
   * before the store changes.
   */
  restored(name: PartName, pieces: readonly Buffer[]): void;
}

export const keyOrderName: PartName = { name: 'keys', version: 1 };

/**
 * Yields the ids in the order of their keys, in pieces. The store may change between pieces. A key that exists the
 * whole time appears exactly once. A key that is added or dropped meanwhile may or may not appear.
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
