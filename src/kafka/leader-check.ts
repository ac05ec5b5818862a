import type { PartitionMetadata } from './connection/topic-metadata.ts';

/**
 * Whether a partition still had its leader after the other replicas were asked. `views` is what the replicas that answered say about the
 * partition, by node id. See docs/adr/0015-linearizable-reads.md.
 *
 * Under a newer leader no write is acknowledged before `minInsyncReplicas` replicas know that leader. So the old one is still the
 * leader if fewer in-sync replicas than that are silent, and the others know no newer one.
 */
export function checkLeader(
  { leader, leaderEpoch }: PartitionMetadata,
  views: ReadonlyMap<number, PartitionMetadata>,
  minInsyncReplicas: number,
): 'confirmed' | 'deposed' | 'undecided' {
  const told = [...views.values()];
  const isNewer = (view: PartitionMetadata): boolean =>
    leaderEpoch < 0 ? view.leader !== leader : view.leaderEpoch > leaderEpoch;
  if (told.some(isNewer)) return 'deposed';
  const inSync = new Set(told.flatMap((view) => view.inSync));
  const silent = [...inSync].filter((nodeId) => nodeId !== leader && !views.has(nodeId));
  return told.length > 0 && silent.length < minInsyncReplicas ? 'confirmed' : 'undecided';
}
