import { totalmem } from 'node:os';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Metrics } from '../../runtime/metrics.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import type { Store } from '../../store/store.ts';

/** The rest is for requests, snapshots, and overwritten values that are not cleared yet. */
const defaultShare = 0.75;
/** From here on, only deletions are taken. */
const writableShare = 0.9;
/** Tables of records take this much together by default, and drop records to keep all tables below the second. */
const [recordsShare, withRecordsShare] = [0.5, 0.8];

/** The part of the container's or machine's memory that keys and values may take by default. */
export function defaultMemoryMax(): number {
  // 0 or an enormous number if nothing limits the process.
  const constrained = process.constrainedMemory() || Number.POSITIVE_INFINITY;
  return Math.floor(Math.min(constrained, totalmem()) * defaultShare);
}

type Counted = Pick<Store, 'memory'>;

/** Memory that can be filled again from the stores. */
export interface Cache {
  readonly bytes: number;
  /** When the part that would go first was last used. */
  readonly oldestUseMs: number;
  /** With its last part, the cache leaves `MemoryBudget.caches`. */
  dropOldest(): void;
}

/** What the tables of a node may take together for their keys and values. */
export class MemoryBudget {
  readonly bytesMax: number;
  /** They use the room that keys and values leave, and never keep those out. */
  readonly caches = new Set<Cache>();
  /** Builds of indexes borrow free room for their runs. No write is refused and no record dropped because of them. */
  readonly builds = new Set<{ readonly runBytes: number }>();
  /** Called when a store has grown. It may `remove` stores, and returns false if this one has to be given up. */
  makeRoom: ((store: Counted) => boolean) | undefined;
  readonly #stores = new Set<Counted>();
  readonly #guests = new Set<Counted>();
  /** Tables of records. They make room by themselves, so nothing is refused or given up because of them. */
  readonly #yielding = new Set<Counted>();

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  add(store: Counted, yields = false): void {
    this.#stores.add(store);
    if (yields) this.#yielding.add(store);
  }

  remove(store: Counted): void {
    this.#stores.delete(store);
    this.#guests.delete(store);
    this.#yielding.delete(store);
  }

  /** What a table of records may take now. If memory is short, each such table gives up the same part of what it has. */
  shareOf(store: Counted, wantedBytes = (this.bytesMax * recordsShare) / this.#yielding.size): number {
    const yieldingBytes = bytesOf(this.#yielding);
    const roomBytes = Math.max(0, this.bytesMax * withRecordsShare - (this.usedBytes - yieldingBytes));
    return Math.min(wantedBytes, roomBytes * (yieldingBytes > roomBytes ? bytesOf([store]) / yieldingBytes : 1));
  }

  /** A guest is being filled beside tables that are in use. It has to leave them room for writes, and never makes one of them give up. */
  setGuest(store: Counted, isGuest: boolean): void {
    if (isGuest && !this.#yielding.has(store)) this.#guests.add(store);
    else this.#guests.delete(store);
  }

  register(metrics: Metrics): void {
    const gauge = (name: string, help: string, read: () => number) => metrics.gauge({ name, help, read });
    gauge('bitacora_memory_used_bytes', 'Memory that keys and values take.', () => this.usedBytes);
    gauge(
      'bitacora_columns_bytes',
      'Memory that columns take. They go when keys and values need it.',
      () => this.#cachedBytes,
    );
    gauge('bitacora_memory_max_bytes', 'MEMORY_MAX. New values are refused from 90% on.', () => this.bytesMax);
  }

  get usedBytes(): number {
    return bytesOf(this.#stores);
  }

  get runBytes(): number {
    let bytes = 0;
    for (const { runBytes } of this.builds) bytes += runBytes;
    return bytes;
  }

  get #cachedBytes(): number {
    let bytes = 0;
    for (const cache of this.caches) bytes += cache.bytes;
    return bytes;
  }

  /** Drops what was used least recently from the caches, until they fit. */
  shed(): void {
    while (this.caches.size > 0 && !this.hasRoom(this.#cachedBytes + this.runBytes)) {
      [...this.caches].reduce((a, b) => (b.oldestUseMs < a.oldestUseMs ? b : a)).dropOldest();
    }
  }

  /** How much more keys and values may take until writes are refused. */
  get roomBytes(): number {
    return this.bytesMax * writableShare - this.usedBytes;
  }

  hasRoom(bytes: number): boolean {
    return bytes <= this.roomBytes;
  }

  /** Throws `memory_full` unless there is room for another value. */
  requireRoom(valueBytes: number): void {
    if (this.hasRoom(valueBytes)) return;
    const { usedBytes } = this;
    const bytesMax = Math.floor(this.bytesMax * writableShare);
    const detail = `Keys and values take ${mebibytes(usedBytes)}, and new values are taken up to ${mebibytes(bytesMax)}, which is 90% of MEMORY_MAX. Delete some, or raise MEMORY_MAX.`;
    throw new BitacoraError('memory_full', detail);
  }

  /** Call this when the store has grown. Returns whether it has to be given up. */
  isExceededBy(store: Counted): boolean {
    if (this.makeRoom?.(store) === false) return true;
    this.shed();
    if (this.#yielding.has(store)) return false;
    const usedBytes = this.usedBytes - bytesOf(this.#yielding);
    if (this.#guests.has(store)) return usedBytes > this.bytesMax * writableShare;
    return usedBytes - bytesOf(this.#guests) > this.bytesMax;
  }

  /**
   * Says how much memory the node needs. `readPart` is the part of the store's topic that has been read, from which follows how much the whole
   * takes.
   */
  excess(store: Counted, readPart: number): string {
    const { usedBytes, bytesMax } = this;
    const isGuest = this.#guests.has(store);
    const wholeBytes = (usedBytes + bytesOf([store]) * (1 / readPart - 1)) / (isGuest ? writableShare : 1);
    const needs = readPart > 0 ? `about ${mebibytes(wholeBytes)}` : `more than ${mebibytes(usedBytes)}`;
    const beside = isGuest ? ' beside those that the node serves' : '';
    return `the topic does not fit into memory${beside}: the node needs ${needs}, and MEMORY_MAX allows ${mebibytes(bytesMax)}`;
  }
}

export function bytesOf(stores: Iterable<Counted>): number {
  let bytes = 0;
  for (const { memory } of stores) bytes += memory.tableBytes + memory.liveBytes + memory.indexBytes;
  return bytes;
}

function mebibytes(bytes: number): string {
  return `${withCommas(Math.ceil(bytes / 1024 / 1024))} MiB`;
}
