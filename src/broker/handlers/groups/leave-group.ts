import { kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { leaveGroupApi } from '../../../kafka/protocol/messages/leave-group.ts';
import type { GroupCoordinator } from '../../groups/coordinator.ts';
import { handler } from '../../server/handler.ts';

/**
 * LeaveGroup 0–5. Up to version 2, a request names one member, and the response has that member's error. Later versions
 * name any number of members (KIP-345).
 */
export const leaveGroup = (groups: GroupCoordinator) =>
  handler(leaveGroupApi, {
    handle: ({ version, access }, { groupId, memberId, members }) => {
      access.check('group', groupId);
      if (version < 3) {
        const [outcome] = groups.leave(groupId, [{ memberId, groupInstanceId: null }]);
        return { errorCode: kafkaErrors[outcome!].code };
      }
      const outcomes = groups.leave(groupId, members);
      return {
        members: members.map((member, index) => ({
          memberId: member.memberId,
          groupInstanceId: member.groupInstanceId,
          errorCode: kafkaErrors[outcomes[index]!].code,
        })),
      };
    },
  });
