import type { Admin } from 'kafkajs';
import type { Brokers } from '../../kafka/connection/brokers.ts';
import { allGroups, commitPositions, findGroup, type Group, refusalOf } from '../../kafka/groups.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { KafkaError } from '../../kafka/protocol/errors.ts';
import { FatalError } from '../../runtime/errors.ts';
import { commandLine } from '../../runtime/shell-words.ts';
import type { OffsetTarget, TopicPartitions } from '../value-types.ts';
import { confirmed, untilReady, withAdmin } from './kafkajs-admin.ts';
import { boundsIfAny, type PartitionBounds, partitionBounds, topicMetadata } from './topics.ts';

export interface GroupSummary extends Pick<Group, 'group' | 'type' | 'state'> {
  /** The number of members, or undefined if this client cannot list the members of a group of this type. */
  readonly members: number | undefined;
}

export interface GroupOffset {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** The end of the partition, or undefined if the topic no longer exists or one of its partitions has no leader. */
  readonly end: number | undefined;
  readonly lag: number | undefined;
}

export interface GroupDetails extends Group {
  readonly offsets: readonly GroupOffset[];
}

export interface OffsetChange {
  readonly topic: string;
  readonly partition: number;
  /** The group's offset before the change, or undefined if it had none. */
  readonly before: number | undefined;
  readonly after: number;
}

/**
 * The group type of share groups (KIP-932). They have no committed offsets, because Kafka keeps their progress
 * elsewhere.
 */
export const shareType = 'share';

export async function listGroups(connection: KafkaConnection): Promise<GroupSummary[]> {
  const groups = await withAdmin(connection, 'list groups', (_admin, brokers) => allGroups(brokers));
  return groups
    .map(({ group, type, state, members }) => ({ group, type, state, members: members?.length }))
    .sort((a, b) => (a.group < b.group ? -1 : 1));
}

export async function describeGroups(connection: KafkaConnection, names: readonly string[]): Promise<GroupDetails[]> {
  return withAdmin(connection, 'describe groups', async (admin, brokers) => {
    const ends = new Map<string, Map<number, PartitionBounds>>();
    const details: GroupDetails[] = [];
    for (const name of names) {
      const group = await existing(brokers, name);
      const committed = group.type === shareType ? [] : await committedOffsets(admin, name);
      for (const { topic } of committed) {
        if (!ends.has(topic)) ends.set(topic, await boundsIfAny(admin, brokers, topic));
      }
      details.push({
        ...group,
        offsets: committed.map(({ topic, partition, offset }) => {
          const end = ends.get(topic)?.get(partition)?.end;
          return { topic, partition, offset, end, lag: end === undefined ? undefined : Math.max(0, end - offset) };
        }),
      });
    }
    return details;
  });
}

export async function deleteGroup(connection: KafkaConnection, group: string): Promise<void> {
  await withAdmin(connection, `delete group "${group}"`, async (admin, brokers) => {
    await existing(brokers, group);
    const deletion = admin.deleteGroups([group]).catch((error: unknown) => {
      // kafkajs wraps the error of each group in a general error, whose message says less.
      const { groups } = error as { groups?: ReadonlyArray<{ error?: Error }> };
      throw groups?.[0]?.error ?? error;
    });
    await confirmed(group, deletion, 'groups');
  });
}

/**
 * Computes the offsets to which a reset would move the group, without committing them. Rejects if the group may have
 * members, or if a topic or partition does not exist.
 */
export async function planReset(
  connection: KafkaConnection,
  group: string,
  topics: readonly TopicPartitions[],
  target: OffsetTarget,
): Promise<OffsetChange[]> {
  return withAdmin(connection, `reset the offsets of group "${group}"`, async (admin, brokers) => {
    checkUnused(await findGroup(brokers, group));
    await topicMetadata(
      brokers,
      topics.map(({ topic }) => topic),
    );
    const present = new Map(
      (await committedOffsets(admin, group)).map(({ topic, partition, offset }) => [`${topic}:${partition}`, offset]),
    );
    const changes: OffsetChange[] = [];
    for (const { topic, partitions } of topics) {
      const targets = await offsetsAt(admin, brokers, topic, target);
      for (const partition of partitions ?? targets.keys()) {
        const after = targets.get(partition);
        if (after === undefined) throw new FatalError(`topic "${topic}" has no partition ${partition}`);
        changes.push({ topic, partition, before: present.get(`${topic}:${partition}`), after });
      }
    }
    return changes;
  });
}

/** Commits the offsets that `planReset` has returned. Rejects if members have joined the group since then. */
export async function commitOffsets(
  connection: KafkaConnection,
  group: string,
  changes: readonly OffsetChange[],
): Promise<void> {
  const doing = `reset the offsets of group "${group}"`;
  const positions = changes.map(({ topic, partition, after }) => ({ topic, partition, offset: after }));
  await withAdmin(connection, doing, (_admin, brokers) =>
    commitPositions(brokers, group, positions).catch((cause: unknown) => {
      const why = cause instanceof KafkaError ? refusalOf(cause.error) : undefined;
      if (why === undefined) throw cause;
      throw new FatalError(`cannot ${doing}: ${why}; "${commandLine(['groups', 'describe', group])}" shows it`, {
        cause,
      });
    }),
  );
}

function checkUnused(found: Group | undefined): void {
  if (found === undefined) return;
  const { group, type, state, members } = found;
  if (type === shareType) {
    throw new FatalError(`group "${group}" is a share group: reset it with kafka-share-groups.sh`);
  }
  if (state === 'Empty') return;
  const has = members === undefined ? `of type "${type}" may have members` : `has ${members.length} member(s)`;
  throw new FatalError(`group "${group}" ${has} and is ${state ?? 'in an unknown state'}: stop its consumers first`);
}

async function existing(brokers: Brokers, name: string): Promise<Group> {
  const group = await findGroup(brokers, name);
  if (group === undefined) throw new FatalError(`there is no group "${name}"; "bitacora groups list" shows all groups`);
  return group;
}

interface Committed {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

export async function committedOffsets(admin: Admin, groupId: string): Promise<Committed[]> {
  const topics = await untilReady(() => admin.fetchOffsets({ groupId }));
  return topics
    .flatMap(({ topic, partitions }) =>
      partitions.map(({ partition, offset }) => ({ topic, partition, offset: Number(offset) })),
    )
    .filter(({ offset }) => offset >= 0)
    .sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1));
}

/** Returns the offset of `target` in each partition. An offset outside a partition becomes the nearest valid one. */
async function offsetsAt(
  admin: Admin,
  brokers: Brokers,
  topic: string,
  target: OffsetTarget,
): Promise<Map<number, number>> {
  const bounds = await partitionBounds(admin, brokers, topic);
  if (target.kind === 'time') {
    // kafkajs returns the partition's end if all records are older.
    const found = await untilReady(() => admin.fetchTopicOffsetsByTimestamp(topic, target.timestampMs));
    return new Map(
      found.map(({ partition, offset }) => [partition, Number(offset)] as const).sort(([a], [b]) => a - b),
    );
  }
  return new Map(
    [...bounds].map(([partition, { earliest, end }]) => {
      if (target.kind === 'earliest') return [partition, earliest];
      if (target.kind === 'latest') return [partition, end];
      return [partition, Math.min(end, Math.max(earliest, target.offset))];
    }),
  );
}
