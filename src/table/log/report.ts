import type { ErrorCode } from '../../runtime/errors.ts';
import { counted } from '../../runtime/with-commas.ts';
import { slackMs } from './plan.ts';

/** How far a query over the log has come. */
export interface LogProgress {
  readonly offsetsDone: number;
  readonly offsetsTotal: number;
  /** About this many of those need no fetch, because earlier queries have kept their matches. It is absent if 0. */
  readonly offsetsKept?: number | undefined;
  /** The number of records that exist for the query, among those that it has read. */
  readonly examined: number;
  readonly matches: number;
  /**
   * The bytes that the query has fetched, and those that a read of all its offsets would fetch, by estimate. A client
   * that may see only some records gets neither. The estimate is absent until a piece of each topic has arrived.
   */
  readonly bytes?: number | undefined;
  readonly bytesEstimate?: number | undefined;
  /** Says why the query is waiting. */
  readonly paused?: string | undefined;
}

/** Says what a query has read of one topic, and what it has missed there. */
export interface TopicReport {
  readonly table: string;
  /** The offsets whose matches the result has, for each partition that had any to read. `to` is not among them. */
  readonly covered: readonly { readonly partition: number; readonly from: number; readonly to: number }[];
  readonly offsetsLeft: number;
  /** Records that might have matched, but could not be decoded. */
  readonly undecoded: number;
  /** Offsets in batches that could not be read. */
  readonly damaged: number;
  /** Offsets behind an open transaction. */
  readonly hidden: number;
  /** Offsets that retention deleted before the query reached them. */
  readonly lost: number;
  readonly stoppedAtUntil: boolean;
  /** This is set if the query has read only the partitions that a partitioner gives its keys. */
  readonly byKey?: true;
  /** This is set if Kafka compacts the topic, so that it may have removed all but the last record of a key. */
  readonly compacted?: true | undefined;
  /** This is set if compaction may have replaced records by some beyond the ends that a SQL transaction has pinned. */
  readonly overtaken?: true;
  /** This is set if compaction has removed any records before such ends, at whatever time. */
  readonly hasHoles?: true;
  /** With such ends, this counts the offsets that retention had deleted when the read began. */
  readonly deletedOffsets?: number | undefined;
  /** The time before which the table's own setting `since` has hidden records, if the query reached further back. */
  readonly since?: string | undefined;
  /** Sentences on what is uncertain about a guessed format. */
  readonly doubts?: readonly string[] | undefined;
  /** Says why the query could not read the topic, or had to give it up. */
  readonly error?: { readonly code: ErrorCode; readonly detail: string } | undefined;
}

export const gapCodes = [
  'bytes_limit',
  'cancelled',
  'unreadable',
  'undecoded',
  'damaged',
  'hidden',
  'lost',
  'stopped_at_until',
  'table_since',
  'other_partitions',
] as const;

/** A reason why a result may lack matches. */
export interface Gap {
  readonly code: (typeof gapCodes)[number];
  readonly table?: string;
  readonly message: string;
}

export interface LogReport extends LogProgress {
  /**
   * Whether the query has read all its offsets, and has missed nothing. Only then does an empty result mean no match.
   */
  readonly complete: boolean;
  readonly gaps: readonly Gap[];
  readonly tables: readonly TopicReport[];
}

/**
 * Returns all reasons why the result may lack matches. A page that is merely full has none. `givenUp` names the topics
 * that earlier pages could not read, and `views` those that are read through a view.
 */
export function gapsOf(
  topics: readonly TopicReport[],
  cut: 'bytes_limit' | 'cancelled' | undefined,
  givenUp: readonly string[],
  views: readonly string[] = [],
): Gap[] {
  const left = topics.reduce((sum, { offsetsLeft }) => sum + offsetsLeft, 0);
  const how = cut === 'cancelled' ? 'was cancelled' : 'reached its limit on bytes';
  const gaps: Gap[] = cut ? [{ code: cut, message: `The read ${how}, with ${counted(left, 'offset')} left.` }] : [];
  for (const table of givenUp) {
    const message = `An earlier page could not read "${table}", so this one leaves it out. Begin again to include it.`;
    gaps.push({ code: 'unreadable', table, message });
  }
  for (const { table, error, undecoded, damaged, hidden, lost, since } of topics) {
    const add = (code: Gap['code'], message: string): void => void gaps.push({ code, table, message });
    if (error) add('unreadable', `"${table}" could not be read. ${error.detail}`);
    if (undecoded > 0) {
      const cure = views.includes(table)
        ? "Tell the node's operator."
        : 'The filter {"$record.value":{"$ne":null}} finds such records.';
      add('undecoded', `${counted(undecoded, 'record')} of "${table}" could not be decoded, and may match. ${cure}`);
    }
    if (damaged > 0) {
      add(
        'damaged',
        `Damaged batches hide up to ${counted(damaged, 'record')} of "${table}". If a batch only unpacks to too much, raise BITACORA_KAFKA_UNPACKED_BYTES_MAX.`,
      );
    }
    if (hidden > 0) {
      add('hidden', `An open transaction hides up to ${counted(hidden, 'record')} of "${table}" until it ends.`);
    }
    if (lost > 0) add('lost', `Kafka deleted up to ${counted(lost, 'record')} of "${table}" before they were read.`);
    if (since !== undefined) add('table_since', `The setting "since" of "${table}" hides its records before ${since}.`);
  }
  if (topics.some(({ stoppedAtUntil }) => stoppedAtUntil)) {
    gaps.push({
      code: 'stopped_at_until',
      message: `The read stopped where the records stay more than ${slackMs / 60_000} minutes beyond the end of the range. It has missed any that were written later with an earlier timestamp.`,
    });
  }
  if (topics.some(({ byKey }) => byKey)) {
    const message =
      "Only the partitions that the partitioner gives the filter's keys were read. Records lie elsewhere if a producer partitions or spells keys differently, or if partitions were added.";
    gaps.push({ code: 'other_partitions', message });
  }
  return gaps;
}
