import type { NodeSkipped, NodeState, Problem } from './findings.ts';

const textLengthMax = 1_000;

/** Parses a node's report on skipped records. Returns undefined if the value is not such a report. */
export function parseSkipped(skipped: unknown): NodeSkipped | undefined {
  const { summary, advice, withoutKey, keyTooLong, headersTooLong, truncations } = (skipped ?? {}) as Record<
    string,
    unknown
  >;
  if (typeof summary !== 'string' || typeof advice !== 'string') return undefined;
  // Add up the rows that were lost. `withoutKey` includes the records that only announce a table's truncation. Those
  // are not rows, so subtract them.
  const counts = [withoutKey, keyTooLong, headersTooLong, -Number(truncations)].filter(
    Number.isSafeInteger,
  ) as number[];
  return {
    summary: summary.slice(0, textLengthMax),
    advice: advice.slice(0, textLengthMax),
    lost: counts.reduce((sum, count) => sum + count, 0),
  };
}

/**
 * Reports the records that nodes have skipped, with one message for each topic. The message goes into `problems` only
 * if the table is empty because of the skipped records. Otherwise it goes into `notes`: the user cannot remove the
 * records from the topic, so a problem would never go away. A node with the whole table reports that problem itself, as
 * the trouble `table_empty`.
 */
export function skippedIn(nodes: readonly NodeState[]): { readonly problems: Problem[]; readonly notes: string[] } {
  const all = nodes.flatMap(({ id, served = [], troubles }) => {
    const listed = typeof troubles === 'object' ? troubles.filter(({ code }) => code === 'table_empty') : [];
    return served.map((each) => ({ id, ...each, isListed: listed.some(({ table }) => table === each.table) }));
  });
  const problems: Problem[] = [];
  const notes: string[] = [];
  for (const topic of new Set(all.map((each) => each.topic))) {
    const serving = all.filter((each) => each.topic === topic);
    // Report the node that has skipped the most rows. The counts may differ, because with SHARD each node reads
    // different partitions.
    const [worst] = serving.filter(({ skipped }) => skipped).sort((a, b) => b.skipped!.lost - a.skipped!.lost);
    if (worst === undefined || worst.isListed) continue;
    const { summary, advice, lost } = worst.skipped!;
    const what = `has skipped ${summary} in topic "${topic}".`;
    if (lost > 0 && serving.every(({ isEmpty }) => isEmpty ?? true)) {
      problems.push({ problem: `Table "${worst.table}" is empty at node ${worst.id}, which ${what}`, advice });
    } else notes.push(`Node ${worst.id} ${what} ${advice}`);
  }
  return { problems, notes };
}
