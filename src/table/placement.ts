import { stableHoldersOf, stableTotalMax } from './stable-holders.ts';

export { stableTotalMax };

/** Says which partitions of a table a node keeps in memory. */
export type Placement = typeof wholeTable | Shard;

/** The rule that assigns partitions to nodes. It is the value of BITACORA_PLACEMENT. */
export type PlacementRule = 'modulo' | 'stable';

/** The placement of a table that is not divided. */
export const wholeTable = {
  isWhole: true,
  coverage: undefined,
  holds: (_partition: number): boolean => true,
  reads: (_partition: number): boolean => true,
} as const;

/**
 * One node's part of a divided table. SHARD, REPLICAS and BITACORA_PLACEMENT alone decide it, so nodes need not
 * coordinate at run time.
 */
export class Shard {
  readonly index: number;
  readonly total: number;
  readonly replicas: number;
  readonly rule: PlacementRule;

  constructor(index: number, total: number, replicas: number, rule: PlacementRule = 'modulo') {
    this.index = index;
    this.total = total;
    this.replicas = replicas;
    this.rule = rule;
  }

  /** Returns the shard with these settings from a file or another node, or undefined if they are invalid. */
  static checked(index: number, total: number, replicas: number, rule: PlacementRule): Shard | undefined {
    const suitsRule = rule === 'modulo' || (total <= stableTotalMax && replicas >= 1 && replicas <= total);
    return index < total && suitsRule ? new Shard(index, total, replicas, rule) : undefined;
  }

  /** Returns the shard whose `coverage` is this text, or undefined if there is none. */
  static ofCoverage(text: string): Shard | undefined {
    const found = /^SHARD=(\d{1,4})\/(\d{1,4}), REPLICAS=(\d{1,4})(, BITACORA_PLACEMENT=stable)?$/.exec(text);
    const [, index, total, replicas, stable] = found ?? [];
    return Shard.checked(Number(index), Number(total), Number(replicas), stable ? 'stable' : 'modulo');
  }

  get isWhole(): false {
    return false;
  }

  /**
   * Whether this node keeps the partition. By the rule `modulo`, partition p belongs to node p mod `total` and the
   * nodes after it, `replicas` in all.
   */
  holds(partition: number): boolean {
    const { index, total, replicas } = this;
    if (this.rule === 'stable') return stableHoldersOf(partition, total, replicas).includes(index);
    return (index - (partition % total) + total) % total < replicas;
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
    const indexes =
      this.rule === 'stable'
        ? stableHoldersOf(partition, total, replicas)
        : Array.from({ length: replicas }, (_, i) => (partition + i) % total);
    return indexes.map((index) => `${index}/${total}`);
  }

  /** Formats the shard as the setting SHARD does. */
  toString(): string {
    return `${this.index}/${this.total}`;
  }

  /** The shard's settings as text. Snapshots and watch positions use this text to say which partitions they cover. */
  get coverage(): string {
    return `SHARD=${this}, REPLICAS=${this.replicas}${this.rule === 'stable' ? ', BITACORA_PLACEMENT=stable' : ''}`;
  }
}
