// Keeps what an earlier run of a stream has left in Kafka from falsifying a new or empty table.
import type { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import type { Log, RecordSlices } from '../../kafka/log.ts';
import { isFenced } from '../../kafka/write/transactional-writer.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { fence, hasOffset, restoreOffsets, taskWriter } from './restore-offsets.ts';
import { mayHave } from './trail.ts';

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
  const found = await client.topic(between).describe();
  if (found === undefined) return;
  const writer = client.transactionalWriter(group, group);
  const partitions = [...Array(found.partitions).keys()];
  const hasRead = await hasOffset(writer, between, partitions, false).finally(() => writer.close());
  // Another process may have created the table and committed offsets a moment ago.
  if (!hasRead || (await client.topic(table).describe()) !== undefined) return;
  const detail = `Table "${table}" is new, but the consumer group "${group}" has read records for an older one. Use another table, or delete the group.`;
  throw new BitacoraError('topic_unusable', detail);
}

/**
 * Lets a group without offsets begin behind the records that an earlier run has left in the repartition topic
 * `between`. The stream is about to make them again from its source, so they would count twice.
 */
export async function skipLeftovers(
  client: KafkaClient,
  group: string,
  source: string,
  between: string,
): Promise<void> {
  const log = client.topic(between);
  const [inputs, kept, ends] = await Promise.all([client.topic(source).ends(), log.ends(), log.highWatermarks()]);
  if (kept.every(({ partition, earliest }) => earliest === ends[partition])) return;
  // A process may have crashed in its first transaction, whose pending offsets would block those below for a minute.
  const fences = inputs.map(({ partition }) => fence(taskWriter(client, group, source, partition)));
  await Promise.all(fences).catch((error: unknown) => {
    if (!isFenced(error)) throw asLogError(error, `start the consumer group ${group} over`);
  });
  // If Kafka has removed their originals, the records are the only copy of work that may still be to do.
  const hasLost = inputs.some(({ earliest }) => earliest > 0);
  if (hasLost && !(await hasRecordSince(log, await firstTimeMs(client.topic(source))))) return;
  await restoreOffsets(client, group, {
    [source]: inputs.map(({ earliest }) => ({ position: earliest })),
    [between]: ends.map((position) => ({ position })),
  });
}

/** Returns the oldest timestamp in the first batch of any partition, or infinity if the topic has no records. */
async function firstTimeMs(log: Log): Promise<number> {
  let firstMs = Number.POSITIVE_INFINITY;
  for (const { partition, earliest } of await log.ends()) {
    let timesMs: number[] = [];
    const mayHaveRecords = await mayHave(log, partition, earliest, (batch) => {
      timesMs = timesIn(batch, earliest);
      return timesMs.length > 0;
    });
    if (mayHaveRecords && timesMs.length === 0) return Number.NEGATIVE_INFINITY;
    for (const timeMs of timesMs) firstMs = Math.min(firstMs, timeMs);
  }
  return firstMs;
}

/** Reads the records, which have the timestamps of their originals. Kafka's search by time would find markers too. */
async function hasRecordSince(log: Log, sinceMs: number): Promise<boolean> {
  for (const { partition, earliest } of await log.ends()) {
    const isLate = (batch: RecordSlices): boolean => timesIn(batch, earliest).some((timeMs) => timeMs >= sinceMs);
    if (await mayHave(log, partition, earliest, isLate)) return true;
  }
  return false;
}

function timesIn({ count, offsets, timestampsMs }: RecordSlices, fromOffset: number): number[] {
  return [...timestampsMs.subarray(0, count)].filter((_, i) => offsets[i]! >= fromOffset);
}
