import { TopicAdmin } from '../../kafka/admin.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { type PartitionerName, partitioners } from '../../kafka/partitioner.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { hasCode } from '../../runtime/errors.ts';
import { bestPartitioner, SideRecords } from '../../server/topic-rules.ts';
import type { LoggedRecord } from './record-json.ts';
import { readTopics } from './topic-reader.ts';
import { withBrokers } from './with-brokers.ts';

/** The rule that gives each key of a topic its partition. */
export interface TopicHomes {
  readonly partitioner: PartitionerName;
  readonly partitions: number;
  /** Whether owners have agreed on the rule, or many keys follow it without an exception. */
  readonly isFirm?: boolean;
}

/** The numbers of newest offsets to sample. The second is for a topic whose newest records have few keys. */
const sampledOffsets = [2_000, 100_000];
const sampleKeysMax = 1_000;
/** With fewer keys, chance may decide which partitioner they fit. */
const firmKeysMin = 50;

/**
 * Finds where a node with `PARTITIONER=auto` writes keys: by the agreement of the table's owners, or else like most
 * keys of the topic. Rejects with a `FatalError` if the topic cannot be read.
 */
export async function topicHomes(connection: KafkaConnection, topic: string, partitions: number): Promise<TopicHomes> {
  if (partitions === 1) return { partitioner: 'murmur2', partitions };
  const agreed = await agreementOf(connection, topic);
  // Without topic ids, an agreement with more partitions belongs to a deleted topic of the same name.
  if (agreed !== undefined && agreed.partitions <= partitions) return { ...agreed, isFirm: true };
  let sample: { key: Buffer; partition: number }[] = [];
  for (const offsets of sampledOffsets) {
    const records = Math.ceil(offsets / partitions);
    const found = Array.from({ length: partitions }, () => new Set<string>());
    let isWhole = true;
    const sink = async (batch: readonly LoggedRecord[]): Promise<void> => {
      for (const { key, partition, offset } of batch) {
        const keys = found[partition];
        if (keys && key !== null && keys.size * partitions < sampleKeysMax) keys.add(key.toString('latin1'));
        isWhole &&= offset < records;
      }
    };
    const request = { topics: [topic], start: { kind: 'back', records }, stopsAtEnd: true, note: () => {} } as const;
    await readTopics(connection, request, sink, new AbortController().signal);
    sample = found.flatMap((keys, partition) =>
      [...keys].map((key) => ({ key: Buffer.from(key, 'latin1'), partition })),
    );
    if (isWhole || sample.length >= firmKeysMin) break;
  }
  const partitioner = bestPartitioner(sample, partitions);
  const isFollowed = sample.every(({ key, partition }) => partitioners[partitioner](key, partitions) === partition);
  return { partitioner, partitions, isFirm: isFollowed && sample.length >= firmKeysMin };
}

/** Reads the owners' agreement from the side topic. Returns undefined if this login can see none. */
function agreementOf(connection: KafkaConnection, topic: string): Promise<TopicHomes | undefined> {
  const side = topic + membersSuffix;
  return withBrokers(connection, `read topic "${side}"`, async (brokers) => {
    const values = await new TopicAdmin({ brokers, topic: side, clock: brokers.clock })
      .lastValues()
      .catch((error: unknown) => {
        if (hasCode(error, 'log_rejected')) return [];
        throw error;
      });
    const records = new SideRecords();
    for (const [key, last] of values) records.applied(key, Buffer.from(last.value), last);
    const { active, pending } = records.of((await brokers.metadata(topic)).topicId) ?? {};
    return pending ?? active;
  });
}
