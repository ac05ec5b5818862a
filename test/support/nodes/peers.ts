import { Cluster, type ClusterOptions } from '../../../src/cluster/cluster.ts';
import { StaticMembership } from '../../../src/cluster/membership/static-membership.ts';

export const self = { id: 'node.test:8082', instance: 'test-instance' };

/** The nodes of a list, by default none. How they are is not watched. */
export function staticPeers(
  options: Pick<ClusterOptions, 'clock' | 'metrics' | 'logger'> & Partial<ClusterOptions>,
  list: readonly string[] = [],
): Cluster {
  const membership = new StaticMembership(list);
  const cluster = new Cluster({ membership, self, timeoutMs: 250, valueBytesMax: 1024, ...options });
  void membership.join(self);
  return cluster;
}
