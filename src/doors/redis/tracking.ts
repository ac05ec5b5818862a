import { getOrAdd } from '../../runtime/maps.ts';
import { type Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import type { KeyListener, Table, Written } from '../../table/table.ts';
import { Push } from './resp.ts';

/** Limits the memory for the tracked keys of all clients together. */
const trackedBytesMax = 64 * 1024 * 1024;
/** The memory that a tracked key takes in addition to its bytes. */
const keyOverheadBytes = 300;
/** Limits the bytes of keys in one invalidation message. A longer key gets a message of its own. */
const messageBytes = 16 * 1024;

export interface TrackingOptions {
  /**
   * The prefixes of BCAST mode, or undefined without that mode. With BCAST, the client gets invalidations for all keys
   * with a prefix, read or not.
   */
  readonly prefixes: readonly Buffer[] | undefined;
  /** Whether the client wants no messages about its own writes. */
  readonly noLoop: boolean;
  /**
   * Says which reads are tracked: all, only those after `CLIENT CACHING YES`, or all but those after
   * `CLIENT CACHING NO`.
   */
  readonly reads: 'all' | 'optin' | 'optout';
}

/** The connection of a client that caches what it reads. */
export interface CachingClient {
  /** Tells the connection that invalidation messages are ready to be sent. */
  notify(): void;
  destroy(): void;
}

export interface TrackedTable extends Pick<Table, 'listen'> {
  /** Returns the name of the key's row, as `Keys.rowNameOf` does. */
  rowNameOf?(key: string): string | undefined | null;
}

/** The clients that have read one key. */
interface Readers {
  readonly clients: Set<Tracking>;
  /**
   * The name of the key's row. It is null if the key's schema was missing, and undefined if the key has one spelling.
   */
  readonly rowName: string | undefined | null;
}

/** Records which clients have read each key, and notifies them when the key changes. */
export class Tracker implements KeyListener {
  readonly #table: TrackedTable;
  readonly #bytesMax: number;
  readonly #clients = new Set<Tracking>();
  readonly #readers = new Map<string, Readers>();
  /** For each row, the spellings by which clients have read it. A change under any spelling concerns them all. */
  readonly #spellings = new Map<string | null, Set<string>>();
  #woken = new Set<Tracking>();
  #bytes = 0;
  readonly #held: Holding;
  #stopListening: (() => void) | undefined;

  constructor(table: TrackedTable, bytesMax = trackedBytesMax, account = new WorkingMemory()) {
    this.#held = account.open('caches', { giveWay: () => this.cleared() });
    this.#table = table;
    this.#bytesMax = bytesMax;
  }

  add(tracking: Tracking): void {
    this.#clients.add(tracking);
    this.#stopListening ??= this.#table.listen(Buffer.alloc(0), this);
  }

  remove(tracking: Tracking): void {
    this.#clients.delete(tracking);
    if (this.#clients.size > 0) return;
    this.#stopListening?.();
    this.#stopListening = undefined;
  }

  changed(key: string, record: Pick<Written, 'partition' | 'offset'> | undefined): void {
    this.#tell(key, record);
    const rowName = this.#spellings.size === 0 ? undefined : this.#table.rowNameOf!(key);
    if (typeof rowName !== 'string') return;
    // A key whose schema was missing when it was read may belong to any row.
    for (const name of [rowName, null]) for (const other of this.#spellings.get(name) ?? []) this.#tell(other, record);
  }

  /** Any key may now name another row than when it was read. */
  keysChanged(): void {
    if (this.#readers.size > 0) this.cleared();
  }

  /** Whether a change under other bytes may concern the key. */
  hasSpellings(key: string): boolean {
    return this.#table.rowNameOf?.(key) !== undefined;
  }

  #tell(key: string, record: Pick<Written, 'partition' | 'offset'> | undefined): void {
    const readers = this.#readers.get(key);
    if (readers !== undefined) for (const tracking of readers.clients) tracking.changed(key, record);
  }

  cleared(): void {
    for (const tracking of this.#clients) tracking.cleared();
  }

  /** Registers the client to be told when the key changes. */
  remember(key: string, tracking: Tracking): void {
    const readers = this.#readers.get(key);
    if (readers !== undefined) return void readers.clients.add(tracking);
    const rowName = this.#table.rowNameOf?.(key);
    this.#readers.set(key, { clients: new Set([tracking]), rowName });
    if (rowName === undefined) return;
    getOrAdd(this.#spellings, rowName, () => new Set<string>()).add(key);
    this.#bytes += costOf(rowName ?? '');
  }

  forget(key: string, tracking: Tracking): void {
    const readers = this.#readers.get(key);
    if (!readers?.clients.delete(tracking) || readers.clients.size > 0) return;
    this.#readers.delete(key);
    const { rowName } = readers;
    if (rowName === undefined) return;
    const spellings = this.#spellings.get(rowName)!;
    if (spellings.delete(key) && spellings.size === 0) this.#spellings.delete(rowName);
    this.#bytes -= costOf(rowName ?? '');
    this.#held.resize(this.#bytes);
  }

  /**
   * Adds `bytes`, which may be negative, to the memory in use. Above the limit, the client that takes most is told to
   * drop its whole cache.
   */
  hold(bytes: number): void {
    this.#bytes += bytes;
    this.#held.resize(this.#bytes);
    if (this.#bytes <= this.#bytesMax) return;
    const [first, ...others] = this.#clients;
    others.reduce((a, b) => (b.bytes > a.bytes ? b : a), first!).cleared();
  }

  /** Schedules a call of the client's `notify`. Changes arrive in batches, so one call covers many of them. */
  wake(tracking: Tracking): void {
    this.#woken.add(tracking);
    if (this.#woken.size > 1) return;
    setImmediate(() => {
      const woken = this.#woken;
      this.#woken = new Set();
      for (const { client } of woken) client.notify();
    });
  }
}

/**
 * Collects the invalidations for one client's cache. The connection calls `next` for the messages when it can send
 * them. Until then, each changed key is stored once, however often it changes.
 */
export class Tracking implements KeyListener {
  readonly client: CachingClient;
  readonly options: TrackingOptions;
  /** The estimated memory that this client's tracked and invalidated keys take. */
  bytes = 0;
  readonly #tracker: Tracker;
  readonly #stops: readonly (() => void)[];
  /** Keys that the client may have in its cache. */
  readonly #read = new Set<string>();
  /** The keys that have changed, each with its last record. The record is undefined if the value has expired. */
  readonly #invalid = new Map<string, Pick<Written, 'partition' | 'offset'> | undefined>();
  /** Whether the client must be told to drop its whole cache. */
  #isAllInvalid = false;
  /** The choice that `CLIENT CACHING` has made for the next command, if any. */
  #isNextCached: boolean | undefined;

  /** Throws `access_denied` if the client may not read all keys with the prefixes. */
  constructor(tracker: Tracker, client: CachingClient, table: Pick<Table, 'listen'>, options: TrackingOptions) {
    this.client = client;
    this.options = options;
    this.#tracker = tracker;
    const stops: (() => void)[] = [];
    this.#stops = stops;
    try {
      for (const prefix of options.prefixes ?? []) stops.push(table.listen(prefix, this));
    } catch (error) {
      this.end();
      throw error;
    }
    tracker.add(this);
  }

  end(): void {
    for (const stop of this.#stops) stop();
    this.#forget();
    this.#tracker.remove(this);
  }

  /** Applies `CLIENT CACHING YES` or `NO`: sets whether the keys that the next command reads are tracked. */
  cacheNext(isCached: boolean): void {
    this.#isNextCached = isCached;
  }

  /**
   * Starts tracking the keys that a command is about to read. Call this before every command runs, so that no change
   * after the read is missed.
   */
  begins(readKeys: readonly Buffer[]): void {
    const isCached = this.#isNextCached ?? this.options.reads !== 'optin';
    this.#isNextCached = undefined;
    for (const key of isCached ? readKeys : []) {
      const name = key.toString('latin1');
      // With BCAST, the prefixes cover the changes under a key's own bytes, but not those under its other spellings.
      if (this.options.prefixes === undefined || this.#tracker.hasSpellings(name)) this.#remember(name);
    }
  }

  /**
   * Stops tracking these keys. Keys are tracked before a command runs, so call this if the command was then refused for
   * lack of rights. The client would otherwise learn when those keys change.
   */
  forget(keys: readonly Buffer[]): void {
    for (const key of keys) this.#drop(key.toString('latin1'));
  }

  /**
   * Implements the option NOLOOP: discards the pending invalidation that the client's own write has caused.
   * The key stays tracked, because the client may have cached the value that it wrote.
   */
  wrote({ key, partition, offset }: Pick<Written, 'key' | 'partition' | 'offset'>): void {
    const name = key.toString('latin1');
    const last = this.#invalid.get(name);
    if (last?.partition !== partition || last.offset !== offset) return;
    this.#invalid.delete(name);
    this.#hold(-costOf(name));
    if (this.options.prefixes === undefined) this.#remember(name);
  }

  changed(key: string, record: Pick<Written, 'partition' | 'offset'> | undefined): void {
    this.#drop(key);
    const isNew = !this.#invalid.has(key);
    this.#invalid.set(key, record);
    if (isNew) this.#hold(costOf(key));
    this.#tracker.wake(this);
  }

  cleared(): void {
    this.#forget();
    this.#isAllInvalid = true;
    this.#tracker.wake(this);
  }

  refused(): void {
    this.client.destroy();
  }

  get hasMessages(): boolean {
    return this.#isAllInvalid || this.#invalid.size > 0;
  }

  /**
   * Returns the next message for the client, or undefined if there is none. `shown` converts each stored key to the
   * form that the client uses.
   */
  next(shown?: (key: string) => string): Push | undefined {
    if (this.#isAllInvalid) {
      this.#isAllInvalid = false;
      return new Push(['invalidate', null]);
    }
    const keys: string[] = [];
    let bytes = 0;
    for (const key of this.#invalid.keys()) {
      bytes += key.length;
      if (bytes > messageBytes && keys.length > 0) break;
      keys.push(shown?.(key) ?? key);
      this.#invalid.delete(key);
      this.#hold(-costOf(key));
    }
    return keys.length === 0 ? undefined : new Push(['invalidate', keys]);
  }

  #remember(key: string): void {
    if (this.#read.has(key)) return;
    this.#read.add(key);
    this.#tracker.remember(key, this);
    this.#hold(costOf(key));
  }

  #drop(key: string): void {
    if (!this.#read.delete(key)) return;
    this.#tracker.forget(key, this);
    this.#hold(-costOf(key));
  }

  #forget(): void {
    for (const key of this.#read) this.#tracker.forget(key, this);
    this.#read.clear();
    this.#invalid.clear();
    this.#hold(-this.bytes);
  }

  #hold(bytes: number): void {
    this.bytes += bytes;
    this.#tracker.hold(bytes);
  }
}

function costOf(key: string): number {
  return keyOverheadBytes + key.length;
}
