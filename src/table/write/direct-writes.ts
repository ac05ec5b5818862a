import { getOrAdd } from '../../runtime/maps.ts';
import { type Deferred, deferred } from '../../runtime/promises.ts';

/**
 * Counts the writes that are on their way straight to Kafka. When a table gets owners, a call that is forwarded to
 * another node first waits for these writes in its partition, because it could otherwise overtake them.
 */
export class DirectWrites {
  readonly #counts: number[] = [];
  readonly #ends = new Map<number, Deferred<void>>();

  begin(partition: number, count: number): void {
    this.#counts[partition] = (this.#counts[partition] ?? 0) + count;
  }

  end(partition: number, count: number): void {
    this.#counts[partition]! -= count;
    if (this.#ends.size === 0 || this.#counts[partition] !== 0) return;
    this.#ends.get(partition)?.resolve();
    this.#ends.delete(partition);
  }

  /** Returns a promise that resolves when the partition has no direct write under way, or undefined if it has none. */
  ended(partition: number): Promise<void> | undefined {
    return this.#counts[partition] ? getOrAdd(this.#ends, partition, () => deferred()).promise : undefined;
  }
}
