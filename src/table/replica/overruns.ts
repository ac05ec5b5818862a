import type { Logger } from '../../runtime/logger.ts';
import { type Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import type { ExpiredValues, KeyCopy, Store } from '../../store/store.ts';
import type { Ending } from '../protocol/ending.ts';
import { type Version, versionOf } from '../protocol/operation.ts';

/**
 * A record of another producer that came just before the tombstone of an expired value, and so has to be written again.
 */
export interface Overrun extends Version {
  readonly key: Buffer;
  /**
   * The offset of the last record in the partition that a restore of this overrun may overwrite. There are three cases:
   * - The tombstone of an expired value came after the overrun. `by` is the tombstone's offset.
   * - The restore of an earlier overrun came after this one. A restore writes a tombstone and then a value, and `by` is
   *   that value's offset.
   * - The tombstone has another spelling of the key, so the overrun is still the last record of its own spelling. `by`
   *   is the overrun's own offset.
   */
  readonly by: number;
}

/** Restores overruns by writing their records again. */
export type OverrunRestorer = Pick<ExpiredValues, 'ended'> & { restore(open: readonly Overrun[]): void };

type Saved = readonly [key: string, partition: number, offset: number, by: number];

/**
 * The memory limit for all overruns, which allows about 20,000 with short keys. A snapshot's summary has room for that
 * many.
 */
const bytesMax = 4 * 1024 * 1024;
/** The bytes of memory that an overrun takes besides its key. */
const entryBytes = 200;

/**
 * The overruns that no node has restored yet. Every node that applies the records finds the same ones. See
 * docs/adr/0040-expiry.md.
 */
export class Overruns {
  /** Returns the restorer, or undefined if this process never owns partitions, as on a read-only node. */
  readonly restorer: () => OverrunRestorer | undefined;
  /** Whether overruns were found since the last `review`. */
  hasNew = false;
  readonly #store: Pick<Store, 'copies'>;
  readonly #logger: Logger;
  /** The overruns, oldest first, keyed by the version of the overrun record. */
  readonly #all = new Map<string, Overrun>();
  readonly #held: Holding;
  /** The keys of the overruns, also of those that were closed lately. Each has one character for each byte. */
  #keys = new Set<string>();
  readonly #heldKeys: Holding;

  constructor(
    store: Pick<Store, 'copies'>,
    logger: Logger,
    account = new WorkingMemory(),
    restorer: Overruns['restorer'] = () => undefined,
  ) {
    this.restorer = restorer;
    this.#store = store;
    this.#logger = logger;
    this.#held = account.open('bookkeeping');
    this.#heldKeys = account.open('bookkeeping');
  }

  /**
   * Checks whether an expiry's tombstone overwrites a record that the owner had not read when it wrote the tombstone,
   * and if so adds an overrun. Call it before the store applies the tombstone.
   */
  applying(key: Buffer, tombstone: Version, { ended, readTo, isFollowed }: Ending): void {
    const { partition } = tombstone;
    const before = tombstone.offset > readTo ? this.#copyIn(partition, key) : undefined;
    if (before === undefined || before.offset < readTo || before.offset >= tombstone.offset) return;
    const isEnded = partition === ended.partition && before.offset === ended.offset;
    if (isEnded || (before.isTombstone && !isFollowed)) return;
    this.add({ key: Buffer.from(key), partition, offset: before.offset, by: tombstone.offset + Number(isFollowed) });
  }

  /**
   * Passes the overruns that still need a restore to the restorer. Call it only when the node has caught up, because
   * the unread records may already contain a restore.
   */
  review(): void {
    this.hasNew = false;
    const open = this.#open();
    if (open.length > 0) this.restorer()?.restore(open);
  }

  /**
   * Whether the overrun still needs a restore. That is so if the overrun is still listed here, and its key's last
   * record in the overrun's partition is not beyond the offset `overrun.by`. A record beyond that offset is a restore
   * or a newer write. Returns false if the key has no record in the partition.
   */
  isOpen(overrun: Overrun): boolean {
    const last = this.#copyIn(overrun.partition, overrun.key);
    return this.#all.get(versionOf(overrun)) === overrun && last !== undefined && last.offset <= overrun.by;
  }

  /**
   * Whether the key's tombstone has to stay in memory. An open overrun needs it as the condition of its restore. A
   * producer's deletion closes the overrun, but a restore may be under way, and `applying` must then find that
   * deletion.
   */
  concerns(key: Buffer): boolean {
    return this.#keys.size > 0 && this.#keys.has(key.toString('latin1'));
  }

  forget(overrun: Overrun): void {
    if (this.#all.get(versionOf(overrun)) !== overrun) return;
    this.#all.delete(versionOf(overrun));
    this.#held.add(-(overrun.key.length + entryBytes));
  }

  clear(): void {
    this.#all.clear();
    this.#keys.clear();
    this.#heldKeys.release();
    this.#held.release();
  }

  /**
   * Serializes the overruns that still need a restore, for a snapshot. Returns undefined if there are none. They cannot
   * be recomputed from the snapshot's entries, which have only the tombstones and not the overwritten records.
   */
  toText(): string | undefined {
    const records = this.#open().map(
      ({ key, partition, offset, by }): Saved => [key.toString('base64'), partition, offset, by],
    );
    return records.length === 0 ? undefined : JSON.stringify({ version: 1, records });
  }

  /**
   * Replaces the list of overruns by the one that `toText` has saved in a snapshot. Throws if the text has an unknown
   * format version.
   */
  resumed(text: string | undefined): void {
    this.clear();
    if (text === undefined) return;
    const { version, records } = JSON.parse(text) as { readonly version: unknown; readonly records: readonly Saved[] };
    if (version !== 1) throw new Error(`its overruns have version ${version}, and this release knows only version 1`);
    for (const [key, partition, offset, by] of records) {
      this.add({ key: Buffer.from(key, 'base64'), partition, offset, by });
    }
  }

  add(overrun: Overrun): void {
    if (this.#all.has(versionOf(overrun))) return;
    this.#all.set(versionOf(overrun), overrun);
    this.#held.add(overrun.key.length + entryBytes);
    this.hasNew = true;
    this.#noteKey(overrun.key);
    for (const oldest of this.#all.values()) {
      if (this.#held.bytes <= bytesMax) return;
      if (this.isOpen(oldest)) this.#logger.warn(cannotRestore(oldest, 'too many such records are waiting'));
      this.forget(oldest);
    }
  }

  #noteKey(key: Buffer): void {
    this.#keys.add(key.toString('latin1'));
    this.#heldKeys.add(key.length + entryBytes);
    if (this.#heldKeys.bytes <= 2 * bytesMax) return;
    this.#keys = new Set([...this.#all.values()].map((overrun) => overrun.key.toString('latin1')));
    this.#heldKeys.resize(this.#held.bytes);
  }

  /** Forgets the overruns whose keys have had later records, and returns the others. */
  #open(): Overrun[] {
    for (const overrun of this.#all.values()) if (!this.isOpen(overrun)) this.forget(overrun);
    return [...this.#all.values()];
  }

  #copyIn(partition: number, key: Buffer): KeyCopy | undefined {
    return this.#store.copies(key, 0).find((copy) => copy.partition === partition);
  }
}

/** The log line for an overrun that the node gives up. */
export function cannotRestore({ partition, offset }: Version, why: string): string {
  return `an expiry has overwritten the newer record at offset ${offset} of partition ${partition}, and this node cannot restore it: ${why}; its producer has to write it again`;
}
