/**
 * A Fetch below the end of a partition can come back empty for two reasons. With tiered storage, the broker has not got
 * the records from the remote store yet. Or there is a gap: before version 3.9, Kafka's compaction may remove all
 * batches at the end of a log.
 */

import { apis } from '../connection/apis.ts';
import type { Brokers } from '../connection/brokers.ts';
import type { PartitionMetadata } from '../connection/topic-metadata.ts';
import { listOffsets, places, readUncommitted } from './list-offsets.ts';

/**
 * A range of offsets, from `offset` up to `end`, for which the leader sent no records although the Fetch asked for this
 * partition alone.
 */
export interface EmptyRange {
  readonly topic: string;
  readonly led: PartitionMetadata;
  readonly offset: number;
  readonly end: number;
}

const topicResource = 2;
/**
 * The lowest versions of ListOffsets that support two special queries. `newest` asks for the record with the highest
 * timestamp. `earliestLocal` asks for the first offset that is on the broker's own disk, and not only in tiered
 * storage.
 */
const versionsMin = { newest: 7, earliestLocal: 8 } as const;
/** The topic settings that turn tiered storage on. */
const tieringSettings = ['remote.storage.enable', 'confluent.tier.enable', 'redpanda.remote.read'];

export interface GapOptions {
  /**
   * Fetches with the isolation level `read_uncommitted`, starting at the first offset of the suspected gap. Returns the
   * base offset of the first batch in the response, or undefined if there is no batch.
   */
  readonly nextBatchOffset: () => Promise<number | undefined>;
  /**
   * Whether the caller has retried its empty Fetch until its deadline. A topic that is not compacted should have no
   * offsets without records, so an empty Fetch is first taken for a passing fault. But the topic may have been
   * compacted in the past. So after the wait, a gap is accepted there too, unless the topic has tiered storage.
   */
  readonly hasWaited?: boolean;
}

/**
 * Whether the offsets from `offset` up to `end`, for which a Fetch returned nothing, really hold no records. If so, the
 * reader may skip them. An empty Fetch alone is no proof, because with tiered storage the records may still be in the
 * remote store. So this function checks three signs that records exist: the topic's settings, the first offset on the
 * broker's own disk, and the offset of the newest record.
 */
export async function isGap(
  brokers: Brokers,
  { topic, led, offset, end }: EmptyRange,
  { nextBatchOffset, hasWaited = false }: GapOptions,
): Promise<boolean> {
  const version = (await brokers.node(led.leader)).version(apis.listOffsets) ?? 0;
  const offsetOf = async (place: keyof typeof versionsMin): Promise<number> => {
    if (version < versionsMin[place]) return -1;
    const question = { topic, partitions: [led], timestamp: places[place], isolationLevel: readUncommitted };
    return (await listOffsets(brokers, question)).get(led.partition)!;
  };
  const { mayBeCompacted, isTiered } = await storageOf(brokers, topic);
  if (!mayBeCompacted && (isTiered || !hasWaited)) return false;
  if (offset < (await offsetOf('earliestLocal'))) return false;
  const newest = await offsetOf('newest');
  if (newest < end) return newest < offset;
  // The partition has a record at or after `end`, which has just arrived or is in an open transaction. A Fetch of
  // uncommitted records from `offset` should therefore return some batch. If that batch begins at or after `end`, the
  // offsets from `offset` up to `end` hold no records.
  return ((await nextBatchOffset()) ?? offset) >= end;
}

/**
 * Returns the message for users when Kafka does not send records that exist. It gives the likely cause and what to do,
 * and has no final period.
 */
export function withheldText({ topic, led, offset, end }: EmptyRange): string {
  return (
    `Kafka sends no records from offset ${offset} of partition ${led.partition} of topic "${topic}", which ends at offset ${end}. ` +
    'With tiered storage, the remote store may be slow or away: try again, or raise remote.fetch.max.wait.ms on the brokers'
  );
}

async function storageOf(brokers: Brokers, topic: string): Promise<{ mayBeCompacted: boolean; isTiered: boolean }> {
  const configurationKeys = ['cleanup.policy', ...tieringSettings];
  const resources = [{ resourceType: topicResource, resourceName: topic, configurationKeys }];
  const { results } = await brokers.ask(apis.describeConfigs, { resources });
  const settings = new Map(results[0]?.configs.map(({ name, value }) => [name, value]));
  return {
    mayBeCompacted: settings.get('cleanup.policy')?.includes('compact') ?? true,
    isTiered: tieringSettings.some((name) => settings.get(name) === 'true'),
  };
}
