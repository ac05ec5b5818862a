import type { Format } from '../../formats/format.ts';
import { recognize } from '../../kafka/follow/landmarks.ts';
import type { Log, PartitionEnds, TopicDescription } from '../../kafka/log.ts';
import { entryLayouts, isKnownLayout } from '../../store/entry-layout.ts';
import type { SnapshotHeader, SnapshotSummary } from '../../store/snapshot/snapshot-format.ts';
import { type Placement, Shard } from '../placement.ts';
import { tombstonesLast } from '../protocol/records.ts';

/**
 * A snapshot's header has a text, `coverage`, that names the partitions that its node keeps. This is the text for a
 * node without SHARD, which keeps all.
 */
const whole = 'no SHARD';

export interface NodeNow {
  readonly topic: TopicDescription;
  readonly ends: readonly PartitionEnds[];
  /** Whether the store keeps its keys in order. */
  readonly ordered: boolean;
  /** Names the partitions that the node keeps. It is undefined if the node keeps all. */
  readonly coverage?: string | undefined;
  readonly nowMs: number;
}

interface Described {
  readonly header: SnapshotHeader;
  readonly summary: SnapshotSummary;
}

export interface Refusal {
  readonly code: 'no_topic_id' | 'absent' | 'unsound' | 'other_topic' | 'other_settings' | 'not_in_log' | 'too_old';
  /** The reason as text for users. */
  readonly reason: string;
}

/**
 * Returns why a node may not resume from a snapshot. Returns undefined if the snapshot plus the later records give the
 * same table as reading the whole topic. The reader checks separately, by leader epoch, whether the records before the
 * snapshot's positions were replaced. A snapshot without a topic id must also pass `unrecognized`.
 */
export function refusalOf(header: SnapshotHeader, summary: SnapshotSummary, now: NodeNow): Refusal | undefined {
  const { topic, ends, ordered, coverage, nowMs } = now;
  if (topic.topicId === undefined && header.topicId !== undefined) {
    return { code: 'no_topic_id', reason: 'the snapshot has a topic id, and these brokers have none' };
  }
  const { entryLayout } = header;
  const differs = (code: Refusal['code'], what: string, then: unknown, found: unknown): Refusal | undefined =>
    then === found ? undefined : { code, reason: `the snapshot has ${what} ${then}, but now it is ${found}` };
  const difference =
    differs('other_topic', 'topic', header.topic, topic.topic) ??
    differs('other_topic', 'cluster id', header.clusterId, topic.clusterId) ??
    differs('other_topic', 'topic id', header.topicId ?? topic.topicId, topic.topicId) ??
    differs(
      'other_settings',
      'entry layout',
      entryLayout,
      isKnownLayout(entryLayout) ? entryLayout : entryLayouts.plain,
    ) ??
    differs('other_settings', 'ORDERED_INDEX', header.ordered ? 'on' : 'off', ordered ? 'on' : 'off') ??
    otherCoverage(header, coverage);
  if (difference !== undefined) return difference;
  if (ends.length < header.positions.length) {
    const reason = `the snapshot has ${header.positions.length} partitions, but now there are ${ends.length}`;
    return { code: 'other_topic', reason };
  }
  let isWritten = false;
  for (const { partition, earliest, end } of ends) {
    if (partition >= header.positions.length) {
      // This partition was added after the snapshot, so any record in it was written since.
      isWritten ||= end > earliest;
      continue;
    }
    const position = header.positions[partition];
    const knownTo = summary.knownTo[partition];
    const logStart = header.logStarts[partition];
    // Refuse the snapshot if the partition now begins at a lower offset than it did then, because the snapshot lacks
    // those records. A higher start is fine: the node drops the records below it.
    if (logStart === undefined || logStart > earliest) {
      const reason = `partition ${partition} began at offset ${logStart} in the snapshot, and now begins at ${earliest}`;
      return { code: 'not_in_log', reason };
    }
    if (position === undefined || knownTo === undefined || position < earliest || knownTo < position || knownTo > end) {
      const reason = `the snapshot needs offsets ${position} to ${knownTo} of partition ${partition}, which has ${earliest} to ${end}`;
      return { code: 'not_in_log', reason };
    }
    if (end > position) isWritten = true;
  }
  // The snapshot's age matters only if the topic has got records since. Otherwise there is no tombstone that Kafka
  // could have removed before this node read it.
  return isWritten ? tooOld(header, topic.deleteRetentionMs, nowMs) : undefined;
}

/**
 * Asks Kafka whether a snapshot without a topic id was made from this topic. Returns undefined if it was, or if the
 * snapshot has a topic id.
 */
export async function unrecognized(header: SnapshotHeader, log: Log): Promise<Refusal | undefined> {
  const found = header.topicId === undefined ? await recognize(header.landmarks, log) : 'same';
  if (found === 'same') return undefined;
  if (found === 'other') return { code: 'other_topic', reason: 'the topic has other records than the snapshot' };
  const reason = 'the snapshot has no topic id, and none of the records that identify its topic can be read';
  return { code: 'no_topic_id', reason };
}

/**
 * Returns the text that describes a node's configuration in a snapshot's header. It joins `coverage`, which names the
 * partitions that the node keeps, with `settings`, the table's settings that affect what the store contains.
 */
export function snapshotCoverage(coverage: string | undefined, settings: readonly string[]): string | undefined {
  return settings.length === 0 ? coverage : [coverage ?? whole, ...settings].join(' and ');
}

/**
 * Describes a snapshot of another shard as if a node with `placement` had written it. Returns undefined unless the
 * snapshot has all partitions of `placement`, as it may after a node was added. The caller must drop the other
 * partitions.
 */
export function narrowedTo(placement: Placement, { header, summary }: Described): Described | undefined {
  const [text = '', ...settings] = header.coverage?.split(' and ') ?? [];
  const then = partitionsIn(text);
  if (placement.isWhole || then === undefined || text === placement.coverage) return undefined;
  if (header.positions.some((_, partition) => placement.holds(partition) && !then.holds(partition))) return undefined;
  const read = (numbers: readonly number[], unread: number): number[] =>
    numbers.map((number, partition) => (placement.reads(partition) ? number : unread));
  return {
    header: {
      ...header,
      coverage: snapshotCoverage(placement.coverage, settings),
      positions: read(header.positions, 0),
      logStarts: read(header.logStarts, 0),
    },
    summary: { ...summary, knownTo: read(summary.knownTo, 0), leaderEpochs: read(summary.leaderEpochs, -1) },
  };
}

/** Tells which partitions a snapshot with this `coverage` has. Returns undefined unless the text describes a shard. */
function partitionsIn(coverage: string): Pick<Shard, 'holds'> | undefined {
  const found = /^SHARD=(\d{1,4})\/(\d{1,4}), REPLICAS=(\d{1,4})(, BITACORA_PLACEMENT=stable)?$/.exec(coverage);
  const shard = found && Shard.checked(Number(found[1]), Number(found[2]), Number(found[3]));
  if (!shard || found[4] !== undefined) return shard ?? undefined;
  // Releases up to 0.6.0 named no placement if they gave partition p to node p mod `total` and the nodes after it.
  const { index, total, replicas } = shard;
  return { holds: (partition) => (index - (partition % total) + total) % total < replicas };
}

/** Returns a refusal if the snapshot's records may have been decoded with other schemas than `now` would use. */
export async function otherSchemas(
  { schemas: then }: SnapshotSummary,
  now: Format['schemas'],
): Promise<Refusal | undefined> {
  if (then === undefined || now === undefined ? then === now : await now.adopt(then)) return undefined;
  const reason = 'the snapshot may have been made with other schemas, which decide what a record means';
  return { code: 'other_settings', reason };
}

/**
 * Returns a refusal if the snapshot was written by a node with other partitions or settings, since keys could be
 * missing or differ.
 */
export function otherCoverage({ coverage: then = whole }: SnapshotHeader, now = whole): Refusal | undefined {
  if (then === now) return undefined;
  return { code: 'other_settings', reason: `the snapshot is of a node with ${then}, and this one has ${now}` };
}

/** Returns a refusal if the snapshot may lack the key without bytes and the table takes that key, or the reverse. */
export function otherEmptyKey({ hasEmptyKey, skipped }: SnapshotHeader, takesEmptyKey: boolean): Refusal | undefined {
  if (takesEmptyKey && hasEmptyKey === undefined && skipped?.withoutKey) {
    return { code: 'other_settings', reason: 'the snapshot may lack a key without bytes, which this table takes' };
  }
  if (!takesEmptyKey && hasEmptyKey) {
    return { code: 'other_settings', reason: 'the snapshot has a key without bytes, which this table does not take' };
  }
  return undefined;
}

/** Returns a refusal if Kafka may already have removed tombstones that were written after the snapshot. */
export function tooOld(header: SnapshotHeader, deleteRetentionMs: number, nowMs: number): Refusal | undefined {
  const ageMs = nowMs - header.caughtUpAtMs;
  if (ageMs < 0) return { code: 'too_old', reason: 'the snapshot is from the future: a clock was set back' };
  // Use the lower of the current `delete.retention.ms` and the one in the snapshot. Kafka sets a tombstone's lifetime
  // when it first compacts it, so raising the setting later does not extend that lifetime.
  const retentionMs = Math.min(deleteRetentionMs, header.deleteRetentionMs);
  if (tombstonesLast(ageMs, retentionMs)) return undefined;
  const reason =
    `the snapshot is ${Math.round(ageMs / 1000)} s old, and tombstones written since may be gone: ` +
    `delete.retention.ms is or was ${retentionMs}, less a margin`;
  return { code: 'too_old', reason };
}
