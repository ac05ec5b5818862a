import type { Store } from '../../store/store.ts';

/** A store, or something else that the budget counts as it counts rows. */
export interface Counted extends Pick<Store, 'rows'>, Partial<Pick<Store, 'threatenedBytes'>> {
  readonly memory: Pick<Store['memory'], 'tableBytes' | 'liveBytes' | 'indexBytes'>;
}

/** `measureSome` measures this many stores. */
const storesPerStep = 4;

interface Size {
  readonly store: Counted;
  readonly hasRecords: boolean;
  bytes: number;
}

/**
 * The last measured size of each store of a budget, and the sums of these sizes. They let the budget check one table
 * without measuring all others.
 */
export class StoreSizes {
  bytes = 0;
  /** The part of `bytes` that tables of records take. */
  recordsBytes = 0;
  readonly #sizes = new Map<Counted, Size>();
  #round = this.#sizes.values();

  get stores(): Counted[] {
    return [...this.#sizes.keys()];
  }

  add(store: Counted, hasRecords: boolean): void {
    this.remove(store);
    this.#sizes.set(store, { store, hasRecords, bytes: 0 });
    this.measure(store);
  }

  remove(store: Counted): void {
    const size = this.#sizes.get(store);
    if (size !== undefined) this.#update(size, 0);
    this.#sizes.delete(store);
  }

  measure(store: Counted): void {
    const size = this.#sizes.get(store);
    if (size !== undefined) this.#update(size);
  }

  /** Measures the next few stores in turn, to notice the changes that nobody reports, as while a snapshot loads. */
  measureSome(): void {
    for (let left = Math.min(storesPerStep, this.#sizes.size); left > 0; ) {
      const size = this.#round.next().value;
      if (size === undefined) this.#round = this.#sizes.values();
      else {
        this.#update(size);
        left -= 1;
      }
    }
  }

  measureAll(): void {
    for (const size of this.#sizes.values()) this.#update(size);
  }

  #update(size: Size, bytes = bytesOf([size.store])): void {
    this.bytes += bytes - size.bytes;
    if (size.hasRecords) this.recordsBytes += bytes - size.bytes;
    size.bytes = bytes;
  }
}

export function bytesOf(stores: Iterable<Counted>): number {
  let bytes = 0;
  for (const { memory } of stores) bytes += memory.tableBytes + memory.liveBytes + memory.indexBytes;
  return bytes;
}
