import { offsetDeleteApi } from '../../../kafka/protocol/messages/offset-delete.ts';
import type { GroupCoordinator } from '../../groups/coordinator.ts';
import { handler } from '../../server/handler.ts';
import { ofAllowedTopics, outcomesByTopic } from './topic-partitions.ts';

/** Handles OffsetDelete, version 0, which deletes a group's committed offsets for the given partitions (KIP-496). */
export const offsetDelete = (groups: GroupCoordinator) =>
  handler(offsetDeleteApi, {
    handle: async ({ access }, { groupId, topics }) => {
      access.check('group', groupId);
      const named = topics.flatMap(({ name: topic, partitions }) =>
        partitions.map(({ partitionIndex: partition }) => ({ topic, partition })),
      );
      const outcomes = await ofAllowedTopics(access, named, (allowed) => groups.deleteOffsets(groupId, allowed));
      return { topics: outcomesByTopic(topics, outcomes) };
    },
  });
