import type { PartitionMetadata } from './connection/topic-metadata.ts';

/**
 * Decides whether a partition's known leader is still its leader. `views` has the partition's metadata from each of the
 * other replicas that answered, by node id. See docs/adr/0015-linearizable-reads.md.
 *
 * A new leader cannot acknowledge a write until `minInsyncReplicas` replicas know of it. So the known leader is
 * confirmed if fewer than `minInsyncReplicas` in-sync replicas have failed to answer, and no answer names a newer
 * leader.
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
