import { tableFormat } from '../../../src/formats/formats.ts';
import { TableApi } from '../../../src/table/api/table-api.ts';
import { linearizable } from '../../../src/table/consistency.ts';
import { until } from '../until.ts';
import { type ShardNode, shardNodes } from './shard-rig.ts';

/** A foreign producer's record. `laterMs` is its time after the start of the rig. */
export type Written = readonly [partition: number, key: string, value: string | null, laterMs?: number];

export interface RetentionSetup {
  /** One node has a whole table, and several divide it. */
  readonly nodeCount: number;
  readonly replicas?: number;
  readonly key?: 'json' | 'string';
  readonly partitioner?: 'murmur2' | 'auto';
}

/** Starts nodes on a topic of two partitions, whose oldest records a test can delete as Kafka's retention does. */
export async function retentionRig({ nodeCount, replicas = 1, key = 'json', partitioner = 'murmur2' }: RetentionSetup) {
  const { nodes, topic, clock } = await shardNodes(nodeCount, {
    partitions: 2,
    replicas,
    partitioner,
    format: () => tableFormat({ topic: 'topic', key, value: 'json', registry: undefined }),
    settings: { retention: { isAllowed: true } },
    isWhole: nodeCount === 1,
    topicId: 'Yw4k5mUqTLi5jCrGBpLzIw',
  });
  const atMs = Math.floor(clock.nowMs());
  return {
    nodes,
    watches: new TableApi(nodes[0]!.table).watches,
    async write(all: readonly Written[]): Promise<void> {
      for (const [partition, name, value, laterMs = 0] of all) {
        topic.appendForeign(partition, Buffer.from(name), value === null ? null : Buffer.from(value), atMs + laterMs);
      }
      await Promise.all(nodes.map(({ table }) => table.reach(linearizable)));
    },
    async dropBefore(starts: readonly number[], except?: ShardNode): Promise<void> {
      const dropping = nodes.filter((each) => each !== except);
      for (const { log } of dropping) log.starts = [...starts];
      const hasDropped = ({ shard, table }: ShardNode): boolean =>
        starts.every((start, at) => !shard.holds(at) || table.replica.lineage!.logStarts[at] === start);
      await until(() => dropping.every(hasDropped));
    },
    stop: () => Promise.all(nodes.map(({ table }) => table.stop())),
  };
}
