import { randomBytes } from 'node:crypto';
import type { FileHandle } from 'node:fs/promises';
import * as files from 'node:fs/promises';
import { dirname } from 'node:path';
import { move, syncFolder } from '../../runtime/files.ts';
import { pacedInBackground } from '../../runtime/turns.ts';
import { valuesAmong } from '../copies.ts';
import { copyOfDrops } from '../drops.ts';
import type { DumpPart } from '../dump-parts.ts';
import type { EntryBlock, StoreDump } from '../store-dump.ts';
import { checksum, transferFully } from './file-bytes.ts';
import {
  type BlockRow,
  encodeHeader,
  encodeTail,
  type PartRow,
  type SnapshotHeader,
  type SnapshotSummary,
  totalsOf,
} from './snapshot-format.ts';

/** The file system, which tests replace. */
export type SnapshotDisk = Pick<typeof files, 'open' | 'rename' | 'rm'>;

/**
 * The fields of the summary that are known only after the last entry is dumped, such as the offsets up to which the
 * dump may contain records.
 */
export type SnapshotReach = Pick<
  SnapshotSummary,
  'knownTo' | 'leaderEpochs' | 'schemas' | 'seenSchemas' | 'readsBareEvents' | 'overruns'
>;

export interface SnapshotWriting {
  readonly path: string;
  readonly header: SnapshotHeader;
  readonly dump: StoreDump;
  /**
   * Extra sections of the snapshot, such as indexes of fields. They are written after the store's entries and its key
   * order.
   */
  readonly parts?: readonly DumpPart[] | undefined;
  /**
   * Returns the fields of the snapshot's summary that are known only at the end. The writer calls it after taking the
   * last entry from the store.
   */
  readonly reach: () => SnapshotReach;
  readonly signal: AbortSignal;
  /** Is called whenever the disk has taken another piece. */
  readonly onProgress?: (() => void) | undefined;
  readonly disk?: SnapshotDisk;
}

export interface WrittenSnapshot {
  readonly bytes: number;
  /** The number of keys with a value. */
  readonly keys: number;
}

/** The name of an unfinished snapshot contains this text. */
export const unfinishedInfix = '.tmp-';
/**
 * The writer syncs the file after this many bytes. A single sync of a large file would take so long that the disk would
 * seem to hang.
 */
const syncEveryBytes = 128 * 1024 * 1024;

/**
 * Writes a snapshot in the background. It dumps the store in short slices of time, and writes one block
 * while it fills the next. The file has a temporary name until it is complete and synced, and then replaces the
 * previous snapshot. If anything fails or `signal` aborts, the temporary file is removed and the previous snapshot
 * remains.
 */
export async function writeSnapshot(writing: SnapshotWriting): Promise<WrittenSnapshot> {
  const { path, signal, disk = files } = writing;
  const unfinished = `${path}${unfinishedInfix}${process.pid}-${randomBytes(6).toString('hex')}`;
  // Other users must not read the values or the hash seed.
  const handle = await disk.open(unfinished, 'wx', 0o600);
  try {
    let written: WrittenSnapshot;
    try {
      written = await writeAll(handle, writing);
      await handle.datasync();
    } finally {
      await handle.close();
    }
    signal.throwIfAborted();
    await move(unfinished, path, disk);
    await syncFolder(dirname(path), disk);
    return written;
  } catch (error) {
    await disk.rm(unfinished, { force: true }).catch(() => {});
    throw error;
  }
}

async function writeAll(
  handle: FileHandle,
  { header, dump, parts: others = [], reach, signal, onProgress }: SnapshotWriting,
): Promise<WrittenSnapshot> {
  const rows: BlockRow[] = [];
  const pace = pacedInBackground();
  let position = 0;
  const write = async (parts: readonly Buffer[]): Promise<void> => {
    const start = position;
    position += parts.reduce((sum, { length }) => sum + length, 0);
    await transferFully(async (left, at) => (await handle.writev(left, at)).bytesWritten, parts, start);
    if (Math.floor(position / syncEveryBytes) > Math.floor(start / syncEveryBytes)) await handle.datasync();
    onProgress?.();
  };
  const writeBlock = async (block: EntryBlock): Promise<void> => {
    const { slots, entries, count, tombstones, keyBytes, valueBytes } = block;
    const sum = checksum(slots, entries);
    rows.push({ count, entryBytes: entries.length, checksum: sum, tombstones, keyBytes, valueBytes });
    await write([slots, entries]);
    dump.reuse(block);
  };
  await write([encodeHeader(header, dump.drops)]);
  let underway: Promise<void> = Promise.resolve();
  try {
    while (!dump.isDone) {
      for (const block of dump.step()) {
        await underway;
        underway = writeBlock(block);
        // A later `await underway` gets the error.
        underway.catch(() => {});
      }
      await pace();
      signal.throwIfAborted();
    }
  } finally {
    // Wait for the pending write, because the caller closes the file next.
    await underway.catch(() => {});
  }
  await underway;
  const totals = totalsOf(rows);
  const { beaten, splitKeys } = dump.copies;
  const hasDrops = dump.drops.to.length > 0 || dump.drops.retentionMs !== undefined;
  const saved = header.models && { savedBytes: dump.savedBytes };
  const summary = {
    ...reach(),
    ...totals,
    ...saved,
    beaten,
    splitKeys,
    ...(hasDrops && { drops: copyOfDrops(dump.drops) }),
  };
  const { idEnd } = dump;
  const parts: PartRow[] = [];
  for (const { name, version, pieces } of [...dump.parts, ...others]) {
    const [lengths, checksums]: [number[], number[]] = [[], []];
    for (const piece of pieces) {
      lengths.push(piece.length);
      checksums.push(checksum(piece));
      await (piece.length > 0 ? write([piece]) : pace());
      signal.throwIfAborted();
    }
    parts.push({ name, version, lengths, checksums });
  }
  await write([encodeTail(rows, idEnd === undefined ? summary : { ...summary, idEnd, parts })]);
  return { bytes: position, keys: valuesAmong({ ...totals, beaten }) };
}
