import type { Listener } from '../store/listeners.ts';

/** The value of a key. `partition` and `offset` identify its version. */
export interface Entry<V> {
  /** Do not change the value, because later reads return the same object. */
  readonly value: V;
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly expiresAtMs: number | undefined;
}

/** The cache stays well below the 16.7 million entries that a JavaScript `Map` can hold. */
const entriesMax = 4_000_000;

/** Caches decoded values, so that each version is decoded once. A new record of a key evicts its value. */
export class DecodedValues<V> implements Listener {
  /**
   * The cached entries. A text key is used as it is. Any other key is looked up by its bytes, because equal keys may be
   * different objects.
   */
  readonly #entries = new Map<string, Entry<V>>();
  readonly areKeysText: boolean;

  constructor(areKeysText: boolean) {
    this.areKeysText = areKeysText;
  }

  get(name: string): Entry<V> | undefined {
    const entry = this.#entries.get(name);
    if (entry?.expiresAtMs === undefined || entry.expiresAtMs > Date.now()) return entry;
    this.#entries.delete(name);
    return undefined;
  }

  keep(name: string, entry: Entry<V>): void {
    if (this.#entries.size >= entriesMax) this.#entries.clear();
    this.#entries.set(name, entry);
  }

  arrived(buffer: Buffer, keyStart: number, keyEnd: number): void {
    if (this.#entries.size === 0) return;
    this.#entries.delete(buffer.toString(this.areKeysText ? 'utf8' : 'latin1', keyStart, keyEnd));
  }

  cleared(): void {
    this.#entries.clear();
  }
}
