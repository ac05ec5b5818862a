/** Which partitions a node keeps in memory: those that SHARD and REPLICAS give it. Nodes need not agree on anything at run time. */
export class Shard {
  readonly index: number;
  readonly total: number;
  readonly replicas: number;

  constructor(index: number, total: number, replicas: number) {
    this.index = index;
    this.total = total;
    this.replicas = replicas;
  }

  /** Partition p belongs to node p mod n, and to the nodes after it, as many as there are replicas. */
  holds(partition: number): boolean {
    return (this.index - (partition % this.total) + this.total) % this.total < this.replicas;
  }

  /** All nodes also read partition 0 for the records that nodes write for each other, but do not keep the rest of it. */
  reads(partition: number): boolean {
    return partition === 0 || this.holds(partition);
  }

  /** The nodes that keep the partition, as text for users. */
  holdersOf(partition: number): string {
    const holders = Array.from({ length: this.replicas }, (_, i) => `${(partition + i) % this.total}/${this.total}`);
    return holders.join(', ');
  }

  /** As in SHARD. */
  toString(): string {
    return `${this.index}/${this.total}`;
  }

  /** Differs for nodes that keep different partitions. */
  get coverage(): string {
    return `SHARD=${this}, REPLICAS=${this.replicas}`;
  }
}
