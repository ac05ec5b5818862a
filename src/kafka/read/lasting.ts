// Says which records a reader may keep, and for how long. See docs/adr/0070-excerpts.md.
import type { Clock } from '../../runtime/clock.ts';
import type { PartitionEnds, TopicDescription } from '../log.ts';

/** Only a new read shows that a topic was compacted while nobody looked, so each copy of a record expires. */
export const copyAgeMsMax = { inMemory: 3_600_000, onDisk: 86_400_000 } as const;

/** Compares by the time of day, which goes on while a machine sleeps. A time far in the future counts as old. */
export function isYounger(sinceMs: number, ageMs: number, clock: Clock): boolean {
  return Math.abs(clock.nowMs() - sinceMs) < ageMs;
}

/**
 * Returns a text that no other topic has, if Kafka confirms that only retention removes this one's records. Otherwise
 * nobody could tell whether a copy of a record has outlived its erasure, so none may be kept.
 */
export function lastingIdentityOf({ clusterId = '', topicId, cleanupPolicy }: TopicDescription): string | undefined {
  const isLasting = cleanupPolicy !== undefined && !cleanupPolicy.includes('compact');
  return isLasting && topicId !== undefined ? `${clusterId} ${topicId}` : undefined;
}

/** Returns the reason why no records of such topics may be kept, if there is one. */
export function whyNotKept(description: TopicDescription, ends: readonly PartitionEnds[]): string | undefined {
  if (description.cleanupPolicy === undefined) {
    return 'the login needs the right DescribeConfigs to see that they are not compacted';
  }
  if (description.topicId === undefined || ends.some(({ leaderEpoch = -1 }) => leaderEpoch < 0)) {
    return 'this Kafka gives them no id or no leader epochs';
  }
  return lastingIdentityOf(description) === undefined ? 'they are compacted' : undefined;
}
