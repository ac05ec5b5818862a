import type { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import { isFenced, type SourceOffset, type TransactionalWriter } from '../../kafka/write/transactional-writer.ts';
import { Backoff, pause, systemClock } from '../../runtime/clock.ts';
import { metadataOf, type Position } from './trail.ts';

/** The saved position of each partition, by topic. */
type Positions = Readonly<Record<string, readonly (Position | undefined)[]>>;

/**
 * Commits the saved positions that the consumer group lacks, and returns them. They need one transaction: a process
 * that ignores saved positions joins once it finds an offset, and reads each partition without one from its start.
 */
export async function restoreOffsets(client: KafkaClient, group: string, saved: Positions): Promise<SourceOffset[]> {
  // All processes share this id, so a slow one cannot set back the offsets from which another has continued.
  const writer = client.transactionalWriter(`${group}:resume`, group);
  const backoff = new Backoff(100, 10_000);
  try {
    for (;;) {
      try {
        await writer.begin();
        const missing = await missingOffsets(client, writer, saved);
        if (missing.length > 0) await writer.commit([], missing);
        return missing;
      } catch (error) {
        if (!isFenced(error)) throw asLogError(error, `restore the offsets of the consumer group ${group}`);
        await pause(systemClock, backoff.nextMs());
      }
    }
  } finally {
    writer.close();
  }
}

async function missingOffsets(
  client: KafkaClient,
  writer: TransactionalWriter,
  saved: Positions,
): Promise<SourceOffset[]> {
  const missing: SourceOffset[] = [];
  for (const [topic, positions] of Object.entries(saved)) {
    const ofGroup = await writer.positions(topic, [...positions.keys()]);
    const ends = await client.topic(topic).highWatermarks();
    for (const [partition, found] of positions.entries()) {
      // A position beyond the end belongs to an earlier topic of this name.
      if (ofGroup[partition] !== undefined || found === undefined || found.position > ends[partition]!) continue;
      missing.push({ topic, partition, position: found.position, metadata: metadataOf(found) });
    }
  }
  return missing;
}
