// Assigns partitions to nodes. Snapshots name their partitions only by SHARD and REPLICAS, so the algorithm must never
// change. docs/contributors/STORED-FORMATS.md describes it.

export const stableTotalMax = 1_000;
/** The assignment repeats after this many partitions, which bounds the work for a partition with a high number. */
const period = 5_040;
/**
 * The most `HolderTable`s to cache. A cluster has few settings, so this matters only if peers keep sending new ones.
 */
const tablesMax = 16;

interface HolderTable {
  readonly holders: (readonly number[])[];
  /** For each cluster size from `replicas` + 1 on, how many partitions each node has been given so far. */
  readonly loads: readonly Uint16Array[];
}

const tables = new Map<number, HolderTable>();

/**
 * Returns the indexes of the nodes that keep the partition. The result depends only on partitions with lower numbers,
 * so adding partitions moves no old ones. If a node is added, it replaces at most one of these nodes, and the rest
 * stay.
 */
export function stableHoldersOf(partition: number, total: number, replicas: number): readonly number[] {
  const name = total * (stableTotalMax + 1) + replicas;
  let table = tables.get(name);
  if (table === undefined) {
    if (tables.size >= tablesMax) tables.clear();
    const loads = Array.from({ length: total - replicas }, (_, i) => new Uint16Array(replicas + 1 + i));
    table = { holders: [], loads };
    tables.set(name, table);
  }
  while (table.holders.length <= partition % period) table.holders.push(nextHolders(table, replicas));
  return table.holders[partition % period]!;
}

/**
 * Chooses the holders of the next partition. It begins with the first `replicas` nodes. Each further node then replaces
 * the holder with the most partitions, if the further node has fewer.
 */
function nextHolders({ loads }: HolderTable, replicas: number): number[] {
  const holders = Array.from({ length: replicas }, (_, index) => index);
  for (const load of loads) {
    const added = load.length - 1;
    const fullest = holders.reduce((a, b) => (load[b]! > load[a]! ? b : a));
    if (load[added]! < load[fullest]!) {
      holders.splice(holders.indexOf(fullest), 1);
      holders.push(added);
    }
    for (const holder of holders) load[holder]! += 1;
  }
  return holders;
}
