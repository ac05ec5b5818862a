import { kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { heartbeatApi } from '../../../kafka/protocol/messages/heartbeat.ts';
import type { GroupCoordinator } from '../../groups/coordinator.ts';
import { handler } from '../../server/handler.ts';

/** Handles Heartbeat, versions 0 to 4, which extends a member's session and tells the member about a rebalance. */
export const heartbeat = (groups: GroupCoordinator) =>
  handler(heartbeatApi, {
    handle: ({ access }, { groupId, generationId, ...member }) => {
      access.check('group', groupId);
      return { errorCode: kafkaErrors[groups.heartbeat(groupId, member, generationId)].code };
    },
  });
