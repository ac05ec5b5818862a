import { type ArenaSizes, nodeSizes } from './arena-sizes.ts';
import { granuleBytes } from './chunk-arena.ts';
import { Compactor, type Room } from './compactor.ts';
import { bestOf, rankMs, valuesAmong } from './copies.ts';
import { copyOfDrops, type Drops, type Forgetting } from './drops.ts';
import { Entries, EntryWalk } from './entries.ts';
import { type EntryCursor, entryBytes, markDead, toggleBeaten, writeEntry, writeId } from './entry-layout.ts';
import { copyOf, leftOutOf, pairOf, stateOf } from './entry-results.ts';
import { endMsOf } from './expiry.ts';
import { ExpiryTimes } from './expiry-times.ts';
import { buildIndex } from './index-build.ts';
import type { KeyHash } from './key-hash.ts';
import { hashesById, pageOf } from './key-pages.ts';
import { type KeyRun, prefetch, prefetchSlots } from './key-run.ts';
import { KeyRuns } from './key-runs.ts';
import { KeyTable } from './key-table.ts';
import { Listeners } from './listeners.ts';
import { OrderedIndex } from './ordered-index.ts';
import type { ModelList } from './packing/model.ts';
import { type PackRules, usualRules } from './packing/pack-rules.ts';
import { Packer } from './packing/packer.ts';
import { copyEntry } from './packing/repack.ts';
import { PartitionSizes } from './partition-sizes.ts';
import type { ComingValues } from './record-types.ts';
import { Rows } from './rows.ts';
import type { NewsPort, Share, SharedStore } from './share.ts';
import type {
  AgedValues,
  ChangedKeys,
  CopyTest,
  DropGuard,
  Dropped,
  ExpiredValues,
  HashedKey,
  KeyCopy,
  KeyRange,
  KeyState,
  RecordView,
  SampleSearch,
  ScanPage,
  Store,
  StoredValue,
  StoreMemory,
  StoreSize,
  ValueView,
} from './store.ts';
import { StoreDump } from './store-dump.ts';
import { type DumpTotals, StoreRestore } from './store-restore.ts';
import { StoreSweeper } from './sweeper.ts';

export { type ArenaSizes, sizesFor } from './arena-sizes.ts';

/** Once `sample` has refused this many entries, it stops at the end of the current segment of the hash table. */
const sampleRefusalsMax = 4_096;

export interface ArenaStoreOptions {
  /** Whether the store counts the records and bytes of each partition, in `partitionSizes`. */
  readonly countsPartitions?: boolean | undefined;
  readonly tombstoneRetentionMs: number;
  readonly maxAgeMs?: number | undefined;
  readonly hash: KeyHash;
  /** Whether to keep keys in order, for scans. */
  readonly ordered: boolean;
  /** Lets readers in other threads read the store. */
  readonly share?: Share | undefined;
  readonly sizes?: ArenaSizes | undefined;
  readonly room?: Room | undefined;
  /**
   * Whether a large store packs its values. The default is true. A function can pause packing by returning false: new
   * values are then neither packed nor used for training. Packed values stay packed, because the store might not fit in
   * memory otherwise.
   */
  readonly packs?: boolean | (() => boolean) | undefined;
  readonly packRules?: PackRules | undefined;
}

const empty = Buffer.alloc(0);
const emptyView = new DataView(empty.buffer, 0, 0);
/**
 * The periodic search for expired entries also reclaims memory. It checks this many entries for each one that it lets
 * the compactor process, because moving an entry takes longer than checking it.
 */
const sweptPerCompacted = 8;
const droppedPerStepMax = 512;
/** A page of `scan` ends after skipping this many keys without a value. Most keys have a value, so that is rare. */
const passedPerPageMax = 10_000;
/**
 * A page of `changes` ends after skipping this many unchanged keys, which takes a millisecond or two. Without the
 * limit, one page could scan nearly all keys when little has changed.
 */
const unchangedPerPageMax = 2_000;

/**
 * Whether a record replaces the entry of its key and partition. It must have a later offset, except that a record
 * marked `isLeftOut` also replaces the value at the same offset.
 */
function replaces({ offset, isLeftOut }: RecordView, entry: EntryCursor): boolean {
  return offset > entry.offset || (offset === entry.offset && isLeftOut === true && !entry.isTombstone);
}

/**
 * Holds a table outside of V8's heap. The entries lie in an arena of large chunks, a hash table finds them, and an
 * optional index keeps them in order. There is no object for each key, so the garbage collector has nothing to visit.
 * Unlike a Map, the store is not limited to 2^24 keys.
 *
 * No call takes long, because all work is done in small steps. The hash table grows by segments, the arena grows by
 * chunks, and the index is built piece by piece. The memory of overwritten entries is reclaimed as new ones are written
 * (see `Compactor`).
 */
export class ArenaStore implements Store {
  tombstoneRetentionMs: number;
  readonly maxAgeMs: number | undefined;
  readonly listeners = new Listeners();
  guard: DropGuard | undefined;
  drops: Drops = { to: [] };
  readonly rows: Rows | undefined;
  readonly expiries: ExpiryTimes;
  readonly #sizes: ArenaSizes;
  #hash: KeyHash;
  readonly #entries: Entries;
  readonly #share: Share | undefined;
  #table: KeyTable;
  readonly #compactor: Compactor;
  readonly #packer: Packer;
  readonly #grainBytes: number;
  readonly #index: OrderedIndex | undefined;
  #runs: KeyRuns;
  #isIndexed = false;
  #building: Generator<void, void> | undefined;
  readonly #sweeper: StoreSweeper;
  /** Caches a view of the last record's buffer, since many records share one buffer. */
  #source: DataView = emptyView;
  #sourceBuffer: Buffer = empty;
  #values = 0;
  #tombstones = 0;
  /**
   * The number of beaten copies, which lose to a copy of their key in another partition. While it is 0, a write needs
   * only one hash look-up.
   */
  #beatenCount = 0;
  #splitKeys = 0;
  /** Whether a write has met an existing key since the last call of `touch`. */
  #hasRewritten = false;
  #keyBytes = 0;
  #valueBytes = 0;
  readonly partitionSizes: PartitionSizes | undefined;

  constructor(options: ArenaStoreOptions) {
    const { tombstoneRetentionMs, hash, ordered, share, sizes = nodeSizes, room, packRules = usualRules } = options;
    this.#share = share;
    this.partitionSizes = options.countsPartitions ? new PartitionSizes() : undefined;
    this.tombstoneRetentionMs = tombstoneRetentionMs;
    this.#sizes = sizes;
    this.#hash = hash;
    this.maxAgeMs = options.maxAgeMs;
    this.#entries = new Entries(sizes.chunkBytes, ordered, share, this.maxAgeMs);
    this.expiries = new ExpiryTimes(this.#entries);
    this.#table = new KeyTable(this.#entries, sizes.segmentSlots, share);
    this.#table.show();
    this.#index = ordered ? new OrderedIndex(this.#entries, sizes.leafIds, room) : undefined;
    this.#runs = new KeyRuns(this.#entries);
    this.rows = this.#index && new Rows(this.#entries, this.#index, this.listeners);
    this.#compactor = new Compactor(this.#entries, this.#relocate.bind(this), sizes.deadBytesMin, room);
    const packed = {
      entries: this.#entries,
      table: () => this.#table,
      valueBytes: () => this.#valueBytes,
      announce: (number: number, model: ModelList[number]) => share?.tell({ number, model }),
      repackAll: () => this.#compactor.moveAll(),
      isRepacking: () => this.#compactor.isMovingAll,
    };
    this.#packer = new Packer(packed, packRules, options.packs ?? true);
    this.#grainBytes = packRules.grainBytes;
    this.#sweeper = new StoreSweeper(this.#entries, {
      listeners: this.listeners,
      guard: () => this.guard,
      extraRetentionMs: () => this.tombstoneRetentionMs - this.#storedRetentionMs,
      hasSplitKeys: () => this.#beatenCount > 0,
      copiesOf: (bytes, start, end) => this.#copiesOf(this.#hash(bytes, start, end), bytes, start, end),
      drop: (reference) => this.#changing(() => this.#drop(reference)),
      leaveOut: (reference) => this.#changing(() => this.#write(leftOutOf(this.#entries.read(reference)), true, 0)),
    });
  }

  get size(): StoreSize {
    return {
      values: this.#values,
      tombstones: this.#tombstones,
      splitKeys: this.#splitKeys,
      keyBytes: this.#keyBytes,
      valueBytes: this.#valueBytes,
    };
  }

  get memory(): StoreMemory {
    const { arena } = this.#entries;
    const grain = this.#packer.hasModels ? this.#grainBytes : 1;
    const liveBytes = grain * Math.ceil((arena.usedBytes - arena.deadBytes) / grain);
    const deadBytes = grain * Math.floor(arena.deadBytes / grain);
    const orderBytes = this.#index === undefined ? 0 : this.#index.bytes + this.#entries.idBytes + this.rows!.bytes;
    return {
      tableBytes: this.#table.bytes,
      liveBytes,
      deadBytes,
      unusedBytes: Math.max(0, arena.capacityBytes - liveBytes - deadBytes),
      indexBytes: this.listeners.with.bytes.reduce((sum, { bytes }) => sum + bytes, orderBytes + this.expiries.bytes),
    };
  }

  get unpackedBytes(): number {
    const { usedBytes, deadBytes } = this.#entries.arena;
    return usedBytes - deadBytes + this.#packer.savedBytes;
  }

  get threatenedBytes(): number {
    return this.#packer.threatenedBytes;
  }

  /** The models that entries may be packed with, and a revision number that changes whenever those models change. */
  get packing(): Pick<Packer, 'models' | 'revision'> {
    return this.#packer;
  }

  repack(nowMs: number): boolean {
    return this.#changing(() => {
      this.#compactor.moveSome();
      return this.#packer.tend(nowMs);
    });
  }

  get(key: Buffer, nowMs: number): StoredValue | undefined {
    const found = this.look(key, nowMs);
    return typeof found === 'number' ? undefined : found;
  }

  look(key: Buffer, nowMs: number): StoredValue | number | undefined {
    const reference = this.#table.find(this.#hash(key, 0, key.length), key, 0, key.length);
    if (reference === 0) return undefined;
    // `find` has just read the entry into the cursor, to compare its key.
    const entry = this.#entries.cursor;
    return entry.isLive(nowMs) ? entry.copy() : entry.partition;
  }

  view(key: Buffer, nowMs: () => number): ValueView | undefined {
    const reference = this.#table.find(this.#hash(key, 0, key.length), key, 0, key.length);
    const entry = this.#entries.cursor;
    if (reference === 0 || entry.isTombstone) return undefined;
    return entry.droppableAtMs === Number.POSITIVE_INFINITY || entry.isLive(nowMs()) ? entry : undefined;
  }

  find(run: KeyRun, nowMs: () => number): void {
    run.lookUp(this.#hash, this.#table, this.#entries.arena, this.#entries.cursor, nowMs);
  }

  copies(key: Buffer, nowMs: number, withValues = false): readonly KeyCopy[] {
    return this.#copiesOf(this.#hash(key, 0, key.length), key, 0, key.length).map((reference) => {
      const entry = this.#entries.read(reference);
      const copy = copyOf(entry, nowMs);
      return withValues && copy.isLive ? Object.assign(copy, { found: entry.copy() }) : copy;
    });
  }

  sample(count: number, search?: SampleSearch): ReturnType<Store['sample']> {
    const keys: { readonly key: Buffer; readonly partition: number }[] = [];
    let refused = 0;
    for (let hash = search?.from ?? 0; hash < 2 ** 32 && keys.length < count && refused < sampleRefusalsMax; ) {
      const { slots, end } = this.#table.segmentAt(hash);
      for (let at = 1; at < slots.length && keys.length < count; at += 2) {
        if (slots[at] === 0) continue;
        const entry = this.#entries.read(slots[at]! >>> 0);
        if (entry.isBeaten) continue;
        if (search?.accepts(entry) === false) refused += 1;
        else keys.push({ key: entry.copyKey(), partition: entry.partition });
      }
      hash = end;
      if (search !== undefined) search.from = end;
    }
    return keys;
  }

  hashesFrom(start: number): { readonly hashes: readonly number[]; readonly end: number } {
    if (this.#entries.hasIds) return hashesById(this.#entries, this.#hash, start);
    const { slots, end } = this.#table.segmentAt(start);
    const hashes: number[] = [];
    for (let at = 0; at < slots.length; at += 2) if (slots[at + 1] !== 0) hashes.push(slots[at]! >>> 0);
    return { hashes, end };
  }

  keysWithHash(hash: number, nowMs: number): HashedKey[] {
    const keys = [];
    for (const reference of this.#table.withHash(hash | 0)) {
      const entry = this.#entries.read(reference);
      if (!entry.isBeaten) keys.push({ key: entry.copyKey(), copy: copyOf(entry, nowMs), id: entry.id });
    }
    return keys;
  }

  hashOf(buffer: Buffer, keyStart: number, keyEnd: number): number {
    return this.#hash(buffer, keyStart, keyEnd);
  }

  touch(hashes: Int32Array, count: number): void {
    // Prefetch entries only if keys are being overwritten. While a table is being filled, most keys have no entry yet.
    if (this.#hasRewritten) prefetch(this.#table, this.#entries.arena, hashes, count);
    else prefetchSlots(this.#table, hashes, count);
    this.#hasRewritten = false;
  }

  foresee(values: ComingValues | undefined): void {
    this.#packer.foresee(values);
  }

  put(record: RecordView): boolean {
    const expiresAtMs = this.#entries.expiryToStore(record.expiresAtMs);
    if (this.#share !== undefined) return this.#changing(() => this.#write(record, false, expiresAtMs));
    return this.#write(record, false, expiresAtMs);
  }

  omit({ buffer, keyStart, keyEnd, hash, partition, offset, timestampMs }: RecordView): boolean {
    if (this.#table.find(hash ?? this.#hash(buffer, keyStart, keyEnd), buffer, keyStart, keyEnd) !== 0) return false;
    const { drops } = this;
    drops.to[partition] = Math.max(offset + 1, drops.to[partition] ?? 0);
    drops.forgottenMs = Math.max(drops.forgottenMs ?? 0, rankMs(timestampMs));
    return true;
  }

  delete(record: RecordView, nowMs: number): boolean {
    return this.#changing(() => this.#write(record, true, nowMs + this.#storedRetentionMs));
  }

  get #storedRetentionMs(): number {
    this.drops.retentionMs ??= this.tombstoneRetentionMs;
    return this.drops.retentionMs;
  }

  forget(forgetting: Forgetting): boolean {
    const hasEnded = this.#building === undefined && this.#sweeper.forgetSome(forgetting, this.drops);
    this.listeners.endBatch();
    return hasEnded;
  }

  dropAged(keys: readonly Buffer[], aged: AgedValues): void {
    if (this.#building !== undefined) return;
    for (const key of keys) this.#sweeper.dropAged(key, aged);
    this.#changing(() => this.#compactor.work(keys.length));
    this.listeners.endBatch();
  }

  hasKeyThat(test: (bytes: Buffer, start: number, end: number) => boolean): boolean {
    const walk = new EntryWalk(this.#entries);
    while (walk.step()) if (test(walk.entry.chunk.bytes, walk.entry.keyStart, walk.entry.keyEnd)) return true;
    return false;
  }

  sweep(nowMs: number, entriesMax: number, expired?: ExpiredValues): boolean {
    // Release the last record's buffer, which may be large, so that it can be garbage-collected.
    this.#sourceBuffer = empty;
    this.#source = emptyView;
    this.#index?.tend(nowMs);
    const isRoundOver = this.#building !== undefined || this.#sweeper.dropSome(nowMs, entriesMax, expired);
    this.#changing(() => this.#compactor.work(entriesMax / sweptPerCompacted));
    this.listeners.endBatch();
    return isRoundOver;
  }

  /**
   * Drops, in steps, every record whose offset is below its partition's entry in `starts`. It walks the hash table, not
   * the arena, because a walk over the arena would miss entries that the compactor moves between the steps.
   */
  *dropBefore(starts: readonly number[], dropped: Dropped, isChosen?: CopyTest): Generator<void, void> {
    for (let hash = 0; hash < 2 ** 32; yield) {
      if (this.#building !== undefined && !this.buildIndex()) continue;
      const { slots, end } = this.#table.segmentAt(hash);
      const references: number[] = [];
      for (let at = 1; at < slots.length && references.length < droppedPerStepMax; at += 2) {
        if (slots[at] === 0) continue;
        const entry = this.#entries.read(slots[at]! >>> 0);
        if (entry.offset < (starts[entry.partition] ?? 0) && isChosen?.(entry) !== false) {
          references.push(slots[at]! >>> 0);
        }
      }
      for (const reference of references) {
        const entry = this.#entries.read(reference);
        const key = entry.copyKey();
        const record = entry.copy(false);
        const isTombstone = entry.isTombstone;
        const isIdle = isTombstone && this.#copiesOf(this.#hash(key, 0, key.length), key, 0, key.length).length === 1;
        this.#changing(() => this.#drop(reference));
        dropped(key, record, isIdle);
      }
      this.#changing(() => this.#compactor.work(references.length));
      this.listeners.endBatch();
      if (references.length < droppedPerStepMax) hash = end;
    }
  }

  /** Runs `change`, which modifies the store. Readers in other threads never see the store in a half-modified state. */
  #changing<T>(change: () => T): T {
    this.#share?.begin();
    try {
      return change();
    } finally {
      this.#share?.end();
    }
  }

  /**
   * Registers a reader in another thread. The store must have been created with a `Share`. Its hash function must come
   * from `keyHash`, because the reader rebuilds that function from its seed.
   */
  attach(news: NewsPort): Omit<SharedStore, 'news'> {
    const share = this.#share!;
    share.add(news);
    share.tell({ seed: this.#hash.seed! }, news);
    for (const [number, model] of this.#packer.models.entries()) share.tell({ number, model }, news);
    this.#entries.arena.tell(news);
    this.#table.show(news);
    const { control, positions, staleAtMs } = share;
    const { hasIds, maxAgeMs } = this.#entries;
    return { control, positions, staleAtMs, chunkBytes: this.#sizes.chunkBytes, hasIds, maxAgeMs };
  }

  clear(): void {
    this.#changing(() => this.#clear());
  }

  #clear(): void {
    this.#entries.clear();
    this.expiries.clear();
    this.#table.clear();
    this.#compactor.clear();
    this.#packer.clear();
    this.#index?.clear();
    this.#runs = new KeyRuns(this.#entries);
    this.#isIndexed = false;
    this.#building = undefined;
    this.#sweeper.restart();
    this.#values = 0;
    this.#tombstones = 0;
    this.#beatenCount = 0;
    this.#splitKeys = 0;
    this.drops = { to: [] };
    this.#keyBytes = 0;
    this.#valueBytes = 0;
    this.partitionSizes?.clear();
    this.guard?.cleared();
    this.rows?.cleared();
    this.listeners.tell('emptied');
  }

  *entries(nowMs: number): IterableIterator<[key: Buffer, value: StoredValue]> {
    const walk = new EntryWalk(this.#entries);
    while (walk.step()) if (!walk.entry.isBeaten && walk.entry.isLive(nowMs)) yield pairOf(walk.entry);
  }

  /** Whether the store supports scans. A dump can only be restored into a store with the same `keepsOrder`. */
  get keepsOrder(): boolean {
    return this.#index !== undefined;
  }

  /**
   * Each entry has a flag that says whether its record has headers, but entries restored from an old snapshot lack that
   * flag. For each partition, this is the first offset from which the flag can be trusted. A partition that is missing
   * from the list counts as 0.
   */
  get headersKnownFrom(): readonly number[] {
    return [...this.#entries.headersKnownFrom];
  }

  /** Starts a dump, which copies all entries in steps. Clearing the store invalidates the dump. */
  dump(): StoreDump {
    return new StoreDump(this.#entries, this.#table, this.#isIndexed ? this.#index : undefined, this.drops);
  }

  /**
   * Clears the store, and returns a `StoreRestore` that fills it from a dump. `hash` must be the function that made the
   * dump's key hashes.
   */
  restore(
    hash: KeyHash,
    totals: DumpTotals,
    headersKnownFrom: readonly number[] = [],
    models: ModelList = [],
  ): StoreRestore {
    this.clear();
    for (const offset of headersKnownFrom) this.#entries.headersKnownFrom.push(offset);
    const table = new KeyTable(this.#entries, this.#sizes.segmentSlots, this.#share);
    const finish = (): void => {
      this.#table = table;
      this.#hash = hash;
      if (hash.seed !== undefined) this.#share?.tell({ seed: hash.seed });
      table.show();
      this.drops = copyOfDrops(totals.drops);
      this.#values = valuesAmong(totals);
      this.#tombstones = totals.tombstones;
      this.#beatenCount = totals.beaten;
      this.#splitKeys = totals.splitKeys;
      this.#keyBytes = totals.keyBytes;
      this.#valueBytes = totals.valueBytes;
      this.#packer.restore(models, totals.savedBytes ?? 0);
    };
    return new StoreRestore(this.#entries, table, this.expiries, this.partitionSizes, totals, () =>
      this.#changing(finish),
    );
  }

  get isOrdered(): boolean {
    return this.#isIndexed;
  }

  buildIndex(): boolean {
    if (this.#index === undefined || this.#isIndexed) return true;
    this.#building ??= buildIndex(this.#index, this.#entries, this.#runs, () => this.#beatenCount > 0);
    if (!this.#building.next().done) return false;
    this.#building = undefined;
    this.#isIndexed = true;
    return true;
  }

  scan(range: KeyRange, nowMs: number): ScanPage {
    const withValue = range.keysOnly !== true;
    return pageOf(this.#sorted, this.#entries, range, passedPerPageMax, (entry) => {
      return entry.isLive(nowMs) ? pairOf(entry, withValue) : undefined;
    });
  }

  changes(range: KeyRange, since: readonly number[] | undefined, nowMs: number): ChangedKeys {
    return pageOf(this.#sorted, this.#entries, range, unchangedPerPageMax, (entry, reference) => {
      const isIncluded = since === undefined ? entry.isLive(nowMs) : this.#hasChangedSince(entry, since);
      return isIncluded ? stateOf(this.#entries.read(reference).copyKey(), this.#entries.cursor, nowMs) : undefined;
    });
  }

  state(key: Buffer, nowMs: number): KeyState | undefined {
    const reference = this.#table.find(this.#hash(key, 0, key.length), key, 0, key.length);
    return reference === 0 ? undefined : stateOf(key, this.#entries.cursor, nowMs);
  }

  get droppedTo(): readonly number[] {
    return this.drops.to;
  }

  get #sorted(): OrderedIndex {
    if (this.#index === undefined || !this.#isIndexed) throw new Error('the keys of the store are not sorted yet');
    return this.#index;
  }

  /**
   * Returns whether the key has changed since `positions`: whether, in any partition, its last record is at or after
   * that partition's position.
   */
  #hasChangedSince({ chunk, keyStart, keyEnd, partition, offset }: EntryCursor, positions: readonly number[]): boolean {
    if (offset >= (positions[partition] ?? 0)) return true;
    if (this.#beatenCount === 0) return false;
    const others = this.#hash(chunk.bytes, keyStart, keyEnd) ^ 1;
    return this.#table.findAll(others, chunk.bytes, keyStart, keyEnd).some((reference) => {
      const copy = this.#entries.read(reference);
      return copy.offset >= (positions[copy.partition] ?? 0);
    });
  }

  /**
   * Writes a value or a tombstone. The winning copy of a key is stored under the key's hash. Beaten copies are stored
   * under `hash ^ 1`, which is in the same segment of the hash table. Beaten copies have ids, but are not in the
   * ordered index.
   */
  #write(record: RecordView, isTombstone: boolean, droppableAtMs: number | undefined): boolean {
    const { buffer, keyStart, keyEnd, partition } = record;
    const entries = this.#entries;
    const table = this.#table;
    const hash = record.hash ?? this.#hash(buffer, keyStart, keyEnd);
    let oldReference = table.find(hash, buffer, keyStart, keyEnd);
    const keyId = oldReference === 0 ? -1 : entries.cursor.id;
    let id = -1;
    let isBeaten = false;
    let isSplit = false;
    const oldBytes = oldReference === 0 ? 0 : entries.cursor.bytes;
    if (oldReference !== 0) {
      const winner = entries.cursor;
      this.#hasRewritten = true;
      isBeaten = winner.partition !== partition;
      if (!isBeaten && !replaces(record, winner)) return false;
      id = winner.id;
      if (isBeaten) {
        // The key's winning copy is in another partition. So store the new record as a beaten copy for now. `#elect`
        // below makes it the winner if it is better.
        const others = table.findAll(hash ^ 1, buffer, keyStart, keyEnd);
        oldReference = others.find((reference) => entries.read(reference).partition === partition) ?? 0;
        if (oldReference !== 0 && !replaces(record, entries.cursor)) return false;
        id = entries.cursor.id;
        if (others.length === 0) this.#splitKeys += 1;
      }
      isSplit = isBeaten || (this.#beatenCount > 0 && table.find(hash ^ 1, buffer, keyStart, keyEnd) !== 0);
    }
    const isNew = oldReference === 0 && !isBeaten;
    if (!isNew) this.rows?.changing(keyId);
    const slotHash = isBeaten ? hash ^ 1 : hash;
    const source = this.#sourceOf(buffer);
    const packed = isTombstone ? undefined : this.#packer.pack(record, source);
    const plainBytes = entryBytes(record, isTombstone, droppableAtMs, entries.hasIds);
    const bytes = packed === undefined ? plainBytes : entryBytes(record, false, droppableAtMs, entries.hasIds, packed);
    // An entry of the same size takes the place of the old one, which leaves the compactor nothing to do.
    const isInPlace = bytes === oldBytes && !isBeaten;
    const reference = isInPlace ? oldReference : entries.arena.reserve(bytes);
    if (isInPlace) this.#count(entries.read(reference), -1);
    else if (oldReference === 0) {
      table.add(slotHash, reference);
      if (entries.hasIds) id = entries.addId(reference, this.#building !== undefined);
      if (!this.#isIndexed && this.#building === undefined) this.#runs.note(id, record);
    } else {
      this.#discardEntry(oldReference);
      table.move(slotHash, oldReference, reference);
      if (entries.hasIds) entries.moveId(id, reference);
    }
    const chunk = entries.arena.chunkOf(reference);
    const position = entries.arena.positionOf(reference);
    // Zero the entry's last bytes. Its padding would otherwise keep the end of the old value, even in snapshots.
    if (isInPlace) chunk.view.setFloat64(position + bytes - granuleBytes, 0);
    writeEntry(chunk, position, record, source, isTombstone, droppableAtMs, id, packed);
    if (!isTombstone && droppableAtMs !== undefined) this.expiries.add(reference, endMsOf(record, this.maxAgeMs));
    if (isBeaten) toggleBeaten(chunk, position);
    else if (oldReference === 0 && this.#isIndexed) this.#index?.add(id, buffer, keyStart, keyEnd);
    this.#keyBytes += keyEnd - keyStart;
    if (!isTombstone) this.#valueBytes += record.valueEnd - record.valueStart;
    this.partitionSizes?.count(entries.read(reference), 1);
    if (isBeaten) this.#beatenCount += 1;
    else if (isTombstone) this.#tombstones += 1;
    else this.#values += 1;
    if (isSplit) this.#elect(hash, buffer, keyStart, keyEnd);
    if (!isTombstone) this.#packer.written(hash, record.valueEnd - record.valueStart, plainBytes - bytes);
    if (!isInPlace) this.#compactor.written(bytes);
    this.rows?.changed(isNew ? id : keyId, isNew);
    const { keyAdded, keyRewritten } = this.listeners.with;
    if (!isNew) for (const each of keyRewritten) each.keyRewritten(hash >>> 0);
    else for (const each of keyAdded) each.keyAdded(buffer.subarray(keyStart, keyEnd), hash >>> 0, record.timestampMs);
    return true;
  }

  /** Returns references to all copies of a key, the winner first. */
  #copiesOf(hash: number, bytes: Buffer, start: number, end: number): number[] {
    const winner = this.#table.find(hash, bytes, start, end);
    if (winner === 0 || this.#beatenCount === 0) return winner === 0 ? [] : [winner];
    return [winner, ...this.#table.findAll(hash ^ 1, bytes, start, end)];
  }

  /**
   * Makes the best copy of a key the winner. With `isLeaving`, the current winner is about to be dropped and does not
   * compete.
   */
  #elect(hash: number, bytes: Buffer, start: number, end: number, isLeaving = false): void {
    const entries = this.#entries;
    const [winner, ...others] = this.#copiesOf(hash, bytes, start, end).map((reference) => {
      const { partition, offset, timestampMs, isTombstone, isLeftOut, id } = entries.read(reference);
      return { reference, partition, offset, timestampMs, isTombstone, isLeftOut, id };
    });
    const best = bestOf(isLeaving || winner === undefined ? others : [winner, ...others]);
    if (winner === undefined || best === undefined || best === winner) return;
    this.#table.remove(hash, winner.reference);
    this.#table.remove(hash ^ 1, best.reference);
    this.#table.add(hash, best.reference);
    this.#table.add(hash ^ 1, winner.reference);
    // The ordered index lists the key under the old winner's id. So the two copies exchange their ids, and the index
    // need not change.
    this.#toggleWinner(winner.reference, best.id);
    this.#toggleWinner(best.reference, winner.id);
  }

  #toggleWinner(reference: number, id: number): void {
    const entries = this.#entries;
    const chunk = entries.arena.chunkOf(reference);
    const position = entries.arena.positionOf(reference);
    this.#count(entries.read(reference), -1);
    toggleBeaten(chunk, position);
    this.#count(entries.read(reference), 1);
    if (!entries.hasIds) return;
    writeId(chunk, position, id);
    entries.moveId(id, reference);
  }

  /**
   * Updates the store's totals of bytes and entries. Pass a `sign` of 1 for an entry that is added, and -1 for one that
   * is removed.
   */
  #count(entry: EntryCursor, sign: 1 | -1): void {
    const { isBeaten, isTombstone, keyStart, keyEnd, valueBytes, savedBytes } = entry;
    this.partitionSizes?.count(entry, sign);
    this.#keyBytes += sign * (keyEnd - keyStart);
    this.#valueBytes += sign * valueBytes;
    this.#packer.savedBytes += sign * savedBytes;
    if (isBeaten) this.#beatenCount += sign;
    else if (isTombstone) this.#tombstones += sign;
    else this.#values += sign;
  }

  #sourceOf(buffer: Buffer): DataView {
    if (buffer !== this.#sourceBuffer) {
      this.#sourceBuffer = buffer;
      this.#source = new DataView(buffer.buffer, buffer.byteOffset, buffer.length);
    }
    return this.#source;
  }

  /** Removes the entry from the counts and frees its memory. Returns its size. */
  #discardEntry(reference: number): number {
    const entry = this.#entries.read(reference);
    const { bytes } = entry;
    this.#count(entry, -1);
    this.#release(reference, bytes);
    return bytes;
  }

  #release(reference: number, bytes: number): void {
    const { arena } = this.#entries;
    markDead(arena.chunkOf(reference), arena.positionOf(reference));
    arena.release(reference, bytes);
  }

  #drop(reference: number): void {
    const entries = this.#entries;
    const { chunk, keyStart, keyEnd, partition, offset } = entries.read(reference);
    this.drops.to[partition] = Math.max(offset + 1, this.drops.to[partition] ?? 0);
    const { bytes } = chunk;
    const hash = this.#hash(bytes, keyStart, keyEnd);
    const keyId = entries.read(reference).isBeaten ? -1 : entries.cursor.id;
    if (keyId >= 0) this.rows?.changing(keyId);
    if (this.#beatenCount > 0 && !entries.read(reference).isBeaten) this.#elect(hash, bytes, keyStart, keyEnd, true);
    const { isBeaten, id } = entries.read(reference);
    this.#table.remove(isBeaten ? hash ^ 1 : hash, reference);
    if (isBeaten && this.#table.find(hash ^ 1, bytes, keyStart, keyEnd) === 0) this.#splitKeys -= 1;
    if (!isBeaten && this.#isIndexed) this.#index?.remove(bytes, keyStart, keyEnd);
    if (entries.hasIds) entries.removeId(id);
    if (keyId >= 0) this.rows?.changed(keyId, false);
    const { keyRemoved, keyRewritten } = this.listeners.with;
    if (isBeaten) for (const each of keyRewritten) each.keyRewritten(hash >>> 0);
    else for (const each of keyRemoved) each.keyRemoved(bytes.subarray(keyStart, keyEnd), hash >>> 0, id);
    this.#compactor.owe(this.#discardEntry(reference));
  }

  #relocate(reference: number, entry: EntryCursor): void {
    const { chunk, keyStart, keyEnd, bytes, id, isBeaten, isTombstone, droppableAtMs } = entry;
    const moved = copyEntry(this.#entries, this.#packer, reference, entry);
    const hash = this.#hash(chunk.bytes, keyStart, keyEnd);
    this.#table.move(isBeaten ? hash ^ 1 : hash, reference, moved);
    if (this.#entries.hasIds) this.#entries.moveId(id, moved);
    if (!isTombstone && droppableAtMs !== Number.POSITIVE_INFINITY) this.expiries.move(reference, moved, droppableAtMs);
    this.#release(reference, bytes);
  }
}
