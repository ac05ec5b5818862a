import { kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { deleteGroupsApi } from '../../../kafka/protocol/messages/delete-groups.ts';
import type { GroupCoordinator } from '../../groups/coordinator.ts';
import { handler } from '../../server/handler.ts';

/** Handles DeleteGroups, versions 0 to 2, which deletes empty groups and their offsets (KIP-229). */
export const deleteGroups = (groups: GroupCoordinator) =>
  handler(deleteGroupsApi, {
    handle: async ({ access }, { groupsNames }) => {
      const results: Array<{ groupId: string; errorCode: number }> = [];
      for (const groupId of new Set(groupsNames)) {
        const refusal = access.refusal('group', groupId);
        const outcome = refusal === 'NONE' ? await groups.deleteGroup(groupId) : refusal;
        results.push({ groupId, errorCode: kafkaErrors[outcome].code });
      }
      return { results };
    },
    failure: (errorCode, _message, { groupsNames }) => ({
      results: groupsNames.map((groupId) => ({ groupId, errorCode })),
    }),
  });
