import { BitacoraError, FatalError } from '../../runtime/errors.ts';
import { commandLine } from '../../runtime/shell-words.ts';
import type { PartitionEnds, TopicDescription, TopicSettings } from '../log.ts';
import { policiesOf, type RetentionRule, retentionEffect, retentionOf, retentionSettings } from './retention.ts';

/**
 * A timestamp and the partition's first offset at or after it. It detects a recreated topic if the brokers are too old
 * for topic ids. In the same topic, that offset never decreases, because records are only appended or removed. In a
 * recreated topic, newer records start at offset 0, so the offset drops (ADR 2).
 */
export interface Witness {
  readonly timestampMs: number;
  readonly offset: number;
}

/** Describes the topic that the node has read into memory. */
export interface KnownTopic {
  readonly topic: TopicDescription;
  readonly positions: readonly number[];
  /** Memory has no record from before these offsets. */
  readonly logStarts: readonly number[];
  readonly witnesses: readonly (Witness | undefined)[];
}

/** Describes the topic as Kafka reports it now. It may have been recreated since the node read it. */
export interface FoundTopic {
  readonly description: TopicDescription | undefined;
  readonly ends: readonly PartitionEnds[];
  /**
   * Kafka's current answer for each stored `Witness`: the partition's first offset at or after the witness's timestamp.
   */
  readonly witnessOffsets: readonly (number | undefined)[];
}

export type Verdict =
  | { readonly kind: 'sound' }
  /** Memory does not match the topic: drop it and read everything. */
  | { readonly kind: 'rebuild'; readonly reason: string }
  /** Only a person can fix the topic. */
  | { readonly kind: 'refuse'; readonly reason: string };

/**
 * A reader's requirements for its topic. By default, the topic must be compacted, and Kafka must not delete its oldest
 * records.
 */
export interface TopicNeeds {
  /** Whether the topic must be a journal, which keeps all its records. */
  readonly isJournal?: boolean | undefined;
  /**
   * Says whether Kafka may delete the topic's old records. It is set only for a table that can drop those records from
   * memory too.
   */
  readonly retention?: RetentionRule | undefined;
}

/** A setting that a user should change. Both texts are whole sentences. */
export interface TopicFault {
  readonly problem: string;
  readonly advice: string;
  /** Whether the setting makes writes fail already. Otherwise, it is only a risk. */
  readonly failsNow?: boolean;
  /** Whether the setting also harms a node that only reads, for example by making it read more at a start. */
  readonly affectsReads?: boolean;
}

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
const quickCompactionMs = 60_000;

/** Returns why a topic cannot be served at all, or undefined if it can be. */
export function unfit(
  description: TopicDescription,
  { isJournal, retention: rule }: TopicNeeds = {},
): string | undefined {
  const { topic, cleanupPolicy } = description;
  if (cleanupPolicy === undefined) return undefined;
  const retention = retentionOf(description);
  if (isJournal) {
    if (cleanupPolicy === 'delete' && retention === undefined) return undefined;
    const keepsAll = ['cleanup.policy=delete', 'retention.ms=-1', 'retention.bytes=-1'];
    return `Kafka removes records from topic "${topic}", but every member needs all of them; to change that, run ${alter(topic, ...keepsAll)}`;
  }
  if (cleanupPolicy === 'compact') return undefined;
  if (rule !== undefined && policiesOf(description).every((policy) => policy === 'compact' || policy === 'delete')) {
    if (retention === undefined || rule.isAllowed) return undefined;
    return (
      `topic "${topic}" has ${retentionSettings(description, retention)}, so ${retentionEffect(retention)}; ` +
      `to keep the last value of every key, run ${alter(topic, 'cleanup.policy=compact')}` +
      (rule.option === undefined ? '' : `; to let values vanish, set ${rule.option}`)
    );
  }
  return (
    `topic "${topic}" has cleanup.policy=${cleanupPolicy}, but only "compact" keeps the last value of every key; ` +
    `to change it, run ${alter(topic, 'cleanup.policy=compact')}`
  );
}

/**
 * Returns why nothing may be written to a topic whose settings are hidden, or undefined if they are known or the user
 * has allowed retention. Reads need no such check, because they show what Kafka has.
 */
export function whyUnchecked({ topic, cleanupPolicy }: TopicDescription, rule?: RetentionRule): string | undefined {
  if (cleanupPolicy !== undefined || rule?.isAllowed) return undefined;
  return (
    `this login may not read the settings of topic "${topic}", so Kafka may delete what is written there; give it the right DescribeConfigs on that topic` +
    (rule?.option === undefined
      ? ''
      : `, or check yourself that the topic has cleanup.policy=compact, and set ${rule.option}`)
  );
}

/**
 * Lists the topic's settings that put data or writes at risk, or make nodes slow to start. With `readOnly`, it lists
 * only those that affect reads, because the other settings are for the topic's writers to choose.
 */
export function topicFaults(
  description: TopicDescription,
  wanted: Pick<TopicSettings, 'maxMessageBytes' | 'keepPastMs'> & { readonly readOnly?: boolean | undefined },
): readonly TopicFault[] {
  const { topic, cleanupPolicy, replicationFactor, minInsyncReplicas, maxMessageBytes } = description;
  const { deleteRetentionMs, minCompactionLagMs = 0, maxCompactionLagMs = Number.POSITIVE_INFINITY } = description;
  if (cleanupPolicy === undefined) {
    const problem = `This user may not read the settings of topic "${topic}", so nobody checks them.`;
    const advice =
      'Allow DescribeConfigs, or make sure that it has cleanup.policy=compact, and delete.retention.ms of at least a day. ' +
      'Otherwise, deleted keys may come back after a restart.' +
      (wanted.readOnly ? '' : ' Without that right, writes are refused unless retention is allowed (ALLOW_RETENTION).');
    return [{ problem, advice, affectsReads: true }];
  }
  const found: TopicFault[] = [];
  const fault = (setting: string, effect: string, better: string, more?: Partial<TopicFault>): void => {
    const problem = `Topic "${topic}" has ${setting}: ${effect}.`;
    found.push({ problem, advice: `Run ${alter(topic, better)}.`, ...more });
  };
  if (replicationFactor < 3) {
    const copies = replicationFactor === 1 ? 'only one copy' : `${replicationFactor} copies`;
    found.push({
      problem: `Topic "${topic}" has ${copies}: if the disks that hold it are lost, so is the data.`,
      advice: 'For data that must survive, have three brokers keep it: see "Add a broker" in docs/CLUSTER.md.',
    });
  }
  const minInsync = `min.insync.replicas=${minInsyncReplicas}`;
  const better = `min.insync.replicas=${Math.max(1, replicationFactor - 1)}`;
  if (minInsyncReplicas > replicationFactor) {
    fault(minInsync, `all writes fail, because there are only ${replicationFactor} copies`, better, { failsNow: true });
  } else if (minInsyncReplicas === replicationFactor && replicationFactor > 1) {
    fault(minInsync, `writes fail as soon as one of its ${replicationFactor} brokers is away`, better);
  } else if (minInsyncReplicas < 2 && replicationFactor > 2) {
    fault(minInsync, 'a write may succeed with only one copy, and is lost with that broker', better);
  }
  if (maxMessageBytes < wanted.maxMessageBytes) {
    fault(
      `max.message.bytes=${maxMessageBytes}`,
      'Kafka may refuse values that VALUE_BYTES_MAX allows',
      `max.message.bytes=${wanted.maxMessageBytes}`,
    );
  }
  if (deleteRetentionMs < hourMs) {
    fault(
      `delete.retention.ms=${deleteRetentionMs}`,
      'a node that is away for longer reads the whole topic again, and clients lose the position of their watches',
      `delete.retention.ms=${dayMs}`,
      { affectsReads: true },
    );
  }
  const { keepPastMs = 0 } = wanted;
  if (minCompactionLagMs > Math.max(7 * dayMs, keepPastMs)) {
    const enough = `min.compaction.lag.ms=${keepPastMs}`;
    fault(
      `min.compaction.lag.ms=${minCompactionLagMs}`,
      `Kafka keeps overwritten values for at least ${Math.round(minCompactionLagMs / dayMs)} days, and a node without a snapshot reads them all`,
      enough,
      {
        advice:
          'Keep the setting if anybody needs these values for the history of keys or for an undo, or if the topic is not yours. ' +
          `To let Kafka remove them for good, run ${alter(topic, enough)}.`,
        affectsReads: true,
      },
    );
  }
  if (maxCompactionLagMs < quickCompactionMs) {
    fault(
      `max.compaction.lag.ms=${maxCompactionLagMs}`,
      'brokers rewrite it again and again',
      `max.compaction.lag.ms=${Math.max(dayMs, keepPastMs)}`,
    );
  }
  return wanted.readOnly ? found.filter(({ affectsReads }) => affectsReads) : found;
}

/** Returns the fault of a writable table whose keys lie in partitions that no known partitioner gives. */
export function noPartitionerFault(topic: string): TopicFault {
  return {
    problem:
      `The keys of topic "${topic}" fit no known partitioner, so a write or an undo through a node may move a key to another partition. ` +
      'A program that restores its state by partition, as Faust and Kafka Streams do, then misses that write.',
    advice:
      'If such a program owns the topic, give the table "readOnly: true" (READ_ONLY=true), and change its rows through that program.',
  };
}

/** Returns the command that changes settings of a topic, in quotes. */
export function alter(topic: string, ...settings: readonly string[]): string {
  return `"${commandLine(['topics', 'alter', topic], { config: settings })}"`;
}

/**
 * Compares the topic that was read into memory with what Kafka reports now. The verdict says whether to go on, to
 * rebuild, or to refuse the topic.
 */
export function inspectTopic(
  { topic: known, positions, logStarts, witnesses }: KnownTopic,
  found: FoundTopic,
  needs: TopicNeeds = {},
): Verdict {
  const { description } = found;
  const name = `topic "${known.topic}"`;
  const rebuild = (reason: string): Verdict => ({ kind: 'rebuild', reason });
  if (description === undefined) return { kind: 'refuse', reason: deleted(known) };
  if (known.clusterId !== description.clusterId) {
    return rebuild(`the brokers belong to another cluster (${description.clusterId}, not ${known.clusterId})`);
  }
  const { topicId } = description;
  if (known.topicId !== undefined && topicId !== undefined && known.topicId !== topicId) {
    return rebuild(`${name} was recreated: its id is ${topicId}, not ${known.topicId}`);
  }
  const reason = unfit(description, needs);
  if (reason !== undefined) return { kind: 'refuse', reason };
  // A topic never loses partitions, so fewer partitions mean that it was recreated. Use this test only if Kafka reports
  // no topic id. A changed id was already detected above, and with an unchanged id, the broker has merely not heard of
  // new partitions yet.
  if (description.partitions < positions.length && topicId === undefined) {
    return rebuild(`${name} was recreated: it has ${description.partitions} partitions and had ${positions.length}`);
  }
  for (const { partition, earliest, end } of found.ends) {
    const position = positions[partition] ?? 0;
    if (end < position) return rebuild(`partition ${partition} ends at offset ${end} and was read up to ${position}`);
    if (needs.retention !== undefined) continue;
    if (earliest > position) return rebuild(`partition ${partition} begins at offset ${earliest}, after ${position}`);
    // Deleting a journal's old records needs no rebuild, because the node has applied them already and keeps their
    // effect.
    if (!needs.isJournal && earliest > (logStarts[partition] ?? earliest)) {
      return rebuild(`the records of partition ${partition} before offset ${earliest} were deleted`);
    }
  }
  for (const [partition, witness] of witnesses.entries()) {
    const offset = found.witnessOffsets[partition];
    if (witness !== undefined && offset !== undefined && offset < witness.offset) {
      return rebuild(`${name} was recreated: partition ${partition} holds other records`);
    }
  }
  return { kind: 'sound' };
}

export function reasonOf(error: unknown): string {
  if (error instanceof BitacoraError) return error.detail;
  return error instanceof FatalError ? error.message : `reading the topic failed: ${error}`;
}

export function deleted({ topic }: TopicDescription): string {
  return `topic "${topic}" no longer exists`;
}
