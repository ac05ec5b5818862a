// Keeps what an earlier run of a stream has left in Kafka from falsifying a new or empty table.
import type { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import { isFenced } from '../../kafka/write/transactional-writer.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { fence, hasOffset, restoreOffsets, taskWriter } from './restore-offsets.ts';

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
  // If Kafka has removed all of the source's records, none is made again.
  if (inputs.every(({ earliest, end }) => earliest === end)) return;
  // A process may have crashed in its first transaction, whose pending offsets would block those below for a minute.
  const fences = inputs.map(({ partition }) => fence(taskWriter(client, group, source, partition)));
  await Promise.all(fences).catch((error: unknown) => {
    if (!isFenced(error)) throw asLogError(error, `start the consumer group ${group} over`);
  });
  await restoreOffsets(client, group, {
    [source]: inputs.map(({ earliest }) => ({ position: earliest })),
    [between]: ends.map((position) => ({ position })),
  });
}
