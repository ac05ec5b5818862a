// Keeps what an earlier run of a stream has left in Kafka from falsifying a new or empty table.
import type { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import type { Log } from '../../kafka/log.ts';
import { checkWindowBytes } from '../../kafka/read/all-keys.ts';
import { PartitionReader, passOn } from '../../kafka/read/partition-reader.ts';
import { isFenced } from '../../kafka/write/transactional-writer.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { untilTransactionsEnd } from './open-transactions.ts';
import { fence, hasOffset, restoreOffsets, taskWriter } from './restore-offsets.ts';

export interface Names {
  readonly group: string;
  readonly source: string;
  /** The name of the repartition topic. */
  readonly between: string;
}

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

/** Returns a warning if the group's offsets in the source may give a new table too few records, or too many. */
export async function warningOfOffsets(
  client: KafkaClient,
  { group, source, between }: Names,
  table: string,
): Promise<string | undefined> {
  const offsets = await offsetsWithoutTable(client, group, source, table);
  if (offsets.length === 0) return undefined;
  const state = `table "${table}" is new, but the stream continues at its consumer group's offsets in "${source}"`;
  const cure = `stop the stream, and delete the table and the group, and the topic "${between}"`;
  const left = client.topic(between);
  if ((await left.describe()) !== undefined && (await firstTimeOf(left)) !== undefined) {
    return `${state}, and reduces the records in "${between}" too; if you have set those offsets back, ${cure}`;
  }
  const inputs = await client.topic(source).ends();
  const isLate = inputs.some(({ partition, earliest }) => (offsets[partition]?.position ?? 0) > earliest);
  return isLate ? `${state}; to count earlier records too, ${cure}` : undefined;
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
  const detail = `Table "${table}" is new, but the consumer group "${group}" has read records for an older one. Use another table, or delete the group and the topic "${between}".`;
  throw new BitacoraError('topic_unusable', detail);
}

export interface FreshStart extends Names {
  /** Whether the stream refuses to start if records might count twice. Otherwise it only warns. */
  readonly isStrict: boolean;
  readonly warn: (text: string) => void;
}

/**
 * Lets a group without offsets begin behind the records that an earlier run has left in the repartition topic. The
 * stream is about to read its source from the start, so they would count twice. It skips none if the source may have
 * lost records, because they may then be the only copy of work that is still to do.
 */
export async function skipLeftovers(client: KafkaClient, start: FreshStart): Promise<void> {
  const { group, source, between, warn } = start;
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
  const leftMs = await firstTimeOf(left);
  if (leftMs === undefined) return;
  if (!(await isWholeSince(input, leftMs))) return keepLeftovers(client, start, inputs.length);
  const skipped = await restoreOffsets(client, group, {
    [source]: inputs.map(({ earliest }) => ({ position: earliest })),
    [between]: written.map((position) => ({ position })),
  });
  if (skipped.length === 0) return;
  warn(
    `the table is empty and the consumer group has no offsets, so the stream starts over with ` +
      `"${source}", and skips the records that an earlier run has left in "${between}"`,
  );
}

async function keepLeftovers(client: KafkaClient, start: FreshStart, partitions: number): Promise<void> {
  const { group, source, between, isStrict, warn } = start;
  const writer = client.transactionalWriter(group, group);
  // Another process may have written the records a moment ago, or have skipped them.
  if (await hasOffset(writer, source, [...Array(partitions).keys()], true).finally(() => writer.close())) return;
  if (isStrict) {
    const detail = `An earlier run has left records in "${between}", and "${source}" may lack some of their originals. Delete the topic "${between}" to count only what the source has. Or, to reduce those records too and risk counting some twice, run the stream once without resumeAfterPause and without defaults 0.5.`;
    throw new BitacoraError('topic_unusable', detail);
  }
  warn(
    `the stream starts over, and also reduces the records that an earlier run has left in "${between}", because ` +
      `"${source}" may lack some of their originals; others may count twice, so to count only what the source has, ` +
      `stop the stream, and delete its table, its consumer group and the topic "${between}"`,
  );
}

/**
 * Whether Kafka has removed no record of the source, and the source is as old as a regrouped record with the timestamp
 * `leftMs`. A recreated source begins at offset 0 too, but its records are newer unless somebody has dated them back.
 */
async function isWholeSince(source: Log, leftMs: number): Promise<boolean> {
  if ((await source.describe())?.cleanupPolicy !== 'delete') return false;
  if ((await source.ends()).some(({ earliest }) => earliest > 0)) return false;
  return ((await firstTimeOf(source)) ?? Infinity) <= leftMs;
}

/**
 * Returns the oldest timestamp among the first committed records of each partition, or undefined if the topic has
 * none. Its offsets alone may stand for markers and aborted records.
 */
async function firstTimeOf(log: Log): Promise<number | undefined> {
  let oldestMs: number | undefined;
  for (const { partition, earliest, end } of await log.ends()) {
    const reader = new PartitionReader(log, partition);
    let hasRecord = false;
    for (let from = earliest; from < end && !hasRecord; ) {
      const { batches, to } = await reader.first({ from, to: end }, checkWindowBytes);
      await passOn(batches, ({ count, offsets, timestampsMs }) => {
        for (let i = 0; i < count; i += 1) {
          if (offsets[i]! < earliest) continue;
          hasRecord = true;
          oldestMs = Math.min(oldestMs ?? Infinity, timestampsMs[i]!);
        }
      });
      from = to;
    }
  }
  return oldestMs;
}
