// Keeps what an earlier run of a stream has left in Kafka from falsifying a new or empty table.
import type { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import type { Log } from '../../kafka/log.ts';
import { readHeader } from '../../kafka/protocol/record-batch.ts';
import { checkWindowBytes } from '../../kafka/read/all-keys.ts';
import { PartitionReader, passOn } from '../../kafka/read/partition-reader.ts';
import { isFenced } from '../../kafka/write/transactional-writer.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { fence, restoreOffsets, taskWriter } from './restore-offsets.ts';

const knownTimesMax = 1_000_000;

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
  { client, logger }: { readonly client: KafkaClient; readonly logger: Logger },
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
  if (hasLost && !(await mayHaveOriginals(client.topic(source), log, logger))) return;
  await restoreOffsets(client, group, {
    [source]: inputs.map(({ earliest }) => ({ position: earliest })),
    [between]: ends.map((position) => ({ position })),
  });
  if (hasLost) logger.warn(`the stream starts over, so its table lacks what Kafka has removed from "${source}"`);
}

/** Whether the source may still have the original of a record in `between`. Both would have the same timestamp. */
async function mayHaveOriginals(source: Log, between: Log, logger: Logger): Promise<boolean> {
  const known = new Set<number>();
  // Any record up to this time may be an original, because Kafka has replaced the timestamps, or there are too many.
  let unsureMs = Number.NEGATIVE_INFINITY;
  for await (const { timesMs, areOfAppend } of timesIn(between)) {
    for (const timeMs of timesMs) {
      if (areOfAppend || known.size === knownTimesMax) unsureMs = Math.max(unsureMs, timeMs);
      else known.add(timeMs);
    }
  }
  if (known.size === 0 && unsureMs === Number.NEGATIVE_INFINITY) return false;
  logger.info('the stream starts over, and searches its source for the records that an earlier run has regrouped');
  for await (const { timesMs } of timesIn(source)) {
    if (timesMs.some((timeMs) => timeMs <= unsureMs || known.has(timeMs))) return true;
  }
  return false;
}

/** Yields the timestamps of all committed records, piece by piece. */
async function* timesIn(log: Log): AsyncGenerator<{ timesMs: number[]; areOfAppend: boolean }> {
  for (const { partition, earliest, end } of await log.ends()) {
    const reader = new PartitionReader(log, partition);
    for (let from = earliest; from < end; ) {
      const { batches, to } = await reader.first({ from, to: end }, checkWindowBytes);
      const areOfAppend = batches.some(
        ({ stored }) => !stored || readHeader(stored.bytes, stored.start).isLogAppendTime,
      );
      const timesMs: number[] = [];
      await passOn(batches, ({ count, offsets, timestampsMs }) => {
        for (let i = 0; i < count; i += 1) if (offsets[i]! >= earliest) timesMs.push(timestampsMs[i]!);
      });
      yield { timesMs, areOfAppend };
      from = to;
    }
  }
}
