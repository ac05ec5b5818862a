import { offsetCommitApi } from '../../../kafka/protocol/messages/offset-commit.ts';
import type { GroupCoordinator } from '../../groups/coordinator.ts';
import { handler } from '../../server/handler.ts';
import { errorByTopic, ofAllowedTopics, offsetsToCommit, outcomesByTopic } from './topic-partitions.ts';

/**
 * Handles OffsetCommit 2–9. Up to version 4, a request may set the retention time. From version 9 on, an unknown group
 * gets GROUP_ID_NOT_FOUND.
 */
export const offsetCommit = (groups: GroupCoordinator) =>
  handler(offsetCommitApi, {
    handle: async ({ version, access }, body) => {
      const { groupId, memberId, groupInstanceId, generationIdOrMemberEpoch, retentionTimeMs, topics } = body;
      access.check('group', groupId);
      const outcomes = await ofAllowedTopics(access, offsetsToCommit(topics), (offsets) =>
        groups.commitOffsets({
          groupId,
          memberId,
          groupInstanceId,
          generationId: generationIdOrMemberEpoch,
          retentionMs: retentionTimeMs === -1 ? undefined : retentionTimeMs,
          unknownGroup: version >= 9 ? 'GROUP_ID_NOT_FOUND' : 'ILLEGAL_GENERATION',
          offsets,
        }),
      );
      return { topics: outcomesByTopic(topics, outcomes) };
    },
    failure: (errorCode, _message, { topics }) => ({ topics: errorByTopic(topics, errorCode) }),
  });
