import type { BatchHeader } from '../../kafka/protocol/record-batch.ts';
import type { AbortedTransaction } from './aborted-transactions.ts';

interface OpenAborted {
  readonly transaction: AbortedTransaction;
  hasBatches: boolean;
}

export interface MarkerFate {
  /** Whether the transaction has no records left, so that its marker may be removed after a while. */
  readonly canGo: boolean;
  /**
   * The transaction that this transaction marker aborts. It is undefined for a commit marker, and if compaction has met
   * no batch of the transaction. If it is set, compaction must list the transaction in the aborted-transaction index of
   * the segment that it writes.
   */
  readonly aborted: AbortedTransaction | undefined;
}

/**
 * Tells compaction which batches belong to aborted transactions, and which markers are no longer needed. The caller
 * must pass all batches to the filter, in the order of the log.
 */
export class CompactionFilter {
  /**
   * The aborted transactions whose first batch the filter has not reached yet. They are sorted by descending first
   * offset, so the next one is last.
   */
  readonly #coming: AbortedTransaction[];
  readonly #openAborted = new Map<number, OpenAborted>();
  readonly #committing = new Set<number>();

  constructor(aborted: readonly AbortedTransaction[]) {
    this.#coming = aborted.toSorted((one, other) => other.firstOffset - one.firstOffset);
  }

  /** Whether a data batch belongs to an aborted transaction. */
  isAborted({ isTransactional, producerId, lastOffset }: BatchHeader): boolean {
    this.#openUpTo(lastOffset);
    if (!isTransactional) return false;
    const open = this.#openAborted.get(producerId);
    if (open === undefined) {
      this.#committing.add(producerId);
      return false;
    }
    open.hasBatches = true;
    return true;
  }

  marker({ producerId, lastOffset }: BatchHeader, commit: boolean): MarkerFate {
    this.#openUpTo(lastOffset);
    if (commit) return { canGo: !this.#committing.delete(producerId), aborted: undefined };
    const open = this.#openAborted.get(producerId);
    this.#openAborted.delete(producerId);
    return open?.hasBatches ? { canGo: false, aborted: open.transaction } : { canGo: true, aborted: undefined };
  }

  #openUpTo(offset: number): void {
    for (let next = this.#coming.at(-1); next !== undefined && next.firstOffset <= offset; next = this.#coming.at(-1)) {
      this.#coming.pop();
      this.#openAborted.set(next.producerId, { transaction: next, hasBatches: false });
    }
  }
}
