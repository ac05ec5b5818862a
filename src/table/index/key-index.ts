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
  /** Leave out keys that are only bytes, as long as no key has a value. */
  readonly skipsBytes: boolean;
}

const hashChars = 4;
/** A few milliseconds. */
const keysPerTurn = 1_024;
/** Listing more spellings than these takes too long to do it for each record. */
const fewSpellingsMax = 8;
/** The last spellings of one row take about this many bytes. */
const lastsBytes = 400;
const retryMs = 1_000;
/** With more keys that wait for their schema, it is cheaper to look at all keys again. */
const waitingMax = 100_000;

/**
 * Finds the stored keys that have a value, in the order of the values. For each key, it has the sort text and the hash by which the store
 * finds the bytes. It alone decides which spelling of a row is current, and stores that in `Rows`. See docs/adr/0025-keys-by-value.md.
 */
export class KeyIndex implements Listener {
  /** Whether it has all keys, except those that have come since and wait for their schema. */
  isBuilt = false;
  /** Whether it has been built since the store was last cleared. */
  wasBuilt = false;
  /** Why it waits, as text for users; undefined: it does not. */
  problem: string | undefined;
  /** The newest key, if it has a value: producers write theirs like this. */
  example: Buffer | undefined;
  /** How many stored keys have the value of another one. */
  respelled = 0;
  /** How many stored values do not count, because another spelling has a later record. */
  hidden = 0;
  readonly #options: KeyIndexOptions;
  readonly #texts = new SortedTexts();
  /** For each key whose value has several spellings: its hash, then the sort text. */
  readonly #shared = new SortedTexts();
  /** The entries of `#shared` whose values are superseded, if the store has no ids. */
  readonly #superseded = new SortedTexts();
  /** By value, the hashes of the spellings that have changed in this batch. */
  readonly #unsettled = new Map<string, number[]>();
  /** By value, `lastsOf` its spellings after the last batch, if it has many more than those. A row may have thousands. */
  readonly #lasts = new Map<string, HashedKey[]>();
  /** Hashes of keys to add. */
  #waiting: number[] = [];
  /** Where the walk through the store goes on. undefined: the index is not kept. */
  #next: number | undefined;
  #working: Promise<void> | undefined;
  #trying = deferred();
  #exampleMs = Number.NEGATIVE_INFINITY;
  #hasSkipped = false;
  /** See `buildEarly`. */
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

  /** Resolves when the index has all keys of the store. undefined: it has. */
  get working(): Promise<void> | undefined {
    return this.#working;
  }

  /** Like `working`, but also resolves when there is a `problem`. */
  get trying(): Promise<void> | undefined {
    return this.problem === undefined ? this.#working && this.#trying.promise : undefined;
  }

  /** Starts to keep the index, unless it is kept. */
  build(): void {
    const wasEarly = this.#isEarly;
    this.#isEarly = false;
    if (this.#next === undefined) this.#restart();
    else if (wasEarly) this.#work();
  }

  /**
   * Adds keys while the topic is read into an empty store, which is cheaper than finding them again. It gives up as soon as it would
   * have to wait or start again. The index counts as built only after `build`.
   */
  buildEarly(): void {
    const { store, values } = this.#options;
    if (store.size.values + store.size.tombstones > 0) return;
    [this.#isEarly, this.#next, this.#valuesVersion] = [true, 2 ** 32, values.version];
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
    if (this.respelled > 0)
      for (const value of this.#sharedValues(hash)) getOrAdd(this.#unsettled, value, () => []).push(hash);
  }

  keyRemoved(key: Buffer, hash: number, id: number): void {
    if (this.#next === undefined) return;
    const value = this.placeOf(key);
    this.keyRewritten(hash);
    this.#setSuperseded(value, hash, id, false);
    const isLeft = this.#having(value, this.#options.store.keysWithHash(hash, 0)).length > 0;
    if (isLeft || !this.#texts.delete(value + uint32Text(hash)) || !this.#shared.delete(uint32Text(hash) + value))
      return;
    const [other, third] = this.#hashesOf(value, 2);
    if (third === undefined) {
      this.#shared.delete(uint32Text(other!) + value);
      this.#lasts.delete(value);
    }
    this.respelled -= 1;
  }

  /** Decides which spellings are current. */
  batchEnded(): void {
    for (const [value, changed] of this.#unsettled) {
      const contenders = this.#contenders(value, changed);
      const spellings = contenders ?? this.spellings(value);
      // Reading the keys may have shown that a schema has changed, and the index has begun again then.
      if (!this.#unsettled.delete(value)) return;
      const lasts = lastsOf(spellings);
      if (contenders !== undefined || spellings.length > fewSpellingsMax * lasts.length) this.#lasts.set(value, lasts);
      else this.#lasts.delete(value);
      for (const [i, { key, copy, id }] of spellings.entries())
        this.#setSuperseded(value, this.#hashOf(key), id, i > 0 && !copy.isTombstone);
    }
  }

  /** Ranks the changed spellings and the former last ones, since all others stay superseded. Returns undefined if another may be last now. */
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
    [this.example, this.#exampleMs] = [undefined, Number.NEGATIVE_INFINITY];
  }

  /** Without its last record, an older spelling might count again. */
  needs(key: Buffer): boolean {
    if (this.#options.values.areUnique) return false;
    if (!this.isBuilt || this.#working !== undefined) return true;
    const spellings = this.respelledAs(key);
    const own = spellings.find((each) => each.key.equals(key));
    const isHiddenByIt = ({ copy }: Spelled): boolean =>
      own === spellings[0] || (copy.partition === own?.copy.partition && copy.offset < own.copy.offset);
    return spellings.some((each) => each !== own && each.copy.isLive && isHiddenByIt(each));
  }

  /** Takes the orders of fields that another node has seen. */
  learn(orders: readonly (readonly string[])[]): void {
    for (const names of orders) this.#options.values.orders.learn(names);
    const lacksKeys = this.#hasSkipped && this.#options.values.hasAny;
    if (this.#next !== undefined && (this.#isOutdated || lacksKeys)) this.#restart();
  }

  /** The sort text of a key whose schema is here, also if it is only bytes. */
  placeOf(key: Buffer): string {
    return this.#options.values.valueOf(key, false) ?? bytesSortText(key);
  }

  /** The stored keys that have the value, the one that counts first. */
  spellings(value: string): HashedKey[] {
    const hashes = this.#hashesOf(value);
    // `flatMap` is slow, and most values have one spelling.
    return ranked(
      hashes.length === 1 ? this.#spelled(value, hashes[0]!) : hashes.flatMap((hash) => this.#spelled(value, hash)),
    );
  }

  /** Returns the spellings of a stored key, or none if it is the only spelling of its value. */
  respelledAs(key: Buffer): Spelled[] {
    for (const value of this.#sharedValuesOf(key)) {
      const spellings = this.spellings(value);
      if (spellings.some((each) => each.key.equals(key))) return spellings;
    }
    return [];
  }

  /** Like `respelledAs`. undefined: there are too many to list them for each record. */
  fewSpellings(key: Buffer): Spelled[] | undefined {
    const isCrowded = (value: string): boolean => this.#hashesOf(value, fewSpellingsMax + 1).length > fewSpellingsMax;
    return this.#sharedValuesOf(key).some(isCrowded) ? undefined : this.respelledAs(key);
  }

  /** Whether another spelling has a later record than this key, which has a value. The store must keep order. */
  isSuperseded(key: Buffer): boolean {
    const { store } = this.#options;
    const stored = this.hidden === 0 ? [] : store.keysWithHash(this.#hashOf(key), 0);
    return stored.some((each) => each.key.equals(key) && store.rows!.currentOf(each.id) === undefined);
  }

  /** Each value from `first` on, with its spellings. Neither the index nor the store may change meanwhile. */
  *from(first: string): Generator<readonly [value: string, spellings: Spelled[]], void> {
    let [value, spellings]: [string | undefined, Spelled[]] = [undefined, []];
    for (const text of this.#texts.from(first)) {
      if (value === undefined || !text.startsWith(value)) {
        if (value !== undefined) yield [value, ranked(spellings)];
        [value, spellings] = [text.slice(0, -hashChars), []];
      }
      spellings.push(...this.#spelled(value, hashIn(text)));
    }
    if (value !== undefined) yield [value, ranked(spellings)];
  }

  get #isOutdated(): boolean {
    return this.#valuesVersion !== this.#options.values.version;
  }

  /** Returns false if the key waits for its schema. */
  #add(key: Buffer, hash: number, timestampMs: number): boolean {
    const { values, store } = this.#options;
    const value = values.valueOf(key);
    if (value === null) return false;
    if (rankMs(timestampMs) >= this.#exampleMs && (value !== undefined || !values.mayHaveValue(key))) {
      // While the index is built, keys come in any order. Later, a producer's clock must not keep others from being the example.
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
      // Another spelling of the value may have the same hash.
      this.keyRewritten(hash);
    }
    return true;
  }

  /** Takes note if the key that was just added is not the only spelling of its value. */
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

  /** The values with several spellings that keys with this hash have: nearly always one or none. */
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

  /** Other keys may have the same hash. */
  #having(value: string, keys: readonly HashedKey[]): HashedKey[] {
    return keys.filter(({ key }) => this.placeOf(key) === value);
  }

  #spelled(value: string, hash: number): HashedKey[] {
    const { store, clock } = this.#options;
    const keys = store.keysWithHash(hash, clock.nowMs());
    return keys.length === 1 ? keys : this.#having(value, keys);
  }

  #forget(): void {
    const { rows, listeners } = this.#options.store;
    for (const each of [this.#texts, this.#shared, this.#superseded, this.#unsettled, this.#lasts]) each.clear();
    [this.respelled, this.hidden] = [0, 0];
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
    [this.#next, this.#waiting] = [0, []];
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
        [this.#waiting, this.#next] = [hashes.toReversed(), end];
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
    if (this.isBuilt) [this.#exampleMs, this.wasBuilt] = [0, true];
    this.#working = undefined;
    this.#endTrying();
  }

  /** Adds some of the waiting keys. Returns one whose schema is missing. */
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
