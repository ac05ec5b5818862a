/**
 * A Fetch below the end of a partition can come back empty for two reasons. With tiered storage, the broker has not got the records from
 * the remote store yet. Or there is a gap: before version 3.9, Kafka's compaction may remove all batches at the end of a log.
 */

import { apis } from '../connection/apis.ts';
import type { Brokers } from '../connection/brokers.ts';
import type { PartitionMetadata } from '../connection/topic-metadata.ts';
import { listOffsets, places, readUncommitted } from './list-offsets.ts';

/** The offsets from `offset` up to `end`, for which the leader has sent nothing in response to a Fetch of this partition alone. */
export interface EmptyRange {
  readonly topic: string;
  readonly led: PartitionMetadata;
  readonly offset: number;
  readonly end: number;
}

const topicResource = 2;
/** The first versions of ListOffsets that know these places. */
const versionsMin = { newest: 7, earliestLocal: 8 } as const;

/** Whether the range really has no batch. Providers store old records in different ways, so it looks for three signs of the opposite. */
export async function isGap(brokers: Brokers, { topic, led, offset, end }: EmptyRange): Promise<boolean> {
  const version = (await brokers.node(led.leader)).version(apis.listOffsets) ?? 0;
  const offsetOf = async (place: keyof typeof versionsMin): Promise<number> => {
    if (version < versionsMin[place]) return -1;
    const question = { topic, partitions: [led], timestamp: places[place], isolationLevel: readUncommitted };
    return (await listOffsets(brokers, question)).get(led.partition)!;
  };
  if (!(await mayBeCompacted(brokers, topic))) return false;
  if (offset < (await offsetOf('earliestLocal'))) return false;
  const newest = await offsetOf('newest');
  return newest < offset || newest >= end;
}

/** Says why a range that is no gap cannot be read, and what to do. The text has no period at its end. */
export function withheldText({ topic, led, offset, end }: EmptyRange): string {
  return (
    `Kafka sends no records from offset ${offset} of partition ${led.partition} of topic "${topic}", which ends at offset ${end}. ` +
    'With tiered storage, the remote store may be slow or away: try again, or raise remote.fetch.max.wait.ms on the brokers'
  );
}

async function mayBeCompacted(brokers: Brokers, topic: string): Promise<boolean> {
  const resources = [{ resourceType: topicResource, resourceName: topic, configurationKeys: ['cleanup.policy'] }];
  const { results } = await brokers.ask(apis.describeConfigs, { resources });
  return results[0]?.configs.find(({ name }) => name === 'cleanup.policy')?.value?.includes('compact') ?? true;
}
