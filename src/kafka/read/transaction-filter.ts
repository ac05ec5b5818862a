import type { BatchHeader } from '../protocol/record-batch.ts';

export interface AbortedTransaction {
  readonly producerId: number;
  readonly firstOffset: number;
}

/**
 * Filters out the batches of aborted transactions (KIP-98). A Fetch of committed records lists these transactions. Call
 * `drops` for every batch, in order. A producer has one transaction at a time, so its next control batch ends the
 * aborted one.
 */
export class TransactionFilter {
  /** The aborted transactions whose first offset the filter has not reached yet. The earliest one is last. */
  readonly #coming: AbortedTransaction[];
  readonly #open = new Set<number>();

  constructor(aborted: readonly AbortedTransaction[] | null) {
    this.#coming = (aborted ?? []).toSorted((one, other) => other.firstOffset - one.firstOffset);
  }

  /** Whether the batch holds nothing to deliver: control records, or records of an aborted transaction. */
  drops({ isControl, isTransactional, producerId, lastOffset }: BatchHeader): boolean {
    for (
      let next = this.#coming.at(-1);
      next !== undefined && next.firstOffset <= lastOffset;
      next = this.#coming.at(-1)
    ) {
      this.#coming.pop();
      this.#open.add(next.producerId);
    }
    if (isControl) {
      this.#open.delete(producerId);
      return true;
    }
    return isTransactional && this.#open.has(producerId);
  }
}
