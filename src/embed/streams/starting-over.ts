// Keeps what an earlier run of a stream has left in Kafka from falsifying a new or empty table.
import type { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import { isFenced } from '../../kafka/write/transactional-writer.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { findOriginals } from './leftovers.ts';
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

/**
 * Lets a group without offsets begin behind the records that an earlier run has left in the repartition topic
 * `between`. The stream is about to make them again from its source, so they would count twice.
 */
export async function skipLeftovers(
  client: KafkaClient,
  group: string,
  source: string,
  between: string,
  warn: (text: string) => void,
): Promise<void> {
  const log = client.topic(between);
  const [inputs, kept, ends] = await Promise.all([client.topic(source).ends(), log.ends(), log.highWatermarks()]);
  if (kept.every(({ partition, earliest }) => earliest === ends[partition])) return;
  // A process may have crashed in its first transaction, whose pending offsets would block those below for a minute.
  const fences = inputs.map(({ partition }) => fence(taskWriter(client, group, source, partition)));
  await Promise.all(fences).catch((error: unknown) => {
    if (!isFenced(error)) throw asLogError(error, `start the consumer group ${group} over`);
  });
  const originals = await findOriginals(client.topic(source), log);
  if (originals === 'some') {
    warn(
      `the stream starts over, and records left in "${between}" count twice if "${source}" still has them; ` +
        'to count only the source, stop the stream, and delete the former topic, the table and the consumer group',
    );
  }
  // A record whose original is gone may be the only copy of work that is still to do.
  if (originals !== 'all') return;
  await restoreOffsets(client, group, {
    [source]: inputs.map(({ earliest }) => ({ position: earliest })),
    [between]: ends.map((position) => ({ position })),
  });
}
