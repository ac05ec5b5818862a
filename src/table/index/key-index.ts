import type { KeyValues } from '../../formats/key-values.ts';
import { bytesSortText } from '../../formats/sort-text.ts';
import { pause } from '../../runtime/clock.ts';
import type { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { deferred } from '../../runtime/promises.ts';
import { nextTurn } from '../../runtime/turns.ts';
import { rankMs } from '../../store/copies.ts';
import type { Listener } from '../../store/listeners.ts';
import { SortedTexts, uint32Text } from '../../store/sorted-texts.ts';
import type { HashedKey } from '../../store/store.ts';
import type { Basics } from '../parts.ts';
import { lastsOf, ranked, type Spelled } from './spelled.ts';

export interface KeyIndexOptions extends Pick<Basics, 'store' | 'memory' | 'clock'> {
  readonly values: KeyValues;
  /**
   * Whether to postpone indexing as long as all keys are plain bytes. Indexing then begins at the first key that can be
   * decoded.
   */
  readonly skipsBytes: boolean;
}

const hashChars = 4;
/** Indexing this many keys takes a few milliseconds. */
const keysPerTurn = 1_024;
/** The most spellings that `fewSpellings` returns. Listing more for every applied record would be too slow. */
const fewSpellingsMax = 8;
/** The estimated memory for each row in `KeyIndex.#lasts`, the cache of the latest spellings of rows that have many. */
const lastsBytes = 400;
const retryMs = 1_000;
/**
 * The most new keys that are queued for indexing because their schema has not been fetched yet. Beyond this, it is
 * cheaper to drop the queue and rebuild the whole index from the store.
 */
const waitingMax = 100_000;

/**
 * Finds stored keys by what they decode to, and lists them in that order. In this class, a `value` is a decoded key in
 * the form of an order-preserving string, its *sort text*. Each index entry has that string, and the hash by which the
 * store finds the key's bytes.
 *
 * If a row has several spellings, the one with the latest record is *current*, and gives the row its value. Only this
 * index decides which that is, and marks the others in `Rows`. See docs/adr/0025-keys-by-value.md.
 */
export class KeyIndex implements Listener {
  /** Whether the index has all keys, except those that came after the build and wait for their schema. */
  isBuilt = false;
  /** Whether the index has been built since the store was last cleared. */
  wasBuilt = false;
  /** Tells users why the index is stalled. It is undefined if there is no problem. */
  problem: string | undefined;
  /** The newest stored key, if it can be decoded. It shows how producers spell their keys. */
  example: Buffer | undefined;
  /** The number of extra spellings. A row that is stored under three spellings adds two. */
  respelled = 0;
  /** How many stored values do not count, because another spelling has a later record. */
  hidden = 0;
  readonly #options: KeyIndexOptions;
  readonly #texts = new SortedTexts();
  /**
   * Lists the spellings of the rows that have more than one. Each entry is the hash of a spelling's bytes, followed by
   * the decoded key.
   */
  readonly #shared = new SortedTexts();
  /**
   * The spellings whose values are hidden by a later record under another spelling. Each entry is the hash of the
   * bytes, followed by the decoded key. This set is used only if the store has no row ids; otherwise `Rows` has a flag
   * for each id.
   */
  readonly #superseded = new SortedTexts();
  /**
   * The rows for which the latest spelling must be decided again when the present batch of records ends. It maps a
   * row's decoded key to the hashes of the spellings that the batch has changed.
   */
  readonly #unsettled = new Map<string, number[]>();
  /**
   * A cache for rows with many spellings. It maps a row's decoded key to a list with one spelling per partition: the
   * one with the last record there. After a batch of records, the row's latest record must belong to a listed spelling
   * or to one that the batch changed. So the index need not compare thousands of spellings.
   */
  readonly #lasts = new Map<string, HashedKey[]>();
  /** The hashes of the keys that have yet to be added. */
  #waiting: number[] = [];
  /**
   * The index is built by scanning the store's keys step by step, in the order of their hashes. This is the hash at
   * which the next step begins. It is undefined while the index is not maintained.
   */
  #next: number | undefined;
  #working: Promise<void> | undefined;
  #trying = deferred();
  #exampleMs = Number.NEGATIVE_INFINITY;
  #hasSkipped = false;
  /** Whether keys are being indexed during the first read of the topic, before `build` is called. */
  #isEarly = false;
  #valuesVersion = 0;
  #lessons = 0;

  constructor(options: KeyIndexOptions) {
    this.#options = options;
    options.store.listeners.add(this);
    options.values.onChange = () => {
      if (this.#next !== undefined) this.#restart();
    };
  }

  get bytes(): number {
    return this.#texts.bytes + this.#shared.bytes + this.#superseded.bytes + lastsBytes * this.#lasts.size;
  }

  /** Returns a promise that resolves when the index has all keys of the store, or undefined if no work is under way. */
  get working(): Promise<void> | undefined {
    return this.#working;
  }

  /**
   * A promise that resolves when indexing finishes or meets a `problem`. It is undefined if no work is under way, or
   * there is a problem already.
   */
  get trying(): Promise<void> | undefined {
    return this.problem === undefined ? this.#working && this.#trying.promise : undefined;
  }

  /** Whether waiting would reveal no further spellings soon: the index has all keys, or a `problem` has stalled it. */
  get isSettled(): boolean {
    return this.#working === undefined || this.problem !== undefined;
  }

  /** Starts to build and maintain the index, unless that has begun already. */
  build(): void {
    const wasEarly = this.#isEarly;
    this.#isEarly = false;
    if (this.#next === undefined) this.#restart();
    else if (wasEarly) this.#work();
  }

  /**
   * Starts to index decoded keys while the topic is read into an empty store, which is cheaper than scanning the store
   * later. The caller must still call `build` once the topic is read, and `build` then reuses this work. The early work
   * is discarded if a key's schema has to be fetched, or if a new key changes how all keys sort.
   */
  buildEarly(): void {
    const { store, values } = this.#options;
    if (store.size.values + store.size.tombstones > 0) return;
    this.#isEarly = true;
    this.#next = 2 ** 32;
    this.#valuesVersion = values.version;
  }

  stop(): void {
    this.#next = undefined;
    this.#waiting = [];
  }

  keyAdded(key: Buffer, hash: number, timestampMs: number): void {
    if (this.#next === undefined || this.#add(key, hash, timestampMs)) return;
    if (this.#isEarly || this.#waiting.push(hash) > waitingMax) this.#restart();
    else {
      this.#work();
      this.#options.store.listeners.tell('keysChanged');
    }
  }

  keyRewritten(hash: number): void {
    if (this.respelled > 0) {
      for (const value of this.#sharedValues(hash)) getOrAdd(this.#unsettled, value, () => []).push(hash);
    }
  }

  keyRemoved(key: Buffer, hash: number, id: number): void {
    if (this.#next === undefined) return;
    const value = this.placeOf(key);
    this.keyRewritten(hash);
    this.#setSuperseded(value, hash, id, false);
    const isLeft = this.#keysWithValue(value, this.#options.store.keysWithHash(hash, 0)).length > 0;
    if (isLeft || !this.#texts.delete(value + uint32Text(hash)) || !this.#shared.delete(uint32Text(hash) + value)) {
      return;
    }
    const [other, third] = this.#hashesOf(value, 2);
    if (third === undefined) {
      this.#shared.delete(uint32Text(other!) + value);
      this.#lasts.delete(value);
    }
    this.respelled -= 1;
  }

  /** Decides which spelling is current, for each row that had a spelling changed in this batch. */
  batchEnded(): void {
    for (const [value, changed] of this.#unsettled) {
      const contenders = this.#contenders(value, changed);
      const spellings = contenders ?? this.spellings(value);
      // Remove the row from `#unsettled`, the map that this loop iterates over. If the row is no longer there, looking
      // up its spellings has revealed a schema change, which restarted the index and cleared the map. `spellings` is
      // then outdated, so stop.
      if (!this.#unsettled.delete(value)) return;
      const lasts = lastsOf(spellings);
      if (contenders !== undefined || spellings.length > fewSpellingsMax * lasts.length) this.#lasts.set(value, lasts);
      else this.#lasts.delete(value);
      for (const [i, { key, copy, id }] of spellings.entries()) {
        this.#setSuperseded(value, this.#hashOf(key), id, i > 0 && !copy.isTombstone);
      }
    }
  }

  /**
   * Returns the few spellings that can have a row's latest record, the latest first. This spares a row with thousands
   * of spellings from comparing them all.
   *
   * The candidates are the spellings that this batch of records has changed (`changed` has their hashes), and the
   * cached last spelling of each partition. Returns undefined if the row has no such cache, or a cached record has been
   * dropped. The caller must then compare all spellings.
   */
  #contenders(value: string, changed: readonly number[]): HashedKey[] | undefined {
    const lasts = this.#lasts.get(value);
    if (lasts === undefined) return undefined;
    const spellings = [...new Set([...changed, ...lasts.map(({ key }) => this.#hashOf(key))])]
      .filter((hash) => this.#shared.has(uint32Text(hash) + value))
      .flatMap((hash) => this.#spelled(value, hash));
    const isReached = ({ copy: last }: Spelled): boolean =>
      spellings.some(({ copy }) => copy.partition === last.partition && copy.offset >= last.offset);
    return lasts.every(isReached) ? ranked(spellings) : undefined;
  }

  #hashOf(key: Buffer): number {
    return this.#options.store.hashOf(key, 0, key.length) >>> 0;
  }

  #setSuperseded(value: string, hash: number, id: number, isSuperseded: boolean): void {
    const hasFlipped =
      this.#options.store.rows?.setSuperseded(id, isSuperseded) ??
      this.#superseded[isSuperseded ? 'add' : 'delete'](uint32Text(hash) + value);
    if (hasFlipped) this.hidden += isSuperseded ? 1 : -1;
  }

  emptied(): void {
    this.wasBuilt = false;
    this.#forget();
    this.stop();
    this.#options.values.clear();
    this.example = undefined;
    this.#exampleMs = Number.NEGATIVE_INFINITY;
  }

  /**
   * Returns whether the key's last record must stay in memory, because an older spelling might become current without
   * it.
   */
  needs(key: Buffer): boolean {
    if (this.#options.values.areUnique) return false;
    if (!this.isBuilt || this.#working !== undefined) return true;
    const spellings = this.respelledAs(key);
    const own = spellings.find((each) => each.key.equals(key));
    const isHiddenByIt = ({ copy }: Spelled): boolean =>
      own === spellings[0] || (copy.partition === own?.copy.partition && copy.offset < own.copy.offset);
    return spellings.some((each) => each !== own && each.copy.isLive && isHiddenByIt(each));
  }

  /** Learns the orders of key fields that another node has seen. */
  learn(orders: readonly (readonly string[])[]): void {
    for (const names of orders) this.#options.values.orders.learn(names);
    const lacksKeys = this.#hasSkipped && this.#options.values.hasAny;
    if (this.#next !== undefined && (this.#isOutdated || lacksKeys)) this.#restart();
  }

  /**
   * Returns the string by which the index orders this key. It is made from the decoded key, or from the raw bytes if
   * the key cannot be decoded. The key's schema must have been fetched.
   */
  placeOf(key: Buffer): string {
    return this.#options.values.valueOf(key, false) ?? bytesSortText(key);
  }

  /** Returns all stored spellings of the decoded key `value`. The spelling with the latest record comes first. */
  spellings(value: string): HashedKey[] {
    const hashes = this.#hashesOf(value);
    // `flatMap` is slow, and most rows have one spelling.
    return ranked(
      hashes.length === 1 ? this.#spelled(value, hashes[0]!) : hashes.flatMap((hash) => this.#spelled(value, hash)),
    );
  }

  /** Returns the stored spellings of the key's row, the current one first. The key itself need not be stored. */
  spellingsOf(key: Buffer): HashedKey[] {
    const value = this.#options.values.valueOf(key, false);
    return typeof value === 'string' ? this.spellings(value) : [];
  }

  /** Returns the name of the key's row, as `KeyValues.rowNameOf` does. */
  rowNameOf(key: Buffer): string | undefined | null {
    return this.#options.values.rowNameOf(key);
  }

  /**
   * Returns all spellings of a stored key's row, the current one first. Returns an empty list if the row has only one
   * spelling.
   */
  respelledAs(key: Buffer): Spelled[] {
    for (const value of this.#sharedValuesOf(key)) {
      const spellings = this.spellings(value);
      if (spellings.some((each) => each.key.equals(key))) return spellings;
    }
    return [];
  }

  /**
   * Returns all spellings of a stored key, or an empty list if it has only one. Returns undefined if there are more
   * than `fewSpellingsMax`.
   */
  fewSpellings(key: Buffer): Spelled[] | undefined {
    const isCrowded = (value: string): boolean => this.#hashesOf(value, fewSpellingsMax + 1).length > fewSpellingsMax;
    return this.#sharedValuesOf(key).some(isCrowded) ? undefined : this.respelledAs(key);
  }

  /**
   * Returns whether a later record of another spelling hides the value of this key. The store must keep its keys in
   * order.
   */
  isSuperseded(key: Buffer): boolean {
    const { store } = this.#options;
    const stored = this.hidden === 0 ? [] : store.keysWithHash(this.#hashOf(key), 0);
    return stored.some((each) => each.key.equals(key) && store.rows!.currentOf(each.id) === undefined);
  }

  /**
   * Yields each decoded key from `first` on, in order, with its spellings. Neither the index nor the store may change
   * meanwhile.
   */
  *from(first: string): Generator<readonly [value: string, spellings: Spelled[]], void> {
    let [value, spellings]: [string | undefined, Spelled[]] = [undefined, []];
    for (const text of this.#texts.from(first)) {
      if (value === undefined || !text.startsWith(value)) {
        if (value !== undefined) yield [value, ranked(spellings)];
        value = text.slice(0, -hashChars);
        spellings = [];
      }
      spellings.push(...this.#spelled(value, hashIn(text)));
    }
    if (value !== undefined) yield [value, ranked(spellings)];
  }

  get #isOutdated(): boolean {
    return this.#valuesVersion !== this.#options.values.version;
  }

  /** Adds a key to the index. Returns false if the key has to wait for its schema. */
  #add(key: Buffer, hash: number, timestampMs: number): boolean {
    const { values, store } = this.#options;
    const value = values.valueOf(key);
    if (value === null) return false;
    if (rankMs(timestampMs) >= this.#exampleMs && (value !== undefined || !values.mayHaveValue(key))) {
      // Make this key the `example` whose encoding new keys copy. During the build, keys come in any order, so the
      // latest timestamp wins. After the build, the last key to arrive wins, so that a key from a producer with a fast
      // clock does not remain the example.
      this.#exampleMs = this.isBuilt ? 0 : rankMs(timestampMs);
      this.example = values.mayHaveValue(key) ? Buffer.from(key) : undefined;
    }
    const skips = this.#options.skipsBytes && !values.hasAny;
    if (skips) this.#hasSkipped = true;
    else if (this.#isOutdated || this.#hasSkipped) this.#restart();
    else if (this.#texts.add((value ?? bytesSortText(key)) + uint32Text(hash)) && value !== undefined) {
      if (this.#texts.sharedMax >= value.length) this.#share(value, hash);
      if (this.#lessons === values.lessons) store.listeners.spelled(value);
      else store.listeners.tell('keysChanged');
      this.#lessons = values.lessons;
    } else {
      // The index may have had this key's entry already. An entry is a decoded key plus a hash of the key's bytes, so
      // two spellings whose hashes collide share one entry. This key may thus be a new spelling, and have the row's
      // latest record. `keyRewritten` makes the index check that at the end of the batch.
      this.keyRewritten(hash);
    }
    return true;
  }

  /** Call this after adding a key. If its row now has several spellings, this records them in `#shared`. */
  #share(value: string, hash: number): void {
    const hashes = this.#hashesOf(value, 3);
    if (hashes.length < 2) return;
    for (const each of hashes.length === 2 ? hashes : [hash]) this.#shared.add(uint32Text(each) + value);
    getOrAdd(this.#unsettled, value, () => []).push(hash);
    this.respelled += 1;
    if (this.respelled === 1) this.#options.store.listeners.tell('keysChanged');
  }

  #sharedValuesOf(key: Buffer): readonly string[] {
    return this.respelled === 0 ? [] : this.#sharedValues(this.#hashOf(key));
  }

  /**
   * Returns the decoded form of each stored key that has this hash and whose row has several spellings. There is nearly
   * always one such key or none.
   */
  #sharedValues(hash: number): string[] {
    const start = uint32Text(hash);
    const values: string[] = [];
    for (const text of this.#shared.from(start)) {
      if (!text.startsWith(start)) break;
      values.push(text.slice(hashChars));
    }
    return values;
  }

  #hashesOf(value: string, countMax = Number.POSITIVE_INFINITY): number[] {
    const hashes: number[] = [];
    for (const text of this.#texts.from(value)) {
      if (!text.startsWith(value) || hashes.length === countMax) break;
      hashes.push(hashIn(text));
    }
    return hashes;
  }

  /**
   * Returns those of `keys` that decode to `value`. A matching hash is not enough, because unrelated keys may share it.
   */
  #keysWithValue(value: string, keys: readonly HashedKey[]): HashedKey[] {
    return keys.filter(({ key }) => this.placeOf(key) === value);
  }

  #spelled(value: string, hash: number): HashedKey[] {
    const { store, clock } = this.#options;
    const keys = store.keysWithHash(hash, clock.nowMs());
    return keys.length === 1 ? keys : this.#keysWithValue(value, keys);
  }

  #forget(): void {
    const { rows, listeners } = this.#options.store;
    for (const each of [this.#texts, this.#shared, this.#superseded, this.#unsettled, this.#lasts]) each.clear();
    this.respelled = 0;
    this.hidden = 0;
    this.#hasSkipped = false;
    this.isBuilt = false;
    rows?.forgetSuperseded();
    listeners.tell('keysChanged');
  }

  #restart(): void {
    this.#forget();
    if (this.#isEarly) {
      this.stop();
      return;
    }
    this.#next = 0;
    this.#waiting = [];
    this.#valuesVersion = this.#options.values.version;
    this.#work();
  }

  #work(): void {
    this.#working ??= this.#addAll();
  }

  #endTrying(): void {
    this.#trying.resolve();
    this.#trying = deferred();
  }

  async #addAll(): Promise<void> {
    const { store, values, memory, clock } = this.#options;
    for (await nextTurn(); this.#next !== undefined; await nextTurn()) {
      if (this.#waiting.length === 0) {
        if (this.#next >= 2 ** 32) break;
        const { hashes, end } = store.hashesFrom(this.#next);
        this.#waiting = hashes.toReversed();
        this.#next = end;
        store.touch(Int32Array.from(hashes), hashes.length);
      }
      const lacking = this.#addWaiting();
      this.batchEnded();
      memory?.takeBack();
      try {
        if (lacking !== undefined) await values.prepare(lacking);
        this.problem = undefined;
      } catch (error) {
        this.problem = (error as BitacoraError).detail;
        this.#endTrying();
        await pause(clock, retryMs);
      }
    }
    this.isBuilt = this.#next !== undefined;
    if (this.isBuilt) {
      this.#exampleMs = 0;
      this.wasBuilt = true;
    }
    this.#working = undefined;
    this.#endTrying();
  }

  /**
   * Adds the next few keys from the queue of keys that are not indexed yet. If a key's schema has not been fetched, it
   * stops and returns that key, which stays in the queue.
   */
  #addWaiting(): Buffer | undefined {
    const { store } = this.#options;
    const waiting = this.#waiting;
    for (let left = keysPerTurn; left > 0 && waiting.length > 0 && waiting === this.#waiting; left -= 1) {
      const hash = waiting.at(-1)!;
      for (const { key, copy } of store.keysWithHash(hash, 0)) if (!this.#add(key, hash, copy.timestampMs)) return key;
      waiting.pop();
    }
    return undefined;
  }
}

function hashIn(text: string): number {
  let hash = 0;
  for (let i = text.length - hashChars; i < text.length; i += 1) hash = hash * 256 + text.charCodeAt(i);
  return hash;
}
