import { type FileHandle, open } from 'node:fs/promises';
import { pacedInBackground } from '../../runtime/turns.ts';
import { DumpCheck } from '../dump-check.ts';
import type { PartName } from '../dump-parts.ts';
import { isKnownLayout } from '../entry-layout.ts';
import { keyHash } from '../key-hash.ts';
import { slotBytes } from '../store-dump.ts';
import type { BlockPlace, StoreRestore } from '../store-restore.ts';
import { checksum, transferFully } from './file-bytes.ts';
import {
  type BlockRow,
  blockBytes,
  decodeHeader,
  decodeTail,
  footerBytes,
  headerBytes,
  headerStartBytes,
  partBytes,
  SnapshotFault,
  type SnapshotHeader,
  type SnapshotSummary,
  tailBytes,
  versionAt,
} from './snapshot-format.ts';

/**
 * This many blocks are read at once. With single blocks, waking the I/O thread would cost the main thread a third of
 * its time.
 */
const blocksPerRead = 16;
/**
 * This many reads run ahead. Reading blocks takes about as long as adding them to the store, so neither should wait for
 * the other.
 */
const readsAhead = 2;

/** The part of a `FileHandle` that the reader uses. */
export interface SnapshotHandle extends Pick<FileHandle, 'close'> {
  stat(): Promise<{ readonly size: number }>;
  readv(parts: readonly Buffer[], position: number): Promise<{ readonly bytesRead: number }>;
}

interface BlocksRead {
  readonly blocks: readonly Block[];
  readonly done: Promise<void>;
}

interface Block {
  readonly row: BlockRow;
  readonly byte: number;
  readonly place: BlockPlace;
  readonly slots: Buffer;
}

/**
 * Reads a snapshot whose header, index and summary have been validated. Its methods reject with a `SnapshotFault` if
 * the file is damaged, and with the system's error if the file cannot be read.
 */
export class SnapshotReader {
  readonly header: SnapshotHeader;
  readonly summary: SnapshotSummary;
  readonly bytes: number;
  readonly #handle: SnapshotHandle;
  readonly #rows: readonly BlockRow[];
  readonly #blocksStart: number;

  private constructor(
    handle: SnapshotHandle,
    header: SnapshotHeader,
    tail: { readonly rows: readonly BlockRow[]; readonly summary: SnapshotSummary },
    places: { readonly bytes: number; readonly blocksStart: number },
  ) {
    this.#handle = handle;
    this.header = header;
    this.summary = tail.summary;
    this.bytes = places.bytes;
    this.#rows = tail.rows;
    this.#blocksStart = places.blocksStart;
  }

  static async open(path: string): Promise<SnapshotReader> {
    return SnapshotReader.of(await open(path, 'r'));
  }

  /** Reads the header, the index and the summary of an open file. If it rejects, it closes the file. */
  static async of(handle: SnapshotHandle): Promise<SnapshotReader> {
    try {
      const { size } = await handle.stat();
      if (size < headerStartBytes + footerBytes) {
        throw new SnapshotFault(0, `a file of ${size} bytes is not a snapshot`);
      }
      const start = await read(handle, 0, headerStartBytes);
      const blocksStart = headerBytes(start, size);
      const header = decodeHeader(await read(handle, 0, blocksStart));
      const footer = await read(handle, size - footerBytes, footerBytes);
      const tailStart = size - tailBytes(footer, size);
      if (footer.at(-1) !== start[versionAt]) throw new SnapshotFault(size - 1, 'the end has another version');
      if (tailStart < blocksStart) throw new SnapshotFault(size - footerBytes, 'the index is longer than the file');
      const tail = decodeTail(await read(handle, tailStart, size - tailStart), { start: tailStart, blocksStart });
      const partitions = header.positions.length;
      if (tail.summary.knownTo.length !== partitions || tail.summary.leaderEpochs.length !== partitions) {
        throw new SnapshotFault(tailStart, 'header and summary have different numbers of partitions');
      }
      return new SnapshotReader(handle, header, tail, { bytes: size, blocksStart });
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  get blocks(): number {
    return this.#rows.length;
  }

  get #blocksEnd(): number {
    return this.#rows.reduce((end, row) => end + blockBytes(row), this.#blocksStart);
  }

  /**
   * Copies all blocks into a store, in short slices of time. Later blocks are read from the file in the
   * background meanwhile.
   */
  async restoreTo(restore: StoreRestore, signal: AbortSignal): Promise<void> {
    const pace = pacedInBackground();
    while (!restore.prepare()) await pace();
    const reads: BlocksRead[] = [];
    let next = 0;
    let byte = this.#blocksStart;
    const readOn = (): void => {
      while (next < this.#rows.length && reads.length < readsAhead) {
        const rows = this.#rows.slice(next, next + blocksPerRead);
        reads.push(this.#readBlocks(rows, byte, restore));
        next += rows.length;
        for (const row of rows) byte += blockBytes(row);
      }
    };
    try {
      readOn();
      while (reads.length > 0) {
        const { blocks, done } = reads.shift()!;
        await done;
        readOn();
        for (const block of blocks) {
          take(block, restore);
          await pace();
          signal.throwIfAborted();
        }
      }
    } finally {
      await Promise.allSettled(reads.map(({ done }) => done));
    }
    for (const _ of restore.freeIds()) await pace();
  }

  /** Returns the pieces of a part after checking their checksums, or undefined if the snapshot has no such part. */
  async readPart({ name, version }: PartName): Promise<Buffer[] | undefined> {
    let byte = this.#blocksEnd;
    for (const part of this.summary.parts ?? []) {
      if (part.name !== name || part.version !== version) {
        byte += partBytes(part);
        continue;
      }
      const pieces: Buffer[] = [];
      for (const [i, length] of part.lengths.entries()) {
        const piece = await read(this.#handle, byte, length);
        if (checksum(piece) !== part.checksums[i]) {
          throw new SnapshotFault(byte, `the checksum of the order of ${name} is wrong`);
        }
        pieces.push(piece);
        byte += length;
      }
      return pieces;
    }
    return undefined;
  }

  /** Yields the blocks one by one, after checking their checksums. `byte` is where a block begins in the file. */
  async *readBlocks(): AsyncGenerator<{ row: BlockRow; byte: number; slots: Buffer; entries: Buffer }> {
    const { entryLayout } = this.header;
    if (!isKnownLayout(entryLayout)) {
      const what = `this version cannot check snapshots with entry layout ${entryLayout}`;
      throw new SnapshotFault(headerStartBytes, what);
    }
    let byte = this.#blocksStart;
    for (const row of this.#rows) {
      const slots = await read(this.#handle, byte, row.count * slotBytes);
      const entries = await read(this.#handle, byte + slots.length, row.entryBytes);
      if (checksum(slots, entries) !== row.checksum) throw new SnapshotFault(byte, 'a block’s checksum is wrong');
      yield { row, byte, slots, entries };
      byte += blockBytes(row);
    }
  }

  /** Checks the whole file. Rejects with the first fault. */
  async verify(): Promise<void> {
    const { seed, ordered, models } = this.header;
    const check = new DumpCheck(keyHash(seed), ordered, this.summary.idEnd, models);
    for await (const { row, byte, slots, entries } of this.readBlocks()) {
      const found = check.check(slots, entries);
      if ('what' in found) throw new SnapshotFault(byte + slots.length + found.at, found.what);
      for (const name of ['tombstones', 'keyBytes', 'valueBytes'] as const) {
        if (found[name] !== row[name]) throw new SnapshotFault(byte, `the ${name} of a block do not match the index`);
      }
    }
    for (const name of ['beaten', 'splitKeys'] as const) {
      if (check.copies[name] !== this.summary[name]) {
        throw new SnapshotFault(this.#blocksEnd, `the summary’s ${name} do not match the blocks`);
      }
    }
    if (check.savedBytes !== (this.summary.savedBytes ?? 0)) {
      throw new SnapshotFault(this.#blocksEnd, 'the summary’s savedBytes do not match the blocks');
    }
    for (const part of this.summary.parts ?? []) await this.readPart(part);
  }

  async close(): Promise<void> {
    await this.#handle.close();
  }

  #readBlocks(rows: readonly BlockRow[], start: number, restore: StoreRestore): BlocksRead {
    let byte = start;
    const blocks = rows.map((row) => {
      const place = restore.reserve(row.count, row.entryBytes);
      if (place === undefined) throw new SnapshotFault(byte, 'a block does not fit into this store');
      const block = { row, byte, place, slots: Buffer.allocUnsafeSlow(row.count * slotBytes) };
      byte += blockBytes(row);
      return block;
    });
    const parts = blocks.flatMap(({ slots, place }) => [slots, place.bytes]);
    const done = readFully(this.#handle, parts, start);
    // `restoreTo` gets the error when it awaits `done`.
    done.catch(() => {});
    return { blocks, done };
  }
}

function take({ row, byte, place, slots }: Block, restore: StoreRestore): void {
  if (checksum(slots, place.bytes) !== row.checksum) throw new SnapshotFault(byte, 'a block’s checksum is wrong');
  if (!restore.add(place, slots)) throw new SnapshotFault(byte, 'the slots of a block do not match its entries');
}

async function read(handle: SnapshotHandle, position: number, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafeSlow(length);
  await readFully(handle, [bytes], position);
  return bytes;
}

function readFully(handle: SnapshotHandle, parts: readonly Buffer[], position: number): Promise<void> {
  return transferFully(
    async (left, at) => {
      const { bytesRead } = await handle.readv(left, at);
      if (bytesRead === 0) throw new SnapshotFault(at, 'the file ends early');
      return bytesRead;
    },
    parts,
    position,
  );
}
