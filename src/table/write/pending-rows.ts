import type { KeyCopy } from '../../store/store.ts';
import type { KeyIndex } from '../index/key-index.ts';
import { ranked, type Spelled } from '../index/spelled.ts';
import type { KeyWrite } from '../protocol/operation.ts';

/** A write of the batch that Kafka has yet to acknowledge. */
interface Pending {
  readonly write: KeyWrite;
  copyAt(nowMs: number): KeyCopy;
}

/** The latest record of a row. `pending` is set if that record belongs to the batch. */
export interface Latest<T> extends Spelled {
  readonly pending?: T;
}

/**
 * Finds the latest record of a row for the operations of one batch, among the batch's writes and the spellings in the
 * owner's partition. See docs/adr/0050-conditions-on-rows.md.
 */
export class PendingRows<T extends Pending> {
  readonly #index: Pick<KeyIndex, 'rowNameOf' | 'spellingsOf'>;
  readonly #partition: number;
  readonly #writes: readonly T[];
  /** Maps the name of each row to its last write. It covers the first `#indexed` writes of the batch. */
  readonly #byRow = new Map<string, T>();
  #indexed = 0;

  constructor(index: Pick<KeyIndex, 'rowNameOf' | 'spellingsOf'>, partition: number, writes: readonly T[]) {
    this.#index = index;
    this.#partition = partition;
    this.#writes = writes;
  }

  /** Call this after writes were taken back from the end of the batch. */
  undone(): void {
    if (this.#indexed <= this.#writes.length) return;
    this.#byRow.clear();
    this.#indexed = 0;
  }

  /**
   * Returns the latest record of the key's row, or undefined if that record has the key's own bytes or the row has
   * none. `ownCopy` returns the winning copy of the key's own bytes.
   */
  latestBesides(
    key: Buffer,
    rowName: string,
    ownCopy: () => KeyCopy | undefined,
    nowMs: number,
  ): Latest<T> | undefined {
    const latest = this.#pending(rowName, nowMs) ?? this.#stored(key, ownCopy);
    return latest?.key.equals(key) ? undefined : latest;
  }

  #pending(rowName: string, nowMs: number): Latest<T> | undefined {
    for (; this.#indexed < this.#writes.length; this.#indexed += 1) {
      const pending = this.#writes[this.#indexed]!;
      const name = this.#index.rowNameOf(pending.write.key);
      if (typeof name === 'string') this.#byRow.set(name, pending);
    }
    const pending = this.#byRow.get(rowName);
    return pending && { key: pending.write.key, copy: pending.copyAt(nowMs), pending };
  }

  #stored(key: Buffer, ownCopy: () => KeyCopy | undefined): Spelled | undefined {
    const others: Spelled[] = this.#index
      .spellingsOf(key)
      .filter((each) => each.copy.partition === this.#partition && !each.key.equals(key));
    const copy = others.length === 0 ? undefined : ownCopy();
    return ranked(copy === undefined ? others : [{ key, copy }, ...others])[0];
  }
}
