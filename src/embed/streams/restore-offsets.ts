import type { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import { KafkaError } from '../../kafka/protocol/errors.ts';
import {
  type GroupOffset,
  isFenced,
  type SourceOffset,
  type TransactionalWriter,
} from '../../kafka/write/transactional-writer.ts';
import { Backoff, pause, systemClock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { SavedPositions } from './saved-positions.ts';
import { metadataOf, type Position } from './trail.ts';

/** The position of each partition, by topic. */
type Positions = Readonly<Record<string, readonly (Position | GroupOffset | undefined)[]>>;

const unknownAttemptsMax = 5;

/** Returns the writer of a task. Its id is the same in all processes and releases, so that they fence each other. */
export function taskWriter(client: KafkaClient, group: string, topic: string, partition: number): TransactionalWriter {
  return client.transactionalWriter(`${group}:${topic}:${partition}`, group);
}

/**
 * Commits the saved positions and returns them, unless the consumer group has an offset for one of them. They need one
 * transaction, because a process that ignores saved positions reads each partition without an offset from its start.
 * Offsets that are still as in `replaced` do not count, and are overwritten.
 */
export async function restoreOffsets(
  client: KafkaClient,
  group: string,
  saved: Positions,
  replaced: Positions = {},
): Promise<SourceOffset[]> {
  // All processes share this id, so a slow one cannot set back the offsets from which another has continued.
  const writer = client.transactionalWriter(`${group}:resume`, group);
  const backoff = new Backoff(100, 10_000);
  try {
    for (let attempt = 1; ; attempt += 1) {
      try {
        await writer.begin();
        const offsets = await offsetsOf(client, saved);
        if (offsets.length === 0 || (await hasAny(writer, offsets, true, replaced))) return [];
        // If the table is empty, such a process may be running already. Once fenced, it waits for the pending offsets.
        const isRestored = await writer.commitOffsetsIf(offsets, async () => {
          await Promise.all(offsets.map(({ topic, partition }) => fence(taskWriter(client, group, topic, partition))));
          return !(await hasAny(writer, offsets, false, replaced));
        });
        return isRestored ? offsets : [];
      } catch (error) {
        // Kafka can answer a commit with an unknown error if another process takes the id at that moment.
        const isUnknown = error instanceof KafkaError && error.error === 'UNKNOWN_SERVER_ERROR';
        const mayBeFenced = isFenced(error) || (isUnknown && attempt < unknownAttemptsMax);
        if (!mayBeFenced) throw asLogError(error, `restore the offsets of the consumer group ${group}`);
        await pause(systemClock, backoff.nextMs());
      }
    }
  } finally {
    writer.close();
  }
}

/**
 * Throws if a partition of the source has a saved position but still no offset. Another process has then begun to read
 * the source again, and to continue in only some partitions would give wrong results.
 */
export async function refusePartialResume(
  client: KafkaClient,
  group: string,
  topic: string,
  saved: SavedPositions,
): Promise<void> {
  const writer = client.transactionalWriter(group, group);
  try {
    const ends = await client.topic(topic).ends();
    const known = await writer.positions(topic, [...ends.keys()], false);
    const lacking = [...ends.keys()].filter((partition) => known[partition] === undefined);
    if (lacking.length === 0 || !(await saved.hasAny(lacking))) return;
    const found = await saved.find(lacking);
    for (const [index, partition] of lacking.entries()) {
      const { earliest, end } = ends[partition]!;
      const position = found[index]?.position ?? earliest;
      // A task that has just started saves its position and its offset together, so the offset is read last.
      if (position <= earliest || position > end || (await hasOffset(writer, topic, [partition], true))) continue;
      const detail = `The consumer group "${group}" has offsets, but none for partition ${partition} of "${topic}". If a process that saves no positions has started over, let it read all partitions first. If that offset was deleted, set it to ${position}.`;
      throw new BitacoraError('topic_unusable', detail);
    }
  } finally {
    writer.close();
  }
}

export function fence(writer: TransactionalWriter): Promise<void> {
  return writer.begin().finally(() => writer.close());
}

/**
 * Whether the consumer group has an offset in one of these partitions, other than those in `ignored`. With
 * `requireStable`, it waits for open transactions, but only if it sees no offset: a busy process nearly always has one.
 */
export async function hasOffset(
  writer: TransactionalWriter,
  topic: string,
  partitions: number[],
  requireStable: boolean,
  ignored: Positions[string] = [],
): Promise<boolean> {
  const counts = (offset: Position | undefined, index: number): boolean =>
    offset !== undefined && offset.position !== ignored[partitions[index]!]?.position;
  if ((await writer.positions(topic, partitions, false)).some(counts)) return true;
  if (!requireStable) return false;
  const offsets = await writer.positions(topic, partitions, true).catch((error: unknown) => {
    throw asLogError(error, `learn where the stream has stopped in "${topic}"`);
  });
  return offsets.some(counts);
}

async function hasAny(
  writer: TransactionalWriter,
  offsets: readonly SourceOffset[],
  requireStable: boolean,
  ignored: Positions,
): Promise<boolean> {
  for (const topic of new Set(offsets.map((each) => each.topic))) {
    const partitions = offsets.filter((each) => each.topic === topic).map(({ partition }) => partition);
    if (await hasOffset(writer, topic, partitions, requireStable, ignored[topic])) return true;
  }
  return false;
}

async function offsetsOf(client: KafkaClient, saved: Positions): Promise<SourceOffset[]> {
  const offsets: SourceOffset[] = [];
  for (const [topic, positions] of Object.entries(saved)) {
    const ends = await client.topic(topic).highWatermarks();
    for (const [partition, found] of positions.entries()) {
      // A position beyond the end belongs to an earlier topic of this name.
      if (found === undefined || found.position > ends[partition]!) continue;
      const metadata = 'metadata' in found ? found.metadata : metadataOf(found);
      offsets.push({ topic, partition, position: found.position, metadata });
    }
  }
  return offsets;
}
