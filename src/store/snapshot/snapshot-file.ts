import { createHash } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { mkdir, readdir, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { ignoresCase } from '../../runtime/files.ts';
import type { ArenaStore } from '../arena-store.ts';
import { keyOrderName, type PartKeeper, type PartName } from '../dump-parts.ts';
import { entryLayouts, isKnownLayout } from '../entry-layout.ts';
import { type HashSeed, keyHash } from '../key-hash.ts';
import { SnapshotFault, type SnapshotHeader } from './snapshot-format.ts';
import { SnapshotReader } from './snapshot-reader.ts';
import {
  type SnapshotDisk,
  type SnapshotReach,
  unfinishedInfix,
  type WrittenSnapshot,
  writeSnapshot,
} from './snapshot-writer.ts';

export type { DumpPart, PartKeeper, PartName } from '../dump-parts.ts';

/**
 * The longest name of a snapshot, without its suffix. File systems allow 255 bytes, and unfinished files have a longer
 * name.
 */
const nameLengthMax = 200;

export interface SnapshotFileOptions {
  readonly path: string;
  readonly store: ArenaStore;
  /** The seed of the store's key hashes. */
  readonly seed: HashSeed;
  readonly disk?: SnapshotDisk;
}

/** The fields of a header that the caller supplies, because the store does not know them. */
export type SnapshotSubject = Omit<SnapshotHeader, 'entryLayout' | 'models' | 'ordered' | 'seed' | 'headersKnownFrom'>;

/**
 * Returns the path `DATA_DIR/snapshots/TOPIC-NODENAME-PORT.snapshot`, using only characters that every file system
 * allows. A long name is cut and gets a hash. On a system that ignores case, a topic with capitals also gets a hash, so
 * that `Orders` and `orders` do not share a file. But if that topic's file already exists without a hash, it keeps its
 * name.
 */
export function snapshotPath(dataDir: string, node: { topic: string; nodename: string; apiPort: number }): string {
  const name = `${node.topic}-${node.nodename}-${node.apiPort}`.replaceAll(/[^A-Za-z0-9._-]/g, '_');
  const digest = createHash('sha256').update(name).digest('hex').slice(0, 16);
  const folder = join(dataDir, 'snapshots');
  const plain = `${name}.snapshot`;
  const mayCollide = ignoresCase() && /[A-Z]/.test(node.topic) && !namesIn(folder).includes(plain);
  if (name.length <= nameLengthMax && !mayCollide) return join(folder, plain);
  return join(folder, `${name.slice(0, nameLengthMax - digest.length - 1)}-${digest}.snapshot`);
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}

/** The snapshot file of a node's store. */
export class SnapshotFile {
  readonly path: string;
  keeper: PartKeeper | undefined;
  readonly #store: ArenaStore;
  readonly #disk: SnapshotDisk | undefined;
  #seed: HashSeed;
  /**
   * The names of the indexes in the last snapshot, including the sorted order of the keys. They are those that were
   * restored at the start, or that were ready when a snapshot was last written.
   */
  #savedOrders: readonly string[] = [];
  /** The revision of the store's models in the last snapshot. */
  #savedRevision = 0;

  constructor({ path, store, seed, disk }: SnapshotFileOptions) {
    this.path = path;
    this.#store = store;
    this.#seed = seed;
    this.#disk = disk;
  }

  /** Whether the store keeps its keys in order. A snapshot only fits a store with the same setting. */
  get ordered(): boolean {
    return this.#store.keepsOrder;
  }

  /**
   * Whether the node has finished building an index that the last snapshot lacks: the sorted order of the keys, or a
   * secondary index. A new snapshot is then worth writing even if no row has changed.
   */
  get hasNewOrders(): boolean {
    return this.#orders.some((name) => !this.#savedOrders.includes(name));
  }

  /** Whether the store's models have changed since the last snapshot. Old models may hold texts of deleted rows. */
  get hasOtherModels(): boolean {
    return this.#savedRevision !== this.#store.packing.revision;
  }

  get #orders(): string[] {
    return this.#store.isOrdered ? [keyOrderName, ...(this.keeper?.ready ?? [])].map(({ name }) => name) : [];
  }

  /**
   * Opens the snapshot, or returns undefined if the file does not exist. Rejects with a `SnapshotFault` if the file is
   * damaged, and with the system's error if it cannot be read.
   */
  async open(): Promise<SnapshotReader | undefined> {
    try {
      return await SnapshotReader.open(this.path);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw error;
    }
  }

  /**
   * Fills the store, which then uses the hash seed of the snapshot. If it rejects, the store is empty. Returns an error
   * for each saved index that cannot be read; the store works without these indexes.
   */
  async restore(snapshot: SnapshotReader, signal: AbortSignal): Promise<readonly unknown[]> {
    const faults: unknown[] = [];
    const found: string[] = [];
    const readPart = async (part: PartName): Promise<Buffer[] | undefined> => {
      const pieces = await snapshot.readPart(part).catch((error: unknown) => void faults.push(error));
      if (pieces !== undefined) found.push(part.name);
      return pieces;
    };
    const { header, summary } = snapshot;
    const hash = keyHash(header.seed);
    const restore = this.#store.restore(hash, summary, header.headersKnownFrom ?? summary.knownTo, header.models);
    try {
      if (!isKnownLayout(header.entryLayout) || header.ordered !== this.ordered) {
        throw new SnapshotFault(0, 'the entries do not fit this store');
      }
      await snapshot.restoreTo(restore, signal);
      const keyOrder = await readPart(keyOrderName);
      if (keyOrder !== undefined) restore.useKeyOrder(keyOrder);
      const parts: [PartName, Buffer[] | undefined][] = [];
      for (const name of this.keeper?.wanted ?? []) parts.push([name, await readPart(name)]);
      signal.throwIfAborted();
      restore.finish();
      for (const [name, pieces] of parts) if (pieces !== undefined) this.keeper!.restored(name, pieces);
      this.#seed = header.seed;
      this.#savedOrders = found;
      this.#savedRevision = this.#store.packing.revision;
      return faults;
    } catch (error) {
      this.#store.clear();
      throw error;
    }
  }

  /**
   * Writes a new snapshot. Rejects with the error of the system, or when `signal` aborts. The previous snapshot then
   * remains.
   */
  async write(
    subject: SnapshotSubject,
    reach: () => SnapshotReach,
    signal: AbortSignal,
    onProgress?: () => void,
  ): Promise<WrittenSnapshot> {
    const { headersKnownFrom, keepsOrder: ordered } = this.#store;
    const common = { ...subject, ordered, seed: this.#seed, headersKnownFrom };
    await mkdir(dirname(this.path), { recursive: true });
    // Await nothing between reading the models and beginning the dump, or the store could add a model in between.
    const { models, revision } = this.#store.packing;
    const header = {
      ...common,
      entryLayout: entryLayouts.plain,
      ...(models.length > 0 && { entryLayout: entryLayouts.packed, models }),
    };
    const dump = this.#store.dump();
    const orders = this.#orders;
    // Saved indexes refer to rows by id, so they are left out if the dump gives the rows new ids.
    const kept = dump.idEnd === undefined ? undefined : this.keeper?.beginDump();
    const writing = { path: this.path, header, dump, parts: kept?.parts, reach, signal, onProgress };
    try {
      const written = await writeSnapshot(this.#disk === undefined ? writing : { ...writing, disk: this.#disk });
      this.#savedOrders = orders;
      this.#savedRevision = revision;
      return written;
    } finally {
      kept?.end();
      dump.close();
    }
  }

  async exists(): Promise<boolean> {
    return (await stat(this.path).catch(() => undefined)) !== undefined;
  }

  async discard(): Promise<void> {
    await rm(this.path, { force: true });
  }

  /** Deletes the temporary files of this snapshot that a killed process has left behind. */
  async removeUnfinished(): Promise<void> {
    const folder = dirname(this.path);
    const start = `${basename(this.path)}${unfinishedInfix}`;
    const names = await readdir(folder).catch(() => []);
    for (const name of names) if (name.startsWith(start)) await rm(join(folder, name), { force: true });
  }
}
