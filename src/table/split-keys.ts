import { SharedWork } from '../runtime/promises.ts';
import { nextTurn } from '../runtime/turns.ts';
import type { Store } from '../store/store.ts';

/** The partitions and offsets of the copies of one split key. The first item is a beaten copy. */
export type SplitKey = readonly { readonly partition: number; readonly offset: number }[];

export const splitExamplesMax = 3;
const placesMax = 8;
const idsPerTurn = 20_000;

/**
 * Finds examples of keys with records in several partitions. It reports only partitions and offsets, so that only users
 * with access to Kafka can see the keys.
 */
export class SplitKeys {
  readonly #store: Pick<Store, 'rows' | 'size' | 'copies'>;
  /** The row ids that the last search found. `examples` checks each time that their keys are still split. */
  #ids: number[] = [];
  readonly #search = new SharedWork();

  constructor(store: Pick<Store, 'rows' | 'size' | 'copies'>) {
    this.#store = store;
  }

  /**
   * Returns the split keys that have been found so far. With ORDERED_INDEX=off, the list is always empty, because the
   * search needs the row ids of that index.
   */
  get examples(): SplitKey[] {
    const store = this.#store;
    return this.#ids.flatMap((id) => {
      const entry = store.rows!.entryOf(id);
      if (!entry?.isBeaten) return [];
      const { partition: lost, keyText } = entry;
      const copies = store.copies(Buffer.from(keyText, 'latin1'), 0, false);
      const inOrder = copies.toSorted((a, b) => Number(b.partition === lost) - Number(a.partition === lost));
      return [inOrder.slice(0, placesMax).map(({ partition, offset }) => ({ partition, offset }))];
    });
  }

  /**
   * Searches the store until `examples` has `splitExamplesMax` keys, or all split keys if there are fewer. Concurrent
   * callers share one search.
   */
  async find(): Promise<void> {
    const wanted = Math.min(splitExamplesMax, this.#store.size.splitKeys);
    if (this.#store.rows === undefined || this.examples.length >= wanted) return;
    await this.#search.join(() => this.#searchFor(wanted));
  }

  async #searchFor(wanted: number): Promise<void> {
    const rows = this.#store.rows!;
    const keys = new Set<string>();
    this.#ids = [];
    for (let id = 0; id < rows.idEnd && keys.size < wanted; id += 1) {
      const entry = rows.entryOf(id);
      if (entry?.isBeaten && !keys.has(entry.keyText)) {
        keys.add(entry.keyText);
        this.#ids.push(id);
      }
      if (id % idsPerTurn === idsPerTurn - 1) await nextTurn();
    }
  }
}
