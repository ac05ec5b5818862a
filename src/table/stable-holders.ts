// The arithmetic of BITACORA_PLACEMENT=stable. Nodes of all releases must compute the same, so it must never change.
// docs/contributors/STORED-FORMATS.md has the recipe.

export const stableTotalMax = 1_000;
/** The holders repeat after this many partitions, which bounds the work for a partition with a high number. */
const period = 5_040;
/** A cluster has few settings at a time. The limit matters only if peers report ever new ones. */
const tablesMax = 16;

interface HolderTable {
  readonly holders: (readonly number[])[];
  /** Has, for each total from `replicas` + 1 on, the number of partitions so far of each node. */
  readonly loads: readonly Uint16Array[];
}

const tables = new Map<number, HolderTable>();

/**
 * Returns the indexes of the nodes that keep the partition. They depend only on partitions with lower numbers, so added
 * partitions move no old ones. With one more node, at most one of them is replaced, and only by that node.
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

/** Begins with the first nodes. Each further node then replaces the fullest holder, if it has fewer partitions. */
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
