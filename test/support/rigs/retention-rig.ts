import { tableFormat } from '../../../src/formats/formats.ts';
import { Filter } from '../../../src/query/filter.ts';
import { TableApi } from '../../../src/table/api/table-api.ts';
import { linearizable } from '../../../src/table/consistency.ts';
import type { OpenTableOptions } from '../../../src/table/open-table.ts';
import type { WatchPosition } from '../../../src/table/table.ts';
import { WatchFilter } from '../../../src/table/watch/watch-filter.ts';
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
  readonly partitions?: number;
  readonly settings?: Partial<OpenTableOptions>;
}

/** Starts nodes on a topic whose oldest records a test can delete as Kafka's retention does. */
export async function retentionRig(setup: RetentionSetup) {
  const { nodeCount, replicas = 1, key = 'json', partitioner = 'murmur2', partitions = 2, settings } = setup;
  const { nodes, topic, clock } = await shardNodes(nodeCount, {
    partitions,
    replicas,
    partitioner,
    format: () => tableFormat({ topic: 'topic', key, value: 'json', registry: undefined }),
    settings: { retention: { isAllowed: true }, ...settings },
    isWhole: nodeCount === 1,
    topicId: 'Yw4k5mUqTLi5jCrGBpLzIw',
  });
  const atMs = Math.floor(clock.nowMs());
  return {
    nodes,
    clock,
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

/** Returns a function that reads pages up to the present, or at most `pagesMax`, and returns their changes. */
export function follower(
  { table }: ShardNode,
  watched: { text: string } | { prefix: string },
  limit = 10,
  where?: string,
) {
  const { format, replica } = table;
  const { watches } = new TableApi(table);
  const query = where === undefined ? undefined : new WatchFilter(Filter.parse(where), format, replica.stopping);
  const keys = 'text' in watched ? { text: Buffer.from(watched.text) } : { prefix: Buffer.from(watched.prefix) };
  let after: 'start' | WatchPosition = 'start';
  return async (pagesMax = Number.POSITIVE_INFINITY): Promise<[key: string, value: string | undefined][]> => {
    const changes: [string, string | undefined][] = [];
    for (let isCurrent = false, pages = 0; !isCurrent && pages < pagesMax; pages += 1) {
      const page = await (await watches.rows(keys, true))({ after, query, hasAllParts: true, limit, waitMs: 0 });
      for (const { key, record, gone } of page.changes) changes.push([`${key}`, gone ? undefined : record.latin1]);
      ({ position: after, isCurrent } = page);
    }
    return changes;
  };
}
