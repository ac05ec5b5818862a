// Keeps what an earlier run of a stream has left in Kafka from falsifying a new or empty table.
import type { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import type { Log, RecordSlices } from '../../kafka/log.ts';
import { checkWindowBytes } from '../../kafka/read/all-keys.ts';
import { PartitionReader, passOn } from '../../kafka/read/partition-reader.ts';
import { isFenced } from '../../kafka/write/transactional-writer.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { fence, restoreOffsets, taskWriter } from './restore-offsets.ts';
import { originHeader, originOf } from './trail.ts';

const originsMax = 1_000_000;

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
  // If Kafka has removed their originals, the records are the only copy of work that may still be to do.
  const isCompacted = (await client.topic(source).describe())?.cleanupPolicy !== 'delete';
  const mayHaveLost = isCompacted || inputs.some(({ earliest }) => earliest > 0);
  const originals = mayHaveLost ? await findOriginals(client.topic(source), log, logger) : 'all';
  if (originals === 'none') return;
  if (originals === 'unknown') {
    return warn(
      `the stream starts over, but cannot tell whether "${source}" still has the records left in "${between}"; if so, ` +
        'they count twice: then stop the stream, and delete that topic, the table and the consumer group',
    );
  }
  const restored = await restoreOffsets(client, group, {
    [source]: inputs.map(({ earliest }) => ({ position: earliest })),
    [between]: ends.map((position) => ({ position })),
  });
  if (originals === 'some' && restored.length > 0) {
    warn(`the stream starts over, so its table lacks the records that Kafka has removed from "${source}"`);
  }
}

/**
 * Returns how many originals of the records in `between` the source still has. That is unknown if there are too many
 * to compare, or if 0.4.0 or an earlier release has written them, which names no originals.
 */
async function findOriginals(source: Log, between: Log, logger: Logger): Promise<'none' | 'some' | 'all' | 'unknown'> {
  const missing = new Set<string>();
  for await (const origins of textsOf(
    between,
    ({ headers }, i) => headers?.get(i)?.get(originHeader)?.toString() ?? '',
  )) {
    for (const origin of origins) missing.add(origin);
    if (missing.size > originsMax || missing.has('')) return 'unknown';
  }
  const wanted = missing.size;
  if (wanted === 0) return 'none';
  logger.info('the stream starts over, and searches its source for the records that an earlier run has regrouped');
  const ownOrigin: TextOf = ({ partition, offsets, timestampsMs }, i) =>
    originOf(partition, offsets[i]!, timestampsMs[i]!);
  for await (const origins of textsOf(source, ownOrigin)) {
    for (const origin of origins) missing.delete(origin);
    if (missing.size === 0) return 'all';
  }
  return missing.size === wanted ? 'none' : 'some';
}

type TextOf = (batch: RecordSlices, index: number) => string;

/** Yields a text for each committed record, piece by piece. */
async function* textsOf(log: Log, textOf: TextOf): AsyncGenerator<string[]> {
  for (const { partition, earliest, end } of await log.ends()) {
    const reader = new PartitionReader(log, partition);
    for (let from = earliest; from < end; ) {
      const { batches, to } = await reader.first({ from, to: end }, checkWindowBytes);
      const texts: string[] = [];
      await passOn(batches, (batch) => {
        for (let i = 0; i < batch.count; i += 1) if (batch.offsets[i]! >= earliest) texts.push(textOf(batch, i));
      });
      yield texts;
      from = to;
    }
  }
}
