import { milliseconds } from '../../runtime/options/quantities.ts';
import type { TopicDescription } from '../log.ts';
import { isCompacted, retentionOf, timeText } from './retention.ts';
import { alter, type TopicFault } from './topic-guard.ts';

/** The values of the setting `keepPast`: up to ten years. */
export const keepPastType = milliseconds(0, 315_360_000_000);

/** A table's new topic keeps the past this long, unless `keepPast` is set, or Kafka refuses it or keeps more. */
export const defaultPastMs = 86_400_000;

/**
 * Returns how long Kafka keeps a value after it was overwritten or deleted, and so how far back an undo is sure to
 * work. It is infinite if Kafka removes nothing, and undefined if this user may not read the topic's settings.
 *
 * `delete.retention.ms` plays no part: it begins when the cleaner first sees a tombstone, which is after the lag.
 */
export function keptPastMs(description: TopicDescription): number | undefined {
  const { cleanupPolicy, minCompactionLagMs = 0, maxCompactionLagMs = Number.POSITIVE_INFINITY } = description;
  if (cleanupPolicy === undefined) return undefined;
  // Retention goes by a record's own age, so it may delete a value that was overwritten a moment ago.
  if (retentionOf(description) !== undefined) return 0;
  return isCompacted(description) ? Math.min(minCompactionLagMs, maxCompactionLagMs) : Number.POSITIVE_INFINITY;
}

/** Tells users how far back an undo is sure to work. For a table without writes, the text speaks of a diff. */
export function keptPastText(description: TopicDescription, isReadOnly: boolean): string {
  const ms = keptPastMs(description);
  const subject = isReadOnly ? 'A diff' : 'An undo';
  if (ms === undefined) return `${subject} is not sure to work, because the topic's settings may not be read.`;
  if (ms === Number.POSITIVE_INFINITY) {
    return `${subject} is sure to work as far back as the topic has been set to keep all records.`;
  }
  if (ms > 0) {
    return `${subject} is sure to work ${timeText(ms)} back, if the topic has had its min.compaction.lag.ms since then.`;
  }
  const unsure = `${subject} is not sure to work even for the latest writes`;
  return retentionOf(description) === undefined
    ? `${unsure}, because Kafka may compact old values at any time. To keep them, set KEEP_PAST, for example to 7d.`
    : `${unsure}, because retention may delete old values at any time.`;
}

/** Returns a fault if the topic is known to keep less of the past than the setting `keepPast` asks for. */
export function keptPastFault(description: TopicDescription, wantedMs = 0): TopicFault | undefined {
  const { topic, minCompactionLagMs = 0, maxCompactionLagMs = Number.POSITIVE_INFINITY } = description;
  const ms = keptPastMs(description);
  if (ms === undefined || ms >= wantedMs) return undefined;
  const hasRetention = retentionOf(description) !== undefined;
  // Kafka refuses a minimum above the maximum.
  const isCapped = maxCompactionLagMs < wantedMs;
  const settings = [
    ...(hasRetention ? ['cleanup.policy=compact'] : []),
    ...(minCompactionLagMs < wantedMs ? [`min.compaction.lag.ms=${wantedMs}`] : []),
    ...(isCapped ? [`max.compaction.lag.ms=${Math.max(wantedMs, minCompactionLagMs)}`] : []),
  ];
  const when = ms === 0 ? 'at any time' : `after ${timeText(ms)}`;
  const caution = ' If old values must vanish as they do now, lower the table’s "keepPast" instead.';
  return {
    problem: `The table is set to keep its past for ${timeText(wantedMs)}, but Kafka may remove an old value from topic "${topic}" ${when}.`,
    advice: `Run ${alter(topic, ...settings)}.${hasRetention || isCapped ? caution : ''}`,
  };
}
