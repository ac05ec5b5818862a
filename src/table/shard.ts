/**
 * Computes from SHARD and REPLICAS which partitions a node keeps in memory. The settings alone decide, so nodes need
 * not coordinate at run time.
 */
export class Shard {
  readonly index: number;
  readonly total: number;
  readonly replicas: number;

  constructor(index: number, total: number, replicas: number) {
    this.index = index;
    this.total = total;
    this.replicas = replicas;
  }

  /**
   * Returns whether this node keeps the partition. Partition p belongs to node p mod `total` and the nodes after it,
   * `replicas` nodes in all.
   */
  holds(partition: number): boolean {
    return (this.index - (partition % this.total) + this.total) % this.total < this.replicas;
  }

  /**
   * Returns whether this node reads the partition. Every node reads partition 0, even if it does not keep it, because
   * that partition may have records that nodes write for each other.
   */
  reads(partition: number): boolean {
    return partition === 0 || this.holds(partition);
  }

  /** Returns the nodes that keep the partition, as text for users. */
  holdersOf(partition: number): string {
    const holders = Array.from({ length: this.replicas }, (_, i) => `${(partition + i) % this.total}/${this.total}`);
    return holders.join(', ');
  }

  /** Formats the shard as the setting SHARD does. */
  toString(): string {
    return `${this.index}/${this.total}`;
  }

  /**
   * Returns the settings as text. Comparing two such texts shows whether snapshots or watch positions cover the same
   * partitions.
   */
  get coverage(): string {
    return `SHARD=${this}, REPLICAS=${this.replicas}`;
  }
}
