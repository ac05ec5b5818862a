import { BitacoraError } from '../../runtime/errors.ts';
import type { RecordSlices } from '../log.ts';
import { PartitionReader, passOn, type ReadableLog } from './partition-reader.ts';
import { ReadAhead } from './read-ahead.ts';

/** The window is small, because all tables of a node may be checked at once. */
export const checkWindowBytes = 4 * 1024 * 1024;

/**
 * Passes all records of a compacted topic to `onRecords`, for as long as `goesOn` returns true. A record may be removed
 * for the sake of one beyond the end, so the function reads on to the new ends until it meets no more holes.
 */
export async function readAllKeys(
  log: ReadableLog,
  onRecords: (slices: RecordSlices) => void,
  goesOn: () => boolean = () => true,
): Promise<void> {
  const positions: number[] = [];
  for (let hasHoles = true; hasHoles && goesOn(); ) {
    hasHoles = false;
    const ranges = (await log.ends()).map(({ partition, earliest, end }) => ({
      reader: new PartitionReader(log, partition),
      range: { from: Math.max(earliest, positions[partition] ?? 0), to: end },
    }));
    for await (const [partition, piece] of new ReadAhead({ bytesMax: () => checkWindowBytes }).pieces(ranges)) {
      if (piece.isLost) throw new BitacoraError('log_unavailable', 'The topic changed while it was read.');
      await passOn(piece.batches, onRecords);
      hasHoles ||= piece.hasHoles;
      positions[partition] = piece.to;
      if (!goesOn()) return;
    }
  }
}
