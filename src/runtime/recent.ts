/** A cache that drops the least recently used entries once their sizes add up to more than a limit. */
export class Recent<Value> {
  readonly #entries = new Map<string, { readonly value: Value; readonly size: number }>();
  readonly #sizeMax: number;
  readonly #onDrop: ((value: Value) => void) | undefined;
  #size = 0;
  #lastUsed: object | undefined;

  constructor(sizeMax: number, onDrop?: (value: Value) => void) {
    this.#sizeMax = sizeMax;
    this.#onDrop = onDrop;
  }

  get(key: string): Value | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined || entry === this.#lastUsed) return entry?.value;
    this.#entries.delete(key);
    this.#entries.set(key, entry);
    this.#lastUsed = entry;
    return entry.value;
  }

  /** By default, the size is the number of characters in the key and the value. */
  set(key: string, value: Value, size = key.length + JSON.stringify(value).length): void {
    this.drop(key);
    this.#entries.set(key, { value, size });
    this.#lastUsed = undefined;
    this.#size += size;
    while (this.#size > this.#sizeMax) this.drop(this.#entries.keys().next().value!);
  }

  clear(): void {
    for (const key of this.#entries.keys()) this.drop(key);
  }

  drop(key: string): void {
    const entry = this.#entries.get(key);
    if (entry === undefined) return;
    this.#entries.delete(key);
    this.#size -= entry.size;
    this.#onDrop?.(entry.value);
  }
}
