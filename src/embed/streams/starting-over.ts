// Keeps what an earlier run of a stream has left in Kafka from falsifying a new or empty table.
import type { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import type { Log, RecordSlices } from '../../kafka/log.ts';
import { isFenced } from '../../kafka/write/transactional-writer.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { fence, hasOffset, restoreOffsets, taskWriter } from './restore-offsets.ts';
import { mayHave } from './trail.ts';

/** Whether the group has an offset in `topic`, although the stream's table does not exist. */
export async function hasReadWithoutTable(
  client: KafkaClient,
  group: string,
  topic: string,
  table: string,
): Promise<boolean> {
  const found = await client.topic(topic).describe();
  if (found === undefined) return false;
  const writer = client.transactionalWriter(group, group);
  const partitions = [...Array(found.partitions).keys()];
  const hasRead = await hasOffset(writer, topic, partitions, false).finally(() => writer.close());
  // Another process may have created the table and committed offsets a moment ago.
  return hasRead && (await client.topic(table).describe()) === undefined;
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
  if (!(await hasReadWithoutTable(client, group, between, table))) return;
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
  if (hasLost && !(await mayHaveOriginals(client.topic(source), log))) return;
  await restoreOffsets(client, group, {
    [source]: inputs.map(({ earliest }) => ({ position: earliest })),
    [between]: ends.map((position) => ({ position })),
  });
}

/** Whether the source may still have the original of a record in `between`. Both would have the same timestamp. */
async function mayHaveOriginals(source: Log, between: Log): Promise<boolean> {
  let newestMs = Number.NEGATIVE_INFINITY;
  const hasGaps = await mayHaveTime(between, (timeMs) => {
    newestMs = Math.max(newestMs, timeMs);
    return false;
  });
  return mayHaveTime(source, (timeMs) => hasGaps || timeMs <= newestMs);
}

/** Reads until a record's timestamp passes the test. Kafka's search by time finds only later ones, and markers too. */
async function mayHaveTime(log: Log, test: (timeMs: number) => boolean): Promise<boolean> {
  for (const { partition, earliest } of await log.ends()) {
    const passes = ({ count, offsets, timestampsMs }: RecordSlices): boolean =>
      timestampsMs.subarray(0, count).some((timeMs, i) => offsets[i]! >= earliest && test(timeMs));
    if (await mayHave(log, partition, earliest, passes)) return true;
  }
  return false;
}
