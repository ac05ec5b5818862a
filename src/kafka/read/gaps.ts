/**
 * A Fetch below the end of a partition can come back empty for two reasons. With tiered storage, the broker has not got
 * the records from the remote store yet. Or there is a gap: before version 3.9, Kafka's compaction may remove all
 * batches at the end of a log.
 */

import { apis } from '../connection/apis.ts';
import type { Brokers } from '../connection/brokers.ts';
import type { PartitionMetadata } from '../connection/topic-metadata.ts';
import { topicConfigs } from '../topic-configs.ts';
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

/**
 * The lowest versions of ListOffsets that support two special queries. `newest` asks for the record with the highest
 * timestamp. `earliestLocal` asks for the first offset that is on the broker's own disk, and not only in tiered
 * storage.
 */
const versionsMin = { newest: 7, earliestLocal: 8 } as const;
/** Kafka 3.0 to 3.8, which are known to leave gaps, have these versions of ListOffsets. */
const versionsWithGaps: readonly number[] = [7, 8];
/** The topic settings that turn tiered storage on. */
const tieringSettings = ['remote.storage.enable', 'confluent.tier.enable', 'redpanda.remote.read'];
/** Some brokers send old records only to a Fetch that may wait. Kafka's own consumers allow this time. */
const confirmWaitMs = 500;
/** The search for the newest record covers the timestamps below this one, which lies in the year 2248. */
const timestampMsMax = 2 ** 43;

export interface GapOptions {
  /**
   * Fetches from an offset with the isolation level `read_uncommitted`, and lets the broker wait for `waitMs`. Returns
   * the base offset of the first batch in the response, or undefined if there is no batch.
   */
  readonly nextBatchOffset: (offset: number, waitMs: number) => Promise<number | undefined>;
  /**
   * Whether the caller has retried its empty Fetch until its deadline. Only a compacted topic on some versions of Kafka
   * is expected to have a gap, so elsewhere an empty Fetch is first taken for a passing fault. But the topic may have
   * been compacted by such a version in the past. So after the wait, a gap is accepted there too, unless the topic is
   * not compacted and has tiered storage.
   */
  readonly hasWaited: boolean;
  /** Whether only a compacted topic can have a gap, however long the caller has waited. */
  readonly needsCompaction?: boolean;
}

/**
 * Whether the offsets from `offset` up to `end`, for which a Fetch returned nothing, really hold no records. If so, the
 * reader may skip them. An empty Fetch alone is no proof, because with tiered storage the records may still be in the
 * remote store. So this function checks these signs that records exist: the topic's settings, the first offset on the
 * broker's own disk, the offset of the newest record, and further Fetches.
 */
export async function isGap(
  brokers: Brokers,
  { topic, led, offset, end }: EmptyRange,
  { nextBatchOffset, hasWaited, needsCompaction }: GapOptions,
): Promise<boolean> {
  const version = (await brokers.node(led.leader)).version(apis.listOffsets) ?? 0;
  if (!hasWaited && !versionsWithGaps.includes(version)) return false;
  const offsetAt = async (timestamp: number): Promise<number> => {
    const question = { topic, partitions: [led], timestamp, isolationLevel: readUncommitted };
    return (await listOffsets(brokers, question)).get(led.partition)!;
  };
  const { mayBeCompacted, isTiered } = await storageOf(brokers, topic);
  if (!mayBeCompacted && (needsCompaction || isTiered || !hasWaited)) return false;
  if (version >= versionsMin.earliestLocal && offset < (await offsetAt(places.earliestLocal))) return false;
  const newest = await (version >= versionsMin.newest ? offsetAt(places.newest) : searchNewest(offsetAt, offset));
  if (newest >= offset && newest < end) return false;
  // Empty responses prove nothing while the broker withholds even a record that it has named. Some versions of
  // Kafka name a segment's first offset if no record is left, so a search by time has to find a record too.
  const isNamed = newest < offset && newest >= Math.max(0, await offsetAt(places.earliest)) && (await offsetAt(0)) >= 0;
  if (isNamed && (await nextBatchOffset(newest, confirmWaitMs)) === undefined) return false;
  const next = await nextBatchOffset(offset, confirmWaitMs);
  if (next !== undefined) return next >= end;
  // A record at or after `end` has just arrived, or is in an open transaction. The Fetch should have brought it.
  if (newest >= end) return false;
  // Timestamps need not ascend, so the newest record need not be the last one.
  return ((await nextBatchOffset(end - 1, 0)) ?? end) >= end;
}

/**
 * Finds the offset of the newest record by bisecting the timestamps, for a broker that cannot be asked for it. The
 * search ends early at any record from the offset `enough` on. Returns -1 if no record has a timestamp.
 */
async function searchNewest(offsetAt: (timestampMs: number) => Promise<number>, enough: number): Promise<number> {
  let newest = -1;
  for (let lowMs = 0, highMs = timestampMsMax; lowMs < highMs && newest < enough; ) {
    const middleMs = Math.floor((lowMs + highMs) / 2);
    const found = await offsetAt(middleMs);
    if (found < 0) highMs = middleMs;
    else lowMs = middleMs + 1;
    newest = Math.max(newest, found);
  }
  return newest;
}

async function storageOf(brokers: Brokers, topic: string): Promise<{ mayBeCompacted: boolean; isTiered: boolean }> {
  const settings = await topicConfigs(brokers, topic, ['cleanup.policy', ...tieringSettings]);
  return {
    mayBeCompacted: settings.get('cleanup.policy')?.includes('compact') ?? true,
    isTiered: tieringSettings.some((name) => settings.get(name) === 'true'),
  };
}
