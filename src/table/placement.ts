import { stableHoldersOf, stableTotalMax } from './stable-holders.ts';

export { stableTotalMax };

/** Says which partitions of a table a node keeps in memory. */
export type Placement = typeof wholeTable | Shard;

/** The placement of a table that is not divided. */
export const wholeTable = {
  isWhole: true,
  coverage: undefined,
  holds: (_partition: number): boolean => true,
  reads: (_partition: number): boolean => true,
} as const;

/** One node's part of a divided table. SHARD and REPLICAS alone decide it, so nodes need not coordinate at run time. */
export class Shard {
  readonly index: number;
  readonly total: number;
  readonly replicas: number;

  constructor(index: number, total: number, replicas: number) {
    this.index = index;
    this.total = total;
    this.replicas = replicas;
  }

  /** Returns the shard with these settings from a file or another node, or undefined if they are invalid. */
  static checked(index: number, total: number, replicas: number): Shard | undefined {
    const isValid = index < total && total <= stableTotalMax && replicas >= 1 && replicas <= total;
    return isValid ? new Shard(index, total, replicas) : undefined;
  }

  get isWhole(): false {
    return false;
  }

  /** Whether this node keeps the partition. */
  holds(partition: number): boolean {
    return stableHoldersOf(partition, this.total, this.replicas).includes(this.index);
  }

  /**
   * Returns whether this node reads the partition. Every node reads partition 0, even if it does not keep it, because
   * that partition may have records that nodes write for each other.
   */
  reads(partition: number): boolean {
    return partition === 0 || this.holds(partition);
  }

  /** Returns the values of SHARD of the nodes that keep the partition. */
  holdersOf(partition: number): string[] {
    const { total, replicas } = this;
    return stableHoldersOf(partition, total, replicas).map((index) => `${index}/${total}`);
  }

  /** Formats the shard as the setting SHARD does. */
  toString(): string {
    return `${this.index}/${this.total}`;
  }

  /** The shard's settings as text. Snapshots and watch positions use this text to say which partitions they cover. */
  get coverage(): string {
    return `SHARD=${this}, REPLICAS=${this.replicas}, BITACORA_PLACEMENT=stable`;
  }
}
