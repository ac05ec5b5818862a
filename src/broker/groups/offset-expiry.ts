import type { Group } from './group.ts';
import type { CommittedOffset } from './offset-table.ts';

interface Candidate {
  readonly group: Group;
  readonly topic: string;
  readonly committed: CommittedOffset;
  /** When the last member left, or undefined if the time is unknown or the group has members. */
  readonly emptySinceMs: number | undefined;
}

/**
 * Whether an offset has been unused for longer than offsets are kept (KIP-211). In a group without members, the time
 * since the last one left counts, so that groups that rarely commit keep their offsets while they work. In a stable
 * group of consumers, topics without a subscriber expire by the time of the commit, and so do offsets of groups that
 * never had members.
 */
export function isExpired(
  { group, topic, committed, emptySinceMs }: Candidate,
  { nowMs, offsetsRetentionMs }: { nowMs: number; offsetsRetentionMs: number },
): boolean {
  if (group.isSubscribedTo(topic)) return false;
  const isAbandoned = group.state === 'Empty';
  if (!isAbandoned && !(group.state === 'Stable' && group.isOfConsumers)) return false;
  if (committed.expiresAtMs !== undefined) return nowMs >= committed.expiresAtMs;
  const sinceMs = isAbandoned ? (emptySinceMs ?? committed.committedAtMs) : committed.committedAtMs;
  return nowMs - sinceMs >= offsetsRetentionMs;
}
