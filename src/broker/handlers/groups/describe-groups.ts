import { kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { describeGroupsApi } from '../../../kafka/protocol/messages/describe-groups.ts';
import type { GroupCoordinator, GroupDescription } from '../../groups/coordinator.ts';
import { handler } from '../../server/handler.ts';
import { authorizedOperations, notAsked } from '../authorized-operations.ts';

/**
 * Handles DescribeGroups, versions 0 to 6. An unknown group has the state Dead. From version 6 on, it also gets an
 * error code (KIP-1043).
 */
export const describeGroups = (groups: GroupCoordinator) =>
  handler(describeGroupsApi, {
    handle: ({ version, access }, { groups: groupIds, includeAuthorizedOperations }) => ({
      groups: groupIds.map((groupId) => {
        const refusal = access.refusal('group', groupId);
        if (refusal !== 'NONE') {
          return { groupId, errorCode: kafkaErrors[refusal].code, authorizedOperations: notAsked };
        }
        const group = groups.describe(groupId);
        const operations = includeAuthorizedOperations ? authorizedOperations.group(access, groupId) : notAsked;
        return group === undefined
          ? notFound(groupId, version, operations)
          : { ...found(group), authorizedOperations: operations };
      }),
    }),
    failure: (errorCode, errorMessage, { groups: groupIds }) => ({
      groups: groupIds.map((groupId) => ({ groupId, errorCode, errorMessage })),
    }),
  });

function notFound(groupId: string, version: number, operations: number) {
  if (version < 6) return { groupId, groupState: 'Dead', authorizedOperations: operations };
  const errorCode = kafkaErrors.GROUP_ID_NOT_FOUND.code;
  return { groupId, groupState: 'Dead', errorCode, errorMessage: `Group ${groupId} not found.` };
}

function found({ groupId, state, protocolType, protocolName, members }: GroupDescription) {
  return {
    groupId,
    groupState: state,
    protocolType,
    protocolData: protocolName,
    members: members.map(({ id, metadata, assignment, ...member }) => ({
      ...member,
      memberId: id,
      memberMetadata: metadata,
      memberAssignment: assignment,
    })),
  };
}
