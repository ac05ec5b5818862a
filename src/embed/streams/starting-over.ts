// Keeps what an earlier run of a stream has left in Kafka from falsifying a new or empty table.
import type { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import type { Log } from '../../kafka/log.ts';
import { checkWindowBytes } from '../../kafka/read/all-keys.ts';
import { PartitionReader, passOn } from '../../kafka/read/partition-reader.ts';
import { isFenced } from '../../kafka/write/transactional-writer.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { untilTransactionsEnd } from './open-transactions.ts';
import { fence, restoreOffsets, taskWriter } from './restore-offsets.ts';

/** Returns the group's offset in each partition of `topic`, or none if the stream's table exists. */
async function offsetsWithoutTable(client: KafkaClient, group: string, topic: string, table: string) {
  const found = await client.topic(topic).describe();
  if (found === undefined) return [];
  const writer = client.transactionalWriter(group, group);
  const partitions = [...Array(found.partitions).keys()];
  const offsets = await writer.positions(topic, partitions, false).finally(() => writer.close());
  // Another process may have created the table and committed offsets a moment ago.
  return offsets.some(Boolean) && (await client.topic(table).describe()) === undefined ? offsets : [];
}

/** Whether the group would begin a new table behind records that its source still has. */
export async function beginsLate(client: KafkaClient, group: string, source: string, table: string): Promise<boolean> {
  const offsets = await offsetsWithoutTable(client, group, source, table);
  if (offsets.length === 0) return false;
  const inputs = await client.topic(source).ends();
  return inputs.some(({ partition, earliest }) => (offsets[partition]?.position ?? 0) > earliest);
}

/**
 * Throws if the group has reduced records of the repartition topic `between`, but their table does not exist. Call it
 * before the table is created, or the next start would continue without the earlier results.
 */
export async function refuseLostTable(
  client: KafkaClient,
  group: string,
  between: string,
  table: string,
): Promise<void> {
  if (!(await offsetsWithoutTable(client, group, between, table)).some(Boolean)) return;
  const detail = `Table "${table}" is new, but the consumer group "${group}" has read records for an older one. Use another table, or delete the group.`;
  throw new BitacoraError('topic_unusable', detail);
}

export interface FreshStart {
  readonly group: string;
  readonly source: string;
  /** The name of the repartition topic. */
  readonly between: string;
  readonly isTableNew: boolean;
  readonly warn: (text: string) => void;
}

/**
 * Lets a group without offsets begin behind the records that an earlier run has left in the repartition topic. The
 * stream is about to read its source from the start, so they would count twice.
 */
export async function skipLeftovers(client: KafkaClient, start: FreshStart): Promise<void> {
  const { group, source, between, isTableNew, warn } = start;
  const [input, left] = [client.topic(source), client.topic(between)];
  const [inputs, kept, written] = await Promise.all([input.ends(), left.ends(), left.highWatermarks()]);
  if (kept.every(({ partition, earliest }) => earliest === written[partition])) return;
  // The open transaction of a crashed process would hide the records behind it for a minute.
  const endTransaction = (partition: number) =>
    fence(taskWriter(client, group, source, partition)).catch((error: unknown) => {
      if (!isFenced(error)) throw asLogError(error, `start the consumer group ${group} over`);
    });
  await Promise.all(inputs.map(({ partition }) => endTransaction(partition)));
  await untilTransactionsEnd(between, left, written);
  if (!(await hasRecordUpTo(left, Infinity))) return;
  if (!isTableNew && (await precedesSource(left, input))) return;
  const skipped = await restoreOffsets(client, group, {
    [source]: inputs.map(({ earliest }) => ({ position: earliest })),
    [between]: written.map((position) => ({ position })),
  });
  if (skipped.length === 0 || isTableNew) return;
  warn(
    `the table is empty and the consumer group has no offsets, so the stream starts over with what Kafka still has of ` +
      `"${source}", and skips the records that an earlier run has left in "${between}"`,
  );
}

/**
 * Whether the repartition topic has all that the stream has ever regrouped, and the source has lost all the originals.
 * The two topics together then have each record once. A regrouped record has the timestamp of its original.
 */
async function precedesSource(left: Log, source: Log): Promise<boolean> {
  const isCut = async (log: Log) => (await log.ends()).some(({ earliest }) => earliest > 0);
  if (await isCut(left)) return false;
  // Such a source has lost nothing. If its records are all newer, somebody has recreated it and filled it again.
  if (!(await isCut(source)) && (await source.describe())?.cleanupPolicy === 'delete') return false;
  let newestMs = -Infinity;
  for await (const times of timestampsIn(left)) {
    for (const each of times) newestMs = Math.max(newestMs, each);
  }
  return !(await hasRecordUpTo(source, newestMs));
}

async function hasRecordUpTo(log: Log, timestampMs: number): Promise<boolean> {
  for await (const times of timestampsIn(log)) {
    if (times.some((each) => each <= timestampMs)) return true;
  }
  return false;
}

/** Yields the timestamps of a topic's committed records, piece by piece. */
async function* timestampsIn(log: Log): AsyncGenerator<number[]> {
  for (const { partition, earliest, end } of await log.ends()) {
    const reader = new PartitionReader(log, partition);
    for (let from = earliest; from < end; ) {
      const { batches, to } = await reader.first({ from, to: end }, checkWindowBytes);
      const times: number[] = [];
      await passOn(batches, ({ count, offsets, timestampsMs }) => {
        for (let i = 0; i < count; i += 1) if (offsets[i]! >= from) times.push(timestampsMs[i]!);
      });
      yield times;
      from = to;
    }
  }
}
