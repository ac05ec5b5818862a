import { copyBytes } from '../../runtime/copy-bytes.ts';
import type { Entries } from '../entries.ts';
import { type EntryCursor, entryBytes, toggleBeaten, writeEntry } from '../entry-layout.ts';
import { places } from './models.ts';
import type { Packer } from './packer.ts';

/**
 * Copies the entry at `reference` to a new place, and returns its reference there. The copy is packed with the current
 * model or with none, so an old model is unused once all entries have moved. It may call `entry.open`.
 */
export function copyEntry(entries: Entries, packer: Packer, reference: number, entry: EntryCursor): number {
  const { arena, hasIds } = entries;
  const { bytes, model } = entry;
  if (entry.isTombstone || model === packer.current) {
    const moved = arena.reserve(bytes);
    copyBytes(arena.chunkOf(moved), arena.positionOf(moved), entry.chunk.view, arena.positionOf(reference), bytes);
    return moved;
  }
  const { chunk, keyStart, keyEnd, valueEnd, partition, offset, timestampMs } = entry.open(places.passing);
  const expiresAtMs = entries.expiryToStore(entry.expiresAtMs);
  const record = {
    buffer: chunk.bytes,
    keyStart,
    keyEnd,
    valueStart: keyEnd,
    valueEnd,
    partition,
    offset,
    timestampMs,
    expiresAtMs,
    contentType: entry.contentType,
    hasHeaders: entry.isMarkedWithHeaders,
  };
  const packed = packer.pack(record, chunk.view, model !== 0);
  const newBytes = entryBytes(record, false, expiresAtMs, hasIds, packed);
  const moved = arena.reserve(newBytes);
  const target = arena.chunkOf(moved);
  writeEntry(target, arena.positionOf(moved), record, chunk.view, false, expiresAtMs, entry.id, packed);
  if (entry.isBeaten) toggleBeaten(target, arena.positionOf(moved));
  packer.savedBytes += bytes - newBytes;
  return moved;
}
