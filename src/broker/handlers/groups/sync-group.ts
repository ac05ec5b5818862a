import { kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { syncGroupApi } from '../../../kafka/protocol/messages/sync-group.ts';
import type { GroupCoordinator } from '../../groups/coordinator.ts';
import { handler } from '../../server/handler.ts';

/**
 * Handles SyncGroup, versions 0 to 5, which gives each member its assignment. From version 5 on, the member must name
 * its protocol (KIP-559).
 */
export const syncGroup = (groups: GroupCoordinator) =>
  handler(syncGroupApi, {
    handle: async ({ version, access }, { groupId, assignments, ...member }) => {
      access.check('group', groupId);
      if (version >= 5 && (member.protocolType === null || member.protocolName === null)) {
        return { errorCode: kafkaErrors.INCONSISTENT_GROUP_PROTOCOL.code };
      }
      const { error, ...reply } = await groups.sync(groupId, {
        ...member,
        // The assignments are copied, because the group must not keep the whole request in memory.
        assignments: new Map(assignments.map(({ memberId, assignment }) => [memberId, Buffer.from(assignment)])),
      });
      return { ...reply, errorCode: kafkaErrors[error].code };
    },
  });
