import type { NodeFacts } from '../../cluster/node-facts.ts';
import type { TopicDescription } from '../../kafka/log.ts';
import { commandLine } from '../../runtime/shell-words.ts';
import type { Findings, Problem } from './findings.ts';

// This file has the checks of `bitacora doctor` for faults that `bitacora rehome` fixes.

/**
 * One item for each node that serves a table. It has the node's report on the agreement (the partitioner and the number
 * of partitions).
 */
export type Owners = readonly (NonNullable<NodeFacts['ownership']>[string] & {
  readonly id: string;
  /** The address at which this command reaches the node. */
  readonly address: string;
  /** The name of the table at this node. */
  readonly table: string;
  readonly isReadOnly: boolean;
})[];

export function ownersOf(topic: string, facts: readonly (readonly [string, NodeFacts])[], { nodes }: Findings): Owners {
  return facts.flatMap(([id, { ownership = {} }]) => {
    if (!Object.hasOwn(ownership, topic)) return [];
    const { health, served, address = id } = nodes.find((node) => node.id === id) ?? {};
    const table = served?.find((each) => each.topic === topic)?.table ?? topic;
    const { readOnly = false } = typeof health === 'object' ? health : {};
    return [{ ...ownership[topic], id, address, table, isReadOnly: readOnly }];
  });
}

export function unusedPartitions({ topic, partitions }: TopicDescription, owners: Owners): Problem[] {
  const behind = owners.filter((owner) => (owner.partitions ?? partitions) < partitions);
  if (behind.length === 0) return [];
  const problem =
    `Topic "${topic}" has ${partitions} partitions, but nodes write keys only to the first ${behind[0]!.partitions}: ` +
    'the others were added later. Other producers use all, so the same key gets records in several partitions.';
  return [{ problem, advice: rehomeAdvice(topic, [...behind, ...owners]) }];
}

/** Returns the advice to run `bitacora rehome` on the first node in `owners` that takes writes. */
export function rehomeAdvice(topic: string, owners: Owners, partitioner?: string): string {
  const node = owners.find(({ isReadOnly }) => !isReadOnly);
  const flags = {
    table: (node ?? owners[0])?.table ?? topic,
    partitioner,
    'remove-old-records': owners.some(({ oldRecords }) => oldRecords),
    node: `http://${node?.address ?? 'HOST:PORT'}`,
  };
  const command = `"${commandLine(['rehome'], flags)}"`;
  return node === undefined ? `Run ${command} for a node that takes writes.` : `Run ${command}.`;
}
