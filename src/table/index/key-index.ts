import type { KeyValues } from '../../formats/key-values.ts';
import { bytesSortText } from '../../formats/sort-text.ts';
import { type Clock, pause } from '../../runtime/clock.ts';
import type { BitacoraError } from '../../runtime/errors.ts';
import { nextTurn } from '../../runtime/turns.ts';
import { beats, rankMs } from '../../store/copies.ts';
import { SortedTexts, uint32Text } from '../../store/sorted-texts.ts';
import type { KeyCopy, KeyObserver, Store } from '../../store/store.ts';

/** One spelling of a key, and its record that counts. */
export interface Spelled {
  readonly key: Buffer;
  readonly copy: KeyCopy;
}

export interface KeyIndexOptions {
  readonly store: Store;
  readonly values: KeyValues;
  /** Leave out keys that are only bytes, as long as no key has a value. */
  readonly skipsBytes: boolean;
  readonly clock: Clock;
}

const hashChars = 4;
/** A few milliseconds. */
const keysPerTurn = 1_024;
const retryMs = 1_000;
/** With more keys that wait for their schema, it is cheaper to look at all keys again. */
const waitingMax = 100_000;

/**
 * Finds the stored keys that have a value, in the order of the values. For each key, it has the sort text and the hash by which the store
 * finds the bytes. See docs/adr/0025-keys-by-value.md.
 */
export class KeyIndex implements KeyObserver {
  /** Whether it has all keys, except those that have come since and wait for their schema. */
  isBuilt = false;
  /** Why it waits, as text for users; undefined: it does not. */
  problem: string | undefined;
  /** The newest key, if it has a value: producers write theirs like this. */
  example: Buffer | undefined;
  readonly #options: KeyIndexOptions;
  readonly #texts = new SortedTexts();
  readonly #listeners = new Map<string, Set<() => void>>();
  /** Hashes of keys to add. */
  #waiting: number[] = [];
  /** Where the walk through the store goes on. undefined: the index is not kept. */
  #next: number | undefined;
  #working: Promise<void> | undefined;
  #exampleMs = Number.NEGATIVE_INFINITY;
  #respelled = 0;
  #hasSkipped = false;
  /** See `buildEarly`. */
  #isEarly = false;
  #ordersVersion = 0;
  #lessons = 0;

  constructor(options: KeyIndexOptions) {
    this.#options = options;
    options.store.observer = this;
    options.values.onChange = () => {
      if (this.#next !== undefined) this.#restart();
    };
  }

  get bytes(): number {
    return this.#texts.bytes;
  }

  /** How many stored keys have the value of another one. */
  get respelled(): number {
    return this.#respelled;
  }

  /** Resolves when the index has all keys of the store. undefined: it has. */
  get working(): Promise<void> | undefined {
    return this.#working;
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
    [this.#isEarly, this.#next, this.#ordersVersion] = [true, 2 ** 32, values.orders.version];
  }

  stop(): void {
    this.#next = undefined;
    this.#waiting = [];
  }

  added(key: Buffer, hash: number, timestampMs: number): void {
    if (this.#next === undefined || this.#add(key, hash, timestampMs)) return;
    if (this.#isEarly || this.#waiting.push(hash) > waitingMax) this.#restart();
    else this.#work();
  }

  removed(key: Buffer, hash: number): void {
    const value = this.#next === undefined ? undefined : this.placeOf(key);
    if (value === undefined || this.#having(value, this.#options.store.keysWithHash(hash, 0)).length > 0) return;
    if (this.#texts.delete(value + uint32Text(hash)) && this.#hashesOf(value).length > 0) this.#respelled -= 1;
  }

  cleared(): void {
    this.#forget();
    this.stop();
    this.#options.values.clear();
    [this.example, this.#exampleMs] = [undefined, Number.NEGATIVE_INFINITY];
  }

  /** Without its tombstone, an older spelling would come back. */
  needs(key: Buffer): boolean {
    if (this.#options.values.areUnique) return false;
    if (!this.isBuilt || this.#working !== undefined) return true;
    const [first, ...others] = this.#respelled === 0 ? [] : this.siblings(key);
    return others.some(({ copy }) => copy.isLive) && first!.key.equals(key);
  }

  /** Takes the orders of fields that another node has seen. */
  learn(orders: readonly (readonly string[])[]): void {
    for (const names of orders) this.#options.values.orders.learn(names);
    if (this.#next !== undefined && this.#isOutdated) this.#restart();
  }

  /** The sort text of a key whose schema is here, also if it is only bytes. */
  placeOf(key: Buffer): string {
    return this.#options.values.valueOf(key, false) ?? bytesSortText(key);
  }

  /** The stored keys that have the value, the one that counts first. */
  spellings(value: string): Spelled[] {
    const hashes = this.#hashesOf(value);
    // `flatMap` is slow, and most values have one spelling.
    return ranked(
      hashes.length === 1 ? this.#spelled(value, hashes[0]!) : hashes.flatMap((hash) => this.#spelled(value, hash)),
    );
  }

  /** The spellings of a stored key; none if it is only bytes. */
  siblings(key: Buffer): Spelled[] {
    const value = this.#options.values.valueOf(key, false);
    return typeof value === 'string' ? this.spellings(value) : [];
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

  /** Calls the listener when one of the values gets a spelling, texts may have other meanings, or `respelled` leaves 0, until the returned function is called. */
  listen(values: readonly string[], listener: () => void): () => void {
    const names = ['', ...values];
    for (const name of names) this.#listeners.set(name, (this.#listeners.get(name) ?? new Set()).add(listener));
    return () => {
      for (const name of names) {
        const listeners = this.#listeners.get(name);
        if (listeners?.delete(listener) && listeners.size === 0) this.#listeners.delete(name);
      }
    };
  }

  get #isOutdated(): boolean {
    return this.#ordersVersion !== this.#options.values.orders.version;
  }

  /** Returns false if the key waits for its schema. */
  #add(key: Buffer, hash: number, timestampMs: number): boolean {
    const { values } = this.#options;
    const value = values.valueOf(key);
    if (value === null) return false;
    if (rankMs(timestampMs) >= this.#exampleMs && (value !== undefined || !values.mayHaveValue(key))) {
      // While the index is built, keys come in any order. Later, a producer's clock must not keep others from being the example.
      this.#exampleMs = this.isBuilt ? 0 : rankMs(timestampMs);
      this.example = value === undefined ? undefined : Buffer.from(key);
    }
    const skips = this.#options.skipsBytes && !values.hasAny;
    if (skips) this.#hasSkipped = true;
    else if (this.#isOutdated || this.#hasSkipped) this.#restart();
    else if (this.#texts.add((value ?? bytesSortText(key)) + uint32Text(hash)) && value !== undefined) {
      if (this.#texts.sharedMax >= value.length && this.#hashesOf(value).length > 1) {
        this.#respelled += 1;
        if (this.#respelled === 1) this.#tell('');
      }
      if (this.#listeners.size > 0) this.#tell(this.#lessons === values.lessons ? value : '');
      this.#lessons = values.lessons;
    }
    return true;
  }

  #tell(name: string): void {
    for (const listener of this.#listeners.get(name) ?? []) listener();
  }

  #hashesOf(value: string): number[] {
    const hashes: number[] = [];
    for (const text of this.#texts.from(value)) {
      if (!text.startsWith(value)) break;
      hashes.push(hashIn(text));
    }
    return hashes;
  }

  /** Other keys may have the same hash. */
  #having(value: string, keys: readonly Spelled[]): Spelled[] {
    return keys.filter(({ key }) => this.placeOf(key) === value);
  }

  #spelled(value: string, hash: number): Spelled[] {
    const { store, clock } = this.#options;
    const keys = store.keysWithHash(hash, clock.nowMs());
    return keys.length === 1 ? keys : this.#having(value, keys);
  }

  #forget(): void {
    this.#texts.clear();
    this.#respelled = 0;
    this.#hasSkipped = false;
    this.isBuilt = false;
    this.#tell('');
  }

  #restart(): void {
    this.#forget();
    if (this.#isEarly) {
      this.stop();
      return;
    }
    [this.#next, this.#waiting] = [0, []];
    this.#ordersVersion = this.#options.values.orders.version;
    this.#work();
  }

  #work(): void {
    this.#working ??= this.#addAll();
  }

  async #addAll(): Promise<void> {
    const { store, values, clock } = this.#options;
    for (await nextTurn(); this.#next !== undefined; await nextTurn()) {
      if (this.#waiting.length === 0) {
        if (this.#next >= 2 ** 32) break;
        const { hashes, end } = store.hashesFrom(this.#next);
        [this.#waiting, this.#next] = [hashes.toReversed(), end];
        store.touch(Int32Array.from(hashes), hashes.length);
      }
      const lacking = this.#addWaiting();
      try {
        if (lacking !== undefined) await values.prepare(lacking);
        this.problem = undefined;
      } catch (error) {
        this.problem = (error as BitacoraError).detail;
        await pause(clock, retryMs);
      }
    }
    this.isBuilt = this.#next !== undefined;
    if (this.isBuilt) this.#exampleMs = 0;
    this.#working = undefined;
  }

  /** Adds some of the waiting keys. Returns one whose schema is missing. */
  #addWaiting(): Buffer | undefined {
    const { store } = this.#options;
    const waiting = this.#waiting;
    for (let left = keysPerTurn; left > 0 && waiting.length > 0 && waiting === this.#waiting; left -= 1) {
      const hash = waiting.at(-1)!;
      for (const { key, copy } of store.keysWithHash(hash, 0)) {
        if (!this.#add(key, hash, copy.timestampMs)) return key;
      }
      waiting.pop();
    }
    return undefined;
  }
}

/** Puts the spelling that counts first. As between copies of a key, the offset decides within a partition and the time between them. */
export function ranked(spellings: Spelled[]): Spelled[] {
  if (spellings.length < 2) return spellings;
  const isLast = ({ copy: { partition, offset } }: Spelled): boolean =>
    !spellings.some(({ copy }) => copy.partition === partition && copy.offset > offset);
  const first = spellings.filter(isLast).reduce((a, b) => (beats(b.copy, a.copy) ? b : a));
  return [first, ...spellings.filter((each) => each !== first)];
}

function hashIn(text: string): number {
  let hash = 0;
  for (let i = text.length - hashChars; i < text.length; i += 1) hash = hash * 256 + text.charCodeAt(i);
  return hash;
}
