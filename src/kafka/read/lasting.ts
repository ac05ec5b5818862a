import type { TopicDescription } from '../log.ts';

/**
 * Returns a text that no other topic has, if Kafka confirms that only retention removes this one's records. Otherwise
 * nobody could tell whether a copy of a record has outlived its erasure, so none may be kept.
 */
export function lastingIdentityOf({ clusterId = '', topicId, cleanupPolicy }: TopicDescription): string | undefined {
  const isLasting = cleanupPolicy !== undefined && !cleanupPolicy.includes('compact');
  return isLasting && topicId !== undefined ? `${clusterId} ${topicId}` : undefined;
}
